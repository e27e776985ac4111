/**
 * Decides how a live list gets its page: pushed by signers, or read after hints (protocol/watches.md, *Pages*). Like
 * the core, it has no clock, no randomness and no I/O. `live-list.ts` passes it the events and performs its effects,
 * and `page-signers.ts` keeps what each signer has sent.
 *
 * These invariants hold after every step:
 * 1. A pushed page comes from a majority, and is delivered only after the hints have ended. A read is delivered only
 *    after pushing has ended. The next page from the other source could be older.
 * 2. The state `hints` has no connection for pushing, and the state `pushed` has pages from a majority.
 * 3. A list whose page signers confirm or vouch for has no warning.
 * 4. The list has asked to be woken at a finite time, so no signer can stop it by staying silent.
 */
import { backoffMs } from '../../base/backoff.js'
import { invariant, MusigError, unreachable } from '../../base/errors.js'
import { parseExactly } from '../../base/json-depth.js'
import { excerpt } from '../../base/normalize-user-input.js'
import type { Endpoint } from '../connections/endpoints.js'
import type { ListEffect, ListEvent, SignerView } from './list-events.js'
import { type ConfirmedPage, LATE_MS, PageSigners } from './page-signers.js'
import { RETRY_MS, WARN_MS } from './watch-times.js'

/** How long a page may stay unconfirmed until hints are used. */
const STALLED_MS = 1_200
/** The pause before pushing is tried again doubles after each failure. */
const PAUSE_MS = { first: RETRY_MS, max: 60_000 }
/** How long a read waits for such an attempt. A busy list would otherwise never leave the hints. */
const HOLD_MS = 1_000
/** The clients spread the replacement of a lost signer over this time, so that they do not overrun the next one. */
const SPREAD_MS = 20_000
/** In an outage, even one signer's hints are used after this long. The others may only be full, and answer queries. */
const FEW_SIGNERS_MS = 30_000
/** The limit for waiting behind other handshakes. Signers that are full or Byzantine can keep that queue full. */
const QUEUE_MS = 300_000
const READ_WAS_FASTER = 'a read was faster'

type State =
  /** The list has no page yet. */
  | { type: 'connecting' }
  /** A majority of the signers pushes the page (WATCH-15). */
  | { type: 'pushed' }
  /** The list has lost a signer, but one of the remaining ones is honest and has sent no change (WATCH-18). */
  | { type: 'replacing'; at: number }
  | Outage
  /** Pushing takes too long, so hints run beside it. The first to deliver ends the other (WATCH-17). */
  | { type: 'stalled'; cause: string }
  /** The list reads its page after each hint. */
  | { type: 'hints'; cause: string; retryAt: number }
  /** Like `stalled`, but the hints were there first, and a read waits for the attempt to push. */
  | { type: 'returning'; cause: string; held?: { value: unknown; until: number } }

/**
 * The list has lost its majority, and no honest signer vouches for its page (WATCH-19). Hints would need new
 * connections to the same signers, and would triple the handshakes, so it waits until they could work. Only a confirmed
 * page resets the times, or a signer could keep the list stale by admitting and closing connections in turn.
 */
interface Outage {
  type: 'outage'
  since: number
  countedAt: number
  /** For how long in all any signer has answered, the list has reached any, and it has reached enough for hints. */
  totalMs: { answering: number; any: number; enough: number }
}

export interface ListSettings {
  path: string
  /** Computes the answer to the path's query from the stored entries that it reads. */
  answer(values: ReadonlyMap<string, unknown>): unknown
  /** When a list that has no page yet starts the hints at the latest. Only they report why a start fails. */
  startHintsAt: number
  /** A random number from 0 to 1, which keeps the clients from all acting at the same moment. */
  spread: number
}

export class ListMachine {
  #state: State = { type: 'connecting' }
  readonly #effects: ListEffect[] = []
  readonly #signers: PageSigners
  /** The delivered page as JSON. */
  #text: string | undefined
  /** The latest warning and the state that gave it, until the list has recovered. */
  #warning: { problem: MusigError; state: State['type'] } | undefined
  #pushFailures = 0

  constructor(private readonly settings: ListSettings) {
    this.#signers = new PageSigners(settings.spread, this.#effects)
  }

  get state(): State['type'] {
    return this.#state.type
  }

