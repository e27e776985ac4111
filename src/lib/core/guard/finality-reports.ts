/**
 * Collects what other signers report as final or executed (protocol/guard.md, GUARD-13, GUARD-40).
 *
 * A report counts only on the connection that brought it. Suppose that the honest signer H reports
 * a value, crashes, and rolls that value back after its restart. H counted as faulty only until
 * then. Its old report and those of f_s Byzantine signers would make the replaced value final here.
 */
import type { Id } from '../../base/bytes.js'
import { dropOldest, getOrAdd } from '../../base/collections.js'
import { valueDigest } from '../model/signed-statement-digests.js'
import type { Value } from '../model/vote-tally.js'
import type { SignerContext } from '../shared-signer-state.js'

/** Each signer has its own limit, so that a flood of reports cannot evict those of others. */
const MAX_REPORTS_PER_SIGNER = 16_384

export class FinalityReports {
  /** By signer and batch, the digest of the value. Null stands for an earlier connection. */
  readonly #reports = new Map<number, Map<Id, Id | null>>()
  /** For each batch with a doubtful certificate, the signers that have listed it in their logs. */
  readonly #executedBy = new Map<Id, Set<number>>()

  constructor(private readonly ctx: SignerContext) {}

  recordFinal(from: number, batchId: Id, digest: Id): void {
    dropOldest(getOrAdd(this.#reports, from, () => new Map()).set(batchId, digest), MAX_REPORTS_PER_SIGNER)
  }

  recordExecuted(from: number, batchId: Id): void {
    getOrAdd(this.#executedBy, batchId, () => new Set()).add(from)
  }

  /** Whether a signer has reported any value of a batch, on any connection. */
  hasEverReported(signer: number, batchId: Id): boolean {
    return this.#reports.get(signer)?.has(batchId) === true
  }

  /** Whether so many signers report this value as final that one of them is correct. */
  isFinalElsewhere(batchId: Id, value: Value): boolean {
    const { clusterId, syncByzantineBound } = this.ctx.manifest
    const reported = [...this.#reports.values()].flatMap((reports) => reports.get(batchId) ?? [])
    return reported.filter((digest) => digest === valueDigest(clusterId, value)).length > syncByzantineBound
  }

  /** Whether so many signers have listed the batch in their logs that one of them is correct. */
  isExecutedElsewhere(batchId: Id): boolean {
    return (this.#executedBy.get(batchId)?.size ?? 0) > this.ctx.manifest.syncByzantineBound
  }

  onConnected(signer: number): void {
    const reports = this.#reports.get(signer)
    for (const batchId of reports?.keys() ?? []) reports?.set(batchId, null)
    for (const signers of this.#executedBy.values()) signers.delete(signer)
  }

  discard(batchId: Id): void {
    for (const reports of this.#reports.values()) reports.delete(batchId)
    this.#executedBy.delete(batchId)
  }
}
