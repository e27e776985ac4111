/** Reads the response to an HTTP call, and defines the errors with which a call fails. */

import { concatAll } from '../../base/bytes.js'
import { ERROR_DETAILS, type ErrorCode, MusigError } from '../../base/errors.js'
import { hasMoreValues, parseJson } from '../../base/json-depth.js'
import { HTTP_STATUS, PARTS_TYPE } from '../../protocol/contract/api-constants.js'
import { reasonInRejection, unknownOutcomeIn } from '../../protocol/contract/parsed-messages.js'
import { REJECTION_KINDS, reportedRejection } from '../../protocol/contract/rejection.js'
import type { CallOptions } from './platform.js'

/** The size limit of a response. The largest responses are certificates of large clusters. */
const MAX_RESPONSE_BYTES = 64 * 1024 * 1024
const MAX_BACKGROUND_RESPONSE_BYTES = 64 * 1024
/** In a call with a `limit`, a response above this size waits before it is parsed. */
const SLOW_TO_PARSE = { bytes: 256 * 1024, waitMs: 300 }
const LINE_END = 0x0a
/** The statuses with which a proxy reports that it got no response from the node. */
const GATEWAY_STATUSES = [502, 503, 504]
const decoder = new TextDecoder('utf-8', { ignoreBOM: true })

/** A response whose headers have arrived. */
interface UnreadResponse {
  status: number
  statusText: string | undefined
  contentType: string | undefined
  body: AsyncIterable<Uint8Array>
}

/** How long a TLS handshake may take, unless a call is still waiting for it. */
export const HANDSHAKE_MS = 5_000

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

/** A node's claim that it has not read a request. A Byzantine signer may have read it anyway. */
export class RequestUnread extends ConnectionFailed {
  constructor() {
    super('the signer was too busy to read the request', false)
  }
}

/** The error of a node that does not accept the client's token. Other nodes may accept it. */
export class Unauthorized extends MusigError {
  constructor(host: string, reason: string, cause?: unknown) {
    super('BAD_INPUT', `${host}: ${reason}`, cause === undefined ? {} : { cause })
  }
}

/** The error of a node that accepts the client's token, but does not permit the request. */
export class Denied extends MusigError {
  constructor({ code, message, definite }: MusigError) {
    super(code, message, { isMaybe: !definite })
  }
}

/**
 * The error of a request that was never sent, because the user's ticket or signature is missing.
 * It is no node's response, so it leaves a write definite.
 */
export class LacksCredential extends MusigError {
  constructor({ code, message, cause }: MusigError) {
    super(code, message, { cause, isMaybe: false })
  }
}

/** The parts of a message. `advice` begins with its punctuation, and `txId` is the id that it names. */
interface OutcomeWording {
  problem: string
  warning?: string
  advice?: string
  txId?: string | undefined
}

/** An error that says that its transaction may have happened. A caller can replace each of its parts. */
export class UnknownOutcome extends MusigError {
  readonly #wording: OutcomeWording

  constructor(code: ErrorCode, wording: OutcomeWording, options: ConstructorParameters<typeof MusigError>[2] = {}) {
    const { problem, warning = 'the transaction may have happened', advice = '' } = wording
    super(code, `${problem}; ${warning}${advice}`, { ...options, isMaybe: true })
    this.#wording = { ...wording, warning }
  }

  /** Returns the parts of any error. Only an `UnknownOutcome` has a warning. */
  static wordingOf(error: Error): OutcomeWording {
    return #wording in error ? error.#wording : { problem: error.message }
  }

  /** Returns the message of any error, without the advice on how to learn the outcome. */
  static withoutAdvice(error: Error): string {
    const { problem, warning } = UnknownOutcome.wordingOf(error)
    return warning === undefined ? problem : `${problem}; ${warning}`
  }
}

/** The error of a call whose timeout has expired. */
export function timedOut({ url, name, timeoutMs }: CallOptions): MusigError {
  const node = name === undefined ? url.host : `${name} at ${url.host}`
  return new MusigError('TIMED_OUT', `${node} did not respond within ${Math.round(timeoutMs)} ms`)
}

/** The error of a call whose timeout has expired before it had a connection. */
export function unconnectedError(options: CallOptions): Error {
  // With so little time, a node that is merely slow would be reported as unreachable.
  if (options.timeoutMs < HANDSHAKE_MS) return timedOut(options)
  return new ConnectionFailed(`timeout: no connection within ${Math.round(options.timeoutMs)} ms`, false)
}

/** The size limit of a call's response, or of each of its parts. */
export function maxResponseBytes({ isBackground, limit }: CallOptions): number {
  return isBackground ? MAX_BACKGROUND_RESPONSE_BYTES : (limit?.bytes ?? MAX_RESPONSE_BYTES)
}

export function tooLargeError(options: CallOptions): MusigError {
  return unreadable(`the node's response is larger than ${maxResponseBytes(options)} bytes`)
}

/** A response that cannot be read, such as the error page of a proxy, may hide a success. */
function unreadable(message: string): MusigError {
  return new MusigError('BAD_ENCODING', message, { isMaybe: true })
}

