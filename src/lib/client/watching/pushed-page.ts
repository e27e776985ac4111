/**
 * Receives a page from as many signers as a verified query needs, and confirms it once all of them
 * have sent the same one (WATCH-15, WATCH-16). They send the page after every batch, so they agree
 * even if they are never at the same batch at the same time.
 */
import type { MusigError } from '../../base/errors.js'
import { API_LIMITS } from '../../contract/api-constants.js'
import type { Endpoint } from '../connections/endpoints.js'
import { ignoreFailure } from '../connections/retry-policy.js'
import type { Timer } from '../platform/platform.js'
import { type Agreement, areEqual, type Entries, findAgreements, PageHistory } from './page-history.js'
import { PageOutage } from './page-outage.js'
import { type Departure, type PageSigners, RETRY_MS } from './page-signers.js'
import { multiplexerOf, SLOW_FAILURE_MS, type WatchContext } from './watch.js'
import { mayBeAboutKeys, WatchRefused, type WatchUpdate } from './watch-connection.js'

/** How long a page may stay unconfirmed until further signers are asked, hints are used, and pushing ends. */
const [LATE_MS, STALLED_MS, HOPELESS_MS] = [700, 1_200, 10_000]
/**
 * After a list has replaced a late signer, it gives the others more time for a while. In a busy cluster,
 * each signer is late now and then, and the new connections would make them later still.
 */
const GRACE = { extraMs: 1_000, periodMs: 60_000 }
/** A new connection has this much longer for its first page. */
const CONNECT_MS = 500
const SILENT_MS = 2 * API_LIMITS.watchHeartbeatMs
/**
 * Replaces `STALLED_MS` while too few signers have sent a first page. Hints need new connections too,
 * and their queries would only add to the load when all lists replace a lost signer at once.
 */
const OPENING_MS = 5_000
/** A first page is awaited for this long. Starting again would waste the work of an overloaded signer. */
const FIRST_PAGE_MS = 30_000
/** An honest signer sends four messages a second, but a frozen tab receives many of them together. */
const FLOOD = { messages: 200, periodMs: 5_000 }

export interface PushedPageEvents {
  /** May repeat the previous page. */
  confirmed(entries: Entries, senders: Set<Endpoint>): void
  /** Called repeatedly while a page stays unconfirmed for too long. */
  stalled(): void
  /** Called repeatedly while a list that was pushed reaches too few signers even for hints. */
  unreachable(describe: () => MusigError): void
  /** Too few signers are left, or waiting for them is in vain. No event follows. */
  ended(): void
}

interface Source {
  history: PageHistory
  heardAt: number
  /** When it first helped to confirm a page. */
  servesSince?: number
  recent: { messages: number; since: number }
  remove(): void
}

export class PushedPage {
  readonly #sources = new Map<Endpoint, Source>()
  readonly #outage = new PageOutage()
  #confirmed: Entries | undefined
  /** While the list can wait, the time at which it replaces the missing signers. */
  #replaceAt: number | undefined
  /** When it last could wait. The time before that does not count as a stall. */
  #couldWaitAt = 0
  #graceUntil = 0
  #timer: Timer | undefined
  #isClosed = false

  /** `signers` outlasts this object, so that the next one begins with the better signers. */
  constructor(
    private readonly context: WatchContext,
    private readonly path: string,
    private readonly signers: PageSigners,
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
    return [...this.#sources.values()].map(({ history }) => history)
  }

  get #graceMs(): number {
    return performance.now() < this.#graceUntil ? GRACE.extraMs : 0
  }

