/**
 * Lets a signer that has lost its records, or started from a snapshot, ask the others to end the
 * epoch (protocol/loss.md, *Ending the epoch*). Nobody can check such a claim, so each signer's
 * wishes are granted at growing intervals. `start-garbage-collection-epochs.ts` collects approvals.
 */
import { toHex } from '../../../base/bytes.js'
import { present } from '../../../base/errors.js'
import { RenewalAllowance, type RenewalReason } from '../../model/renewal-allowance.js'
import type { SignerContext } from '../shared-signer-state.js'

/** In RENEWAL-REQUEST, this time asks the receiver to end the epoch. No signer approves it. */
export const END_EPOCH = 2 ** 40
/** The same request from a signer that has lost its records. */
export const END_EPOCH_AFTER_LOSS = END_EPOCH - 1
/** A wish lapses unless it is repeated within this many times `hopTimeoutMs`. */
const WISH_HOPS = 8

export class RenewalAfterLoss {
  readonly #allowance: RenewalAllowance
  /** Until when each signer's granted wish holds, on the events' clock. */
  readonly #wishes = new Map<number, number>()

  constructor(private readonly ctx: SignerContext) {
    this.#allowance = ctx.options.renewalAllowance ?? new RenewalAllowance()
  }

  /** Whether some signer, possibly this one, waits for the end of the epoch. */
  get isWanted(): boolean {
    return this.#needsNextEpoch || [...this.#wishes.keys()].some((signer) => this.isWantedBy(signer))
  }

  /** A snapshot lacks the sequence numbers of its batches, which subscriptions need (LOSS-38). */
  get #needsNextEpoch(): boolean {
    const { journal, manifest, isNonVoting } = this.ctx
    if (journal.needsNextEpoch) return true
    return (
      manifest.retentionSeconds !== undefined && !isNonVoting && journal.stateSyncedCount > journal.epochStartPosition
    )
  }

  isWantedBy(signer: number): boolean {
    return this.ctx.now < (this.#wishes.get(signer) ?? Number.NEGATIVE_INFINITY)
  }

  /** Asks the others to end the epoch, if this signer needs that and a quorum could do it. */
  ask(): void {
    const { journal, manifest, connected, isNonVoting } = this.ctx
    if (!this.#needsNextEpoch || connected.size + Number(!isNonVoting) < manifest.quorum) return
    const times = journal.needsNextEpoch ? [END_EPOCH_AFTER_LOSS, END_EPOCH] : [END_EPOCH]
    for (const signer of connected)
      for (const time of times) this.ctx.send(signer, { type: 'renewal-request', epoch: manifest.epoch, time })
  }

  onAsked(from: number, reason: RenewalReason): void {
    const { journal, manifest, now } = this.ctx
    const { publicKey } = present(manifest.signers[from], 'the signer that asks for the next epoch')
    if (this.#allowance.grant(toHex(publicKey), reason, manifest.epoch, now, journal.epochs.renewedAt))
      this.#wishes.set(from, now + WISH_HOPS * manifest.timing.hopTimeoutMs)
  }
}
