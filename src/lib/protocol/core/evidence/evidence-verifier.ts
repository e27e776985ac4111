/**
 * Verifies and reports evidence of Byzantine behaviour (protocol/evidence.md). The signatures of
 * each observed statement are verified at most once. This file also tracks which signers are
 * provably faulty, which violations were reported, and which senders are ignored for sending
 * invalid data.
 */
import { setBitsOf } from '../../../base/bitmap.js'
import type { Id } from '../../../base/bytes.js'
import { getOrAdd } from '../../../base/collections.js'
import {
  type Evidence,
  type EvidenceSlot,
  EXPLAINED_BY_ROLLBACK,
  slotOf,
  verifyEvidence,
} from '../../model/evidence.js'
import { isValidSignedStatement } from '../../model/evidence-gossip-messages.js'
import { LIMITS } from '../../model/protocol-limits.js'
import type { SignerContext } from '../shared-signer-state.js'
import type { Observation } from './signed-statement-cache.js'

/** Evidence does not name its epoch, so each epoch that is tried costs one verification. */
const EARLIER_EPOCHS_TRIED = 16

export class EvidenceVerifier {
  /** The batches for which evidence has already been reported, by signer and kind of evidence. */
  readonly #reported = new Map<string, Set<string>>()
  /** The number of invalid statements and proofs that each signer has sent. */
  readonly #invalidCounts = new Map<number, number>()

  /**
   * `onFirstEvidence` is called with the first evidence against each signer. Its last argument is
   * true if the evidence was received from another signer rather than found locally.
   */
  constructor(
    private readonly ctx: SignerContext,
    private readonly onFirstEvidence: (evidence: Evidence, accused: readonly number[], isForwarded: boolean) => void,
  ) {}

  /**
   * Whether the statements that this sender relays are still checked for equivocation. A sender is
   * ignored once it has sent too many invalid statements or proofs.
   */
  acceptsEvidenceFrom(from: number): boolean {
    return (this.#invalidCounts.get(from) ?? 0) < LIMITS.unsoundParts
  }

  /**
   * Increments the number of invalid statements and proofs received from a signer. Once that number
   * reaches a limit, further statements and proofs from the signer are ignored.
   */
  countInvalid(from: number): void {
    this.#invalidCounts.set(from, (this.#invalidCounts.get(from) ?? 0) + 1)
  }

  /**
   * Verifies the signatures of an observed statement and caches the result. An invalid statement
   * increments its sender's count of invalid data; a sender whose count reaches the limit is
   * ignored.
   */
  hasValidSignatures(held: Observation): boolean {
    if (held.isValid !== undefined) return held.isValid
    const [signer = -1] = setBitsOf(held.signers)
    held.isValid = isValidSignedStatement(this.ctx.crypto, this.ctx.manifest, held.part, signer)
    if (!held.isValid) {
      held.signers = new Uint8Array(held.signers.length)
      this.countInvalid(held.from)
    }
    return held.isValid
  }

  /**
   * Whether a contradiction need not be reported. That is the case if each of these signers has
   * already been reported for the same contradiction, or for the maximum number of violations of
   * this kind.
   */
  isAlreadyReported(kind: EvidenceSlot, batchIds: readonly Id[], signers: readonly number[]): boolean {
    return signers.every((signer) => {
      const reported = this.#reported.get(`${signer} ${kind}`)
      return reported !== undefined && (reported.has(batchIds.join()) || reported.size >= LIMITS.proofsOfAKind)
    })
  }

  /**
   * Whether the evidence is valid under the signer set of an earlier epoch. Such evidence is
   * outdated rather than forged, so it is not reported and its sender is not penalized.
   */
  #isValidInEarlierEpoch(evidence: Evidence): boolean {
    const { crypto, journal } = this.ctx
    const earlier = journal.epochs.manifests.slice(-1 - EARLIER_EPOCHS_TRIED, -1).reverse()
    return earlier.some((manifest) => verifyEvidence(crypto, manifest, evidence).type === 'guilty')
  }

  /**
   * Verifies evidence, reports it if it is new, and returns whether it is valid. `isForwarded` is
   * true if the evidence was received from another signer rather than found locally.
   */
  verifyAndReport(evidence: Evidence, isForwarded = false): boolean {
    const { crypto, manifest, faultySigners } = this.ctx
    const verdict = verifyEvidence(crypto, manifest, evidence)
    // An honest signer may have stored, as evidence, votes that a rollback explains (EVID-21).
    if (verdict.type === 'fault')
      return verdict.fault === EXPLAINED_BY_ROLLBACK || this.#isValidInEarlierEpoch(evidence)
    const { signers, batchIds } = verdict
    const slot = slotOf(manifest.clusterId, evidence)
    if ([evidence.type, slot].some((kind) => this.isAlreadyReported(kind, batchIds, signers))) return true
    for (const signer of signers) getOrAdd(this.#reported, `${signer} ${slot}`, () => new Set()).add(batchIds.join())
    this.ctx.effect({ type: 'accuse', evidence })
    // The accused may have padded this proof, so the search for one that can be sent goes on (EVID-31).
    if (slot !== evidence.type) return true
    const isFirst = signers.some((signer) => !faultySigners.has(signer))
    for (const signer of signers) faultySigners.add(signer)
    if (isFirst) this.onFirstEvidence(evidence, signers, isForwarded)
    return true
  }
}
