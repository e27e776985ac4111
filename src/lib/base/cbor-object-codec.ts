/**
 * The `Codec` interface, and helpers that write objects directly as CBOR and read them back. The
 * fields of an object are sorted, and their names encoded, only once. `codec.ts` validates values;
 * `decodeCbor` explains why bytes are invalid.
 */
import { utf8 } from './bytes.js'
import { type CborReader, throwUnexpectedItem } from './cbor-reader.js'
import { type CborWriter, compareKeys } from './cbor-writer.js'
import { invariant } from './errors.js'

/**
 * The two representations that a codec supports: the data model of deterministic CBOR, and JSON.
 */
export type Form = 'cbor' | 'json'

/**
 * Translates between a typed value and its CBOR or JSON representation. `decode` rejects everything
 * that `encode` cannot produce, with `BAD_ENCODING` and the path of the field.
 */
export interface Codec<T> {
  encode(value: T, form: Form): unknown
  decode(plain: unknown, form: Form, path: string): T
  /** Writes the CBOR form. */
  write(value: T, to: CborWriter): void
  /** Reads what `write` wrote; throws on anything else. */
  read(from: CborReader): T
  /** The structure of the encoded values, from which the sweeps derive their attacks. */
  readonly shape?: Shape | undefined
}

/** The structure and the limits of a codec's JSON form. A codec may reject further values. */
export type Shape =
  | { type: 'id' | 'bool' }
  | { type: 'uint' | 'text' | 'bytes'; max: number }
  | { type: 'word'; words: readonly string[] }
  | { type: 'nullable'; item: Codec<unknown> }
  | { type: 'list' | 'map'; item: Codec<unknown>; max: number }
  | { type: 'object'; fields: readonly Field[] }
  | { type: 'union'; variants: Readonly<Record<string, Codec<unknown>>> }

/** A field of an object in CBOR. */
export interface Field {
  name: string
  /** The CBOR encoding of the field's name. */
  key: Uint8Array
  codec: Codec<unknown>
  /** Whether the field is left out when its value is undefined. */
  isOptional: boolean
}

/** Returns the fields of an object codec, sorted by their encoded names. */
export function fieldsOf(fields: Record<string, Codec<unknown>>, optional: readonly string[] = []): Field[] {
  return Object.entries(fields)
    .map(([name, codec]) => ({ name, key: encoded(name), codec, isOptional: optional.includes(name) }))
    .sort((a, b) => compareKeys(a.name, b.name))
}

/** Writes an object as a CBOR map with these fields. */
export function writeFields(fields: readonly Field[], value: Record<string, unknown>, to: CborWriter): void {
  let count = fields.length
  for (const { name, isOptional } of fields) if (isOptional && value[name] === undefined) count--
  to.map(count)
  for (const { name, key, codec, isOptional } of fields) {
    if (isOptional && value[name] === undefined) continue
    to.raw(key)
    codec.write(value[name], to)
  }
}

/** Reads an object into `value`, which may have other fields already. */
export function readFields<V extends Record<string, unknown>>(fields: readonly Field[], from: CborReader, value: V): V {
  let left = from.map()
  for (const { name, key, codec, isOptional } of fields) {
    if (left > 0 && from.isNext(key)) {
      left--
      ;(value as Record<string, unknown>)[name] = codec.read(from)
    } else if (!isOptional) throwUnexpectedItem()
  }
  if (left > 0) throwUnexpectedItem()
  return value
}

const TYPE_KEY = encoded('type')

/** Returns the `type` field of the next tagged object, without consuming the object. */
export function peekType(from: CborReader): string {
  const { at } = from
  // Keys are sorted by length, so only a few fields can precede `type`.
  for (let left = from.map(); left > 0 && !from.isNext(TYPE_KEY); left--) from.skip(2)
  const type = from.text()
  from.rewind(at)
  return type
}

/**
 * Encodes a field name as a CBOR text string. Names are short, so the header is one byte and no
 * writer is needed.
 */
function encoded(name: string): Uint8Array {
  const bytes = utf8(name)
  invariant(bytes.length < 24, `the name of a field, ${name}, is short`)
  return Uint8Array.of(0x60 + bytes.length, ...bytes)
}
