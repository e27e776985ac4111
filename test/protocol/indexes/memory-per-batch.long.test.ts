// time limit: 900 s
/**
 * Feeds batches of one transaction to a signer's journal, executor, store and checkpointer under
 * retention, and prints the memory that they hold. `MUSIG_BATCHES` sets the number of batches.
 */
import { mkdtempSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { uint32 } from '../../../src/lib/base/bytes.js'
import { EpochOrderDigest } from '../../../src/lib/protocol/core/ordering/epoch-order-digest.js'
import { makeBatch } from '../../../src/lib/protocol/model/transaction.js'
import type { DurableRecord } from '../../../src/lib/protocol/model/write-ahead-log-records.js'
import { heldMb } from '../../held-memory.js'
import { live } from '../../node/storage/store-lifecycle.js'
import { FAKE, SmallCluster } from '../core/small-cluster.js'
import { batchOn, slow, value } from '../following/lone-learner.js'

const BATCHES = Number(process.env.MUSIG_BATCHES ?? 200_000)
const cluster = new SmallCluster({ n: 5, retentionSeconds: 86_400 })
const { clusterId } = cluster.manifest
/** A replay does not verify certificates, so one serves all batches. */
const { certificate } = slow(batchOn(), value([]))

function recordsOf(number: number): DurableRecord[] {
  const own = { deps: [`k${number % 1000}`], payload: uint32(number), nonce: uint32(number), expiry: 3600 }
  const transactions = [{ ...own, client: null, signature: null }]
  const body = { epoch: 0, initiator: number % 5, sequence: Math.floor(number / 5), time: 0, transactions }
  const batch = makeBatch(FAKE.ed25519, clusterId, cluster.keys[number % 5]?.link ?? new Uint8Array(), body)
  assert.ok(certificate)
  return [
    { type: 'batch', batch },
    { type: 'certificate', certificate: { ...certificate, batchId: batch.id } },
  ]
}

test('memory stays flat from 20,000 batches on', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'musig-memory-'))
  const life = await live(cluster, folder, { work: 20_000 })
  const { logs } = life.signer.journal
  const epochOrder = new EpochOrderDigest(clusterId, () => ({ logs, epochStart: 0, count: logs.count }))
  const samples: { heap: number; all: number }[] = []
  try {
    while (logs.count < BATCHES) {
      await life.take(Array.from({ length: 1000 }, (_, i) => recordsOf(logs.count + i)).flat())
      for (const work of [logs, epochOrder]) work.hash(() => false)
      if (logs.count % 20_000 !== 0) continue
      // Buffers are freed some time after a garbage collection.
      heldMb()
      await sleep(200)
      const [all, heap] = [heldMb(), process.memoryUsage().heapUsed / 2 ** 20]
      const file = statSync(join(folder, 'indexes')).size / 2 ** 20
      console.log(
        `${logs.count} batches: heap ${heap.toFixed(1)}, with buffers ${all.toFixed(1)}, file ${file.toFixed(0)} MiB`,
      )
      samples.push({ heap, all })
    }
    assert.is(life.executor.executedTransactions, BATCHES)
    const growthOf = (of: 'heap' | 'all') => (samples.at(-1)?.[of] ?? 0) - (samples[0]?.[of] ?? 0)
    // One map entry with an id for each batch would take 20 MiB. The page cache is still filling.
    assert.ok(growthOf('heap') < 3 && growthOf('all') < 16)
  } finally {
    await life.end(true)
    rmSync(folder, { recursive: true })
  }
})

test.run()
