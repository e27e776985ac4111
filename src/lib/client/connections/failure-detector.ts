/**
 * A failure detector. It probes a node while the client waits for its responses, because a frozen
 * process keeps its connections open but never responds. All requests that wait for one node share
 * its checks. The requests fail over only if another node does respond; otherwise a
 * cluster that is slow as a whole would receive every request again.
 */
import { isLargeCluster } from '../../protocol/model/large-cluster.js'
import { isWide } from '../../protocol/model/wide-process.js'

/** The most alternatives that one check probes, so that it adds little to an overload. */
const MAX_ALTERNATIVES = 3
/**
 * A probed signer pings all others. While a large cluster is slow as a whole, the pause between two
 * checks therefore grows by this many intervals, but by at most this many milliseconds.
 */
const BACKOFF_INTERVALS = 10
const MAX_BACKOFF_MS = 3_000
/**
 * The first check comes after half of the interval, but not before this many milliseconds. Its probe
 * gets the full interval, so an endpoint that is merely slow is left no more readily.
 */
const MIN_FIRST_CHECK_MS = 300

/** Two intervals count as the same unless they differ by more than this factor. */
const TOLERANCE = 1.25

interface Wait<Endpoint> {
  /** The endpoints to which the request may fail over. */
  readonly others: readonly Endpoint[]
  readonly everyMs: number
  readonly neededMs: () => number
}

/** The requests that wait for one endpoint. */
interface EndpointWaits<Endpoint> {
  readonly all: Map<AbortController, Wait<Endpoint>>
  /** The interval of the next check. */
  everyMs: number
  /** Whether neither this endpoint nor a probed alternative responded at the last check. */
  isAllUnresponsive: boolean
  /** Selects the alternatives that the next check probes. */
  turn: number
  timer?: NodeJS.Timeout
}

export class FailureDetector<Endpoint> {
  /** Resolves with whether an endpoint responds within the timeout. Concurrent calls should share one request. */
  readonly #responds: (endpoint: Endpoint, timeoutMs: number) => Promise<boolean>
  readonly #waits = new Map<Endpoint, EndpointWaits<Endpoint>>()
  /** Gives the waits of each endpoint another first turn. */
  #nextTurn = 0

  constructor(responds: (endpoint: Endpoint, timeoutMs: number) => Promise<boolean>) {
    this.#responds = responds
  }

  /**
   * Starts a wait for an endpoint, which is probed about every `everyMs` until the wait ends. While
   * endpoints are slow, that interval grows to `neededMs()`, and a shorter probe does not count for this
   * wait. `signal` aborts when the request should fail over to one of `others`, and on `close`.
   * `isUnresponsive` returns whether no probed endpoint responded at the last check.
   */
  wait(
    endpoint: Endpoint,
    others: readonly Endpoint[],
    everyMs: number,
    neededMs = (): number => 0,
  ): { signal: AbortSignal; isUnresponsive: () => boolean; end: () => void } {
    const controller = new AbortController()
    const waits: EndpointWaits<Endpoint> = this.#waits.get(endpoint) ?? {
      all: new Map(),
      everyMs: Number.POSITIVE_INFINITY,
      isAllUnresponsive: false,
      turn: this.#nextTurn++,
    }
    waits.all.set(controller, { others, everyMs, neededMs })
    this.#waits.set(endpoint, waits)
    // An interval that shrinks slowly would otherwise restart the timer with each request, and no check would come.
    if (others.length > 0 && TOLERANCE * everyMs < waits.everyMs) {
      waits.everyMs = everyMs
      this.#scheduleCheck(endpoint, waits, Math.min(everyMs, Math.max(MIN_FIRST_CHECK_MS, everyMs / 2)))
    }
    return {
      signal: controller.signal,
      isUnresponsive: () => waits.isAllUnresponsive,
      end: () => {
        waits.all.delete(controller)
        if (waits.all.size > 0) return
        clearTimeout(waits.timer)
        if (this.#waits.get(endpoint) === waits) this.#waits.delete(endpoint)
      },
    }
  }

  /** Ends all waits. */
  close(): void {
    for (const { all } of [...this.#waits.values()]) for (const controller of [...all.keys()]) controller.abort()
  }

  #scheduleCheck(endpoint: Endpoint, waits: EndpointWaits<Endpoint>, delayMs: number): void {
    clearTimeout(waits.timer)
    waits.timer = setTimeout(() => void this.#check(endpoint, waits), delayMs)
  }

  async #check(endpoint: Endpoint, waits: EndpointWaits<Endpoint>): Promise<void> {
    const waiting = [...waits.all]
    const everyMs = shortestInterval(waiting)
    waits.everyMs = everyMs
    if (!Number.isFinite(everyMs)) return
    const isResponsive = await this.#responds(endpoint, everyMs)
    const all = isResponsive || waits.all.size === 0 ? [] : [...new Set(waiting.flatMap(([, { others }]) => others))]
    // Evenly spaced, because neighbours often share a process or a region.
    const stride = Math.ceil(all.length / MAX_ALTERNATIVES)
    const turn = waits.turn++
    const others = all.filter((_, i) => (i + turn) % stride === 0)
    const isAnotherResponsive = await isAnyTrue(others.map((other) => this.#responds(other, everyMs)))
    waits.isAllUnresponsive = !isResponsive && !isAnotherResponsive
    // The signers of a wide process stand still together, and all respond again afterwards. A failover would
    // then give them two conflicting batches, which cost n² messages.
    const isBack = isAnotherResponsive && isWide(all.length + 1) && (await this.#responds(endpoint, everyMs))
    // The probe may have had the interval of a more urgent request, or the answers to other probes
    // may just have shown that all endpoints need more time.
    if (isAnotherResponsive && !isBack)
      for (const [controller, { neededMs }] of waiting) if (neededMs() <= TOLERANCE * everyMs) controller.abort()
    const isOverloaded = waits.isAllUnresponsive && isLargeCluster({ n: all.length + 1 })
    const backoffMs = isOverloaded ? Math.min(BACKOFF_INTERVALS * everyMs, MAX_BACKOFF_MS) : 0
    if (waits.all.size > 0) this.#scheduleCheck(endpoint, waits, waits.everyMs + backoffMs)
  }
}

/** Infinite if no request can fail over. */
function shortestInterval<Endpoint>(waiting: readonly [AbortController, Wait<Endpoint>][]): number {
  let shortestMs = Number.POSITIVE_INFINITY
  for (const [, { others, everyMs, neededMs }] of waiting)
    if (others.length > 0) shortestMs = Math.min(shortestMs, Math.max(everyMs, neededMs()))
  return shortestMs
}

/** Resolves with the first true, so that a second silent endpoint does not delay the failover. */
function isAnyTrue(outcomes: readonly Promise<boolean>[]): Promise<boolean> {
  return new Promise((resolve, reject) => {
    const noted = outcomes.map(async (outcome) => (await outcome) && resolve(true))
    Promise.all(noted).then(() => resolve(false), reject)
  })
}