  step(event: ListEvent, now: number): ListEffect[] {
    if (this.#state.type === 'outage') countOutage(this.#state, this.#signers, now)
    if ('signer' in event) this.#signers.record(event, now)
    switch (event.type) {
      case 'opened':
      case 'heard':
        return []
      case 'interrupted':
        this.#noticeLoss(now)
        // The connection is in the middle of a change, during which the list may neither join nor leave one.
        return [{ type: 'wake', at: now }]
      case 'woken':
      case 'failed':
      case 'received':
        this.#advance(event.view, now, event.type === 'received' ? event.signer : undefined)
        break
      case 'read':
        this.#onRead(event.value, now)
        break
      case 'hints warned':
        // The hints begin by noticing the outage that the caller already knows of.
        if (this.#warning?.state !== 'outage' || this.#warning.problem.code !== event.problem.code)
          this.#warn(event.problem)
        break
      case 'hints recovered':
        if (this.#state.type === 'returning' && this.#state.held) this.#endPushing(READ_WAS_FASTER, now)
        this.#reportRecovery()
        break
      default:
        unreachable(event)
    }
    const [{ type }, at] = [this.#state, this.#nextTime(now)]
    invariant(type !== 'hints' || this.#signers.count === 0, 'a list in the state “hints” is still pushed')
    invariant(type !== 'pushed' || !this.#signers.isShort, 'a list in the state “pushed” lacks a majority')
    invariant(!this.#warning || (type !== 'pushed' && type !== 'replacing'), 'a current list still has a warning')
    invariant(Number.isFinite(at), `a list in the state “${type}” would never wake up`)
    return [...this.#effects.splice(0), { type: 'wake', at }]
  }

  /** Makes all transitions that are due. `sender` is the signer whose page has just arrived. */
  #advance(view: SignerView, now: number, sender: Endpoint | undefined): void {
    const signers = this.#signers
    signers.update(view, now)
    if (this.#state.type === 'hints' && now >= this.#state.retryAt) this.#enter({ ...this.#state, type: 'returning' })
    const page = signers.confirm(now, sender)
    if (page) this.#onConfirmed(page, now)
    this.#noticeLoss(now)
    const state = this.#state
    if (state.type === 'hints' || (state.type === 'replacing' && now < state.at)) return
    if (state.type === 'returning' && state.held && now >= state.held.until)
      return this.#endPushing(READ_WAS_FASTER, now)
    signers.connectMissing(now)
    const isCutOff = (state.type === 'outage' || state.type === 'replacing') && signers.reach.reached < view.majority
    if (signers.count < view.majority && !isCutOff) this.#endPushing('too few signers were left to push it', now)
    else if (now >= this.#stallsAt(now))
      this.#enter({ type: 'stalled', cause: `no page was confirmed in time (${signers.describe()})` })
    else if (state.type === 'outage' && now - state.since >= WARN_MS) this.#onLongOutage(state, now)
  }

  #onConfirmed({ entries, senders }: ConfirmedPage, now: number): void {
    invariant(senders.size >= this.#signers.view.majority, 'a page is confirmed by less than a majority')
    let values: Map<string, unknown>
    try {
      values = new Map(entries.map(([key, text]) => [key, parseExactly(text)]))
    } catch {
      // One node is enough for this if the client does not verify.
      return this.#endPushing('a pushed value was no JSON', now)
    }
    this.#enter({ type: 'pushed' })
    this.#effects.push({ type: 'confirmed', senders })
    this.#deliver(this.settings.answer(values), 'pushed')
    this.#reportRecovery()
  }

  #noticeLoss(now: number): void {
    const [{ type }, { isShort, isVouchedFor }] = [this.#state, this.#signers]
    if (type === 'pushed' && isVouchedFor)
      this.#enter({ type: 'replacing', at: now + SPREAD_MS * this.settings.spread })
    else if ((type === 'pushed' && isShort) || (type === 'replacing' && !isVouchedFor))
      this.#enter({ type: 'outage', since: now, countedAt: now, totalMs: { answering: 0, any: 0, enough: 0 } })
  }

  #onLongOutage({ totalMs }: Outage, now: number): void {
    const { reach, view } = this.#signers
    // The signers may have moved, or have been replaced.
    this.#effects.push({ type: 'find signers' })
    // Further attempts to push would only keep the queue full, and the hints would never get through it (WATCH-20).
    if (reach.isQueued && (reach.refusing > view.byzantineBound || totalMs.answering >= QUEUE_MS))
      this.#endPushing('its attempts to push only lengthened the queue of handshakes', now)
    else if (reach.reached <= view.byzantineBound && !this.#warning) {
      const message = `the watch may be out of date, because too few signers serve it; ${this.#signers.describe()}`
      this.#warn(new MusigError('UNREACHABLE', message, { isMaybe: false }))
    }
  }

  #onRead(value: unknown, now: number): void {
    const [state, isNew] = [this.#state, textOf(value) !== this.#text]
    if (state.type === 'returning' && (isNew || state.held))
      state.held = { value, until: state.held?.until ?? now + HOLD_MS }
    else if (isNew) {
      if (state.type !== 'hints') this.#endPushing(READ_WAS_FASTER, now)
      this.#deliver(value, 'hints')
    }
  }

  /** Returns when the list starts hints beside pushing, unless a page is confirmed before. */
  #stallsAt(now: number): number {
    const [state, signers] = [this.#state, this.#signers]
    // Hints need new connections too, and would only add to the load when all lists replace a signer at once.
    const limitMs = signers.isShort ? WARN_MS : STALLED_MS
    if (state.type === 'connecting') return Math.min(signers.waitingSince(now) + limitMs, this.settings.startHintsAt)
    if (state.type === 'pushed') return signers.waitingSince(now) + limitMs
    if (state.type !== 'outage') return Number.POSITIVE_INFINITY
    if (state.totalMs.any >= FEW_SIGNERS_MS) return now
    if (signers.reach.reached <= signers.view.byzantineBound) return Number.POSITIVE_INFINITY
    return now + signers.graceMs(now) + limitMs - state.totalMs.enough
  }

  #nextTime(now: number): number {
    const [state, signers] = [this.#state, this.#signers]
    if (state.type === 'hints') return state.retryAt
    if (state.type === 'replacing' && now < state.at) return Math.min(state.at, signers.silentAt)
    const times = [signers.silentAt, signers.waitingSince(now) + LATE_MS, this.#stallsAt(now)]
    // Even without any event, a list must try the signers again and warn its caller.
    if (state.type !== 'pushed') times.push(now + LATE_MS)
    const held = state.type === 'returning' && state.held ? [state.held.until] : []
    return Math.min(...times.filter((at) => at > now), ...held)
  }

  /** Changes to the state `hints`, and delivers the read that has waited for that, if any. */
  #endPushing(reason: string, now: number): void {
    const [state, cause] = [this.#state, `${reason} (${this.#signers.describe()})`]
    this.#signers.leaveAll()
    const pauseMs = backoffMs(PAUSE_MS, this.#pushFailures++)
    this.#enter({ type: 'hints', cause, retryAt: now + pauseMs * (1 + this.settings.spread / 2) })
    if (state.type === 'returning' && state.held) this.#deliver(state.held.value, 'hints')
  }

  #enter(next: State): void {
    const [had, has] = [usesHints(this.#state), usesHints(next)]
    if (has && !had) this.#effects.push({ type: 'start hints', warning: this.#warning?.problem })
    if (had && !has) this.#effects.push({ type: 'stop hints' })
    this.#state = next
  }

  #deliver(value: unknown, source: 'pushed' | 'hints'): void {
    invariant(this.#state.type === source, `a list in the state “${this.#state.type}” delivers a page`)
    const text = textOf(value)
    if (text !== this.#text) this.#effects.push({ type: 'deliver', value })
    this.#text = text
  }

  #warn(found: MusigError): void {
    const [state, path] = [this.#state, excerpt(this.settings.path)]
    const cause = usesHints(state) ? `it turned to hints when ${state.cause}` : 'it keeps connecting for pushed pages'
    const message = `${found.message}; the list “${path}” is in the state “${state.type}”: ${cause}`
    const problem = new MusigError(found.code, message, { cause: found.cause, isMaybe: !found.definite })
    this.#warning = { problem, state: state.type }
    this.#effects.push({ type: 'report', problem })
  }

  #reportRecovery(): void {
    if (this.#warning) this.#effects.push({ type: 'report' })
    this.#warning = undefined
  }
}

function usesHints(state: State): state is Extract<State, { cause: string }> {
  return state.type === 'stalled' || state.type === 'hints' || state.type === 'returning'
}

function countOutage(outage: Outage, { reach, view }: PageSigners, now: number): void {
  if (reach.answering > 0) outage.totalMs.answering += now - outage.countedAt
  if (reach.reached > 0) outage.totalMs.any += now - outage.countedAt
  if (reach.reached > view.byzantineBound) outage.totalMs.enough += now - outage.countedAt
  outage.countedAt = now
}

function textOf(value: unknown): string {
  return JSON.stringify(value) ?? ''
}
