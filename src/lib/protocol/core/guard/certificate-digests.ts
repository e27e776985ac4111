/** The digests by which signers compare their certificates (protocol/catch-up.md, SYNC-11). */
import { fromHex, type Id } from '../../../base/bytes.js'
import { dropOldest } from '../../../base/collections.js'
import { sha256Id } from '../../../base/hash.js'
import { certificateDigest } from '../../model/certificate.js'
import type { SignerContext } from '../shared-signer-state.js'
import { executedDigestOf } from '../sync/confirm-certificates-with-other-signers.js'

const MAX_CACHED = 4096

/** Lets a signer show which certificate it holds, without attesting that it is final. */
export function unverifiedDigest(digest: Id): Id {
  return sha256Id(fromHex(digest))
}

export class CertificateDigests {
  /** Log verification needs the digest of each certificate once for every other signer. */
  readonly #cached = new Map<Id, Id>()

  constructor(private readonly ctx: SignerContext) {}

  /** Returns the digest of a batch's certificate, or null if it is unexecuted or pruned. */
  of(batchId: Id): Id | null {
    const digest = this.#cached.get(batchId) ?? executedDigestOf(this.ctx.journal, batchId)
    if (digest && this.ctx.isVerifyingLog) dropOldest(this.#cached.set(batchId, digest), MAX_CACHED)
    return digest
  }

  /** Returns the digest that this signer reports in CERTIFIED. */
  reportedFor(batchId: Id): Id | null {
    const { journal, isVerifyingLog } = this.ctx
    const digest = this.of(batchId)
    if (digest) return isVerifyingLog ? unverifiedDigest(digest) : digest
    // This signer may have committed a replacement that it cannot execute yet. If it reported null,
    // the asker could take the batch for pruned, and settle its replaced certificate (RESTART-18).
    const waiting = journal.waiting.has(batchId) ? journal.batches.certificateOf(batchId) : undefined
    return waiting?.type === 'slow' ? unverifiedDigest(certificateDigest(waiting)) : null
  }

  onLogVerified(): void {
    this.#cached.clear()
  }
}
