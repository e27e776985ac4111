/** Where the pinned build of QuickJS keeps things in its memory. */

/** The stack of 5 MiB grows down from this address, and the heap grows up from it. */
export const HEAP_START = 5_333_088
/** Offsets in the structures `JSRuntime`, `JSString` and `JSObject`. */
export const RUNTIME = {
  allocations: 16,
  allocatedBytes: 20,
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
export const OBJECT = { flagsAndClass: 4, elements: 36, length: 40 }
export const UINT8_ARRAY_CLASS = 23
/** A `JSValue` is a 32-bit integer or pointer, followed by one of these tags. */
export const TAG = { string: -7, object: -1, integer: 0, null: 2, undefined: 3, exception: 6 }
export const VALUE_BYTES = 8