/** Returns the JSON document of a response, or passes on its parts. Throws the node's error. */
export async function readResponse(response: UnreadResponse, options: CallOptions): Promise<unknown> {
  const { url, onPart, limit } = options
  if (onPart && response.contentType === PARTS_TYPE) return readParts(response.body, onPart)
  const chunks: Uint8Array[] = []
  let length = 0
  for await (const chunk of response.body) {
    length += chunk.length
    if (length > maxResponseBytes(options)) throw tooLargeError(options)
    chunks.push(chunk)
  }
  // Node.js itself sends 408 for a request that was not read in time, so the signer never saw it.
  if (response.status === 408) throw new RequestUnread()
  if (limit && length > SLOW_TO_PARSE.bytes) {
    // Byzantine nodes can finish large responses at once, and nothing else runs while those are parsed.
    // The small responses of honest nodes therefore go first, and the deadline still applies.
    await new Promise((resolve) => setTimeout(resolve, SLOW_TO_PARSE.waitMs))
    if (performance.now() > limit.deadline) throw timedOut(options)
  }
  const text = textOf(chunks)
  if (limit && hasMoreValues(text, limit.values))
    throw unreadable(`the node's response has more than ${limit.values} values`)
  return throwIfError(documentOf(response, url.host, text), response.status, url.host)
}

/** Returns the document of a response, unless it reports an error. */
export function throwIfError(document: object, status: number, host: string): object {
  const error = errorIn(document)
  if (error?.code === 'BAD_INPUT' && status === 403) throw new Denied(error)
  if (error) throw status === 401 ? new Unauthorized(host, error.message) : error
  return document
}

async function readParts(body: AsyncIterable<Uint8Array>, onPart: (part: object) => void): Promise<undefined> {
  let rest: Uint8Array[] = []
  let length = 0
  for await (const chunk of body) {
    let start = 0
    for (let end = chunk.indexOf(LINE_END); end >= 0; end = chunk.indexOf(LINE_END, start)) {
      onPart(parseDocument(textOf([...rest, chunk.subarray(start, end)])))
      rest = []
      length = 0
      start = end + 1
    }
    if (start < chunk.length) rest.push(chunk.subarray(start))
    length += chunk.length - start
    if (length > MAX_RESPONSE_BYTES)
      throw unreadable(`a part of the node's streamed response is larger than ${MAX_RESPONSE_BYTES} bytes`)
  }
  return undefined
}

/**
 * Parses a complete response. A node always sends JSON, so an error status with another body comes
 * from a proxy or a different server. Throws `ConnectionFailed` for a gateway error, and
 * `BAD_ENCODING` for any other body that is not a JSON object.
 */
function documentOf({ status: statusCode, statusText = '' }: UnreadResponse, host: string, text: string): object {
  try {
    return parseDocument(text)
  } catch (error) {
    if (statusCode < 300) throw error
    const status = `HTTP status ${statusCode} ${statusText}`.trim()
    // The proxy may have forwarded the request.
    if (GATEWAY_STATUSES.includes(statusCode)) throw new ConnectionFailed(`${status} from a proxy`, true)
    throw unreadable(
      `${host} responded with ${status} and without JSON; check that the address is that of a node's API`,
    )
  }
}

function textOf(chunks: Uint8Array[]): string {
  return decoder.decode(chunks.length === 1 ? chunks[0] : concatAll(chunks))
}

/** Parses a JSON object. Throws `BAD_ENCODING` if the text is anything else. */
export function parseDocument(text: string): object {
  let document: unknown
  try {
    document = parseJson(text)
  } catch {
    throw unreadable(
      'the response is not JSON; check that the address is that of a musig node with a compatible version',
    )
  }
  if (typeof document !== 'object' || document === null || Array.isArray(document))
    throw unreadable(
      'the response is not a JSON object; check that the address is that of a musig node with a compatible version',
    )
  return document
}

/** Returns the error that a node reports in a response document, or undefined if there is none. */
export function errorIn(document: unknown): MusigError | undefined {
  if (typeof document !== 'object' || document === null || !('error' in document)) return undefined
  const { code, detail, message, definite, afterMs, rejection } = (document.error ?? {}) as {
    code?: unknown
    detail?: unknown
    message?: unknown
    definite?: unknown
    afterMs?: unknown
    rejection?: unknown
  }
  const known = typeof code === 'string' && Object.hasOwn(HTTP_STATUS, code) ? (code as ErrorCode) : 'INTERNAL'
  const text = typeof message === 'string' ? message : 'the node reported an error without a message'
  const options = {
    detail: ERROR_DETAILS.find((one) => one === detail),
    ...(typeof definite === 'boolean' && { isMaybe: !definite }),
    ...(typeof afterMs === 'number' && afterMs >= 0 && { afterMs }),
  }
  if (known === 'REJECTED') {
    const kind = REJECTION_KINDS.find((one) => one === rejection)
    return reportedRejection(reasonInRejection(text, kind === 'pruned'), kind, options)
  }
  const error = new MusigError(known, text, options)
  const wording = error.definite ? undefined : unknownOutcomeIn(text)
  return wording ? new UnknownOutcome(known, wording, options) : error
}
