/** What the feeds of sinks share: retries with a backoff, and the sink's status. */
import { backoffMs, withJitter } from '../../../base/backoff.js'
import { MusigError } from '../../../base/errors.js'
import type { SinkState, SinkStatus } from '../../../protocol/contract/status.js'
import { sleep, systemClock } from '../../../system/clock.js'
import { RetryLaterError, type Sink, SinkGapError } from './sink-interface.js'

export interface RetryOptions {
  sink: Pick<Sink, 'close'>
  /** The name, type and target to show in the sink's status. */
  label: Pick<SinkStatus, 'name' | 'type' | 'target'>
  /** Called whenever the sink's state or error changes. */
  changed?: (status: SinkStatus) => void
  /** Waits between two attempts, and returns immediately when `signal` aborts. */
  pause?: (ms: number, signal: AbortSignal) => Promise<void>
  /** Returns a random number from 0 to 1, for backoff jitter. */
  random?: () => number
  /** Replaces `SILENCE_MS`. */
  silenceMs?: number
}

/** A sink counts as failing while a call to it has been unanswered for this long. */
const SILENCE_MS = 10_000
const BACKOFF_MS = { first: 250, max: 30_000 }
/** The maximum length of an error message in the status. */
const MAX_ERROR_CHARACTERS = 500

export abstract class RetryingFeed {
  readonly #options: RetryOptions
  readonly #stopping = new AbortController()
  #state: SinkState = 'connecting'
  #lastError: string | null = null
  #since = new Date()
  #attempts = 0
  /** Whether the sink has stopped because it lacks transactions that this node has pruned. */
  hasGap = false
  #running: Promise<void> = Promise.resolve()

  constructor(options: RetryOptions) {
    this.#options = options
  }

  /** Opens the sink and delivers to it until it fails or `stopping` aborts. */
  protected abstract deliver(stopping: AbortSignal): Promise<void>
  protected abstract get counts(): Pick<SinkStatus, 'position' | 'behind'>

  /** Starts delivering to the sink. Never throws: errors appear in the sink's status. */
  start(): void {
    this.#running = this.#run()
  }

  /** Stops delivering. Resolves when the current write has finished, or after `limitMs`. */
  async stop(limitMs: number): Promise<void> {
    this.#stopping.abort()
    let timer: NodeJS.Timeout | undefined
    const late = new Promise<void>((resolve) => {
      timer = setTimeout(resolve, limitMs)
    })
    await Promise.race([this.#running, late])
    await Promise.race([this.#options.sink.close().catch(() => {}), late])
    clearTimeout(timer)
  }

  /** Stops delivering until the node is restarted, and shows the reason in the status. */
  suspend(reason: string): void {
    this.enter('stopped', reason)
    this.#stopping.abort()
  }

  get status(): SinkStatus {
    const since = this.#since.toISOString()
    return { ...this.#options.label, state: this.#state, ...this.counts, lastError: this.#lastError, since }
  }

  async #run(): Promise<void> {
    const { sink, pause = (ms, stop) => sleep(systemClock, ms, stop), random } = this.#options
    const { signal } = this.#stopping
    while (!signal.aborted) {
      try {
        await this.deliver(signal)
      } catch (error) {
        await sink.close().catch(() => {})
        if (signal.aborted) return
        this.#noteFailure(error)
        if (this.#state === 'stopped') return
        const longest = backoffMs(BACKOFF_MS, this.#attempts++)
        const minPauseMs = error instanceof RetryLaterError ? error.pauseMs : 0
        await pause(Math.max(minPauseMs, withJitter(longest, random)), signal)
      }
    }
  }

  #noteFailure(error: unknown): void {
    // The message may contain text from another server.
    const message = (error instanceof Error ? error.message || error.name : String(error))
      .replace(/\p{Cc}+/gu, ' ')
      .slice(0, MAX_ERROR_CHARACTERS)
    this.hasGap = error instanceof SinkGapError
    const code = error instanceof MusigError ? error.code : undefined
    this.enter(code === 'CHECK_FAILED' ? 'stopped' : code === 'BUSY' ? 'waiting' : 'failing', message)
  }

  /** Waits for a call to the sink. A sink that hangs would otherwise look ready meanwhile. */
  protected async awaitResponse<T>(call: Promise<T>): Promise<T> {
    const { silenceMs = SILENCE_MS } = this.#options
    const report = () => this.enter('failing', `the sink has not responded for more than ${silenceMs / 1000} s`)
    const timer = setTimeout(report, silenceMs).unref()
    try {
      return await call
    } finally {
      clearTimeout(timer)
    }
  }

  protected onDelivered(): void {
    this.#attempts = 0
    this.enter('ready', null)
  }

  protected enter(state: SinkState, error: string | null): void {
    if (this.#stopping.signal.aborted || (state === this.#state && error === this.#lastError)) return
    if (state !== this.#state) this.#since = new Date()
    this.#state = state
    this.#lastError = error
    this.#options.changed?.(this.status)
  }
}
