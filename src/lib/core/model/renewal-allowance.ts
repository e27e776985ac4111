/**
 * Limits how often one signer can have an epoch ended by claiming a loss of records (LOSS-34). An
 * instance outlives the epochs, but is not durable.
 */

const FIRST_INTERVAL_MS = 10_000
const INTERVAL_GROWTH = 10

export class RenewalAllowance {
  /** The latest grant to each signer, by its public key. */
  readonly #grants = new Map<string, { epoch: number; at: number; intervalMs: number }>()
  #cutOff = 0

  /**
   * Returns whether the signer may have this epoch ended, and remembers it if so. The intervals
   * start again with each new cut-off time, which no granted wish changes.
   */
  grant(publicKey: string, epoch: number, now: number, cutOff = 0): boolean {
    if (cutOff !== this.#cutOff) this.#grants.clear()
    this.#cutOff = cutOff
    const last = this.#grants.get(publicKey)
    if (last?.epoch === epoch) return true
    if (last && now < last.at + last.intervalMs) return false
    const intervalMs = last ? INTERVAL_GROWTH * last.intervalMs : FIRST_INTERVAL_MS
    this.#grants.set(publicKey, { epoch, at: now, intervalMs })
    return true
  }
}
