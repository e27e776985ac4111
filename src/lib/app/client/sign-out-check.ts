/**
 * Asks the login server whether a device is still signed in, after a signer has refused it. A refusal
 * alone proves nothing, because the page may only have left a group, or the signer may be Byzantine.
 */
import { backoffMs } from '../../base/backoff.js'
import { platform } from '../../client/platform/node.js'
import type { Timer } from '../../client/platform/platform.js'

/**
 * The pause after a check doubles while refusals keep coming. One signer could otherwise make all
 * open pages flood the login server.
 */
const PAUSE_MS = { first: 2_000, max: 60_000 }

export class SignOutCheck {
  #state: 'idle' | 'pausing' | 'due-after-pause' | 'stopped' = 'idle'
  #doublings = 0
  #checkedAt = Number.NEGATIVE_INFINITY
  #timer: Timer | undefined

  /** `ask` acts on the login server's answer, and rejects if there is none. */
  constructor(private readonly ask: () => Promise<unknown>) {}

  /** A request during a pause is kept, because the sign-out may have come after the last check. */
  request(): void {
    if (this.#state === 'pausing') this.#state = 'due-after-pause'
    else if (this.#state === 'idle') this.#check()
  }

  stop(): void {
    this.#state = 'stopped'
    clearTimeout(this.#timer)
  }

  #check(): void {
    const wasQuiet = performance.now() - this.#checkedAt > 2 * PAUSE_MS.max
    if (wasQuiet) this.#doublings = 0
    const pauseMs = backoffMs(PAUSE_MS, this.#doublings++)
    this.#checkedAt = performance.now()
    this.#state = 'pausing'
    this.#timer = platform.setBackgroundTimeout(() => {
      if (this.#state === 'due-after-pause') this.#check()
      else this.#state = 'idle'
    }, pauseMs)
    this.ask().catch(() => this.request())
  }
}
