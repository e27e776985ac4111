/**
 * Tells when a vote may name history that its honest signer cannot supply (protocol/ballot-0.md,
 * ROOT-6). With the guard, a signer keeps its votes when it rolls back, and their heights may then
 * lie above every log for a while.
 */
import type { BatchSummary } from '../../model/transaction.js'
import type { SignerContext } from '../shared-signer-state.js'

export class PossibleRollbacks {
  /**
   * When each signer's latest connection opened. A rollback ends all its connections. A first
   * connection counts too, because this signer may have restarted in the same accident.
   */
  readonly #connectedAt = new Map<number, number>()

  constructor(private readonly ctx: SignerContext) {}

  onConnected(signer: number): void {
    this.#connectedAt.set(signer, this.ctx.now)
  }

  /** Whether a past or coming rollback can explain the heights in a signer's vote on this batch. */
  mayExplain(voter: number, { id, keys }: BatchSummary): boolean {
    const { isGuarded, connected, journal, manifest, now } = this.ctx
    if (!isGuarded) return false
    // This includes the root signer itself, which has no connection to itself.
    if (!connected.has(voter)) return true
    const connectedAt = this.#connectedAt.get(voter) ?? Number.NEGATIVE_INFINITY
    if (now < connectedAt + manifest.timing.recoveryTimeoutMs) return true
    // The voter may have executed a batch that the others are deciding again.
    return [...journal.pendingOn(keys)].some((named) => {
      const other = named === id ? undefined : journal.get(named)
      return other !== undefined && (other.provisional !== undefined || other.promised > 0)
    })
  }
}
