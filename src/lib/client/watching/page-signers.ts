/**
 * What each signer has pushed to one live list, and which signers the list asks (WATCH-15, WATCH-16). A page is
 * confirmed once a majority has sent it. They send the page after every batch, so they agree even if they are never at
 * the same batch at the same time. This is a part of `list-machine.ts`, and just as pure.
 */
import { type MusigError, present } from '../../base/errors.js'
import type { Endpoint } from '../connections/endpoints.js'
import { groupByReason } from '../connections/retry-policy.js'
import type { Candidate, ListEffect, SignerEvent, SignerView } from './list-events.js'
import { type Agreement, areEqual, type Entries, findAgreements, PageHistory } from './page-history.js'
import { DEAD_MS, MAX_RETRY_MS, RETRY_MS, SILENT_MS, SLOW_FAILURE_MS } from './watch-times.js'

/** How long a page may stay unconfirmed until further signers are asked. */
export const LATE_MS = 700
/**
 * After a list has replaced a late signer, it gives the others more time for a while. In a busy cluster,
 * each signer is late now and then, and the new connections would make them later still.
 */
const GRACE = { extraMs: 1_000, periodMs: 60_000 }
/** An honest signer sends four messages a second, but a frozen tab receives many of them together. */
const FLOOD = { messages: 200, periodMs: 5_000 }

/** A signer that the list is connected to, or is connecting to. */
interface Source {
  history: PageHistory
  heardAt: number
  /** When it first helped to confirm a page. */
  servesSince?: number
  recent: { messages: number; since: number }
}

export type ConfirmedPage = { entries: Entries; senders: Set<Endpoint> }

export class PageSigners {
  view: SignerView = { candidates: [], majority: 1, byzantineBound: 0 }
  readonly #sources = new Map<Endpoint, Source>()
  /** The latest is last. They outlast an attempt to push, so that the next one begins with the better signers. */
  readonly #departures = new Map<Endpoint, { reason: string; pauseMs: number; until: number }>()
  /** The signers that were asked, and have neither admitted the list nor refused its token or its page. */
  readonly #unreached = new Set<Endpoint>()
  /** The signers that have answered without a page since the last confirmation. */
  readonly #refusing = new Set<Endpoint>()
  #confirmed: Entries | undefined
  #graceUntil = 0

  constructor(
    private readonly spread: number,
    private readonly effects: ListEffect[],
  ) {}

  get count(): number {
    return this.#sources.size
  }

  /** Whether less than a majority has sent a page on its present connections. */
  get isShort(): boolean {
    return this.#histories.filter(({ pages }) => pages.length > 0).length < this.view.majority
  }

  /** Whether the list is short, but an honest signer has sent no change. That is all that hints would guarantee. */
  get isVouchedFor(): boolean {
    const unchanged = this.#histories.filter(({ waitingSince }) => waitingSince === Number.POSITIVE_INFINITY)
    return this.isShort && unchanged.length > this.view.byzantineBound
  }

