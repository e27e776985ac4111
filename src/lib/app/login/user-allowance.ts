/** Limits how often each user does something, in fixed periods. */
import { MusigError } from '../../base/errors.js'

export class UserAllowance {
  readonly #used = new Map<string, number>()
  #periodEndMs = 0

  constructor(
    private readonly limit: number,
    private readonly periodMs: number,
    private readonly what: string,
  ) {}

  /** Throws `BUSY` if the user has reached the limit. */
  use(user: string): void {
    const nowMs = performance.now()
    if (nowMs >= this.#periodEndMs) {
      this.#used.clear()
      this.#periodEndMs = nowMs + this.periodMs
    }
    const used = this.#used.get(user) ?? 0
    const afterMs = Math.ceil(this.#periodEndMs - nowMs)
    if (used >= this.limit)
      throw new MusigError('BUSY', `try again in ${Math.ceil(afterMs / 1000)} s: too many ${this.what}`, { afterMs })
    this.#used.set(user, used + 1)
  }
}
