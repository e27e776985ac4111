/**
 * Checks a response against its schema in openapi.json, which is derived from its type. The check
 * is as tolerant as nodes of other releases need: they may have more fields and more states.
 */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { invariant, MusigError } from '../../base/errors.js'
import { packageFolder } from '../../system/package-folder.js'

interface Schema {
  $ref?: string
  anyOf?: Schema[]
  type?: string | string[]
  enum?: unknown[]
  pattern?: string
  minimum?: number
  items?: Schema
  properties?: Record<string, Schema>
  required?: string[]
  additionalProperties?: Schema
}

/** Deeper values could overflow the stack when they are printed as JSON. */
const MAX_DEPTH = 16
/** What passes in place of a listed word. */
const WORD = /^[\w -]{1,64}$/

let schemas: Record<string, Schema> | undefined

/** Checks only the listed fields. Throws `BAD_ENCODING` if one is missing or malformed. */
export function checkResponse<T extends object>(
  response: T,
  schemaName: string,
  required: readonly (keyof T & string)[],
  optional: readonly (keyof T & string)[] = [],
): T {
  if (isDeeperThan(response, MAX_DEPTH))
    throw new MusigError('BAD_ENCODING', `its response is nested more than ${MAX_DEPTH} levels deep`)
  for (const name of [...required, ...optional]) {
    const schema = schemaOf(schemaName).properties?.[name]
    invariant(schema !== undefined, `${schemaName} has no field ${name}`)
    if (!fieldFits(name, response[name], schema, required))
      throw new MusigError('BAD_ENCODING', `the field “${name}” of its response is missing or malformed`)
  }
  return response
}

function schemaOf(name: string): Schema {
  schemas ??= JSON.parse(readFileSync(join(packageFolder, 'openapi.json'), 'utf8')).components.schemas
  const schema = schemas?.[name]
  invariant(schema !== undefined, `openapi.json has no schema ${name}`)
  return schema
}

function fieldFits(name: string, value: unknown, schema: Schema, required: readonly string[] = []): boolean {
  if (value === undefined) return !required.includes(name)
  // A node reports a digest that it cannot compute as an empty text or, in its status, as null.
  if (typeof value === 'string' ? /digest$/i.test(name) : value === null && name.endsWith('Digest')) return true
  return fits(value, schema)
}

function fits(value: unknown, schema: Schema): boolean {
  const { $ref, anyOf, type, pattern, minimum, items = {}, properties = {}, additionalProperties: values } = schema
  if ($ref) return fits(value, schemaOf($ref.slice($ref.lastIndexOf('/') + 1)))
  if (anyOf) return anyOf.some((choice) => fits(value, choice))
  if (type === undefined) return true
  if (value === null) return type.includes('null')
  if (Array.isArray(value)) return type.includes('array') && value.every((item) => fits(item, items))
  if (type.includes('integer')) return Number.isSafeInteger(value) && Number(value) >= (minimum ?? -Infinity)
  if (!type.includes(typeof value)) return false
  if (typeof value === 'number') return Number.isFinite(value)
  if (typeof value === 'string') return schema.enum ? WORD.test(value) : !pattern || new RegExp(pattern).test(value)
  const fields = value as Record<string, unknown>
  if (values) return Object.values(fields).every((field) => fits(field, values))
  return Object.entries(properties).every(([name, inner]) => fieldFits(name, fields[name], inner, schema.required))
}

function isDeeperThan(value: unknown, depth: number): boolean {
  if (typeof value !== 'object' || value === null) return false
  return depth === 0 || Object.values(value).some((inner) => isDeeperThan(inner, depth - 1))
}
