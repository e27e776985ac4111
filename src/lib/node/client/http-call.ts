/**
 * Makes one HTTP call to a node, with a timeout and a JSON response. Determines whether a failed
 * request can have reached the node, and retries once if a keep-alive connection turns out to be
 * dead.
 */
import { type Agent, type IncomingHttpHeaders, type IncomingMessage, request, STATUS_CODES } from 'node:http'
import { request as secureRequest } from 'node:https'
import { type ErrorCode, MusigError } from '../../base/errors.js'
import { CBOR_TYPE, HTTP_STATUS, PARTS_TYPE } from '../api/request-validation.js'
import { describeConnectionFailure } from '../system/connection-failure.js'

/** The size limit of a response. The largest responses are certificates of large clusters. */
const MAX_RESPONSE_BYTES = 64 * 1024 * 1024
const MAX_BACKGROUND_RESPONSE_BYTES = 64 * 1024
const LINE_END = 0x0a
/** The statuses with which a proxy reports that it got no response from the node. */
const GATEWAY_STATUSES = [502, 503, 504]

export interface CallOptions {
  url: URL
  /** The node's name, for the error after a timeout. */
  name?: string
  /** The agent that provides the connection, or false for a new plain connection. */
  agent: Agent | false
  /** The agent that opens a new connection for the retry. Needed for TLS endpoints. */
  oneShotAgent?: Agent | false
  method: 'GET' | 'POST'
  timeoutMs: number
  /** The request body: bytes are sent as CBOR, and any other value as JSON. */
  body?: unknown
  token?: string | undefined
  /** Called with the response headers. */
  onHeaders?: (headers: IncomingHttpHeaders) => void
  /** Aborts the call, which then fails as if the connection was lost. */
  signal?: AbortSignal | undefined
  /** Called with each part of a streamed response. */
  onPart?: (part: object) => void
  /**
   * Whether the call returns a successful response unread, as an `IncomingMessage`. The timeout
   * then ends with the headers.
   */
  isDownload?: boolean | undefined
  /** Called when the connection is ready. The request leaves when the result resolves. */
  whenConnected?: (() => Promise<void>) | undefined
  /** Whether nobody needs the response, so that it must be small and the process may exit first. */
  isBackground?: boolean | undefined
}

/** The reason that is reported when a node does not respond in time. */
export const NO_RESPONSE = 'no response'

/** A failed connection. `mayHaveArrived` is true if the request may have reached the node. */
export class ConnectionFailed extends Error {
  readonly mayHaveArrived: boolean
  /**
   * Whether a keep-alive connection failed before any response arrived, as happens after the node
   * has restarted.
   */
  readonly wasStale: boolean

  constructor(reason: string, mayHaveArrived: boolean, wasStale = false) {
    super(reason)
    this.mayHaveArrived = mayHaveArrived
    this.wasStale = wasStale
  }
}

/** The error of a node that does not accept the client's token. Other nodes may accept it. */
export class Unauthorized extends MusigError {
  constructor(host: string, reason: string) {
    super('BAD_INPUT', `${host}: ${reason}`)
  }
}

/**
 * Makes a call and returns the JSON document of the response. A call that fails on a keep-alive
 * connection is repeated once on a new connection, which is safe because all requests are
 * idempotent. Throws the error that the node reports, `ConnectionFailed` or `TIMED_OUT`.
 */
export async function call(options: CallOptions): Promise<unknown> {
  const deadline = performance.now() + options.timeoutMs
  try {
    return await callOnce(options)
  } catch (error) {
    if (!(error instanceof ConnectionFailed) || !error.wasStale) throw error
  }
  try {
    return await callOnce({
      ...options,
      agent: options.oneShotAgent ?? false,
      timeoutMs: Math.max(1, deadline - performance.now()),
    })
  } catch (error) {
    // The first request may have reached the node, regardless of how the second one failed.
    throw error instanceof ConnectionFailed ? new ConnectionFailed(error.message, true) : error
  }
}

function callOnce({
  url,
  name,
  agent,
  method,
  timeoutMs,
  body,
  token,
  onHeaders,
  onPart,
  isDownload,
  whenConnected,
  isBackground,
  signal,
}: CallOptions): Promise<unknown> {
  const isCbor = body instanceof Uint8Array
  const content = body === undefined || isCbor ? body : Buffer.from(JSON.stringify(body))
  const headers = {
    ...(content && { 'content-type': isCbor ? CBOR_TYPE : 'application/json', 'content-length': content.length }),
    ...(token !== undefined && { authorization: `Bearer ${token}` }),
  }
  return new Promise((resolve, reject) => {
    let mayHaveArrived = false
    const send = url.protocol === 'https:' ? secureRequest : request
    const sent = send(url, { method, agent, headers, ...(signal && { signal }) }, (response) => {
      onHeaders?.(response.headers)
      if (isDownload && response.statusCode === 200) {
        clearTimeout(timer)
        return resolve(response)
      }
      const maxBytes = isBackground ? MAX_BACKGROUND_RESPONSE_BYTES : MAX_RESPONSE_BYTES
      read(response, url.host, onPart, maxBytes).then(resolve, (error) => reject(asFailure(error, url, mayHaveArrived)))
    })
    const node = name === undefined ? url.host : `${name} at ${url.host}`
    const end = () =>
      sent.destroy(new MusigError('TIMED_OUT', `${node} did not respond within ${Math.round(timeoutMs)} ms`))
    // After the event loop was blocked, timers fire before pending responses are read.
    // `setImmediate` lets those responses be read first.
    const timer = setTimeout(() => setImmediate(end), timeoutMs)
    if (isBackground) timer.unref()
    sent.on('socket', (socket) => {
      if (isBackground) socket.unref()
      const begin = () => {
        mayHaveArrived = true
        void whenConnected?.().then(() => sent.end(content))
      }
      // On a keep-alive connection the request is sent immediately.
      if (socket.connecting) socket.once('connect', begin)
      else begin()
    })
    sent.on('error', (error) => reject(asFailure(error, url, mayHaveArrived, sent.reusedSocket)))
    sent.on('close', () => clearTimeout(timer))
    if (!whenConnected) sent.end(content)
  })
}

