/** The records of a document store that passes through several epochs, and nodes that take them. */
import { setTimeout as sleep } from 'node:timers/promises'
import * as assert from 'uvu/assert'
import type { Id } from '../../../../src/lib/base/bytes.js'
import type { ReconfigurationStep } from '../../../../src/lib/protocol/model/reconfiguration.js'
import { putPayload } from '../../../../src/pure.js'
import { comparable } from '../../../comparable.js'
import { change } from '../../../protocol/core/membership/eviction.js'
import { SmallCluster } from '../../../protocol/core/small-cluster.js'
import { until } from '../../../until.js'
import { type Life, type LifeOptions, live } from '../../storage/store-lifecycle.js'

export const PERIOD = 100
export const START = 1_700_000_000
export const BATCHES_PER_EPOCH = 8

export class History {
  readonly cluster = new SmallCluster({ n: 1 })
  readonly #transactions: { txId: Id; expiry: number }[] = []
  readonly records = this.cluster.records[0] ?? []
  /** The time on the nodes' clocks, in seconds. */
  time = START

  constructor(epochs: number, hasRetention: boolean) {
    const { cluster } = this
    if (hasRetention) this.#reconfigure({ type: 'retention', seconds: PERIOD }, START)
    for (let epoch = 0; epoch < epochs; epoch++) {
      const time = START + epoch * PERIOD
      this.#reconfigure({ type: 'renew', time }, time)
      for (let i = 0; i < BATCHES_PER_EPOCH; i++) {
        const { deps, payload } = putPayload(`k${i % 3}`, { epoch, i })
        const expiry = time + PERIOD - (i % 2)
        const txId = cluster.submit(0, cluster.transaction(deps, '', { payload, expiry }), time)
        this.#transactions.push({ txId, expiry })
        cluster.run(100)
      }
    }
    assert.is(cluster.signers[0]?.journal.logs.count, Number(hasRetention) + epochs * (BATCHES_PER_EPOCH + 1))
  }

  #reconfigure(step: ReconfigurationStep, time: number): void {
    const { cluster } = this
    cluster.submit(0, change(cluster, step, cluster.signers[0]?.journal.manifest, 2).transaction, time)
    cluster.run(1000)
    cluster.restartEach()
    cluster.run(100)
  }

  open(folder: string, options: LifeOptions = {}): Promise<Life> {
    return live(this.cluster, folder, { machine: 'documents', time: () => this.time, work: 60, ...options })
  }

  /** Feeds a node the records that it lacks, a few at a time. */
  async feed(life: Life, records = this.records): Promise<void> {
    for (const { store } = life; store.written < records.length; await sleep(1))
      await life.take(records.slice(store.written, store.written + 4))
  }

  /** Lets time pass until a node has replaced all earlier epochs by its base. */
  async prune(life: Life, records = this.records): Promise<void> {
    const lastEpoch = records.findLastIndex(({ type }) => type === 'epoch')
    await until('earlier epochs are pruned', async () => {
      this.time += PERIOD
      await life.take([])
      return life.store.first > lastEpoch && life.store.files.candidates.length === 0
    })
  }

  /** What a node says about everything that neither pruning nor garbage collection may change. */
  answers({ signer: { journal }, executor }: Life): unknown {
    return comparable({
      digests: [journal.logs.orderDigest, journal.logs.executedDigest, executor.machineDigest],
      counts: [journal.manifest.epoch, journal.logs.count, executor.executedTransactions, journal.nextSequence(0)],
      order: journal.logs.from(journal.epochStartPosition),
      values: [0, 1, 2].map((key) => executor.machine.values?.get(`doc:k${key}`)),
      outcomes: this.#transactions
        .filter(({ expiry }) => expiry >= journal.epochs.renewedAt)
        .map(({ txId }) => [journal.hasExecuted(txId), executor.outcome(txId)]),
      votes: journal.unexecutedBatches().map(({ batch, vote }) => [batch.id, vote]),
      isEveryBodyKept: journal.logs
        .from(journal.pruned)
        .every((id) => journal.get(id)?.committed?.certificate.batchId === id),
    })
  }

  /** The answers of a node that has taken these records, and has never written a checkpoint. */
  async expected(folder: string, records = this.records, options: LifeOptions = {}): Promise<unknown> {
    const life = await this.open(folder, { ...options, archive: true, work: Number.POSITIVE_INFINITY })
    await life.take(records.slice(life.store.written))
    const answers = this.answers(life)
    await life.end(false)
    return answers
  }
}
