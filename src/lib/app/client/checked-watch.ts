/** Holds back each value of a watch until its form is checked, and opens the watch again where that needs it. */
import { MusigError } from '../../base/errors.js'
import type { Client } from '../../client/client.js'
import { platform } from '../../client/platform/node.js'
import { LatestCalls } from '../../client/watching/latest-calls.js'
import type { WatchOptions } from '../../client/watching/watch.js'
import { VersionMismatch } from './form-check.js'
import { pauseAfter } from './retries.js'

export interface WatchSource<Value> {
  /** Starts a watch of the client, which calls `onValue` before it resolves. */
  open(onValue: (value: Value) => void, options: WatchOptions): Promise<() => void>
  /** Returns whether to deliver the value. If not, the watch is opened again. */
  check(value: Value): Promise<boolean>
}

/** A brief failure around an upgrade deserves no warning, but these are no such failures. */
const LASTING_CODES = ['NOT_FOUND', 'TIMED_OUT']

export class CheckedWatch<Value> {
  readonly #ended = new AbortController()
  readonly #calls = new LatestCalls()
  #stopSource: (() => void) | undefined
  #unchecked: { value: Value } | undefined
  #wake: (() => void) | undefined
  #hasSourceWarned = false
  /** The code of the caller's latest warning, until the watch has recovered. */
  #warnedCode: string | undefined

  constructor(
    private readonly client: Client,
    private readonly source: WatchSource<Value>,
    private readonly onValue: (value: Value) => unknown,
    private readonly options: WatchOptions,
  ) {}

  /** Resolves after the first value has been delivered, with a function that ends the watch. */
  async start(): Promise<() => void> {
    const end = () => {
      removeListener()
      this.#ended.abort()
      this.#closeSource()
      this.#wake?.()
    }
    const removeListener = this.client.onClose(end)
    try {
      await this.#deliverNext()
    } catch (error) {
      end()
      throw error
    }
    void this.#follow().finally(removeListener)
    return end
  }

  get #hasEnded(): boolean {
    return this.#ended.signal.aborted
  }

  async #follow(): Promise<void> {
    for (let failures = 0; !this.#hasEnded; ) {
      try {
        if (this.#unchecked || !this.#stopSource) await this.#deliverNext()
        else await this.#awaitNews()
        failures = 0
      } catch (cause) {
        const error = cause instanceof MusigError ? cause : new MusigError('CHECK_FAILED', String(cause), { cause })
        this.#closeSource()
        // The old form never comes back.
        if (error instanceof VersionMismatch) return this.#warn(error)
        const isLasting = ++failures > 1 || LASTING_CODES.includes(error.code)
        if (isLasting && error.code !== this.#warnedCode) this.#warn(error)
        await pauseAfter(failures, this.#ended.signal)
      }
    }
  }

  async #deliverNext(): Promise<void> {
    while (!this.#hasEnded) {
      if (!this.#stopSource) await this.#openSource()
      const next = this.#unchecked
      this.#unchecked = undefined
      if (!next) return
      if (await this.source.check(next.value)) {
        this.#notify(() => this.#calls.run('', () => this.#hasEnded || this.onValue(next.value)))
        return this.#reportRecovery()
      }
      this.#closeSource()
    }
  }

  #awaitNews(): Promise<void> {
    this.#reportRecovery()
    return new Promise((resolve) => {
      this.#wake = resolve
    })
  }

  async #openSource(): Promise<void> {
    const hold = (value: Value) => {
      this.#unchecked = { value }
      this.#wake?.()
    }
    this.#hasSourceWarned = false
    this.#stopSource = await this.source.open(hold, {
      ...this.options,
      warning: (problem) => {
        this.#hasSourceWarned = true
        this.#warn(problem)
      },
      // The caller hears of it only when it has the latest value.
      recovered: () => {
        this.#hasSourceWarned = false
        this.#wake?.()
      },
    })
    if (this.#hasEnded) this.#closeSource()
  }

  #closeSource(): void {
    this.#stopSource?.()
    this.#stopSource = undefined
    this.#unchecked = undefined
  }

  #warn(problem: MusigError): void {
    const { warning = ({ message }) => platform.warn(message) } = this.options
    this.#warnedCode = problem.code
    this.#notify(() => warning(problem))
  }

  #reportRecovery(): void {
    if (this.#warnedCode === undefined || this.#hasSourceWarned) return
    this.#warnedCode = undefined
    const { warning, recovered = () => warning || platform.warn('the watch is current again') } = this.options
    this.#notify(recovered)
  }

  /** An exception in the user's callback must not count as a failed check. */
  #notify(callback: () => void): void {
    queueMicrotask(() => this.#hasEnded || callback())
  }
}