async function read(
  response: IncomingMessage,
  host: string,
  onPart: CallOptions['onPart'],
  maxBytes: number,
): Promise<unknown> {
  if (onPart && response.headers['content-type'] === PARTS_TYPE) return readParts(response, onPart)
  const chunks: Uint8Array[] = []
  let length = 0
  for await (const chunk of response as AsyncIterable<Uint8Array>) {
    length += chunk.length
    if (length > maxBytes) throw new MusigError('BAD_ENCODING', `the node's response is larger than ${maxBytes} bytes`)
    chunks.push(chunk)
  }
  // Node.js itself sends 408 for a request that was not read in time, so the signer never saw it.
  if (response.statusCode === 408) throw new ConnectionFailed('the signer was too busy to read the request', false)
  const document = documentOf(response, host, Buffer.concat(chunks))
  const error = errorIn(document)
  if (error) throw response.statusCode === 401 ? new Unauthorized(host, error.message) : error
  return document
}

async function readParts(response: IncomingMessage, onPart: (part: object) => void): Promise<undefined> {
  let rest: Uint8Array[] = []
  let length = 0
  for await (const chunk of response as AsyncIterable<Buffer>) {
    let start = 0
    for (let end = chunk.indexOf(LINE_END); end >= 0; end = chunk.indexOf(LINE_END, start)) {
      onPart(parseDocument(Buffer.concat([...rest, chunk.subarray(start, end)])))
      rest = []
      length = 0
      start = end + 1
    }
    rest.push(chunk.subarray(start))
    length += chunk.length - start
    if (length > MAX_RESPONSE_BYTES)
      throw new MusigError(
        'BAD_ENCODING',
        `a part of the node's streamed response is larger than ${MAX_RESPONSE_BYTES} bytes`,
      )
  }
  return undefined
}

/**
 * Parses a complete response. A node always sends JSON, so an error status with another body comes
 * from a proxy or a different server. Throws `ConnectionFailed` for a gateway error, and
 * `BAD_ENCODING` for any other body that is not a JSON object.
 */
function documentOf({ statusCode = 0 }: IncomingMessage, host: string, bytes: Buffer): object {
  try {
    return parseDocument(bytes)
  } catch (error) {
    if (statusCode < 300) throw error
    const status = `HTTP status ${statusCode} ${STATUS_CODES[statusCode] ?? ''}`.trim()
    // The proxy may have forwarded the request.
    if (GATEWAY_STATUSES.includes(statusCode)) throw new ConnectionFailed(`${status} from a proxy`, true)
    throw new MusigError(
      'BAD_ENCODING',
      `${host} responded with ${status} and without JSON; check that the address is that of a node's API`,
    )
  }
}

/** Parses a JSON object. Throws `BAD_ENCODING` if the bytes are anything else. */
function parseDocument(bytes: Buffer): object {
  let document: unknown
  try {
    document = JSON.parse(bytes.toString('utf8'))
  } catch {
    throw new MusigError(
      'BAD_ENCODING',
      'the response is not JSON; check that the address is that of a musig node with a compatible version',
    )
  }
  if (typeof document !== 'object' || document === null || Array.isArray(document))
    throw new MusigError(
      'BAD_ENCODING',
      'the response is not a JSON object; check that the address is that of a musig node with a compatible version',
    )
  return document
}

/** Returns the error that a node reports in a response document, or undefined if there is none. */
export function errorIn(document: unknown): MusigError | undefined {
  if (typeof document !== 'object' || document === null || !('error' in document)) return undefined
  const { code, message, definite, afterMs } = (document.error ?? {}) as {
    code?: unknown
    message?: unknown
    definite?: unknown
    afterMs?: unknown
  }
  const known = typeof code === 'string' && Object.hasOwn(HTTP_STATUS, code) ? (code as ErrorCode) : 'INTERNAL'
  const text = typeof message === 'string' ? message : 'the node reported an error without a message'
  // Signers of version 0.1.0 report an unknown outcome only through this phrase in the message.
  if (text.includes('it may have happened')) return new MusigError(known, text, { isMaybe: true })
  return new MusigError(known, text, {
    ...(typeof definite === 'boolean' && { isMaybe: !definite }),
    ...(typeof afterMs === 'number' && afterMs >= 0 && { afterMs }),
  })
}

function asFailure(error: unknown, url: URL, mayHaveArrived: boolean, wasStale = false): Error {
  return error instanceof MusigError || error instanceof ConnectionFailed
    ? error
    : new ConnectionFailed(reasonOf(error, url), mayHaveArrived, wasStale)
}

function reasonOf(error: unknown, url: URL): string {
  // The client aborts a call only after it has given up waiting for the response.
  if (error instanceof Error && error.name === 'AbortError') return NO_RESPONSE
  return describeConnectionFailure(error, url)
}
