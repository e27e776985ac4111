/** Builds the OpenAPI document from the route table and the descriptions of its routes. */

import { ROUTES, type Route } from '../../../src/lib/node/api/routes.js'
import { API_LIMITS, PARTS_TYPE } from '../../../src/lib/protocol/contract/api-constants.js'
import { packageVersion } from '../../../src/lib/system/package-folder.js'
import { CLIENT_OPERATIONS } from './client-operations.js'
import { CLUSTER_OPERATIONS } from './cluster-operations.js'
import { errorResponse } from './error-schemas.js'
import { json, type Operation, type Response } from './operation.js'
import { count, type JsonSchema, NAMED_SCHEMAS, text } from './schema.js'
import { exportLine } from './state-schemas.js'

const INTRODUCTION = `The API of every signer and peer of a musig cluster. [docs/api.md](docs/api.md) is the guide; links are relative to the folder of the package.

- Bytes and ids are in lower-case hex. Fields whose names end in \`Ms\` are in milliseconds.
- A flag in the query is on if it is present, whatever its value. Leave it out to turn it off.
- A later release may add fields, so ignore unknown ones. A node ignores unknown parameters, so check \`Musig-Capabilities\` in the response if it may run an earlier release.
- The schema of a stream (\`application/x-ndjson\` or \`text/event-stream\`) describes one line or the data of one event.
- Every \`GET\` route also accepts \`HEAD\`. Any other method gets the status 405.`

/** The headers of responses. */
export const HEADERS: Record<string, { description: string; schema: JsonSchema; required?: true }> = {
  'Musig-Version': { description: 'The node’s version of musig.', schema: text, required: true },
  'Musig-Capabilities': {
    description: 'The node’s [capabilities](docs/api.md#versions-and-capabilities), separated by commas.',
    schema: text,
    required: true,
  },
  'Musig-Reached': {
    description: 'A session token that describes what the node has executed. Pass it as `after` in a later read.',
    schema: text,
  },
  'Musig-Fair-Order': { description: 'Only in a cluster with fair order, as in `n=5, quorum=4`.', schema: text },
  'Musig-Cursor': { description: 'With a state export: the cursor of the exported state.', schema: text },
  'WWW-Authenticate': { description: 'With the status 401: `Bearer`.', schema: text, required: true },
  Allow: { description: 'With the status 405: the methods that the node accepts.', schema: text, required: true },
  'Retry-After': { description: 'With the status 429: the seconds to wait.', schema: count, required: true },
}
const HEADER_OF_STATUS: Record<string, string> = { 401: 'WWW-Authenticate', 405: 'Allow', 429: 'Retry-After' }

interface SharedError {
  name: string
  description: string
  /** Which routes can respond with the error; all by default. */
  only?: 'with a token' | 'with a body'
}

/** The errors that do not depend on what a route does, by status. */
export const SHARED_ERRORS: Record<number, SharedError> = {
  400: { name: 'BadRequest', description: '`BAD_INPUT` or `BAD_ENCODING`: a parameter or the body is invalid.' },
  401: { name: 'Unauthorized', description: 'The token is missing, unknown or revoked.', only: 'with a token' },
  403: { name: 'Forbidden', description: 'The token’s role, or the origin or host of the request, is not allowed.' },
  405: { name: 'NotASigner', description: 'The node is a peer, which accepts no writes.', only: 'with a body' },
  413: { name: 'TooLarge', description: `The body exceeds ${API_LIMITS.bodyBytes} bytes.`, only: 'with a body' },
  415: { name: 'WrongMediaType', description: 'The body is compressed, or has another type.', only: 'with a body' },
  429: { name: 'RateLimited', description: '`BUSY`: the token is over its rate limit.', only: 'with a token' },
  500: { name: 'InternalError', description: '`INTERNAL` or `STORE_FAILED`: the node has failed.' },
}

/** A route with its description. `errors` includes those that follow from the route table. */
export type DescribedRoute = Route & Operation & Required<Pick<Operation, 'role' | 'errors'>>

