/**
 * State machines in virtual time, on which the attackers' transactions can be slow.
 * The backstop makes private batches needed, and needed ones bypass a share, so this checks that
 * the attacker still gets no more than one share for each honest signer (protocol/shares.md).
 */
import type { Id } from '../../../src/lib/base/bytes.js'
import { getOrAdd } from '../../../src/lib/base/collections.js'
import type { ExecutedBatch } from '../../../src/lib/protocol/core/events-and-effects.js'
import { THRESHOLDS } from '../../../src/lib/protocol/model/thresholds.js'
import { type Cluster, honestHosts, type Observer, type Script } from './cluster.js'

const COST_MS = 500

export class CostlyWork implements Observer {
  /** For each host, the costly transactions that wait. */
  readonly #queues = new Map<number, { batchId: Id; root: number }[]>()

  constructor(
    private readonly cluster: Cluster,
    private readonly isEnabled: boolean,
  ) {}

  onExecuted(host: number, { batch, skipped }: ExecutedBatch): void {
    const { cluster } = this
    const count = batch.txIds.length - skipped.size
    const isCostly = this.isEnabled && count > 0 && batch.keys.some((key) => key.startsWith('link:'))
    if (!isCostly) return cluster.sharesOf(host)?.onCommitted(batch.id)
    const queue = getOrAdd(this.#queues, host, () => [])
    for (let i = 0; i < count; i++) queue.push({ batchId: batch.id, root: batch.initiator })
    const waiting = queue.filter(({ root }) => root === batch.initiator).length
    // A signer that joins later executes the whole history at once.
    const isCurrent = batch.epoch === cluster.manifest.epoch && honestHosts(cluster).includes(host)
    if (isCurrent && waiting > honestHosts(cluster).length * THRESHOLDS.rootShare)
      cluster.report({ id: 'L1', text: `${waiting} costly transactions of one root signer wait at signer ${host}` })
  }

  *run(): Script {
    for (; ; yield COST_MS)
      for (const [host, queue] of this.#queues) {
        const [done, shares] = [queue.shift(), this.cluster.sharesOf(host)]
        if (!done) continue
        shares?.onApplied(done.batchId, COST_MS, this.cluster.clockOf(host))
        if (queue[0]?.batchId !== done.batchId) shares?.onCommitted(done.batchId)
      }
  }
}
