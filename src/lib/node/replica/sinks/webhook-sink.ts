/**
 * The `webhook` sink: POSTs executed transactions as JSON arrays, one request at a time. Delivery
 * is at-least-once: the position is stored after a 2xx response, so after a crash the same array is
 * sent again with the same Idempotency-Key. docs/building/data.md#a-webhook has the rules for receivers.
 */

import { createHmac } from 'node:crypto'
import { fromUtf8, toHex } from '../../../base/bytes.js'
import { invariant, MusigError } from '../../../base/errors.js'
import { readText } from '../../../base/text-decoding.js'
import { readPrivateBytes } from '../../../system/private-files.js'
import { allowDistantServers } from './distant-servers.js'
import {
  type HeldRecord,
  RetryLaterError,
  type Sink,
  type SinkPosition,
  type SinkRecord,
  UNESCAPED_KEY_NAMES,
} from './sink-interface.js'
import { type DeliveryState, PositionFile } from './sink-position-file.js'
import { decodeUrlPart, type UrlSource } from './sink-url.js'
import { blockedPort, webhookUrl } from './webhook-url.js'

export interface WebhookOptions {
  url: UrlSource
  /** The file with the secret that signs requests. */
  secretFile: string | undefined
  /** Whether another machine may be reached without TLS. */
  plain: boolean
  positionFile: string
  clusterId: string
  /** The timeout for a response, in milliseconds. */
  timeoutMs?: number
}

/** The maximum number of records and bytes in one request. */
const MAX_REQUEST = { records: 100, bytes: 1024 * 1024 } as const
const TIMEOUT_MS = 30_000
/** The pause after the receiver rejects a request, in milliseconds. */
const REJECTED_PAUSE_MS = 60_000
/** The longest Retry-After that is respected, in milliseconds. */
const MAX_RETRY_AFTER_MS = 600_000
/** The maximum number of response bytes that are read. */
const MAX_RESPONSE_BYTES = 64 * 1024
const MIN_SECRET_BYTES = 24

export class WebhookSink implements Sink {
  readonly names = UNESCAPED_KEY_NAMES
  readonly #options: WebhookOptions
  readonly #file: PositionFile
  #state: DeliveryState = { position: { count: 0, logDigest: null }, sending: null }
  #target: { url: URL; authorization: string | undefined; secret: Buffer | undefined } | undefined
  #closing = new AbortController()
  /** The current limit of records per request. It is lowered after a 413 response. */
  #maxRecords: number = MAX_REQUEST.records

  constructor(options: WebhookOptions) {
    this.#options = options
    this.#file = new PositionFile(options.positionFile, options.clusterId)
  }

