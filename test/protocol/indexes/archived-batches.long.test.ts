// time limit: 600 s
/**
 * A journal that reads executed batches back from its records reports the same about them as a
 * journal that keeps everything in memory.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { SeededRandom } from '../../../src/lib/base/prng.js'
import type { KnownBatch } from '../../../src/lib/protocol/core/journal/batch-state.js'
import { Journal } from '../../../src/lib/protocol/core/journal/journal.js'
import type { RecordReader } from '../../../src/lib/protocol/indexes/archive.js'
import { compactMemory } from '../../../src/lib/protocol/indexes/indexes.js'
import {
  type DurableRecord,
  encodeRecord,
  recordCodec,
} from '../../../src/lib/protocol/model/write-ahead-log-records.js'
import { freshSeed } from '../../fresh-seed.js'
import { SmallCluster } from '../core/small-cluster.js'

/**
 * Runs contested batches at signers that lose messages, crash, and occasionally roll back their
 * order.
 */
function lived(seed: string, deltaMs: number): SmallCluster {
  const random = new SeededRandom(seed)
  const cluster = new SmallCluster({
    n: 4,
    deltaMs,
    delay: () => (random.upTo(100) < 3 ? undefined : 1 + random.upTo(30)),
  })
  cluster.run(1000)
  for (let i = 0; i < 60; i++) {
    cluster.submit(random.upTo(3), cluster.transaction([`k${random.upTo(2)}`, ...(random.upTo(3) > 0 ? [] : ['z'])]))
    cluster.run(random.upTo(60))
    if (random.upTo(20) > 0) continue
    const signer = random.upTo(3)
    cluster.crash(signer)
    cluster.run(random.upTo(3000))
    if (random.upTo(1) > 0) cluster.records[signer]?.push({ type: 'forget', stands: random.upTo(5) })
    cluster.restart(signer)
  }
  cluster.run(10_000)
  return cluster
}

/** Returns everything that a journal reports about a batch. */
function toldOf(
  { batch, vote, accepted, promised, orders, provisional, committed }: KnownBatch | undefined = {} as KnownBatch,
): object {
  const decision = ({ certificate, value } = {} as NonNullable<typeof committed>) => ({ certificate, value })
  const { id, epoch, initiator, sequence, time, keys, txIds, transactions } = batch
  return {
    batch: { id, epoch, initiator, sequence, time, keys, txIds, transactions },
    said: { vote, accepted, promised, orders: [...orders] },
    decided: { provisional: decision(provisional), committed: decision(committed) },
  }
}

for (const deltaMs of [0, 50]) {
  const seed = `${freshSeed()} ${deltaMs}`
  test(`a batch read from its records is the same as in memory, seed ${seed}`, () => {
    const cluster = lived(seed, deltaMs)
    const codec = recordCodec(cluster.manifest.clusterId)
    let inArchive = 0
    for (const all of cluster.records) {
      const recordAt = (number: number) => encodeRecord(codec, all[number] as DurableRecord)
      const records: RecordReader = { first: 0, durable: all.length, recordAt, room: { transactions: 0, bytes: 0 } }
      const [inMemory, archived] = [
        new Journal(cluster.manifest),
        new Journal(cluster.manifest, { memory: compactMemory({ records }) }),
      ]
      for (const record of all) {
        const [wanted, executed] = [inMemory, archived].map((journal) =>
          journal.apply(record).map(({ batch }) => batch.id),
        )
        assert.equal(executed, wanted)
      }
      // A signer that recently rolled back its whole log has no archived batches.
      inArchive += [...inMemory.arrivals()].length - [...archived.arrivals()].length
      for (const batchId of inMemory.arrivals()) {
        const known = inMemory.get(batchId)
        assert.equal(toldOf(archived.get(batchId)), toldOf(known))
        const { initiator, sequence } = known?.batch ?? { initiator: 0, sequence: 0 }
        assert.is(archived.bySequence(initiator, sequence), inMemory.bySequence(initiator, sequence))
        assert.equal(archived.summaryOf(batchId)?.initiator, initiator)
      }
    }
    assert.ok(inArchive > 0, 'some are in the archive')
  })
}

test.run()