  get #waitingSince(): number {
    return this.#graceMs + Math.min(...this.#histories.map(({ waitingSince }) => waitingSince))
  }

  get #byzantineBound(): number {
    return this.context.verifier?.manifest.syncByzantineBound ?? 0
  }

  /** Whether too few signers have sent a page on their present connections. */
  get #isShort(): boolean {
    return this.#histories.filter(({ pages }) => pages.length > 0).length < this.#needed
  }

  /**
   * Whether the list can wait for new connections as long as they take. One of the signers that have
   * sent no change is honest, which is all that hints would guarantee.
   */
  get #canWait(): boolean {
    const unchanged = this.#histories.filter(({ waitingSince }) => waitingSince === Number.POSITIVE_INFINITY)
    return this.#isShort && unchanged.length > this.#byzantineBound
  }

  #silentAt({ history, heardAt }: Source): number {
    return history.pages.length > 0 ? heardAt + SILENT_MS : Math.max(heardAt, this.#couldWaitAt) + FIRST_PAGE_MS
  }

  /** `sender` is the signer whose page has just arrived. */
  #adjust(sender?: Endpoint): void {
    if (this.#isClosed) return
    const [candidates, now] = [this.signers.list(), performance.now()]
    if (this.#replaceAt !== undefined) this.#couldWaitAt = now
    for (const [endpoint, source] of this.#sources) {
      // The signer is not to blame for this time, and a new attempt would only go to the end of the queue.
      if (isQueued(endpoint, source)) source.heardAt = now
      if (candidates.includes(endpoint) && now < this.#silentAt(source)) continue
      if (source.servesSince !== undefined) this.#outage.recordFailure(endpoint, 'it has fallen silent')
      this.#leave(endpoint, 'failed')
    }
    this.#confirmAll(now, sender)
    if (this.#isClosed) return
    this.#replaceAt = this.#canWait ? (this.#replaceAt ?? now + this.signers.delayMs) : undefined
    if (this.#replaceAt !== undefined && now < this.#replaceAt) return this.#schedule()
    // Either one signer lies, or another one withholds a change. Further signers will show which.
    const isLate = !this.#canWait && now - this.#waitingSince >= LATE_MS
    const wanted = this.#needed + (isLate ? Math.max(1, this.#byzantineBound) : 0)
    for (const endpoint of this.#sources.size < wanted ? this.signers.usable(this.#isShort) : [])
      if (!this.#sources.has(endpoint) && this.#sources.size < wanted) this.#connect(endpoint)
    if (this.#waitOutOutage(candidates, now)) return
    const waitedMs = this.#canWait ? 0 : now - Math.max(this.#waitingSince, this.#couldWaitAt, this.#outage.cutOffAt)
    if (this.#sources.size < this.#needed || waitedMs >= (this.#isShort ? FIRST_PAGE_MS : HOPELESS_MS))
      return this.#end()
    this.#schedule()
    if (waitedMs >= (this.#isShort ? OPENING_MS : STALLED_MS)) this.events.stalled()
  }

  #end(): void {
    this.close()
    this.events.ended()
  }

  /** Returns false if there is no outage. A list that has no page yet leaves the errors to the hints. */
  #waitOutOutage(candidates: readonly Endpoint[], now: number): boolean {
    const needed = { pushing: this.#needed, hints: this.#byzantineBound + 1 }
    const queued = candidates.filter((endpoint) => this.#isShort && isQueued(endpoint, this.#sources.get(endpoint)))
    const action = this.#confirmed && this.#outage.update({ signers: candidates, queued }, needed, this.#canWait, now)
    if (!action) return false
    // Even without any connection, the list must wake up to try the signers again and to warn its caller.
    this.#schedule(now + LATE_MS)
    if (action === 'wait') return true
    // The signers may have moved, or have been replaced.
    this.context.verifier?.signers.find().catch(ignoreFailure)
    if (action === 'warn') this.events.unreachable(() => this.#outage.describe({ signers: candidates, queued }))
    else if (action === 'give up') this.#end()
    else this.events.stalled()
    return true
  }

  #confirmAll(now: number, sender: Endpoint | undefined): void {
    const hasServed = sender !== undefined && this.#sources.get(sender)?.servesSince !== undefined
    const isLate = this.#confirmed !== undefined && this.#sources.size > this.#needed && this.#graceMs === 0
    for (let next = this.#findProgress(now); next; next = this.#findProgress(now)) {
      this.#confirm(next, now)
      if (isLate) this.#graceUntil = now + GRACE.periodMs
      // If it stayed, it could make every list connect to a further signer for every change.
      if (isLate && hasServed) this.#leave(sender, 'replaced')
    }
  }

  #schedule(latestAt = Number.POSITIVE_INFINITY): void {
    const [now, since] = [performance.now(), this.#waitingSince]
    const silentAt = Math.min(...[...this.#sources.values()].map((source) => this.#silentAt(source)))
    const times = [this.#replaceAt ?? 0, since + LATE_MS, since + STALLED_MS].filter((at) => at > now - 1)
    const dueAt = times.length > 0 ? Math.min(...times) : now + LATE_MS
    clearTimeout(this.#timer)
    this.#timer = setTimeout(() => this.#adjust(), Math.min(silentAt, dueAt, latestAt) - now + 1)
  }

  #findProgress(now: number): Agreement | undefined {
    const histories = this.#histories
    if (this.#waitingSince === Number.POSITIVE_INFINITY) return undefined
    // A signer that trails would otherwise keep the list old: each old page that it confirms would
    // end the attempt to replace it, and the attempt to use hints.
    const maxAgeMs = this.#graceMs + (histories.some(({ pages }) => pages.length === 0) ? LATE_MS : STALLED_MS)
    for (const agreement of findAgreements(histories, this.#needed)) {
      const replacedAt = Math.min(...Array.from(agreement.places, ([history, place]) => history.replacedAt(place)))
      const isPresent = replacedAt === Number.POSITIVE_INFINITY
      if (isPresent || (now - replacedAt < maxAgeMs && !areEqual(agreement.entries, this.#confirmed))) return agreement
    }
    return undefined
  }

  /** Leaves all other signers, because what they send next may be older than this page. */
  #confirm({ entries, places }: Agreement, now: number): void {
    for (const [endpoint, source] of this.#sources) {
      const place = places.get(source.history)
      const isUnheard = source.history.pages.length === 0 && this.#graceMs === 0
      if (place === undefined) this.#leave(endpoint, isUnheard ? 'unheard' : 'replaced')
      else {
        source.history.confirm(place)
        source.servesSince ??= now
      }
    }
    this.#confirmed = entries
    this.#outage.recordConfirmation()
    this.events.confirmed(entries, new Set(this.#sources.keys()))
  }

  #connect(endpoint: Endpoint): void {
    this.#outage.recordConnecting(endpoint)
    const begin = () => ({ history: new PageHistory(performance.now() + CONNECT_MS), heardAt: performance.now() })
    const remove = multiplexerOf(this.context, 'page', endpoint).add({
      parameter: 'page',
      keys: [this.path],
      wasRefused: this.signers.hasRefused(endpoint),
      opened: () => this.#outage.recordAnswer(endpoint),
      receive: (update) => this.#receive(endpoint, source, update),
      interrupt: () => {
        this.#recordIfRefused(endpoint, source)
        this.#outage.recordConnecting(endpoint)
        // A signer must not win time by closing its connection again and again.
        const { waitingSince } = source.history
        Object.assign(source, begin())
        source.history.waitingSince = Math.min(waitingSince, source.history.waitingSince)
        this.#schedule()
      },
      fail: (error) => this.#onFailure(endpoint, source, error),
    })
    const source: Source = { ...begin(), recent: { messages: 0, since: 0 }, remove }
    this.#sources.set(endpoint, source)
  }

  #onFailure(endpoint: Endpoint, source: Source, error: MusigError): void {
    const wasOpen = this.#outage.reaches(endpoint)
    // A signer that admits the list and drops it before its page is confirmed may still send hints.
    const wasDropped = wasOpen && (source.servesSince === undefined || source.history.pages.length === 0)
    if (wasDropped || error.code !== 'UNREACHABLE' || mayBeAboutKeys(error)) this.#outage.recordAnswer(endpoint)
    else this.#outage.recordFailure(endpoint, error.message)
    this.#recordIfRefused(endpoint, source)
    const wasSlow =
      !wasOpen && !(error instanceof WatchRefused) && performance.now() - source.heardAt >= SLOW_FAILURE_MS
    this.#leave(endpoint, mayBeAboutKeys(error) ? 'refused' : wasSlow ? 'overloaded' : departureAfterEnd(source))
    this.#adjust()
  }

  /** Called when an attempt ends. */
  #recordIfRefused(endpoint: Endpoint, { history }: Source): void {
    if (this.#outage.reaches(endpoint) && history.pages.length === 0) this.#outage.recordRefusal(endpoint)
  }

  #receive(endpoint: Endpoint, source: Source, update: WatchUpdate | undefined): void {
    source.heardAt = performance.now()
    if (!update || update.proof) return
    if (source.heardAt - source.recent.since > FLOOD.periodMs) source.recent = { messages: 0, since: source.heardAt }
    if (update.steps === null) this.#recordIfRefused(endpoint, source)
    // A short message can cause the work for a whole page, so a flood of them would freeze a tab.
    if (++source.recent.messages > FLOOD.messages) this.#leave(endpoint, 'failed')
    else if (update.steps === null) this.#leave(endpoint, departureAfterEnd(source))
    else if (!source.history.add(update.steps, update.isWhole === true, source.heardAt)) {
      this.context.nodes.culprits.report(endpoint, 'it is no change of a watched page')
      this.#leave(endpoint, 'failed')
    }
    this.#adjust(endpoint)
  }

  #leave(endpoint: Endpoint, reason: Departure): void {
    this.#sources.get(endpoint)?.remove()
    if (this.#sources.delete(endpoint)) this.signers.recordDeparture(endpoint, reason)
  }
}

function isQueued({ oneShotAgent }: Endpoint, source: Source | undefined): boolean {
  return source?.history.pages.length === 0 && oneShotAgent !== false && oneShotAgent.isQueued === true
}

/** A reconfiguration ends all pages at all signers. Without a second try, all lists would query at once. */
function departureAfterEnd({ servesSince }: Source): Departure {
  return servesSince !== undefined && performance.now() - servesSince >= RETRY_MS ? 'replaced' : 'failed'
}
