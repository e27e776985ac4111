/**
 * Keeps a user's ticket valid, by asking the program for another one (reference/clients.md, *Tickets*).
 *
 * A renewal starts in the state `unused`. Each call of `fetchTicket` moves it to `fetching`, and
 * from there to `issued`, `signed-out` or `outage`. In the last two states, the next call has to
 * wait for a pause, and a request that needs a ticket meanwhile gets the error of the last call.
 *
 * All times are of `Date.now()`, which goes on while a device sleeps.
 */
import { backoffMs } from '../../base/backoff.js'
import { MusigError, reasonOf, unreachable } from '../../base/errors.js'
import { readTicket } from '../../protocol/contract/credentials.js'
import { awaitCallback, CALLBACK_TIMEOUT_MS } from '../await-callback.js'
import type { Timer } from '../platform/platform.js'

/** Gets the user's public key in hex, and returns a ticket, or null if the user is signed out. */
export type FetchTicket = (publicKey: string) => Promise<string | null> | string | null

/**
 * Who needs a ticket: a call of the program, or the client itself, for a watch or an early renewal.
 * Each has its own pauses. Otherwise the retries of a watch during an outage would make the user's
 * first click after it fail.
 */
export type TicketNeed = 'call' | 'background'

/** The pause after the first failure, which doubles with each further one up to `MAX_PAUSE_MS`. */
const MIN_PAUSE_MS = 1_000
const MAX_PAUSE_MS: Record<TicketNeed, number> = { call: 10_000, background: 30_000 }
/** A random part of a pause, up to this share, is left out, so that pages do not return together. */
const JITTER = 0.2
/** The part of a ticket's lifetime after which the client renews it. */
const RENEWAL_POINT = 2 / 3

interface Ticket {
  text: string
  renewAt: number
  expiresAt: number
}

/** A call of `fetchTicket` that has brought no ticket. */
interface Failure {
  error: MusigError
  at: number
  /** The share of the full pause that follows it. */
  pauseShare: number
  wasOffline: boolean
}

/** In `fetching` and `outage`, `ticket` is the previous one, which serves until it expires. */
type RenewalState =
  | { type: 'unused' }
  | { type: 'fetching'; ticket: Ticket | undefined; result: Promise<string> }
  | { type: 'issued'; ticket: Ticket }
  | { type: 'outage'; ticket: Ticket | undefined; failure: Failure }
  | { type: 'signed-out'; failure: Failure }

/** Returns when a ticket expires. Never quotes it, because it could be the login server's token. */
export function checkTicket(text: unknown, publicKey: string): number {
  const ticket = typeof text === 'string' ? readTicket(text) : undefined
  if (!ticket)
    throw new MusigError('BAD_INPUT', 'a ticket must be the text from ticketFor: musig_ticket1_ and 300 hex digits')
  if (ticket.publicKey === publicKey) return ticket.expiresAtMs
  throw new MusigError('BAD_INPUT', `the ticket is for the key ${ticket.publicKey}, but the user’s key is ${publicKey}`)
}

export class TicketRenewal {
  #state: RenewalState = { type: 'unused' }
  /** How many calls of `fetchTicket` have brought no ticket since the last one that did. */
  #failures: Record<TicketNeed, number> = { call: 0, background: 0 }
  readonly #listeners = new Set<() => void>()
  #timer: Timer | undefined

  constructor(
    private readonly fetchTicket: FetchTicket,
    private readonly publicKey: string,
  ) {}

  /** Returns the ticket unless it has expired, and starts its renewal if that is due. */
  current(): string | undefined {
    const ticket = this.#ticket
    if (!ticket || Date.now() >= ticket.expiresAt) return undefined
    if (Date.now() >= ticket.renewAt) this.renew('background').catch(() => {})
    return ticket.text
  }

