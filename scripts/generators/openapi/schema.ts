/**
 * Builds JSON Schemas. A `Schema<T>` describes every value of the type `T`, so the compiler checks
 * the few types whose schemas `derived-schemas.ts` cannot derive.
 */

/** The keywords of JSON Schema that the description uses. */
export interface JsonSchema {
  $ref?: string
  type?: string | string[]
  description?: string
  enum?: readonly unknown[]
  default?: unknown
  pattern?: string
  format?: string
  minimum?: number
  maximum?: number
  items?: JsonSchema
  prefixItems?: JsonSchema[]
  minItems?: number
  maxItems?: number
  properties?: Record<string, JsonSchema>
  required?: string[]
  additionalProperties?: JsonSchema | boolean
  anyOf?: JsonSchema[]
}

/** A schema for the values of `T`. The property `accepts` exists only for the compiler. */
export interface Schema<T> extends JsonSchema {
  accepts?: (value: T) => void
}

type Field<T> = readonly [schema: Schema<T>, description: string]
type OptionalField<T> = readonly [schema: Schema<T>, description: string, presence: 'optional']

/** A schema and a description for each field of `T`. */
type Fields<T> = {
  [K in keyof Required<T>]: Partial<Pick<T, K>> extends Pick<T, K>
    ? OptionalField<Exclude<T[K], undefined>>
    : Field<T[K]>
}

/** Fields that no type checks. */
export type AnyFields = Record<string, Field<never> | OptionalField<never>>

/** The named schemas, in the order of their definitions. */
export const NAMED_SCHEMAS = new Map<string, JsonSchema>()

/** Returns a reference to a named schema, which may be defined later. */
export function reference<T>(name: string): Schema<T> {
  return { $ref: `#/components/schemas/${name}` }
}

/** Returns the name of the component to which a reference leads. */
export function nameOf($ref: string): string {
  return $ref.slice($ref.lastIndexOf('/') + 1)
}

/** Defines a named schema, and returns a reference to it. */
export function named<T>(name: string, description: string, schema: Schema<NoInfer<T>>): Schema<T> {
  if (NAMED_SCHEMAS.has(name)) throw new Error(`two schemas have the name ${name}`)
  NAMED_SCHEMAS.set(name, { description, ...schema })
  return reference(name)
}

/** Describes an object. It allows further fields, because a later release may add some. */
export function object<T>(fields: Fields<NoInfer<T>>): Schema<T> {
  return untypedObject(fields as AnyFields)
}

/** Like `object`, for JSON that has no type of its own, such as the output of a codec. */
export function untypedObject(fields: AnyFields): Schema<unknown> {
  const entries = Object.entries(fields)
  const required = entries.filter(([, field]) => field[2] !== 'optional').map(([name]) => name)
  const properties = entries.map(([name, [schema, description]]) => [name, { ...schema, description }])
  return { type: 'object', ...(required.length > 0 && { required }), properties: Object.fromEntries(properties) }
}

/** Defines a named object with the fields of `T`. */
export function component<T>(name: string, description: string, fields: Fields<NoInfer<T>>): Schema<T> {
  return named<T>(name, description, object<T>(fields))
}

/** Defines a named object that has no type. */
export function untypedComponent(name: string, description: string, fields: AnyFields): Schema<unknown> {
  return named(name, description, untypedObject(fields))
}

/** Describes a field that may be absent. */
export function optional<T>(schema: Schema<T>, description: string): OptionalField<T> {
  return [schema, description, 'optional']
}

/** Allows null besides the values of a schema. */
export function nullable<T>(schema: Schema<T>): Schema<T | null> {
  const json: JsonSchema = schema
  if (typeof json.type !== 'string') return { anyOf: [json, { type: 'null' }] }
  return { ...json, type: [json.type, 'null'], ...(json.enum && { enum: [...json.enum, null] }) }
}

/** Describes an array. */
export function list<T>(
  items: Schema<T>,
  limits: Pick<JsonSchema, 'minItems' | 'maxItems'> = {},
): Schema<readonly T[]> {
  return { type: 'array', items, ...limits }
}

/** Describes an object whose property names are data. */
export function mapOf<T>(values: Schema<T>): Schema<Readonly<Partial<Record<string, T>>>> {
  return { type: 'object', additionalProperties: values }
}

/** Describes a value that fits at least one of the schemas. */
export function anyOf<T extends unknown[]>(...schemas: { [K in keyof T]: Schema<T[K]> }): Schema<T[number]> {
  return { anyOf: schemas }
}

/** Describes a value out of a fixed list of words, or a constant. */
export function oneOf<const T extends string | number | boolean>(...values: T[]): Schema<NoInfer<T>> {
  const type = typeof values[0]
  return { type: type === 'number' ? 'integer' : type, enum: values }
}

/** Describes lower-case hex text of `min` to `max` bytes, or of any length. */
export function hex(min?: number, max = min): Schema<string> {
  if (min === undefined) return { type: 'string', pattern: '^[0-9a-f]*$' }
  return { type: 'string', pattern: min === max ? `^[0-9a-f]{${2 * min}}$` : `^([0-9a-f]{2}){${min},${max}}$` }
}

/** Any JSON value. */
export const anything: Schema<unknown> = {}
/** Any string. */
export const text: Schema<string> = { type: 'string' }
/** A time in ISO 8601. */
export const dateTime: Schema<string> = { type: 'string', format: 'date-time' }
/** True or false. */
export const boolean: Schema<boolean> = { type: 'boolean' }
/** Any number. */
export const number: Schema<number> = { type: 'number' }
/** A whole number. Without the format, some generators would choose 32 bits. */
export const integer: Schema<number> = { type: 'integer', format: 'int64' }
/** A whole number that is not negative. */
export const count: Schema<number> = { ...integer, minimum: 0 }
/** The id of a transaction, a batch or a cluster, or another digest. */
export const id = named<string>('Id', 'An id or a digest: 32 bytes in lower-case hex.', hex(32))
