/**
 * Notices when messages take longer than the synchrony guard assumes (protocol/recovery.md, WAIT-9).
 * A round trip of more than 2Δ shows that one of its two messages took more than Δ, and measuring it
 * needs no other signer's clock. The result is only reported, and changes no decision.
 */

/** For how long a slow round trip is reported. */
export const SLOW_ROUND_TRIPS_KEPT_MS = 60_000

export class SlowRoundTrips {
  /** The latest slow round trip to each other signer. */
  readonly #latest = new Map<number, { tookMs: number; at: number }>()

  /** `deltaMs` is 0 without the guard. */
  constructor(private readonly deltaMs: number) {}

  record(signer: number, tookMs: number, now: number): void {
    if (this.deltaMs > 0 && tookMs > 2 * this.deltaMs) this.#latest.set(signer, { tookMs, at: now })
  }

  /**
   * Returns how long the recent slow round trips to at least two signers took, or null. The slowest
   * signer is left out, because a Byzantine one can respond as late as it likes.
   */
  recentMs(now: number): number | null {
    const recent = [...this.#latest.values()].filter(({ at }) => now - at < SLOW_ROUND_TRIPS_KEPT_MS)
    return recent.map(({ tookMs }) => Math.ceil(tookMs)).sort((a, b) => b - a)[1] ?? null
  }
}
