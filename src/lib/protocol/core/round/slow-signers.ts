/**
 * Remembers the signers that a parent in the aggregation tree does not wait for
 * (protocol/ballot-0.md, *Bypassing an unresponsive signer*). One timely response makes up for one
 * slow response, but a signer that is slow again soon afterwards has to give many.
 */

/** How many timely responses it takes until a slow response is forgotten. */
const PROBATION = 8

export class SlowSigners {
  /** For each signer, the timely responses that it still owes. */
  readonly #debts = new Map<number, number>()

  has(signer: number): boolean {
    return (this.#debts.get(signer) ?? 0) >= PROBATION
  }

  add(signer: number): void {
    if (!this.has(signer)) this.#debts.set(signer, (this.#debts.get(signer) ?? 0) + PROBATION)
  }

  onTimelyResponse(signer: number): void {
    const debt = this.#debts.get(signer)
    if (debt) this.#debts.set(signer, debt - 1)
  }
}
