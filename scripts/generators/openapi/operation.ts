/** What the description says about one route, beyond the entry in the route table. */
import type { Role } from '../../../src/lib/protocol/members/entries.js'
import { count, type JsonSchema } from './schema.js'

/** A parameter of a request. */
export interface Parameter {
  name: string
  in: 'query' | 'path' | 'header'
  description: string
  required?: true
  schema: JsonSchema
}

/** A response. `content` maps each media type to the schema of the body, or of one streamed item. */
export interface Response {
  description: string
  content?: Record<string, JsonSchema>
  /** Whether it can have the header `Musig-Fair-Order`. By default, a response with a body can. */
  reportsFairOrder?: boolean
}

/** The description of a route. */
export interface Operation {
  operationId: string
  tag: 'Transactions' | 'State' | 'Subscriptions' | 'Batches' | 'Cluster'
  description?: string
  /** The least role of a token over `https://`; `read` by default. Null if no token is needed. */
  role?: Role | null
  /** Whether the token may be in the URL. */
  acceptsTokenInUrl?: true
  parameters?: Parameter[]
  body?: Response
  responses: Record<number, Response>
  /** The causes of each error status, besides those that every route has. */
  errors?: Record<number, string>
}

/** Operations by method and path, such as `GET /healthz`. */
export type Operations = Record<string, Operation>

/** Describes a JSON body. */
export function json(description: string, schema: JsonSchema): Response {
  return { description, content: { 'application/json': schema } }
}

/** Describes a parameter in the query. */
export function query(name: string, schema: JsonSchema, description: string): Parameter {
  return { name, in: 'query', description, schema }
}

/** Describes a parameter whose presence alone counts. A node would take `false` for true. */
export function flag(name: string, description: string): Parameter {
  return query(name, { type: 'boolean', enum: [true] }, description)
}

/** Describes the parameter in the path. */
export function inPath(name: string, schema: JsonSchema, description: string): Parameter {
  return { name, in: 'path', description, required: true, schema }
}

/** Describes a whole number with a default. */
export function wholeNumber(fallback: number, maximum: number): JsonSchema {
  return { ...count, maximum, default: fallback }
}

/** An id in a URL, which may be shortened. */
export const idPrefix: JsonSchema = { type: 'string', pattern: '^[0-9a-f]{6,64}$' }
