/**
 * Brings a replacement certificate to a signer that missed its ballot without restarting, because
 * it was cut off or frozen (protocol/guard.md, *Replaced certificates*). `replaced-certificates.ts`
 * handles the certificate there.
 */

import type { Id } from '../../../base/bytes.js'
import { dropOldest, getOrAdd } from '../../../base/collections.js'
import type { Certificate } from '../../model/certificate.js'
import { isReconfiguration } from '../../model/dependency-keys.js'
import { ConnectionMap } from '../connections.js'
import type { KnownBatch } from '../journal/batch-state.js'
import type { SignerContext } from '../shared-signer-state.js'
import type { FinalityReports } from './finality-reports.js'
import { inquireAboutCommitted } from './inquiries.js'
import type { Notices } from './notices.js'

/** The most certificates that are repeated for one signer. The oldest are dropped first. */
const MAX_REPEATED = 16_384

export class MissedBallots {
  /** For each signer, the batches whose certificates are sent again after its next SYNC. */
  readonly #toRepeat: ConnectionMap<Set<Id>>

  constructor(
    private readonly ctx: SignerContext,
    private readonly notices: Notices,
    private readonly reports: FinalityReports,
  ) {
    this.#toRepeat = new ConnectionMap(ctx.connections, 'latest')
  }

  /** Asks whether the others have decided a batch again while there was no link (GUARD-38). */
  onConnected(signer: number): void {
    const { journal, isInSignerSet, isVerifyingLog, rules } = this.ctx
    if (!isInSignerSet || !rules.replacementsTaken) return
    // Log verification compares the certificates of executed batches by itself.
    const unsettled = isVerifyingLog ? [] : journal.logs.from(Math.max(journal.settled, journal.epochStartPosition))
    inquireAboutCommitted(this.ctx, signer, [...unsettled, ...journal.waiting.keys()])
  }

  /**
   * Sends a certificate to the signers that may hold a lower one as final (GUARD-39). Call it
   * before the batch is committed, which may discard its NOTICE messages.
   */
  beforeCommit({ batch, accepted }: KnownBatch, certificate: Certificate): void {
    const { connected, rules } = this.ctx
    if (!rules.replacementsTaken || certificate.type !== 'slow') return
    if (!accepted && !this.notices.has(batch.id)) return
    const message = { type: 'certificate', certificate } as const
    // The value of a reconfiguration is reported to all signers. One that holds a lower certificate
    // for that value would finalize it on those reports, unless this one arrives first.
    const isForAll = isReconfiguration(batch.keys)
    for (const signer of connected) {
      if (!isForAll && !this.#mayHoldLowerCertificate(signer, batch.id, certificate.ballot)) continue
      this.ctx.send(signer, message)
      dropOldest(getOrAdd(this.#toRepeat, signer, () => new Set()).add(batch.id), MAX_REPEATED)
    }
  }

  /**
   * Whether a signer may hold a final certificate below this ballot. A signer that announced the
   * ballot has first reported its final value, and finalizes no lower certificate later.
   */
  #mayHoldLowerCertificate(signer: number, batchId: Id, ballot: number): boolean {
    return (
      this.reports.hasEverReported(signer, batchId) || !this.notices.get(batchId)?.respondedTo.get(signer)?.has(ballot)
    )
  }

  /** The signer is running again. While it was frozen, the full queue of its link lost messages. */
  onSync(from: number): void {
    for (const batchId of this.#toRepeat.get(from) ?? []) {
      const certificate = this.ctx.journal.batches.certificateOf(batchId)
      if (certificate) this.ctx.send(from, { type: 'certificate', certificate })
    }
    this.#toRepeat.delete(from)
  }
}
