/**
 * Sends requests to nodes in this process, and checks each exchange against openapi.json. It is
 * stricter than the description, which lets a later release add fields: every field, header,
 * status and media type must be documented, and so must every parameter that the node looks for.
 */
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { request as httpRequest, type IncomingMessage } from 'node:http'
import { request as httpsRequest } from 'node:https'
import { createInterface } from 'node:readline'
import { Ajv2020 } from 'ajv/dist/2020.js'
import * as assert from 'uvu/assert'
import { WebSocket } from 'ws'
import { findRoute } from '../../../src/lib/node/api/routes.js'
import { TOKEN } from '../cluster-fixture.js'

type Content = Record<string, { schema: object }>

interface DocumentedResponse {
  $ref?: string
  headers: Record<string, object>
  content?: Content
}

interface DocumentedOperation {
  operationId: string
  parameters?: { name: string; in: string }[]
  requestBody?: { content: Content }
  responses: Record<string, DocumentedResponse>
}

interface Document {
  paths: Record<string, Record<string, DocumentedOperation>>
  components: {
    responses: Record<string, DocumentedResponse>
    headers: Record<string, { required?: true }>
    schemas: object
  }
}

/** The shipped description. */
export const DOCUMENT_TEXT = readFileSync(new URL('../../../openapi.json', import.meta.url), 'utf8')

/** The description, with every object closed to further fields. */
const document: Document = JSON.parse(DOCUMENT_TEXT, (key, value) => {
  if (key === '$ref') return value.replace('#/components/schemas/', 'schemas#/$defs/')
  return value?.type?.includes?.('object') && value.properties ? { additionalProperties: false, ...value } : value
})

const ajv = new Ajv2020({
  strict: true,
  allowUnionTypes: true,
  allErrors: true,
  inlineRefs: false,
  code: { optimize: false },
  formats: { int64: true, 'date-time': /^\d{4}-\d\d-\d\dT[\d:.]+Z$/ },
}).addSchema({ $defs: document.components.schemas }, 'schemas')

const validators = new Map<string, ReturnType<typeof ajv.compile>>()

/** Returns how a value differs from a schema or from the named schema, or an empty text. */
export function problemsOf(schema: object | string, value: unknown): string {
  const source = JSON.stringify(typeof schema === 'string' ? { $ref: `schemas#/$defs/${schema}` } : schema)
  const validate = validators.get(source) ?? ajv.compile(JSON.parse(source))
  validators.set(source, validate)
  if (validate(value)) return ''
  return JSON.stringify(validate.errors?.map(({ instancePath, message, params }) => [instancePath, message, params]))
}

function assertFits(schema: object | string, value: unknown, what: string): void {
  const problems = problemsOf(schema, value)
  assert.not(problems, `${what} differs from openapi.json: ${problems} in ${JSON.stringify(value)}`)
}

/** Each operation, status and media type that was seen, and each parameter that a node read. */
const seen = new Set<string>()
const parametersRead = new Set<string>()
let current: { operationId: string; query: string } | undefined
for (const method of ['get', 'getAll', 'has'] as const) {
  const original = URLSearchParams.prototype[method]
  Object.assign(URLSearchParams.prototype, {
    [method](this: URLSearchParams, name: string) {
      // A node checks the token of an earlier request again until that request's stream has closed.
      if (current?.query === String(this)) parametersRead.add(`${current.operationId} ${name}`)
      return Reflect.apply(original, this, [name])
    },
  })
}

function begin(method: string, url: URL): DocumentedOperation {
  const operation = document.paths[findRoute(method, url)?.route.path ?? '']?.[method.toLowerCase()]
  assert.ok(operation, `${method} ${url.pathname} is not documented`)
  current = { operationId: operation.operationId, query: String(url.searchParams) }
  return operation
}

/** Checks the status, the media type and the headers. Returns the schema of the body, if any. */
function checkHead({ operationId, responses }: DocumentedOperation, { statusCode = 0, headers }: IncomingMessage) {
  current = undefined
  const type = headers['content-type']?.split(';')[0]
  const what = [operationId, statusCode, type].filter(Boolean).join(' ')
  const listed = responses[statusCode]
  const response = listed?.$ref ? document.components.responses[listed.$ref.split('/').at(-1) ?? ''] : listed
  assert.ok(response && (!type || response.content?.[type]), `${what} is not documented`)
  const documented = Object.keys(response.headers)
  for (const name of documented)
    assert.ok(!document.components.headers[name]?.required || name.toLowerCase() in headers, `${what} lacks ${name}`)
  for (const name of Object.keys(headers).filter((one) => /^(musig-|allow|retry-after|www-)/.test(one)))
    assert.ok(
      documented.some((one) => one.toLowerCase() === name),
      `${what} has the undocumented header ${name}`,
    )
  seen.add(what)
  return { what, type, schema: response.content?.[type ?? '']?.schema ?? {} }
}