  async open(): Promise<SinkPosition> {
    const { url: source, secretFile, plain } = this.#options
    const url = await webhookUrl(source, plain)
    const blocked = blockedPort(url)
    if (blocked !== undefined) throw new MusigError('CHECK_FAILED', blocked)
    const authorization = url.username || url.password ? basicOf(url) : undefined
    url.username = ''
    url.password = ''
    this.#target = {
      url,
      authorization,
      secret: secretFile === undefined ? undefined : secretOf(await readPrivateBytes(secretFile), secretFile),
    }
    this.#closing = new AbortController()
    this.#state = await this.#file.read()
    return this.#state.position
  }

  async write(records: readonly SinkRecord[]): Promise<void> {
    for (let rest = records; rest.length > 0; ) {
      const portion = this.#nextRequestRecords(rest)
      const last = portion.at(-1)
      // Fail loudly rather than skip records.
      invariant(last, 'a request contains at least one record')
      const sending = { count: last.index + 1, logDigest: last.logDigest }
      if (!this.#state.sending) await this.#saveState({ position: this.#state.position, sending })
      await this.#send(portion, sending)
      await this.#saveState({ position: sending, sending: null })
      rest = rest.slice(portion.length)
    }
  }

  /** Always throws `CHECK_FAILED`, because delivered records cannot be read back from a webhook. */
  held(): AsyncIterable<readonly HeldRecord[]> {
    throw this.#historyMismatch(this.#state.position.count)
  }

  async close(): Promise<void> {
    this.#closing.abort()
  }

  /**
   * Selects the records of the next request: those that were in flight before a crash, or otherwise
   * as many as fit.
   */
  #nextRequestRecords(records: readonly SinkRecord[]): readonly SinkRecord[] {
    const { sending } = this.#state
    if (sending) {
      const begun = records.findIndex(({ index }) => index + 1 === sending.count)
      const last = records[begun]
      // A shorter request would not have the idempotency key that the receiver may have seen.
      if (!last)
        throw new Error(
          `the interrupted request contained transactions up to number ${sending.count}, which this node has not executed again yet`,
        )
      if (last.logDigest !== sending.logDigest) throw this.#historyMismatch(sending.count)
      return records.slice(0, begun + 1)
    }
    let bytes = 0
    const over = records.findIndex((record, i) => {
      bytes += JSON.stringify(record).length
      return i > 0 && (i >= this.#maxRecords || bytes > MAX_REQUEST.bytes)
    })
    return over < 0 ? records : records.slice(0, over)
  }

  #historyMismatch(count: number): MusigError {
    const { positionFile } = this.#options
    return new MusigError(
      'CHECK_FAILED',
      `the webhook received ${count} transactions in another order than this node’s, or this node has lost some: to deliver all of them again, remove ${positionFile}`,
    )
  }

  async #saveState(state: DeliveryState): Promise<void> {
    await this.#file.write(state)
    this.#state = state
  }

  /**
   * Sends records with a timeout. Each request gets a new abort signal, because combined signals
   * would leak memory in Node.
   */
  async #send(records: readonly SinkRecord[], position: SinkPosition): Promise<void> {
    const { timeoutMs = TIMEOUT_MS } = this.#options
    const [ending, closing] = [new AbortController(), this.#closing.signal]
    const close = () => ending.abort(closing.reason)
    const timer = setTimeout(() => ending.abort(new DOMException('no answer', 'TimeoutError')), timeoutMs)
    closing.addEventListener('abort', close)
    if (closing.aborted) close()
    try {
      await this.#post(records, position, timeoutMs, ending)
    } finally {
      clearTimeout(timer)
      closing.removeEventListener('abort', close)
    }
  }

  async #post(
    records: readonly SinkRecord[],
    { logDigest }: SinkPosition,
    timeoutMs: number,
    ending: AbortController,
  ): Promise<void> {
    const { clusterId } = this.#options
    const { url, authorization, secret } = this.#target ?? {}
    if (!url) return
    const body = JSON.stringify(records)
    // The digest distinguishes requests of a node that lost its store, and sends from 0 again in
    // another order.
    const key = `${clusterId.slice(0, 16)}-${records[0]?.index}-${records.at(-1)?.index}-${logDigest?.slice(0, 16)}`
    const timestamp = String(Math.floor(Date.now() / 1000))
    allowDistantServers()
    const response = await fetch(url, {
      method: 'POST',
      redirect: 'manual',
      signal: ending.signal,
      headers: {
        'content-type': 'application/json',
        'user-agent': 'musig',
        'idempotency-key': key,
        'webhook-id': key,
        'webhook-timestamp': timestamp,
        ...(secret && {
          'webhook-signature': `v1,${createHmac('sha256', secret).update(`${key}.${timestamp}.${body}`).digest('base64')}`,
        }),
        ...(authorization !== undefined && { authorization }),
      },
      body,
    }).catch((error: unknown) => {
      throw failureOf(error, timeoutMs)
    })
    await drain(response)
    if (!response.ok) await this.#onErrorStatus(response, records.length)
  }

  async #onErrorStatus({ status, headers }: Response, records: number): Promise<never> {
    if (status === 410)
      throw new MusigError('CHECK_FAILED', 'the receiver responded with 410 Gone: it accepts no more requests')
    if (status === 413 && records > 1) {
      this.#maxRecords = Math.ceil(records / 2)
      await this.#saveState({ position: this.#state.position, sending: null })
      throw new Error(
        `the receiver responded with 413 to ${records} transactions; requests now contain at most ${this.#maxRecords}`,
      )
    }
    if (status >= 300 && status < 400)
      throw new RetryLaterError(`the receiver responded with ${status}: redirects are not followed`, REJECTED_PAUSE_MS)
    const isTransient = status >= 500 || status === 408 || status === 425 || status === 429
    throw new RetryLaterError(
      `the receiver responded with ${status}`,
      Math.min(MAX_RETRY_AFTER_MS, Math.max(retryAfterMs(headers), isTransient ? 0 : REJECTED_PAUSE_MS)),
    )
  }
}

/**
 * Converts a Retry-After header to milliseconds. The header holds seconds, or a time on the
 * receiver's clock.
 */
function retryAfterMs(headers: Headers): number {
  const retryAfter = headers.get('retry-after') ?? ''
  if (/^\d+$/.test(retryAfter)) return 1000 * Number(retryAfter)
  return Date.parse(retryAfter) - (Date.parse(headers.get('date') ?? '') || Date.now()) || 0
}

/**
 * Reads a short response to its end, so that the connection can be reused, and abandons a long
 * response.
 */
async function drain({ body }: Response): Promise<void> {
  let bytes = 0
  try {
    for await (const chunk of body ?? []) {
      bytes += (chunk as Uint8Array).length
      if (bytes > MAX_RESPONSE_BYTES) return
    }
  } catch {
    // Only the status matters.
  }
}

/** Describes why a request got no response, without revealing the URL. */
function failureOf(error: unknown, timeoutMs: number): Error {
  if (error instanceof Error && error.name === 'TimeoutError')
    return new Error(`the receiver did not respond within ${timeoutMs} ms`)
  const cause = error instanceof Error ? error.cause : undefined
  if (cause instanceof AggregateError) return new Error(cause.errors.map(String).join('; '))
  return new Error(cause instanceof Error ? cause.message || cause.name : 'the request failed')
}

function basicOf({ username, password }: URL): string {
  return `Basic ${Buffer.from(`${decodeUrlPart(username)}:${decodeUrlPart(password)}`).toString('base64')}`
}

/**
 * Decodes a secret file. Text of the form `whsec_…` is decoded as base64, other text is used as
 * UTF-8 bytes, and a binary file is used unchanged.
 */
function secretOf(bytes: Uint8Array, path: string): Buffer {
  const secret = isText(bytes) ? secretOfText(readText(bytes, path).trim()) : Buffer.from(bytes)
  if (secret.length < MIN_SECRET_BYTES)
    throw new MusigError('BAD_INPUT', `the secret in ${path} is shorter than ${MIN_SECRET_BYTES} bytes`)
  return secret
}

function secretOfText(text: string): Buffer {
  return text.startsWith('whsec_') ? Buffer.from(text.slice('whsec_'.length), 'base64') : Buffer.from(text)
}

/** Whether the bytes are UTF-8, or UTF-16 with a byte-order mark, as Windows writes it. */
function isText(bytes: Uint8Array): boolean {
  return fromUtf8(bytes) !== undefined || ['fffe', 'feff'].includes(toHex(bytes.subarray(0, 2)))
}