/** Returns every route with its description. Throws if either lacks the other. */
export function describedRoutes(): DescribedRoute[] {
  const operations = new Map(Object.entries({ ...CLIENT_OPERATIONS, ...CLUSTER_OPERATIONS }))
  const described = ROUTES.map((route): DescribedRoute => {
    const key = `${route.method} ${route.path}`
    const operation = operations.get(key)
    if (!operation) throw new Error(`${key} has no description; add one in scripts/generators/openapi/`)
    operations.delete(key)
    const causes = [route.needsCurrentState && 'has no current state', route.servesResults && 'has diverged']
    const unreachable = causes.some(Boolean) && `\`UNREACHABLE\`: the node ${causes.filter(Boolean).join(' or ')}.`
    const unavailable = [operation.errors?.[503], unreachable].filter(Boolean).join(' ')
    return {
      role: 'read',
      ...route,
      ...operation,
      errors: { ...operation.errors, ...(unavailable && { 503: unavailable }) },
    }
  })
  if (operations.size > 0) throw new Error(`the route table lacks ${[...operations.keys()].join(', ')}`)
  return described
}

function contentObject(content: Record<string, JsonSchema> = {}): object {
  return Object.fromEntries(Object.entries(content).map(([type, schema]) => [type, { schema }]))
}

function responseObject(status: string, { description, content, reportsFairOrder }: Response): object {
  const names = [
    'Musig-Version',
    'Musig-Capabilities',
    content?.['application/json'] && 'Musig-Reached',
    (reportsFairOrder ?? content) && 'Musig-Fair-Order',
    content?.[PARTS_TYPE] === exportLine && 'Musig-Cursor',
    HEADER_OF_STATUS[status],
  ]
  const headers = names.flatMap((name) => (name ? [[name, { $ref: `#/components/headers/${name}` }]] : []))
  return { description, headers: Object.fromEntries(headers), ...(content && { content: contentObject(content) }) }
}

function responsesOf({ role, body, responses, errors }: DescribedRoute): object {
  const all: Record<string, object> = {}
  for (const [status, { name, only }] of Object.entries(SHARED_ERRORS))
    if (!only || (only === 'with a token' ? role : body)) all[status] = { $ref: `#/components/responses/${name}` }
  for (const [status, causes] of Object.entries(errors)) {
    const description = [causes, SHARED_ERRORS[Number(status)]?.description].filter(Boolean).join(' ')
    all[status] = responseObject(status, json(description, errorResponse))
  }
  for (const [status, response] of Object.entries(responses)) all[status] = responseObject(status, response)
  return all
}

/** The empty requirement stands for a read over `http://`, which may need no token. */
function securityOf({ role, method, acceptsTokenInUrl, forUsers }: DescribedRoute): object[] {
  if (role === null) return []
  return [
    { token: [role] },
    ...(forUsers ? [{ token: ['user'] }] : []),
    ...(acceptsTokenInUrl ? [{ tokenInUrl: [role] }] : []),
    ...(method === 'GET' ? [{}] : []),
  ]
}

function operationObject(route: DescribedRoute): object {
  const { operationId, summary, description, tag, parameters, body } = route
  return {
    operationId,
    summary,
    description,
    tags: [tag],
    security: securityOf(route),
    parameters,
    requestBody: body && { description: body.description, required: true, content: contentObject(body.content) },
    responses: responsesOf(route),
  }
}

/** Returns the OpenAPI document. */
export function openApiDocument(): object {
  const paths: Record<string, object> = {}
  for (const route of describedRoutes())
    paths[route.path] = { ...paths[route.path], [route.method.toLowerCase()]: operationObject(route) }
  const sharedErrors = Object.entries(SHARED_ERRORS).map(([status, { name, description }]) => [
    name,
    responseObject(status, json(description, errorResponse)),
  ])
  return {
    openapi: '3.1.0',
    info: {
      title: 'musig HTTP API',
      version: packageVersion,
      description: INTRODUCTION,
      license: { name: 'MIT', identifier: 'MIT' },
    },
    servers: [{ url: '/', description: 'The API address of a signer or peer.' }],
    paths,
    components: {
      securitySchemes: {
        token: {
          type: 'http',
          scheme: 'bearer',
          description:
            'Every request except `GET /healthz` needs a token: the cluster’s, or one from `musig access add`. Over `http://`, the metrics and the manifest need none either, and neither do other reads in a cluster from 0.10.0 or earlier without `--require-token`. Send each signer only its own credential, from `musig access credentials`, because it could use the token itself at the others. The role `submit` includes `read`, and `operate` includes both. The role `user` allows only the routes that name it, for the user’s own data.',
        },
        tokenInUrl: {
          type: 'apiKey',
          in: 'query',
          name: 'access_token',
          description: 'For an `EventSource`, which cannot set headers. The token must have exactly the role `read`.',
        },
      },
      headers: HEADERS,
      responses: Object.fromEntries(sharedErrors),
      schemas: Object.fromEntries([...NAMED_SCHEMAS].sort(([a], [b]) => (a < b ? -1 : 1))),
    },
  }
}
