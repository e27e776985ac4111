/**
 * Collects what other signers report as final or executed (protocol/guard.md, GUARD-13, GUARD-40).
 *
 * A report counts only on the connection that brought it. Suppose that the honest signer H reports
 * a value, crashes, and rolls that value back after its restart. H counted as faulty only until
 * then. Its old report and those of f_s Byzantine signers would make the replaced value final here.
 */

import type { Id } from '../../../base/bytes.js'
import { dropOldest, getOrAdd } from '../../../base/collections.js'
import { valueDigest } from '../../model/signed-statement-digests.js'
import type { Value } from '../../model/vote-tally.js'
import { ConnectionMap, ConnectionSet } from '../connections.js'
import type { SignerContext } from '../shared-signer-state.js'

/** Each signer has its own limit, so that a flood of reports cannot evict those of others. */
const MAX_REPORTS_PER_SIGNER = 16_384

export class FinalityReports {
  /** By signer and batch, the digest of the value. */
  readonly #reports: ConnectionMap<Map<Id, Id>>
  /** By signer, the batches that it has reported on any connection. */
  readonly #everReported = new Map<number, Set<Id>>()
  /** For each batch with a doubtful certificate, the signers that have listed it in their logs. */
  readonly #executedBy = new Map<Id, ConnectionSet>()

  constructor(private readonly ctx: SignerContext) {
    this.#reports = new ConnectionMap(ctx.connections, 'latest')
  }

  recordFinal(from: number, batchId: Id, digest: Id): void {
    dropOldest(getOrAdd(this.#reports, from, () => new Map()).set(batchId, digest), MAX_REPORTS_PER_SIGNER)
    dropOldest(getOrAdd(this.#everReported, from, () => new Set()).add(batchId), MAX_REPORTS_PER_SIGNER)
  }

  recordExecuted(from: number, batchId: Id): void {
    getOrAdd(this.#executedBy, batchId, () => new ConnectionSet(this.ctx.connections, 'latest')).add(from)
  }

  /** Whether a signer has reported any value of a batch, on any connection. */
  hasEverReported(signer: number, batchId: Id): boolean {
    return this.#everReported.get(signer)?.has(batchId) === true
  }

  /** Whether so many signers report this value as final that one of them is correct. */
  isFinalElsewhere(batchId: Id, value: Value): boolean {
    const { clusterId, syncByzantineBound } = this.ctx.manifest
    const reported = this.#reports.values().flatMap((reports) => reports.get(batchId) ?? [])
    return reported.filter((digest) => digest === valueDigest(clusterId, value)).length > syncByzantineBound
  }

  /** Whether so many signers have listed the batch in their logs that one of them is correct. */
  isExecutedElsewhere(batchId: Id): boolean {
    return (this.#executedBy.get(batchId)?.size ?? 0) > this.ctx.manifest.syncByzantineBound
  }

  discard(batchId: Id): void {
    for (const [signer, ids] of this.#everReported) {
      ids.delete(batchId)
      this.#reports.get(signer)?.delete(batchId)
    }
    this.#executedBy.delete(batchId)
  }
}
