/**
 * Decodes CBOR in short steps, so that a large input does not block its thread. The lists are decoded
 * first, item by item and the innermost ones first. The codec then finds them ready in the reader.
 */
import { type Codec, peekType } from './cbor-object-codec.js'
import { CborReader, throwUnexpectedItem } from './cbor-reader.js'
import { MusigError } from './errors.js'

/** A step ends with the first item of a list that brings it to this many bytes. */
const STEP_BYTES = 4096

/** Returns what `fromCbor` would. It explains invalid bytes only by an offset, because more would take long. */
export function* fromCborInSteps<T>(codec: Codec<T>, bytes: Uint8Array): Generator<void, T> {
  const reader = new CborReader(bytes)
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
    throw new MusigError('BAD_ENCODING', `${bytes.length} bytes are malformed near offset ${reader.at}`, { cause })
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
