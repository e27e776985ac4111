/**
 * Follows one page of an application's rows. Signers push it where they can, and otherwise the list
 * uses hints (WATCH-17). While both are tried, the first to deliver ends the other, whose next page
 * could be older. Only the hints report errors and refusals, so pushing never changes those.
 */
import type { MusigError } from '../../base/errors.js'
import { parseExactly } from '../../base/json-depth.js'
import { DEFAULT_TIMEOUT_MS } from '../client-options.js'
import type { Endpoint } from '../connections/endpoints.js'
import { clientClosedError } from '../connections/retry-policy.js'
import { platform } from '../platform/node.js'
import type { Timer } from '../platform/platform.js'
import { LatestCalls } from './latest-calls.js'
import type { Entries } from './page-history.js'
import { PageSigners } from './page-signers.js'
import { PushedPage } from './pushed-page.js'
import { Watch, type WatchContext, type WatchOptions } from './watch.js'
import { WatchedQuery } from './watched-query.js'

/** The pause before pushing is tried again. It doubles until pushing has worked for the longest one. */
const [MIN_RETRY_MS, MAX_RETRY_MS] = [4_000, 60_000]
/** How long the result of a query waits for such an attempt. A busy list would otherwise never leave the hints. */
const HOLD_MS = 1_000
/** The first query may go on for this long after the timeout (CLIENT-21). */
const MARGIN_MS = 1_000

export interface LiveListOptions extends Omit<WatchOptions, 'from'> {
  path: string
  /** Makes a linearizable query of the path. */
  read(timeoutMs: number): Promise<unknown>
  /** Computes the answer to that query from the stored entries that it reads. */
  answer(values: ReadonlyMap<string, unknown>): unknown
  onValue(value: unknown): unknown
}

export class LiveList {
  /** Resolves when the first page has been delivered. */
  readonly started: Promise<void>
  #starting: { at: number; resolve(): void; reject(error: unknown): void; timer: Timer } | undefined
  /** `isRetry` is set while it is being tried beside hints that were there first. */
  #pushing: { page: PushedPage; since: number; isRetry: boolean } | undefined
  #hints: Watch | undefined
  #held: { value: unknown; timer: Timer } | undefined
  readonly #signers: PageSigners
  readonly #calls = new LatestCalls()
  #senders: Set<Endpoint> | undefined
  #text: string | undefined
  #retryMs = MIN_RETRY_MS
  #retryTimer: Timer | undefined
  /** The latest warning, until the list has recovered. */
  #warning: MusigError | undefined
  #isClosed = false

  constructor(
    private readonly context: WatchContext,
    private readonly options: LiveListOptions,
  ) {
    this.started = new Promise((resolve, reject) => {
      const timer = setTimeout(() => this.#useHints(), this.#timeoutMs / 2)
      this.#starting = { at: performance.now(), resolve, reject, timer }
    })
    this.#signers = new PageSigners(context)
    this.#push()
  }

  close(error: unknown = clientClosedError(false)): void {
    this.#isClosed = true
    for (const timer of [this.#starting?.timer, this.#retryTimer]) clearTimeout(timer)
    this.#starting?.reject(error)
    this.#pushing?.page.close()
    this.#endHints()
  }

  get #timeoutMs(): number {
    return this.options.timeoutMs ?? DEFAULT_TIMEOUT_MS
  }

  #push(): void {
    const page = new PushedPage(this.context, this.options.path, this.#signers, {
      confirmed: (entries, senders) => this.#onPushed(entries, senders),
      stalled: () => this.#useHints(),
      unreachable: (describe) => this.#warning || this.#hints || this.#warn(describe()),
      ended: () => this.#fallBack(),
    })
    this.#pushing = { page, since: performance.now(), isRetry: this.#hints !== undefined }
  }

