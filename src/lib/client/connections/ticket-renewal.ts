/** Keeps a user's ticket valid, by asking the program for another one (reference/tokens.md). */
import { MusigError, reasonOf } from '../../base/errors.js'
import { readTicket } from '../../contract/credentials.js'
import { awaitCallback, CALLBACK_TIMEOUT_MS } from '../await-callback.js'
import type { Timer } from '../platform/platform.js'

/** The pause after a failure, and before an early renewal, for which it doubles with each failure. */
const MIN_PAUSE_MS = 1_000
/** The part of a ticket's lifetime after which the client renews it. */
const RENEWAL_POINT = 2 / 3

/** Returns when a ticket expires. Never quotes it, because it could be the login server's token. */
export function checkTicket(text: unknown, publicKey: string): number {
  const ticket = typeof text === 'string' ? readTicket(text) : undefined
  if (!ticket)
    throw new MusigError('BAD_INPUT', 'a ticket must be the text from ticketFor: musig_ticket1_ and 300 hex digits')
  if (ticket.publicKey === publicKey) return ticket.expiresAtMs
  throw new MusigError('BAD_INPUT', `the ticket is for the key ${ticket.publicKey}, but the user’s key is ${publicKey}`)
}

/** All times are of `Date.now()`, which goes on while a device sleeps. */
export class TicketRenewal {
  #ticket: { text: string; renewAt: number; expiresAt: number } | undefined
  #call: Promise<string> | undefined
  /** Undefined while the call is running. */
  #calledAt: number | undefined
  #failures = 0
  readonly #listeners = new Set<() => void>()
  #timer: Timer | undefined

  constructor(
    private readonly fetchTicket: (publicKey: string) => Promise<string> | string,
    private readonly publicKey: string,
  ) {}

  /** Returns the ticket unless it has expired, and starts its renewal if that is due. */
  current(): string | undefined {
    const ticket = this.#ticket
    if (!ticket || Date.now() >= ticket.expiresAt) return undefined
    if (Date.now() >= ticket.renewAt && this.#hasPaused(MIN_PAUSE_MS * 2 ** Math.min(5, this.#failures)))
      this.renew().catch(() => {})
    return ticket.text
  }

  /** Returns the outcome of a new call, or of one that is running or has just failed. */
  renew(): Promise<string> {
    if (this.#call && !this.#hasPaused(this.#failures > 0 ? MIN_PAUSE_MS : 0)) return this.#call
    this.#calledAt = undefined
    this.#call = this.#fetch().finally(() => {
      this.#calledAt = Date.now()
    })
    return this.#call
  }

  /** Renews tickets even without requests, and reports each one. Returns a function that cancels. */
  onRenewal(listener: () => void): () => void {
    if (this.#listeners.size === 0) this.#timer = setInterval(() => this.current(), MIN_PAUSE_MS / 2)
    this.#listeners.add(listener)
    return () => {
      if (this.#listeners.delete(listener) && this.#listeners.size === 0) clearInterval(this.#timer)
    }
  }

  #hasPaused(pauseMs: number): boolean {
    // The clock may have been set back.
    return !this.#call || (this.#calledAt !== undefined && Math.abs(Date.now() - this.#calledAt) >= pauseMs)
  }

  async #fetch(): Promise<string> {
    try {
      const reply = Promise.resolve(this.publicKey).then(this.fetchTicket)
      const limit = { timeoutMs: CALLBACK_TIMEOUT_MS, isBackground: true }
      return this.#adopt(String(await awaitCallback(reply, 'it has not returned', limit)).trim())
    } catch (cause) {
      this.#failures++
      throw new MusigError('BAD_INPUT', `fetchTicket has failed: ${reasonOf(cause)}`, { cause })
    }
  }

  #adopt(text: string): string {
    const now = Date.now()
    const leftMs = checkTicket(text, this.publicKey) - now
    // If this device's clock is ahead, every ticket looks expired. Only a signer's refusal can then
    // show that another one is needed.
    const lifetimeMs = leftMs > 0 ? leftMs : Number.POSITIVE_INFINITY
    const isNew = this.#ticket?.text !== text
    this.#ticket = { text, renewAt: now + RENEWAL_POINT * lifetimeMs, expiresAt: now + lifetimeMs }
    this.#failures = 0
    if (isNew) for (const listener of [...this.#listeners]) listener()
    return text
  }
}