/** The options of a request. One with a body is a POST. */
export interface Asking {
  /** JSON is checked against the description, and bytes are sent as they are. */
  body?: object | Uint8Array
  headers?: Record<string, string>
  /** For an event stream: whether the events so far are enough. */
  until?: (items: object[]) => boolean
}

/**
 * Sends a request, and returns the items of the body: one, unless it streams. Without `status`, any
 * documented status passes.
 */
export async function check<T = object>(address: string, status?: number, asking: Asking = {}): Promise<[T, ...T[]]> {
  const { body, until } = asking
  const [url, method] = [new URL(address), body ? 'POST' : 'GET']
  const operation = begin(method, url)
  const isJson = body && !(body instanceof Uint8Array)
  if (isJson) assertFits(operation.requestBody?.content['application/json']?.schema ?? { not: {} }, body, 'the request')
  const headers = { authorization: `Bearer ${TOKEN}`, 'content-type': 'application/json', ...asking.headers }
  const options = { method, headers, agent: false, rejectUnauthorized: false }
  const request = (url.protocol === 'https:' ? httpsRequest : httpRequest)(url, options)
  const [response] = (await once(request.end(isJson ? JSON.stringify(body) : body), 'response')) as [IncomingMessage]
  const { what, type, schema } = checkHead(operation, response)
  const items: T[] = []
  const lines = createInterface({ input: response })
  for await (const line of lines) {
    const text = type === 'text/event-stream' ? /^data: (.*)/.exec(line)?.[1] : line
    if (text !== undefined) items.push(type === 'text/plain' ? text : JSON.parse(text))
    if (until?.(items as object[])) break
  }
  lines.on('error', () => {})
  request.destroy()
  assert.is(response.statusCode, status ?? response.statusCode, `${address}: ${JSON.stringify(items)}`)
  assert.ok(items.length > 0, `${what} has no body`)
  for (const item of items) assertFits(schema, item, what)
  return items as [T, ...T[]]
}

/** Opens a WebSocket, and checks its messages until they are enough. */
export async function checkWebSocket(address: string, until: (items: object[]) => boolean): Promise<void> {
  const operation = begin('GET', new URL(address))
  const socket = new WebSocket(address.replace('http', 'ws'))
  const upgraded = once(socket, 'upgrade')
  const items: object[] = []
  await new Promise<void>((resolve, reject) => {
    socket
      .on('error', reject)
      .on('message', (data) => items.push(JSON.parse(String(data))) && until(items) && resolve())
  })
  socket.terminate()
  checkHead(operation, (await upgraded)[0])
  for (const item of items) assertFits('SubscriptionEvent', item, 'a message')
}

/** Opens a socket for calls, and checks that the node answers its first message. */
export async function checkCallSocket(address: string): Promise<void> {
  const operation = begin('GET', new URL(address))
  const socket = new WebSocket(address.replace('http', 'ws'), { headers: { authorization: `Bearer ${TOKEN}` } })
  const [[response]] = await Promise.all([once(socket, 'upgrade'), once(socket, 'open')])
  socket.send('hello')
  const [reply] = await once(socket, 'message')
  socket.terminate()
  checkHead(operation, response)
  assert.match(String(reply), /^0 headers /)
}

/** Fails if a documented success or error status was never seen, or if the parameters differ. */
export function assertCovered(): void {
  const operations = Object.values(document.paths).flatMap((methods) => Object.values(methods))
  const responses = operations.flatMap(({ operationId, responses }) =>
    Object.entries(responses).map(([status, { content }]) => ({ operationId, status, content })),
  )
  const successes = responses
    .filter(({ status }) => Number(status) < 400)
    .flatMap(({ operationId, status, content }) =>
      Object.keys(content ?? { '': {} }).map((type) => `${operationId} ${status} ${type}`.trim()),
    )
  const seenStatuses = new Set([...seen].map((what) => what.split(' ')[1]))
  const unseenStatuses = responses.map(({ status }) => status).filter((status) => !seenStatuses.has(status))
  assert.equal([...successes.filter((what) => !seen.has(what)), ...new Set(unseenStatuses)], [], 'never seen')
  const documented = operations.flatMap(({ operationId, parameters = [] }) =>
    parameters.filter((parameter) => parameter.in === 'query').map(({ name }) => `${operationId} ${name}`),
  )
  // The token in the URL is a security scheme, not a parameter.
  assert.equal([...parametersRead].sort(), [...documented, 'streamEvents access_token'].sort())
}
