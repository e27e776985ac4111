/** One connection of a watch: reads a node's messages, and remembers what that node has sent. */
import { MusigError } from '../../base/errors.js'
import { parseJson } from '../../base/json-depth.js'
import { safeReason } from '../../base/sanitize-output.js'
import type { KeyValue } from '../../contract/proofs.js'
import { type ProvedValue, WATCH_PATH } from '../../contract/watch.js'
import { MAX_VALUE_BYTES } from '../../machines/stored-values.js'
import type { Endpoint } from '../connections/endpoints.js'
import { platform } from '../platform/node.js'
import type { Socket } from '../platform/platform.js'
import { readKeyValue } from '../reading/request-key.js'
import { readRejection } from '../subscribing/subscription-socket.js'
import type { Culprits } from '../verifying/culprits.js'
import { isBefore } from '../verifying/seen-heights.js'

/** Escaping can double the text of a value. */
const MAX_MESSAGE_BYTES = 3 * MAX_VALUE_BYTES

export interface WatchStreamOptions {
  keys: readonly string[]
  culprits: Culprits
  /** Gets one value at a time, whose proof may be any JSON. A rejection ends the stream. */
  accept(value: ProvedValue): Promise<void>
  /** Called when a value of every key has been accepted. */
  completed(): void
  /** Called at most once, and not after `close`. */
  failed(error: MusigError): void
}

export class WatchStream {
  /** Times of `performance.now()`. */
  readonly startedAt = performance.now()
  heardAt = this.startedAt
  readonly #accepted = new Map<string, KeyValue>()
  /** Only the latest value of a key waits, so a fast node cannot fill the client's memory. */
  readonly #waiting = new Map<string, ProvedValue>()
  #isAccepting = false
  #isClosed = false
  readonly #socket: Socket

  constructor(
    readonly endpoint: Endpoint,
    private readonly options: WatchStreamOptions,
  ) {
    const query = options.keys.map((key) => `key=${encodeURIComponent(key)}`).join('&')
    const url = new URL(`${WATCH_PATH}?${query}`, endpoint.url)
    const target = { url, agent: endpoint.oneShotAgent, token: endpoint.readToken, maxMessageBytes: MAX_MESSAGE_BYTES }
    this.#socket = platform.openSocket(target, {
      opened() {},
      ponged() {},
      received: (message) => this.#receive(message),
      rejected: (status, body) => void rejectionError(status, body).then((error) => this.fail(error)),
      closed: (reason) => this.fail(new MusigError('UNREACHABLE', safeReason(reason || 'the connection was closed'))),
    })
  }

  get isComplete(): boolean {
    return this.#accepted.size === this.options.keys.length
  }

  /**
   * Whether the node has yet to send a change. A height can rise while the value stays the same.
   */
  lacks(value: KeyValue): boolean {
    const own = this.#accepted.get(value.key)
    return !own || (isBefore(own, value) && own.text !== value.text)
  }

  close(): void {
    this.#isClosed = true
    this.#waiting.clear()
    this.#socket.terminate()
  }

  fail(error: MusigError): void {
    if (this.#isClosed) return
    this.close()
    this.options.failed(error)
  }

  #receive(message: string): void {
    if (this.#isClosed) return
    const { keys, culprits } = this.options
    const json = parseMessage(message)
    this.heardAt = performance.now()
    if (json?.current === true) return
    const key = keys.find((one) => one === json?.key)
    const value = key !== undefined && readKeyValue(json, key)
    if (!value || !json?.proof)
      return this.fail(culprits.report(this.endpoint, 'it is no proved value of a watched key'))
    this.#waiting.set(value.key, { ...value, proof: json.proof })
    if (!this.#isAccepting) void this.#acceptWaiting()
  }

  async #acceptWaiting(): Promise<void> {
    this.#isAccepting = true
    try {
      for (const [key, value] of this.#waiting) {
        this.#waiting.delete(key)
        await this.options.accept(value)
        const wasComplete = this.isComplete
        this.#accepted.set(key, { key, epoch: value.epoch, height: value.height, text: value.text })
        if (!wasComplete && this.isComplete && !this.#isClosed) this.options.completed()
      }
    } catch (cause) {
      this.fail(
        cause instanceof MusigError ? cause : new MusigError('CHECK_FAILED', safeReason(String(cause)), { cause }),
      )
    }
    this.#isAccepting = false
  }
}

function parseMessage(message: string): Partial<ProvedValue & { current: unknown }> | null {
  try {
    return parseJson(message)
  } catch {
    return null
  }
}

async function rejectionError(status: number, body: AsyncIterable<Uint8Array>): Promise<MusigError> {
  if (status === 404) return new MusigError('UNSUPPORTED', 'it does not support watches; upgrade it to a newer musig')
  const { type, reason } = await readRejection(status, body)
  const code = status === 501 ? 'UNSUPPORTED' : type === 'denied' ? 'BAD_INPUT' : 'UNREACHABLE'
  return new MusigError(code, safeReason(reason))
}
