/**
 * Limits how often one signer can have an epoch ended (LOSS-34). An
 * instance outlives the epochs, but is not durable.
 */

const FIRST_INTERVAL_MS = 10_000
const INTERVAL_GROWTH = 10

/**
 * Each reason has its own intervals, or a few repairs would keep a lost store waiting for hours.
 */
const REASONS = ['loss', 'any'] as const
export type RenewalReason = (typeof REASONS)[number]

export class RenewalAllowance {
  /** The latest grant to each signer, by the reason and its public key. */
  readonly #grants = new Map<string, { epoch: number; at: number; intervalMs: number }>()
  #cutOff = 0

  /**
   * Returns whether the signer may have this epoch ended, and remembers it if so. The intervals
   * start again with each new cut-off time, which no granted wish changes.
   */
  grant(publicKey: string, reason: RenewalReason, epoch: number, now: number, cutOff = 0): boolean {
    if (cutOff !== this.#cutOff) this.#grants.clear()
    this.#cutOff = cutOff
    if (REASONS.some((one) => this.#grants.get(`${one} ${publicKey}`)?.epoch === epoch)) return true
    const last = this.#grants.get(`${reason} ${publicKey}`)
    if (last && now < last.at + last.intervalMs) return false
    const intervalMs = last ? INTERVAL_GROWTH * last.intervalMs : FIRST_INTERVAL_MS
    this.#grants.set(`${reason} ${publicKey}`, { epoch, at: now, intervalMs })
    return true
  }
}
