/** State machines for a `SmallCluster` that take virtual time, and report it to the root shares. */
import type { Id } from '../../../src/lib/base/bytes.js'
import type { RootShares } from '../../../src/lib/protocol/core/shares/root-shares.js'
import type { Batch } from '../../../src/lib/protocol/model/transaction.js'
import type { SmallCluster } from './small-cluster.js'

const SLICE_MS = 50

interface Machine {
  /** The batches that are ordered and not committed, with their transactions that lack receipts. */
  open: { batch: Batch; missing: number }[]
  taken: number
  busyUntil: number
}

/** Like a pool with one worker, a machine serves its batches in turn and commits them in order. */
export class BusyMachines {
  readonly #machines: Machine[]

  constructor(
    private readonly cluster: SmallCluster,
    private readonly shares: readonly (RootShares | undefined)[],
    /** The time for each transaction of a batch. An infinite one halts the batch. */
    public costMsOf: (batch: Batch) => number,
  ) {
    this.#machines = shares.map(() => ({ open: [], taken: 0, busyUntil: 0 }))
  }

  uncommittedAt(signer: number): Id[] {
    return this.#machines[signer]?.open.map(({ batch }) => batch.id) ?? []
  }

  /** Lets time pass for the cluster and the machines. */
  run(ms: number): void {
    for (let left = ms; left > 0; left -= SLICE_MS) {
      this.cluster.run(Math.min(left, SLICE_MS))
      this.catchUp()
    }
  }

  /** Does the work for which there was time since the last call. */
  catchUp(): void {
    const { now, executed } = this.cluster
    for (const [signer, machine] of this.#machines.entries()) {
      const [shares, { open }] = [this.shares[signer], machine]
      const runnable = () => open.filter(({ batch, missing }) => missing > 0 && Number.isFinite(this.costMsOf(batch)))
      for (let turn = runnable(); turn.length > 0 && machine.busyUntil < now; turn = runnable())
        for (const started of turn) {
          started.missing--
          machine.busyUntil += this.costMsOf(started.batch)
          shares?.onApplied(started.batch.id, this.costMsOf(started.batch), now)
        }
      machine.busyUntil = Math.max(machine.busyUntil, now)
      for (; open[0]?.missing === 0; open.shift()) shares?.onCommitted(open[0].batch.id)
      for (const { batch, skipped } of executed[signer]?.slice(machine.taken) ?? []) {
        open.push({ batch, missing: batch.txIds.length - skipped.size })
        machine.taken++
      }
    }
  }
}
