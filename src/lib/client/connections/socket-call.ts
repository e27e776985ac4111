/** One call on a WebSocket: encodes its request, reads its response, and enforces its timeout. */
import { concatAll, utf8 } from '../../base/bytes.js'
import { MusigError, reasonOf } from '../../base/errors.js'
import { API_LIMITS, REACHED_HEADER } from '../../protocol/contract/api-constants.js'
import { type BodyType, CALL_LIMITS, type CallReply, formatCallHead } from '../../protocol/contract/calls.js'
import {
  ConnectionFailed,
  maxResponseBytes,
  NO_RESPONSE,
  parseDocument,
  throwIfError,
  timedOut,
  tooLargeError,
  unconnectedError,
} from '../platform/http-response.js'
import { platform } from '../platform/node.js'
import type { CallOptions, ResponseHeaders, Timer } from '../platform/platform.js'

/** Room in a message for everything besides the target, the credential and the body. */
const HEAD_BYTES = 64
/** Every piece but the last of a document has this many bytes or more, as it ends between characters. */
const LEAST_PIECE_BYTES = CALL_LIMITS.pieceBytes - 3

/** A request in the form in which it travels. */
export interface EncodedRequest {
  target: string
  type: BodyType
  body: Uint8Array | undefined
}

/** Returns undefined if the request is too large for a socket, which the node would close with all its calls. */
export function encodeForSocket({ url, body: given, token = '' }: CallOptions): EncodedRequest | undefined {
  const target = url.pathname + url.search
  const isCbor = given instanceof Uint8Array
  const body = given === undefined || isCbor ? given : utf8(JSON.stringify(given))
  const headBytes = HEAD_BYTES + target.length + token.length
  if (headBytes > API_LIMITS.headerBytes || token.length > CALL_LIMITS.credentialBytes) return undefined
  if (headBytes + (body?.length ?? 0) > CALL_LIMITS.messageBytes) return undefined
  return { target, type: isCbor ? 'cbor' : body ? 'json' : 'none', body }
}

/** What a call needs from the socket that carries it. */
export interface CallCarrier {
  /** Whether the connection, with its TLS handshake, has been established. */
  readonly isConnected: boolean
  /** The call has failed at the client, so the node need not go on with it. */
  abandon(call: SocketCall, hasTimedOut: boolean): void
}

export class SocketCall {
  readonly result: Promise<unknown>
  /** Undefined until the request has been sent. */
  id: number | undefined
  isSettled = false
  readonly #deadline: number
  readonly #timer: Timer
  #resolve: (document: unknown) => void = () => {}
  #reject: (error: unknown) => void = () => {}
  #hasResponse = false
  /** The pieces of the next document. */
  #text = ''
  #pieces = 0

  constructor(
    readonly options: CallOptions,
    readonly request: EncodedRequest,
    private readonly carrier: CallCarrier,
  ) {
    const { timeoutMs, isBackground, signal } = options
    this.result = new Promise((resolve, reject) => {
      this.#resolve = resolve
      this.#reject = reject
    })
    this.#deadline = performance.now() + timeoutMs
    // After the event loop was blocked, timers fire before pending responses are read.
    const expire = () => platform.defer(() => this.#onTimeout())
    this.#timer = isBackground ? platform.setBackgroundTimeout(expire, timeoutMs) : setTimeout(expire, timeoutMs)
    signal?.addEventListener('abort', this.#onAbort)
  }

  /** Returns the message that sends the request. */
  encode(id: number, credential: string): Uint8Array {
    const { target, type, body } = this.request
    const head = utf8(formatCallHead({ id, method: this.options.method, target, type, credential }))
    this.id = id
    return body ? concatAll([head, body]) : head
  }

  /** Handles a message of the node, other than `headers`. */
  receive(reply: CallReply, headers: ResponseHeaders): void {
    try {
      this.#read(reply, headers)
    } catch (error) {
      const isKnown = error instanceof MusigError || error instanceof ConnectionFailed
      this.#abandon(isKnown ? error : new ConnectionFailed(reasonOf(error), true))
    }
  }

  /** Fails the call because its socket has closed. `mayRepeat` allows one more try on a new connection. */
  fail(reason: string, mayRepeat: boolean): void {
    if (this.#settle())
      this.#reject(new ConnectionFailed(reason, this.id !== undefined, mayRepeat && !this.#hasResponse))
  }

  /**
   * Makes the call over another connection instead, in the time that is left. A call whose response
   * has begun stays, because its caller would get the same parts twice.
   */
  moveTo(send: (options: CallOptions, request: EncodedRequest) => Promise<unknown>): void {
    if (this.#hasResponse || !this.#settle()) return
    const { options } = this
    const wasSent = this.id !== undefined
    if (wasSent) options.onRepeat?.()
    const timeoutMs = Math.max(1, this.#deadline - performance.now())
    send({ ...options, timeoutMs }, this.request).then(this.#resolve, (error) => {
      if (!wasSent || !(error instanceof ConnectionFailed)) return this.#reject(error)
      // The first request may have reached the node, regardless of how the second one failed.
      this.#reject(new ConnectionFailed(error.message, true, error.wasStale))
    })
  }

  #read({ kind, reached, text }: CallReply, headers: ResponseHeaders): void {
    const { options } = this
    if (kind === 'lost') throw new ConnectionFailed('the node has dropped the request', true)
    const whole = this.#text + text
    this.#pieces = kind === 'piece' ? this.#pieces + 1 : 0
    // A piece takes memory however short its text is, so a node could otherwise exhaust the heap.
    if (Math.max(whole.length, (this.#pieces - 1) * LEAST_PIECE_BYTES) > maxResponseBytes(options))
      throw tooLargeError(options)
    this.#text = kind === 'piece' ? whole : ''
    if (kind === 'piece') return
    if (!this.#hasResponse) options.onHeaders?.(reached ? { ...headers, [REACHED_HEADER]: reached } : headers)
    this.#hasResponse = true
    if (kind === 'part' || kind === 'end') {
      // A caller that expects a document must never get a success without one.
      if (!options.onPart) throw new ConnectionFailed('the node has streamed a response that is not a stream', true)
      if (kind === 'part') return options.onPart(parseDocument(whole))
    }
    const document = kind === 'end' ? undefined : throwIfError(parseDocument(whole), Number(kind), options.url.host)
    if (this.#settle()) this.#resolve(document)
  }

  readonly #onAbort = (): void => this.#abandon(new ConnectionFailed(NO_RESPONSE, this.id !== undefined))

  #onTimeout(): void {
    this.#abandon(this.carrier.isConnected ? timedOut(this.options) : unconnectedError(this.options), true)
  }

  #abandon(error: Error, hasTimedOut = false): void {
    if (!this.#settle()) return
    this.#reject(error)
    this.carrier.abandon(this, hasTimedOut)
  }

  /** Returns false if the call already has its outcome. */
  #settle(): boolean {
    if (this.isSettled) return false
    this.isSettled = true
    this.#text = ''
    clearTimeout(this.#timer)
    this.options.signal?.removeEventListener('abort', this.#onAbort)
    return true
  }
}
