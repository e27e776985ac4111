/** Feeds the files of a plan to an offline peer, no faster than it stores and executes them. */

import { BEING_REPAIRED } from '../../node/execution/execution-queue.js'
import { decodeMessage, messageCodec } from '../../protocol/model/message.js'
import type { Batch } from '../../protocol/model/transaction.js'
import { EpochCheck } from './epoch-check.js'
import { withEpochFile } from './epoch-reader.js'
import type { OfflinePeer } from './offline-peer.js'
import { decodeAt, Inconclusive, type Place, Refusal } from './refusal.js'
import type { PlannedEpoch, ReplayPlan } from './replay-plan.js'

/** The peer gets no further frame while this many batches are ordered and not executed. */
const MAX_LAG = 16

export class EpochFeeder {
  /** While execution is paused, the epoch that ends with the repair for which it waits. */
  awaitedRepair: number | undefined

  constructor(
    private readonly peer: OfflinePeer,
    private readonly plan: ReplayPlan,
    private readonly onProgress: () => Promise<void>,
  ) {
    // An earlier run may have ended between a fatal transaction and its repair.
    if (peer.replica.executor.queue.isHalted && plan.lastRepairEpoch >= 0) this.#pauseUntil(plan.lastRepairEpoch)
  }

  /** Orders an epoch, and executes it unless it awaits a repair. Throws a `Refusal`. */
  async feed(planned: PlannedEpoch): Promise<void> {
    const { peer } = this
    const { journal, executor } = peer.replica
    await withEpochFile(planned, journal.manifest, ({ frames }) => this.#feedFrames(planned, frames))
    await peer.awaitTransition()
    if (this.awaitedRepair === planned.epoch) {
      this.awaitedRepair = undefined
      executor.queue.resume()
    }
    await this.awaitLag(0, planned)
    await this.onProgress()
  }

  /** Reads one frame ahead, so that an epoch ends only if its file is intact to the last byte. */
  async #feedFrames(planned: PlannedEpoch, frames: AsyncIterator<Uint8Array, undefined>): Promise<void> {
    const { peer } = this
    const { journal, options } = peer.replica
    const codec = messageCodec(journal.manifest.clusterId)
    const check = new EpochCheck(options.crypto, journal, planned)
    const refuseIf = (problem: string | undefined): void => {
      if (problem !== undefined) throw new Refusal(planned, problem)
    }
    let next = (await frames.next()).value
    if (!next) refuseIf('the file is cut off before its first batch')
    while (next) {
      const frame = next
      next = (await frames.next()).value
      const message = decodeAt(planned, () => decodeMessage(codec, frame))
      refuseIf(check.admit(message, frame.length, !next))
      if (message.type === 'have') this.#pauseForRepairOf(message.batch)
      const { problem, ordered } = peer.receive(frame)
      refuseIf(problem ?? check.onOrdered(ordered, !next))
      if (!peer.isBehind) continue
      await peer.awaitStore()
      await this.awaitLag(MAX_LAG, planned)
      await this.onProgress()
    }
  }

  /**
   * A transaction that timed out in the cluster may succeed on this machine, and get a receipt that
   * it never had. The peer must therefore know its repair before it reaches it (UPGRADE-16).
   */
  #pauseForRepairOf({ epoch, txIds }: Batch): void {
    const { repairEpochs, lastRepairEpoch } = this.plan
    for (const txId of epoch <= lastRepairEpoch ? txIds : []) {
      const repairEpoch = repairEpochs.get(txId) ?? -1
      if (repairEpoch >= epoch) this.#pauseUntil(repairEpoch)
    }
  }

  #pauseUntil(epoch: number): void {
    this.awaitedRepair = Math.max(epoch, this.awaitedRepair ?? 0)
    this.peer.replica.executor.queue.pause()
  }

  /** Waits until at most `lag` batches are unexecuted. Throws a `Refusal` if execution halts. */
  async awaitLag(lag: number, place: Place): Promise<void> {
    if (this.awaitedRepair !== undefined) return
    const { queue } = this.peer.replica.executor
    const isStuck = (): boolean => queue.isHalted && queue.halt.blocked !== BEING_REPAIRED
    await this.peer.awaitExecution(() => queue.lag <= lag || isStuck())
    if (!isStuck()) return
    for (const [digest, refusal] of this.plan.missingCode) if (queue.halt.blocked?.includes(digest)) throw refusal
    const [fatal] = queue.halt.fatal
    // The cluster may have halted here too, or this machine has less time or memory than its nodes.
    throw new Inconclusive(
      place,
      fatal
        ? `the application fails at the transaction ${fatal.txId} (${fatal.reason}), and no later file repairs it`
        : `execution cannot go on: ${queue.halt.blocked}`,
    )
  }
}
