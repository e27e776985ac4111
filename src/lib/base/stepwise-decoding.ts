/**
 * Decodes CBOR in short steps, so that a large input does not block its thread. The lists are decoded
 * first, item by item and the innermost ones first. The codec then finds them ready in the reader.
 */
import { type Codec, peekType } from './cbor-object-codec.js'
import { CborReader, throwUnexpectedItem } from './cbor-reader.js'
import { MusigError } from './errors.js'

/** A step ends with the first item of a list that brings it to this many bytes. */
const STEP_BYTES = 4096
/** A step of `findLongItems` passes this many items. */
const STEP_ITEMS = 16 * 1024
/** A shorter list or map is skipped item by item. */
const LONG_ITEM_BYTES = 16 * 1024
/** No codec nests lists and maps this deeply. */
const MAX_DEPTH = 128

/**
 * Returns where the long lists and maps end, so that a reader can skip each at once. Decoding skips
 * some items several times, and millions of tiny ones would otherwise block the thread for a second.
 */
export function* findLongItems(bytes: Uint8Array): Generator<void, Map<number, number>> {
  const reader = new CborReader(bytes)
  const ends = new Map<number, number>()
  const outer: { at: number; left: number }[] = []
  let left = 1
  try {
    for (let items = 1; left > 0; items++) {
      const { at } = reader
      const inside = reader.enter()
      left--
      if (inside > 0) {
        if (outer.push({ at, left }) > MAX_DEPTH) throwUnexpectedItem()
        left = inside
      }
      while (left === 0) {
        const ended = outer.pop()
        if (!ended) break
        if (reader.at - ended.at >= LONG_ITEM_BYTES) ends.set(ended.at, reader.at)
        left = ended.left
      }
      if (items % STEP_ITEMS === 0) yield
    }
  } catch (cause) {
    throw malformed(bytes, reader, cause)
  }
  return ends
}

/** Explains invalid bytes only by an offset, because more would take long. */
function malformed(bytes: Uint8Array, { at }: CborReader, cause: unknown): MusigError {
  return new MusigError('BAD_ENCODING', `${bytes.length} bytes are malformed near offset ${at}`, { cause })
}

/** Returns what `fromCbor` would. `longItems` is the result of `findLongItems`, if the caller has it. */
export function* fromCborInSteps<T>(
  codec: Codec<T>,
  bytes: Uint8Array,
  longItems?: ReadonlyMap<number, number>,
): Generator<void, T> {
  const reader = new CborReader(bytes)
  reader.longItems = longItems ?? (yield* findLongItems(bytes))
  const decodedLists = new Map<number, { items: unknown[]; end: number }>()
  reader.decodedLists = decodedLists
  let stepEnd = STEP_BYTES

  function* read<V>(inner: Codec<V>): Generator<void, V> {
    const { at } = reader
    yield* decodeListsIn(inner)
    reader.rewind(at)
    return inner.read(reader)
  }

  function* decodeListsIn({ shape }: Codec<unknown>): Generator<void> {
    if (shape?.type === 'list') {
      const { at } = reader
      const length = reader.list()
      if (length > shape.max) throwUnexpectedItem()
      const items: unknown[] = []
      while (items.length < length) {
        items.push(yield* read(shape.item))
        if (reader.at < stepEnd) continue
        stepEnd = reader.at + STEP_BYTES
        yield
      }
      if (length > 0) decodedLists.set(at, { items, end: reader.at })
    } else for (const part of partsOf(shape, reader)) yield* decodeListsIn(part)
  }

  try {
    const value = yield* read(codec)
    reader.end()
    return value
  } catch (cause) {
    throw malformed(bytes, reader, cause)
  }
}

/**
 * Moves the reader through a value that is not a list. Yields the codec of each part, and expects
 * the caller to move the reader behind that part.
 */
export function* partsOf(shape: Codec<unknown>['shape'], reader: CborReader): Generator<Codec<unknown>> {
  if (shape?.type === 'nullable') {
    if (!reader.isNull()) yield shape.item
    return
  }
  const inner = shape?.type === 'union' ? shape.variants[peekType(reader)]?.shape : shape
  if (inner?.type !== 'object') return reader.skip(1)
  const size = reader.map()
  // The shape of a variant lacks the field `type`.
  if (size > inner.fields.length + 1) throwUnexpectedItem()
  for (let left = size; left > 0; left--) {
    const field = inner.fields.find(({ key }) => reader.isNext(key))
    if (field) yield field.codec
    else reader.skip(2)
  }
}
