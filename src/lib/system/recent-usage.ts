/** How much of a resource a link has used lately. Links take their turns by it (LINK-24 and LINK-27). */

const HALF_LIFE_MS = 1000

/** A steady use comes to its rate per millisecond times this. */
export const USAGE_PERIOD_MS: number = HALF_LIFE_MS / Math.LN2

export class RecentUsage {
  #amount = 0
  #addedAt = 0

  at(now: number): number {
    return this.#amount === 0 ? 0 : this.#amount * 0.5 ** ((now - this.#addedAt) / HALF_LIFE_MS)
  }

  /** A negative amount takes back an earlier one, of which only a part may be left. */
  add(amount: number, now: number): void {
    this.#amount = Math.max(0, this.at(now) + amount)
    this.#addedAt = now
  }
}