  #onPushed(entries: Entries, senders: Set<Endpoint>): void {
    const values = parseValues(entries)
    if (!values) return this.#fallBack()
    this.#endHints()
    if (this.#pushing) this.#pushing.isRetry = false
    // Later reads of this client must include the page (READ-33, CLIENT-13).
    this.context.nodes.session.recordWatched(senders, this.#senders)
    this.context.verifier?.heights.recordAnswerWithoutHeights()
    this.#senders = senders
    this.#deliver(this.options.answer(values))
    this.#reportRecovery()
  }

  #fallBack(): void {
    this.#endPushing()
    this.#useHints()
  }

  /** Delivers the result that has waited for it, if any, and plans the next attempt. */
  #endPushing(): void {
    if (!this.#pushing) return
    this.#pushing.page.close()
    if (performance.now() - this.#pushing.since > MAX_RETRY_MS) this.#retryMs = MIN_RETRY_MS
    this.#pushing = undefined
    // After an overload, the lists must not all return at the same moment.
    this.#retryTimer = setTimeout(() => this.#push(), this.#retryMs * (1 + Math.random() / 2))
    this.#retryMs = Math.min(MAX_RETRY_MS, 2 * this.#retryMs)
    const held = this.#takeHeld()
    if (held) this.#deliver(held.value)
  }

  #useHints(): void {
    if (this.#hints || this.#isClosed) return
    const { path, read, timeoutMs } = this.options
    const elapsedMs = () => (this.#starting ? performance.now() - this.#starting.at : 0)
    const readInTime = () => read(Math.max(1, Math.round(this.#timeoutMs - Math.max(0, elapsedMs() - MARGIN_MS))))
    const earlier = this.#warning
    const query = new WatchedQuery(readInTime, (value) => this.#onRead(value), {
      timeoutMs,
      warning: (problem) => {
        const isSameOutage = this.#warning === earlier && problem.code === earlier?.code
        if (!isSameOutage) this.#warn(problem)
      },
      recovered: () => {
        if (this.#held) this.#endPushing()
        this.#reportRecovery()
      },
    })
    if (!this.#starting) query.resume(earlier)
    const start = this.#starting ? { elapsedMs: elapsedMs() } : { isResumed: true }
    const hints = new Watch(this.context, [path], query, query.hintOptions, start)
    this.#hints = hints
    hints.started.catch((error: unknown) => this.#hints === hints && this.close(error))
  }

  #onRead(value: unknown): void {
    if (this.#held) this.#held.value = value
    else if (textOf(value) === this.#text) return
    else if (this.#pushing?.isRetry && !this.#starting)
      this.#held = { value, timer: setTimeout(() => this.#endPushing(), HOLD_MS) }
    else {
      this.#endPushing()
      this.#deliver(value)
    }
  }

  #takeHeld(): { value: unknown } | undefined {
    const held = this.#held
    clearTimeout(held?.timer)
    this.#held = undefined
    return held
  }

  #endHints(): void {
    this.#takeHeld()
    this.#hints?.close()
    this.#hints = undefined
  }

  #deliver(value: unknown): void {
    const text = textOf(value)
    if (text === this.#text) return
    this.#text = text
    this.#notify(() => this.#calls.run('', () => this.#isClosed || this.options.onValue(value)))
    clearTimeout(this.#starting?.timer)
    this.#starting?.resolve()
    this.#starting = undefined
  }

  #warn(problem: MusigError): void {
    const { warning = ({ message }) => platform.warn(message) } = this.options
    this.#warning = problem
    this.#notify(() => warning(problem))
  }

  #reportRecovery(): void {
    if (!this.#warning) return
    this.#warning = undefined
    const { warning, recovered = () => warning || platform.warn('the watch is current again') } = this.options
    this.#notify(recovered)
  }

  /** An exception in the user's callback must not interrupt the list. */
  #notify(callback: () => void): void {
    queueMicrotask(() => this.#isClosed || callback())
  }
}

/** Returns undefined if a value is no JSON. One node is enough for that if the client does not verify. */
function parseValues(entries: Entries): Map<string, unknown> | undefined {
  try {
    return new Map(entries.map(([key, text]) => [key, parseExactly(text)]))
  } catch {
    return undefined
  }
}

function textOf(value: unknown): string {
  return JSON.stringify(value) ?? ''
}
