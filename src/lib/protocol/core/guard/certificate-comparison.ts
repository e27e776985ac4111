/**
 * Compares the certificates of executed batches with those of one other signer after a restart
 * (protocol/guard.md, RESTART-19). When it is done, that signer has sent every higher certificate
 * that it holds for them. `replaced-certificates.ts` handles those.
 */
import type { Id } from '../../../base/bytes.js'
import type { MessageOf } from '../../model/message.js'
import { LIMITS } from '../../model/protocol-limits.js'
import type { SignerContext } from '../shared-signer-state.js'
import { type CertificateDigests, unverifiedDigest } from './certificate-digests.js'
import { inquireAboutCommitted } from './inquiries.js'

export class CertificateComparison {
  /** Whether the other signer lacks one of the certificates, for example after pruning. */
  isPartial = false
  #requested: Id[] = []
  /** The batches of the current page for which the other signer has not reported the same hash. */
  #differing: Id[] = []

  constructor(
    private readonly ctx: SignerContext,
    private readonly digests: CertificateDigests,
    private readonly batches: Iterator<Id>,
  ) {
    this.#turnPage()
  }

  get isDone(): boolean {
    return this.#requested.length === 0
  }

  /** Sends or repeats the current request. */
  request(signer: number): void {
    inquireAboutCommitted(this.ctx, signer, this.#differing)
    this.ctx.send(signer, { type: 'certified-request', ids: this.#requested })
  }

  /** Returns false if the message does not respond to the current request. */
  onCertified({ items }: MessageOf<'certified'>): boolean {
    if (this.isDone || items.map(({ batchId }) => batchId).join() !== this.#requested.join()) return false
    this.isPartial ||= items.some(({ digest }) => digest === null)
    const wasInquired = this.#differing.length > 0
    this.#differing = items.flatMap(({ batchId, digest }) => {
      const own = this.digests.of(batchId)
      return wasInquired || !own || digest === own || digest === unverifiedDigest(own) ? [] : batchId
    })
    const [first] = this.#differing
    // A signer without a higher certificate may not respond to INQUIRE at all. A second request
    // follows it, whose response shows that nothing more will come. That request names one batch
    // twice, so that a late response to an ordinary page cannot pass for its response.
    if (first) this.#requested = [first, first]
    else this.#turnPage()
    return true
  }

  #turnPage(): void {
    this.#requested = []
    for (let next = this.batches.next(); !next.done; next = this.batches.next())
      if (this.#requested.push(next.value) === LIMITS.idsPerFetch) return
  }
}
