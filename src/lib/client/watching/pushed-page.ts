/**
 * Receives a page from as many signers as a verified query needs, and confirms it once all of them
 * have sent the same one (WATCH-15, WATCH-16). They send the page after every batch, so they agree
 * even if they are never at the same batch at the same time.
 */
import { API_LIMITS } from '../../contract/api-constants.js'
import type { Endpoint } from '../connections/endpoints.js'
import type { Timer } from '../platform/platform.js'
import { type Agreement, areEqual, type Entries, findAgreements, PageHistory } from './page-history.js'
import { multiplexerOf, type WatchContext } from './watch.js'
import { mayBeAboutKeys, type WatchUpdate } from './watch-connection.js'

/** How long a page may stay unconfirmed until further signers are asked, hints are used, and pushing ends. */
const [LATE_MS, STALLED_MS, HOPELESS_MS] = [700, 1_200, 10_000]
/** A new connection has this much longer for its first page. */
const CONNECT_MS = 500
const SILENT_MS = 2 * API_LIMITS.watchHeartbeatMs
/** The pause before a signer that was left is asked again. */
const RETRY_MS = 4_000

/** When and why a list has last left a signer. One that is `surplus` was only slower than the others. */
export interface Departure {
  at: number
  reason: 'surplus' | 'failed' | 'refused'
}

export interface PushedPageEvents {
  /** May repeat the previous page. */
  confirmed(entries: Entries, senders: Set<Endpoint>): void
  /** Called repeatedly while a page stays unconfirmed for too long. */
  stalled(): void
  /** Too few signers are left. No event follows. */
  ended(): void
}

interface Source {
  history: PageHistory
  heardAt: number
  remove(): void
}

export class PushedPage {
  readonly #sources = new Map<Endpoint, Source>()
  #confirmed: Entries | undefined
  #timer: Timer | undefined
  #isClosed = false

  /** `departures` outlasts this object, so that the next one begins with the better signers. */
  constructor(
    private readonly context: WatchContext,
    private readonly path: string,
    private readonly departures: Map<Endpoint, Departure>,
    private readonly events: PushedPageEvents,
  ) {
    const start = () => this.#adjust()
    void Promise.resolve(context.verifier?.signers.find()).then(start, start)
  }

