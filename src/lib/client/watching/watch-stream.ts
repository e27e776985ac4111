/** What one node sends to one watch: passes the values on in turn, and remembers them. */
import { MusigError } from '../../base/errors.js'
import { safeReason } from '../../base/sanitize-output.js'
import type { KeyValue } from '../../protocol/contract/proofs.js'
import type { WatchParameter } from '../../protocol/contract/watch.js'
import type { Endpoint } from '../connections/endpoints.js'
import { isBefore } from '../verifying/seen-heights.js'
import type { WatchUpdate } from './watch-connection.js'
import type { WatchMultiplexer } from './watch-multiplexer.js'

export interface WatchStreamOptions {
  parameter: WatchParameter
  keys: readonly string[]
  multiplexer: WatchMultiplexer
  /** Whether the node has refused these keys before. */
  wasRefused: boolean
  /** Returns the latest values of the watch. */
  latest(): readonly KeyValue[]
  /** Gets one update at a time. A rejection ends the stream. */
  accept(value: WatchUpdate): Promise<void> | void
  /** Called when a value of every key has been accepted. */
  completed(): void
  /** Called at most once, and not after `close`. */
  failed(error: MusigError): void
}

export class WatchStream {
  /** Times of `performance.now()`. */
  readonly startedAt = performance.now()
  heardAt = this.startedAt
  /** A query path has no value here. */
  #accepted = new Map<string, KeyValue | undefined>()
  /** Only the latest value of a key waits, so a fast node cannot fill the client's memory. */
  readonly #waiting = new Map<string, WatchUpdate>()
  #isAccepting = false
  #isClosed = false
  /** The values that the watch had before the node ran its read barrier. */
  #earlier: readonly KeyValue[]
  readonly #remove: () => void

  constructor(
    readonly endpoint: Endpoint,
    private readonly options: WatchStreamOptions,
  ) {
    this.#earlier = options.latest()
    this.#remove = options.multiplexer.add({
      parameter: options.parameter,
      keys: options.keys,
      wasRefused: options.wasRefused,
      receive: (value) => this.#receive(value),
      interrupt: () => {
        this.#earlier = options.latest()
        this.#accepted = new Map()
        this.#waiting.clear()
      },
      fail: (error) => this.fail(error),
    })
  }

  /** Whether the node's current state lacks a change that was proved before it was asked. */
  get hasGoneBack(): boolean {
    return this.#earlier.some((earlier) => {
      const own = this.#accepted.get(earlier.key)
      return own && own.text !== earlier.text && (isBefore(own, earlier) || !isBefore(earlier, own))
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
    this.#remove()
  }

  fail(error: MusigError): void {
    if (this.#isClosed) return
    this.close()
    this.options.failed(error)
  }

  #receive(value: WatchUpdate | undefined): void {
    this.heardAt = performance.now()
    if (!value) return
    this.#waiting.set(value.key, value)
    if (!this.#isAccepting) void this.#acceptWaiting()
  }

  async #acceptWaiting(): Promise<void> {
    this.#isAccepting = true
    try {
      for (const [key, value] of this.#waiting) {
        this.#waiting.delete(key)
        // After an interruption, this value must not count for the new connection.
        const accepted = this.#accepted
        await this.options.accept(value)
        const wasComplete = this.isComplete
        accepted.set(key, value.proof && { key, epoch: value.epoch, height: value.height, text: value.text })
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