  /** When the next signer counts as silent. */
  get silentAt(): number {
    return Math.min(...Array.from(this.#sources.values(), silentAt))
  }

  /** No signer counts as reached while a needed connection is queued, because hints would queue too (WATCH-20). */
  get reach(): { answering: number; refusing: number; reached: number; isQueued: boolean } {
    const answering = this.view.candidates.filter(({ signer }) => !this.#unreached.has(signer)).length
    const isQueued = this.isShort && this.view.candidates.some((candidate) => this.#isQueued(candidate))
    return { answering, refusing: this.#refusing.size, reached: isQueued ? 0 : answering, isQueued }
  }

  graceMs(now: number): number {
    return now < this.#graceUntil ? GRACE.extraMs : 0
  }

  /** Returns since when a page has been unconfirmed or owed, not counting a grace. It is infinite if none is. */
  waitingSince(now: number): number {
    return this.graceMs(now) + Math.min(...this.#histories.map(({ waitingSince }) => waitingSince))
  }

  /** Says what each signer has done last. One that cannot reach the others gives no answer either (WATCH-11). */
  describe(): string {
    const left = this.view.candidates.filter(({ signer }) => !this.#sources.has(signer))
    const named = new Set(left.map(({ signer }) => this.#departures.get(signer)?.reason))
    const reasonOf = (candidate: Candidate): string => {
      const history = this.#sources.get(candidate.signer)?.history
      const earlier = this.#departures.get(candidate.signer)?.reason
      if (!history) return earlier ?? 'not asked'
      if (this.#isQueued(candidate)) return 'the connection waits behind other handshakes of this process'
      // In an outage, the same reason would otherwise stand twice, in two forms.
      if (this.#unreached.has(candidate.signer) && earlier && named.has(earlier)) return earlier
      if (this.#unreached.has(candidate.signer)) return `no answer yet${earlier ? ` (last time: ${earlier})` : ''}`
      if (history.pages.length === 0) return 'connected, but no page has arrived'
      return Number.isFinite(history.waitingSince) ? 'sent a page that no majority confirms' : 'sent no change'
    }
    const reasons = this.view.candidates.map((one) => ({ name: one.signer.name, reason: reasonOf(one) }))
    return groupByReason(reasons).join('; ')
  }

  record(event: SignerEvent, now: number): void {
    const { signer } = event
    const source = present(this.#sources.get(signer), 'the signer of an event')
    if (event.type === 'failed') return this.#onFailure(signer, source, event.error, now)
    source.heardAt = now
    if (event.type === 'opened') this.#unreached.delete(signer)
    if (event.type === 'interrupted') {
      this.#recordIfRefused(signer)
      this.#unreached.add(signer)
      source.history = new PageHistory(now)
    }
    if (event.type !== 'received') return
    if (now - source.recent.since > FLOOD.periodMs) source.recent = { messages: 0, since: now }
    // A short message can cause the work for a whole page, so a flood of them would freeze a tab.
    if (++source.recent.messages > FLOOD.messages) this.#leave(signer, 'sent too many changes', RETRY_MS, now)
    else if (event.update.steps === null) this.#leave(signer, 'refused the page', pauseAfterEnd(source, now), now)
    else if (!source.history.add(event.update.steps, event.update.isWhole === true, now)) {
      this.effects.push({ type: 'blame', signer })
      this.#leave(signer, 'sent a malformed change', RETRY_MS, now)
    }
  }

  /** Leaves the signers that are silent, or are no longer in the manifest. */
  update(view: SignerView, now: number): void {
    this.view = view
    for (const [signer, source] of this.#sources) {
      const candidate = view.candidates.find((one) => one.signer === signer)
      // The signer is not to blame for this time, and a new attempt would only go to the end of the queue.
      if (candidate && this.#isQueued(candidate)) source.heardAt = now
      if (candidate && now < silentAt(source)) continue
      this.#unreached.add(signer)
      this.#leave(signer, 'fell silent', RETRY_MS, now)
    }
  }

  /** Returns the next page that a majority has sent, if there is one. It may repeat the previous one. */
  confirm(now: number, sender: Endpoint | undefined): ConfirmedPage | undefined {
    const agreement = this.#findProgress(now)
    if (!agreement) return undefined
    const wasLate = this.#confirmed !== undefined && this.count > this.view.majority && this.graceMs(now) === 0
    const isSenderLate = wasLate && sender && this.#sources.get(sender)?.servesSince !== undefined
    for (const [signer, source] of this.#sources) {
      const place = agreement.places.get(source.history)
      // What another signer sends next may be older than this page. It may be asked again at once, or a
      // Byzantine signer could rule out its own replacement by answering just before that one does.
      if (place === undefined) this.#leave(signer, 'lacked a page that the others had sent', 0, now)
      else {
        source.history.confirm(place)
        source.servesSince ??= now
      }
    }
    const senders = new Set(this.#sources.keys())
    if (wasLate) this.#graceUntil = now + GRACE.periodMs
    // If it stayed, it could make every list connect to a further signer for every change.
    if (isSenderLate) this.#leave(sender, 'was late', 0, now)
    this.#confirmed = agreement.entries
    this.#refusing.clear()
    return { entries: agreement.entries, senders }
  }

  /** Asks the signers that the list has never left first, and then those that it has left the longest ago. */
  connectMissing(now: number): void {
    const { candidates, majority, byzantineBound } = this.view
    // Either one signer lies, or another one withholds a change. Further signers will show which.
    const isLate = !this.isVouchedFor && now >= this.waitingSince(now) + LATE_MS
    const missing = majority + (isLate ? Math.max(1, byzantineBound) : 0) - this.count
    if (missing <= 0) return
    const departed = [...this.#departures.keys()]
    const usable = candidates
      .filter(({ signer }) => !this.#sources.has(signer) && now >= (this.#departures.get(signer)?.until ?? 0))
      .sort((a, b) => departed.indexOf(a.signer) - departed.indexOf(b.signer) || a.rank - b.rank)
    for (const { signer } of usable.slice(0, missing)) {
      this.#sources.set(signer, { history: new PageHistory(now), heardAt: now, recent: { messages: 0, since: now } })
      this.#unreached.add(signer)
      this.effects.push({ type: 'connect', signer })
    }
  }

  /** Ends an attempt to push. */
  leaveAll(): void {
    for (const signer of this.#sources.keys()) this.effects.push({ type: 'leave', signer })
    for (const known of [this.#sources, this.#unreached, this.#refusing]) known.clear()
    this.#confirmed = undefined
  }

  get #histories(): PageHistory[] {
    return Array.from(this.#sources.values(), ({ history }) => history)
  }

  #isQueued({ signer, isQueued }: Candidate): boolean {
    return isQueued && this.#sources.get(signer)?.history.pages.length === 0
  }

  #findProgress(now: number): Agreement | undefined {
    if (this.waitingSince(now) === Number.POSITIVE_INFINITY) return undefined
    for (const agreement of findAgreements(this.#histories, this.view.majority)) {
      const replacedAt = Math.min(...Array.from(agreement.places, ([history, place]) => history.replacedAt(place)))
      if (replacedAt === Number.POSITIVE_INFINITY) return agreement
      // A signer that trails would otherwise keep the list old: each old page that it confirms would
      // end the attempt to replace it, and the attempt to use hints.
      const isRecent = now - replacedAt < this.graceMs(now) + LATE_MS
      if (isRecent && !areEqual(agreement.entries, this.#confirmed)) return agreement
    }
    return undefined
  }

  #onFailure(signer: Endpoint, source: Source, error: MusigError, now: number): void {
    const wasOpen = !this.#unreached.has(signer)
    // A signer that admits the list and drops it before its page is confirmed may still send hints.
    if ((wasOpen && source.servesSince === undefined) || error.code !== 'UNREACHABLE') this.#unreached.delete(signer)
    else this.#unreached.add(signer)
    // The pause grows while a signer is slow to fail, or the lists would keep it overloaded. It grows at
    // another rate in each client, so that they do not return together.
    const grownMs = (this.#departures.get(signer)?.pauseMs ?? 0) * (1.5 + this.spread)
    const wasSlow = !wasOpen && now - source.heardAt >= SLOW_FAILURE_MS
    const pauseMs = wasSlow ? Math.min(MAX_RETRY_MS, Math.max(RETRY_MS, grownMs)) : pauseAfterEnd(source, now)
    this.#leave(signer, error.message, pauseMs, now)
  }

  /** Called when a connection ends. */
  #recordIfRefused(signer: Endpoint): void {
    if (!this.#unreached.has(signer) && this.#sources.get(signer)?.history.pages.length === 0)
      this.#refusing.add(signer)
  }

  #leave(signer: Endpoint, reason: string, pauseMs: number, now: number): void {
    this.#recordIfRefused(signer)
    this.#sources.delete(signer)
    this.#departures.delete(signer)
    this.#departures.set(signer, { reason, pauseMs, until: now + pauseMs })
    this.effects.push({ type: 'leave', signer })
  }
}

function silentAt({ history, heardAt }: Source): number {
  return heardAt + (history.pages.length > 0 ? SILENT_MS : DEAD_MS)
}

/** A reconfiguration ends all pages at all signers. Without a second try at once, all lists would query together. */
function pauseAfterEnd({ servesSince }: Source, now: number): number {
  return servesSince !== undefined && now - servesSince >= RETRY_MS ? 0 : RETRY_MS
}
