/** Where the pinned build of QuickJS keeps things in its memory. */

/** The stack of 5 MiB grows down from this address, and the heap grows up from it. */
export const HEAP_START = 5_333_088
/** Offsets in the structures `JSRuntime`, `JSString` and `JSObject`. */
export const RUNTIME = {
  allocations: 16,
  allocatedBytes: 20,
  atomCount: 44,
  atoms: 56,
  collectionThreshold: 108,
  /** The list of pending jobs. Its first word points to itself if it is empty. */
  jobs: 168,
  /** The build leaves these fields unused, and the corrections of `quickjs2` take them. */
  heapLimit: 28,
  hasWaited: 156,
  unhandledRejections: 160,
  rejectedPromise: 164,
}
export const STRING = { references: 0, length: 4, hash: 8, next: 12, characters: 16 }
export const OBJECT = { flagsAndClass: 4, shape: 20, values: 24, elements: 36, length: 40 }
/** The flag of an array that keeps its items in `elements`. */
export const IS_DENSE = 1 << 11
export const CLASS = { object: 1, array: 2, uint8Array: 23 }
/** An index is its own atom, with the highest bit set. */
export const ATOM = { deleted: 0, toJSON: 158, iterator: 226, toStringTag: 232, isIndex: 1 << 31 }
/** A `JSValue` is a 32-bit integer or pointer, followed by one of these tags. */
export const TAG = { string: -7, rope: -6, object: -1, integer: 0, boolean: 1, null: 2, undefined: 3, exception: 6 }
export const VALUE_BYTES = 8
/** A value with any other tag is a 64-bit float, from whose upper half `offset` was subtracted. */
export const FLOAT = { firstOtherTag: -9, lastOtherTag: 7, offset: 0x7ff8000a }
/** A `JSStringRope` is a concatenation of two values. */
export const ROPE = { left: 16, right: 24 }
/** A `JSShape` lists the properties of objects. Its hash table lies in the words before it. */
export const SHAPE = { hashMask: 24, count: 32, prototype: 44, properties: 48 }
/**
 * An entry of that list is a word with flags and the next entry of its bucket, and then an atom.
 */
export const PROPERTY = { bytes: 8, atom: 4, next: (1 << 26) - 1, isEnumerable: 4 << 26, isComputed: 48 << 26 }
/** The size of the `ValueSlot` in which `sort` keeps an item. */
export const SORT_ITEM_BYTES = 24
