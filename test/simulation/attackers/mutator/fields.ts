/** Describes the fields of a codec as a tree. Values are in the codec's JSON form. */
import { fromHex, toHex } from '../../../../src/lib/base/bytes.js'
import type { Shape } from '../../../../src/lib/base/cbor-object-codec.js'
import {
  bool,
  type Codec,
  fromCbor,
  fromJson,
  id,
  list,
  nullable,
  object,
  text,
  toCbor,
  toJson,
  uint,
} from '../../../../src/lib/base/codec.js'
import { MAX_BATCH_BYTES } from '../../../../src/lib/protocol/model/protocol-limits.js'
import { batchCodec } from '../../../../src/lib/protocol/model/transaction.js'

/** The step of a path that leads to an item of a list or map. */
export const ITEM = '[]'

export interface Field {
  /** The last step of the field's path: its name, `ITEM`, or a colon and the type of a variant. */
  step: string
  /** The name of the field, or of the nearest field around it that has one. */
  name: string
  shape: Shape
  /** The values that leave the field out. */
  absences: (null | undefined)[]
  /** The codec of the value that these bytes encode. */
  content: Codec<unknown> | undefined
}

/** Returns undefined below the deepest level of a recursive codec. */
export function fieldOf({ shape }: Codec<unknown>, step = '', name = step, isOptional = false): Field | undefined {
  if (shape?.type === 'nullable') {
    const field = fieldOf(shape.item, step, name, isOptional)
    return field && { ...field, absences: [...field.absences, null] }
  }
  const absences = isOptional ? [undefined] : []
  if (shape?.type === 'bytes' && shape.max === MAX_BATCH_BYTES && batchCodec.shape)
    return { step, name, shape: batchCodec.shape, absences, content: batchCodec }
  return shape && { step, name, shape, absences, content: undefined }
}

export function childrenOf({ shape, name }: Field): Field[] {
  if (shape.type === 'list' || shape.type === 'map') return [fieldOf(shape.item, ITEM, name) ?? []].flat()
  if (shape.type === 'object')
    return shape.fields.flatMap((field) => fieldOf(field.codec, field.name, field.name, field.isOptional) ?? [])
  if (shape.type !== 'union') return []
  return Object.entries(shape.variants).flatMap(([type, codec]) => fieldOf(codec, `:${type}`, name) ?? [])
}

/** Decodes a field that is an encoded value, such as a batch. */
export function opened({ content }: Field, value: unknown): unknown {
  return content && typeof value === 'string'
    ? toJson(content, fromCbor(content, fromHex(value), MAX_BATCH_BYTES))
    : value
}

export function closed({ content }: Field, value: unknown): unknown {
  return content && isObject(value) ? toHex(toCbor(content, fromJson(content, value))) : value
}

/** Returns what an opened value holds of a child: nothing, one value, or the items of a list. */
export function valuesOf({ step }: Field, parent: unknown): unknown[] {
  if (!isObject(parent)) return []
  if (step === ITEM) return Object.values(parent)
  if (step.startsWith(':')) return step === `:${parent.type}` ? [parent] : []
  return parent[step] === undefined || parent[step] === null ? [] : [parent[step]]
}

export function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null
}

const MAX_JSON_ITEMS = 64
const MAX_JSON_TEXT = 2 ** 20

/** Derives a codec from a document of the HTTP API, which has none. Every field is optional. */
export function codecOfJson(value: unknown): Codec<unknown> {
  if (typeof value === 'number') return uint()
  if (typeof value === 'boolean') return bool
  if (typeof value === 'string' && /^[0-9a-f]{64}$/.test(value)) return id
  if (Array.isArray(value)) return list(codecOfJson(value[0]), MAX_JSON_ITEMS)
  if (!isObject(value)) return nullable(text(MAX_JSON_TEXT))
  const named = Object.entries(value).filter(([name]) => /^[\w:]{1,23}$/.test(name))
  return object({}, Object.fromEntries(named.map(([name, field]) => [name, codecOfJson(field)])))
}