  close(): void {
    this.#isClosed = true
    clearTimeout(this.#timer)
    for (const { remove } of this.#sources.values()) remove()
    this.#sources.clear()
  }

  get #needed(): number {
    return this.context.verifier?.replies().needed ?? 1
  }

  get #histories(): PageHistory[] {
    return Array.from(this.#sources.values(), ({ history }) => history)
  }

  get #waitingSince(): number {
    return Math.min(...this.#histories.map(({ waitingSince }) => waitingSince))
  }

  #adjust(): void {
    if (this.#isClosed) return
    const { verifier, nodes } = this.context
    const [candidates, now] = [verifier?.signers.list() ?? nodes.order(), performance.now()]
    for (const [endpoint, { heardAt }] of this.#sources)
      if (!candidates.includes(endpoint) || now - heardAt >= SILENT_MS) this.#leave(endpoint, 'failed')
    for (let next = this.#findProgress(now); next; next = this.#findProgress(now)) this.#confirm(next)
    if (this.#isClosed) return
    // Either one signer lies, or another one withholds a change. Further signers will show which.
    const further = now - this.#waitingSince >= LATE_MS ? Math.max(1, verifier?.manifest.syncByzantineBound ?? 0) : 0
    const departedAt = (endpoint: Endpoint) => this.departures.get(endpoint)?.at ?? -RETRY_MS
    for (const endpoint of candidates.toSorted((a, b) => departedAt(a) - departedAt(b))) {
      const isNeeded = this.#sources.size < this.#needed && this.departures.get(endpoint)?.reason === 'surplus'
      const isUsable = !this.#sources.has(endpoint) && (isNeeded || now - departedAt(endpoint) >= RETRY_MS)
      if (isUsable && this.#sources.size < this.#needed + further) this.#connect(endpoint)
    }
    const waitedMs = now - this.#waitingSince
    if (this.#sources.size < this.#needed || waitedMs >= HOPELESS_MS) {
      this.close()
      return this.events.ended()
    }
    this.#schedule()
    if (waitedMs >= STALLED_MS) this.events.stalled()
  }

  #schedule(): void {
    const [now, since] = [performance.now(), this.#waitingSince]
    const silentAt = Math.min(...Array.from(this.#sources.values(), ({ heardAt }) => heardAt + SILENT_MS))
    const dueAt = [since + LATE_MS, since + STALLED_MS].find((at) => at > now - 1) ?? now + LATE_MS
    clearTimeout(this.#timer)
    this.#timer = setTimeout(() => this.#adjust(), Math.min(silentAt, dueAt) - now + 1)
  }

  #findProgress(now: number): Agreement | undefined {
    const histories = this.#histories
    if (this.#waitingSince === Number.POSITIVE_INFINITY) return undefined
    // A signer that trails would otherwise keep the list old: each old page that it confirms would
    // end the attempt to replace it, and the attempt to use hints.
    const maxAgeMs = histories.some(({ pages }) => pages.length === 0) ? LATE_MS : STALLED_MS
    for (const agreement of findAgreements(histories, this.#needed)) {
      const replacedAt = Math.min(...Array.from(agreement.places, ([history, place]) => history.replacedAt(place)))
      const isPresent = replacedAt === Number.POSITIVE_INFINITY
      if (isPresent || (now - replacedAt < maxAgeMs && !areEqual(agreement.entries, this.#confirmed))) return agreement
    }
    return undefined
  }

  /** Leaves all other signers, because what they send next may be older than this page. */
  #confirm({ entries, places }: Agreement): void {
    for (const [endpoint, { history }] of this.#sources) {
      const place = places.get(history)
      if (place === undefined) this.#leave(endpoint, 'surplus')
      else history.confirm(place)
    }
    this.#confirmed = entries
    this.events.confirmed(entries, new Set(this.#sources.keys()))
  }

  #connect(endpoint: Endpoint): void {
    const begin = () => ({ history: new PageHistory(performance.now() + CONNECT_MS), heardAt: performance.now() })
    const remove = multiplexerOf(this.context, 'page', endpoint).add({
      parameter: 'page',
      keys: [this.path],
      wasRefused: this.departures.get(endpoint)?.reason === 'refused',
      receive: (update) => this.#receive(endpoint, source, update),
      interrupt: () => {
        // A signer must not win time by closing its connection again and again.
        const { waitingSince } = source.history
        Object.assign(source, begin())
        source.history.waitingSince = Math.min(waitingSince, source.history.waitingSince)
        this.#schedule()
      },
      fail: (error) => {
        this.#leave(endpoint, mayBeAboutKeys(error) || error.code === 'UNSUPPORTED' ? 'refused' : 'failed')
        this.#adjust()
      },
    })
    const source: Source = { ...begin(), remove }
    this.#sources.set(endpoint, source)
  }

  #receive(endpoint: Endpoint, source: Source, update: WatchUpdate | undefined): void {
    source.heardAt = performance.now()
    if (!update || update.proof) return
    if (update.steps === null) this.#leave(endpoint, 'refused')
    else if (!source.history.add(update.steps, update.isWhole === true, source.heardAt)) {
      this.context.nodes.culprits.report(endpoint, 'it is no change of a watched page')
      this.#leave(endpoint, 'failed')
    }
    this.#adjust()
  }

  #leave(endpoint: Endpoint, reason: Departure['reason']): void {
    this.#sources.get(endpoint)?.remove()
    if (this.#sources.delete(endpoint)) this.departures.set(endpoint, { at: performance.now(), reason })
  }
}