  /**
   * Returns the outcome of a new call of `fetchTicket`, or of one that is running or has just
   * failed. Throws `BAD_INPUT` if the user is signed out, and `UNREACHABLE` after any other failure.
   */
  renew(need: TicketNeed): Promise<string> {
    const state = this.#state
    switch (state.type) {
      case 'fetching':
        return state.result
      case 'unused':
      case 'issued':
        return this.#startFetching(need)
      case 'outage':
      case 'signed-out':
        return this.#isPausing(state.failure, need) ? Promise.reject(state.failure.error) : this.#startFetching(need)
      default:
        return unreachable(state)
    }
  }

  /** Renews tickets even without requests, and reports each one. Returns a function that cancels. */
  onRenewal(listener: () => void): () => void {
    if (this.#listeners.size === 0) this.#timer = setInterval(() => this.current(), MIN_PAUSE_MS / 2)
    this.#listeners.add(listener)
    return () => {
      if (this.#listeners.delete(listener) && this.#listeners.size === 0) clearInterval(this.#timer)
    }
  }

  get #ticket(): Ticket | undefined {
    return 'ticket' in this.#state ? this.#state.ticket : undefined
  }

  #isPausing({ at, pauseShare, wasOffline }: Failure, need: TicketNeed): boolean {
    if (wasOffline && !isOffline()) return false
    const pauseMs = backoffMs({ first: MIN_PAUSE_MS, max: MAX_PAUSE_MS[need] }, this.#failures[need] - 1)
    // The clock may have been set back.
    return Math.abs(Date.now() - at) < pauseShare * pauseMs
  }

  #startFetching(need: TicketNeed): Promise<string> {
    const ticket = this.#ticket
    const result = this.#fetch().then(
      (fetched) => {
        if (fetched) return this.#adopt(fetched)
        const error = new MusigError(
          'BAD_INPUT',
          'the user is signed out (fetchTicket has returned null); sign in again',
        )
        this.#state = { type: 'signed-out', failure: this.#countFailure(error, need) }
        throw error
      },
      (cause: unknown) => {
        const error = new MusigError('UNREACHABLE', `fetchTicket has failed: ${reasonOf(cause)}`, { cause })
        this.#state = { type: 'outage', ticket, failure: this.#countFailure(error, need) }
        throw error
      },
    )
    this.#state = { type: 'fetching', ticket, result }
    return result
  }

  /**
   * Returns null if the user is signed out. Text that is no ticket is an outage like any other,
   * because it may be the page of a proxy or of a hotel's network.
   */
  async #fetch(): Promise<Ticket | null> {
    const limit = { timeoutMs: CALLBACK_TIMEOUT_MS, isBackground: true }
    const reply = await awaitCallback(
      Promise.resolve(this.publicKey).then(this.fetchTicket),
      'it has not returned',
      limit,
    )
    if (reply === null) return null
    const text = String(reply).trim()
    const now = Date.now()
    const leftMs = checkTicket(text, this.publicKey) - now
    // If this device's clock is ahead, every ticket looks expired. Only a signer's refusal can then
    // show that another one is needed.
    const lifetimeMs = leftMs > 0 ? leftMs : Number.POSITIVE_INFINITY
    return { text, renewAt: now + Math.max(MIN_PAUSE_MS, RENEWAL_POINT * lifetimeMs), expiresAt: now + lifetimeMs }
  }

  #adopt(ticket: Ticket): string {
    const isNew = this.#ticket?.text !== ticket.text
    this.#state = { type: 'issued', ticket }
    this.#failures = { call: 0, background: 0 }
    if (isNew) for (const listener of [...this.#listeners]) listener()
    return ticket.text
  }

  #countFailure(error: MusigError, need: TicketNeed): Failure {
    this.#failures[need]++
    return { error, at: Date.now(), pauseShare: 1 - JITTER * Math.random(), wasOffline: isOffline() }
  }
}

/** Whether a browser says that its device has no network. It may be wrong, so this only ends pauses. */
function isOffline(): boolean {
  return (globalThis as { navigator?: { onLine?: boolean } }).navigator?.onLine === false
}
