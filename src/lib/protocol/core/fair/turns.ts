/**
 * Decides which signer may build the next batch of a cluster with fair order
 * (protocol/fair-order.md, *Whose turn it is*). The signers take turns by the clock, and the others
 * take over one after the other if transactions wait. A root can influence close races by its
 * choice of reports, so signers give no reports to a signer that is out of turn.
 */

import { timestampMsOf } from '../../model/batch-time.js'
import type { Manifest } from '../../model/manifest.js'
import { compareInTie, priorityOf, type TiedBatch } from '../../model/signer-priority.js'
import { isQuarterFull } from '../batching/transaction-selection.js'
import type { ExecutedBatch } from '../events-and-effects.js'
import type { SignerContext } from '../shared-signer-state.js'

/** The length of a turn, in recovery timeouts like the three durations below. */
const TURN = 2
/** The other signers take over when a transaction has waited between these two durations. */
const FIRST_TAKEOVER = 1 / 5
const LAST_TAKEOVER = 3 / 5
/** How much the clocks and waits of two signers may differ before one delays the other. */
const TOLERANCE = 1 / 20

type Rotation = Pick<Manifest, 'n' | 'timing'>

export function turnLengthMs({ timing }: Rotation): number {
  return TURN * timing.recoveryTimeoutMs
}

/** Returns the signer whose turn it is at a time in Unix milliseconds. */
export function ownerOfTurn(manifest: Rotation, timeMs: number): number {
  return Math.floor(Math.max(0, timeMs) / turnLengthMs(manifest)) % manifest.n
}

export class Turns {
  /**
   * The executed batch with the latest timestamp, which does not depend on the local order of
   * execution. `root` is its root signer, or the next signer if others had to finish the batch.
   */
  latest: (TiedBatch & { root: number; timeMs: number }) | undefined
  /** When any batch and a large batch were last executed, and when `latest.root` last changed. */
  #batchAt = Number.NEGATIVE_INFINITY
  #largeBatchAt = Number.NEGATIVE_INFINITY
  #rootChangedAt = Number.NEGATIVE_INFINITY

  constructor(private readonly ctx: SignerContext) {}

  onBatchExecuted({ batch, skipped, certificate }: ExecutedBatch): void {
    const wasRecovered = certificate.type === 'slow' && certificate.ballot > 0
    const root = (batch.initiator + Number(wasRecovered)) % this.ctx.manifest.n
    const { latest } = this
    const next = { id: batch.id, priority: priorityOf(this.ctx.manifest, batch), root, timeMs: timestampMsOf(batch) }
    if (!latest || (next.timeMs - latest.timeMs || compareInTie(next, latest)) > 0) this.latest = next
    if (this.latest?.root !== latest?.root) this.#rootChangedAt = this.ctx.now
    this.#batchAt = this.ctx.now
    const applied = skipped.size === 0 ? batch.transactions : batch.transactions.filter((_, i) => !skipped.has(i))
    if (isQuarterFull(applied, this.ctx.batchSize)) this.#largeBatchAt = this.ctx.now
  }

  /** The time on the events' clock at which the next turn begins. */
  get nextTurnAt(): number {
    const { manifest, timeMs, now } = this.ctx
    return now + turnLengthMs(manifest) - (timeMs % turnLengthMs(manifest))
  }

  /** Whether this signer has the current turn and has executed a batch in it, even one without effect. */
  get hasExecutedInOwnTurn(): boolean {
    const { manifest, self, timeMs } = this.ctx
    return this.#rootAt(timeMs) === self && this.#batchAt >= this.nextTurnAt - turnLengthMs(manifest)
  }

  /**
   * Returns when a signer may build a batch for a transaction that waits since `since`, on the
   * events' clock. A large batch shows that the root works through a backlog, and restarts the
   * wait. Small ones do not, or a root could trickle them out.
   */
  proposesAt(signer: number, since: number, timeMs = this.ctx.timeMs): number {
    const { manifest, self, connected } = this.ctx
    let ahead = 0
    for (let other = this.#rootAt(timeMs); other !== signer; other = (other + 1) % manifest.n)
      if (other === self || connected.has(other)) ahead++
    if (ahead === 0) return since
    const { recoveryTimeoutMs } = manifest.timing
    const overdueAt = Math.max(since, this.#largeBatchAt) + FIRST_TAKEOVER * recoveryTimeoutMs
    // After a takeover, all signers have waited long, and would otherwise propose at once.
    const firstAt = Math.max(overdueAt, this.#rootChangedAt + this.#toleranceMs)
    return firstAt + ((LAST_TAKEOVER - FIRST_TAKEOVER) * recoveryTimeoutMs * (ahead - 1)) / manifest.n
  }

  /**
   * Returns when this signer gives a report to another, if its oldest transaction waits so long.
   */
  reportsAt(signer: number, since: number): number {
    const [{ timeMs }, toleranceMs] = [this.ctx, this.#toleranceMs]
    const times = [timeMs - toleranceMs, timeMs, timeMs + toleranceMs].map((at) => this.proposesAt(signer, since, at))
    return Math.min(...times) - toleranceMs
  }

  get #toleranceMs(): number {
    return TOLERANCE * this.ctx.manifest.timing.recoveryTimeoutMs
  }

  /**
   * A signer that has taken over keeps the rest of the turn. A batch from the start of a turn does
   * not count, because the previous root still got reports then.
   */
  #rootAt(timeMs: number): number {
    const [{ manifest }, { latest }] = [this.ctx, this]
    const intoTurnMs = (latest?.timeMs ?? -1) - (timeMs - (timeMs % turnLengthMs(manifest)))
    const isKept = latest && intoTurnMs >= 2 * this.#toleranceMs && intoTurnMs < turnLengthMs(manifest)
    return isKept ? latest.root : ownerOfTurn(manifest, timeMs)
  }
}
