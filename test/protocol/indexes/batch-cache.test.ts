/** The executed batches that stay in memory are limited, whatever their certificates contain. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Journal } from '../../../src/lib/protocol/core/journal/journal.js'
import { compactMemory } from '../../../src/lib/protocol/indexes/indexes.js'
import { makeBatch } from '../../../src/lib/protocol/model/transaction.js'
import { newIds } from '../../held-memory.js'
import { FAKE, SmallCluster } from '../core/small-cluster.js'

/** Executes 100 batches whose values have this many counts, and returns how many stay in memory. */
function countInMemory(counts: number): number {
  const cluster = new SmallCluster({ n: 4 })
  const { manifest } = cluster
  const records = { first: 0, durable: Number.MAX_SAFE_INTEGER, recordAt: () => new Uint8Array() }
  const journal = new Journal(manifest, { memory: compactMemory({ records }) })
  const inc = new Map(newIds(counts).map((invented) => [invented, 1]))
  const value = { base: new Map(), predecessors: [], tallies: { m: 4, inc } }
  const accepts = { signers: Uint8Array.of(15), signature: new Uint8Array(96) }
  for (let sequence = 0; sequence < 100; sequence++) {
    const body = { epoch: 0, initiator: 0, sequence, time: 1, transactions: [cluster.transaction([`k${sequence}`])] }
    const batch = makeBatch(FAKE.ed25519, manifest.clusterId, new Uint8Array(32), body)
    journal.apply({ type: 'batch', batch })
    const certificate = { type: 'slow', epoch: 0, batchId: batch.id, ballot: 0, value, ...accepts } as const
    assert.is(journal.apply({ type: 'certificate', certificate }).length, 1)
  }
  return journal.batches.inMemory.size
}

test('executed batches with padded certificates move to the archive early', () => {
  assert.is(countInMemory(4), 100)
  assert.ok(countInMemory(8192) < 60)
})

test.run()
