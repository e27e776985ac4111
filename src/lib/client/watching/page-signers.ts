/** Chooses the signers that push one list. It remembers those that the list has left, and why. */
import { getOrAdd } from '../../base/collections.js'
import type { Endpoint } from '../connections/endpoints.js'
import { MAX_RETRY_MS, rankOf, type WatchContext } from './watch.js'

/** The pause before a signer that was left is asked again. */
export const RETRY_MS = 4_000
/** The clients spread the replacement of a lost signer over this time, so that they do not overrun the next one. */
const SPREAD_MS = 20_000

/** The lists of one client make the same random choices, so that they can share their connections. */
const choicesByClient = new WeakMap<WatchContext['multiplexers'], { offset: number; delayMs: number }>()

/**
 * Why a list has left a signer.
 *
 * - `unheard`: the others agreed before it had sent a page. It may be asked again at once, or a
 *   Byzantine signer could rule out its own replacement by answering just before that one does.
 * - `replaced`: it was slower than the others, or has served for a while. It may be asked again at
 *   once if the list cannot do without it.
 * - `failed`: it must wait for the pause.
 * - `overloaded`: it was slow to fail. The pause grows while that goes on, or the lists would keep it overloaded.
 * - `refused`: like `failed`, and it has refused the whole connection because of this list.
 */
export type Departure = 'unheard' | 'replaced' | 'failed' | 'overloaded' | 'refused'

export class PageSigners {
  /** The latest departure is last. */
  readonly #departures = new Map<Endpoint, { at: number; reason: Departure; pauseMs: number }>()
  readonly #offset: number
  /** How long a list without changes waits before it replaces a signer. */
  readonly delayMs: number

  constructor(private readonly context: WatchContext) {
    const choose = () => ({ offset: Math.random(), delayMs: SPREAD_MS * Math.random() })
    const { offset, delayMs } = getOrAdd(choicesByClient, context.multiplexers, choose)
    this.#offset = offset
    this.delayMs = delayMs
  }

  /** All clients know the signers in the same order, so each begins at a random one. */
  list(): Endpoint[] {
    const signers = this.context.verifier?.signers.list()
    if (!signers) return this.context.nodes.order()
    const start = Math.floor(this.#offset * signers.length)
    return [...signers.slice(start), ...signers.slice(0, start)]
  }

  /** Returns those that may be asked now, the best first. `isShort` says that too few have sent a page. */
  usable(isShort: boolean): Endpoint[] {
    const now = performance.now()
    const recent = [...this.#departures].filter(([, { at, pauseMs }]) => now - at < pauseMs)
    const paused = recent.filter(([, { reason }]) => reason !== 'unheard' && !(isShort && reason === 'replaced'))
    const recency = (endpoint: Endpoint) => recent.findIndex(([left]) => left === endpoint)
    const rank = (endpoint: Endpoint) => rankOf(this.context, endpoint)
    const departed = [...this.#departures.keys()]
    return this.list()
      .filter((endpoint) => !paused.some(([left]) => left === endpoint))
      .sort((a, b) => recency(a) - recency(b) || rank(a) - rank(b) || departed.indexOf(a) - departed.indexOf(b))
  }

  hasRefused(endpoint: Endpoint): boolean {
    return this.#departures.get(endpoint)?.reason === 'refused'
  }

  recordDeparture(endpoint: Endpoint, reason: Departure): void {
    const earlier = this.#departures.get(endpoint)
    const grows = reason === 'overloaded' && earlier?.reason === reason
    // The pauses of different clients grow at different rates, so that they do not return together.
    const pauseMs = grows ? Math.min(MAX_RETRY_MS, earlier.pauseMs * (1.5 + this.delayMs / SPREAD_MS)) : RETRY_MS
    this.#departures.delete(endpoint)
    this.#departures.set(endpoint, { at: performance.now(), reason, pauseMs })
  }
}
