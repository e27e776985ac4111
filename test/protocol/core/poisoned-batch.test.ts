/**
 * A batch's id does not cover its root signer's signature, so a Byzantine signer can forward a
 * batch with a corrupt signature under the id of the valid batch. The corrupt copy must not keep
 * the valid batch out.
 */

import { encode as encodeCbor } from 'cborg'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { decodeCbor, type Plain } from '../../../src/lib/base/cbor.js'
import { LIMITS } from '../../../src/lib/protocol/model/protocol-limits.js'
import { type Batch, decodeBatch } from '../../../src/lib/protocol/model/transaction.js'
import { HOP_MS, SmallCluster } from './small-cluster.js'

function spoilt(clusterId: string, batch: Batch): Batch {
  const fields = decodeCbor(batch.bytes, LIMITS.batchBytes) as Map<string, Plain>
  fields.set('signature', new Uint8Array(64).fill(9))
  return decodeBatch(clusterId, encodeCbor(fields))
}

/**
 * Signer 1, the only Byzantine signer (f_a = 1 of 7), sends the corrupt batch to each of `victims`
 * before the valid batch arrives.
 */
function story(victims: readonly number[], how: 'have' | 'propose' = 'have'): { cluster: SmallCluster; id: string } {
  const cluster = new SmallCluster({ n: 7 })
  assert.is(cluster.manifest.asyncByzantineBound, 1)
  let batch: Batch | undefined
  cluster.delay = ({ message }) => {
    if (message.type === 'propose' && !batch) {
      batch = message.batch
      const bad = spoilt(cluster.manifest.clusterId, batch)
      assert.is(bad.id, batch.id)
      if (how === 'have')
        for (const victim of victims) cluster.inject(1, victim, { type: 'have', batch: bad, certificate: null })
    }
    return HOP_MS
  }
  // The Byzantine signer is a relay: every signer below it gets the corrupt batch first, and does
  // not get the valid batch through the tree.
  if (how === 'propose') {
    cluster.delay = ({ from, to, message }) => {
      if (message.type !== 'propose' || !victims.includes(from)) return HOP_MS
      cluster.inject(from, to, { ...message, batch: spoilt(cluster.manifest.clusterId, message.batch) })
      return undefined
    }
  }
  const { id } = cluster.propose(0, ['k'])
  return { cluster, id }
}

test('without a Byzantine signer the batch is executed', () => {
  const { cluster, id } = story([])
  assert.ok(cluster.runUntil(() => cluster.signers.every((signer) => signer?.journal.isExecuted(id)), 120_000))
})

test('a batch that a Byzantine signer corrupts for two signers is still executed, and its root signer is not suspected', () => {
  const { cluster, id } = story([2, 3])
  const done = cluster.runUntil(() => cluster.signers.every((signer) => signer?.journal.isExecuted(id)), 120_000)
  assert.ok(done, 'executed everywhere')
  assert.not.ok(cluster.suspicions.some(({ signer }) => signer === 0))
})

test('a batch that a signer corrupts while forwarding it down the tree is still executed', () => {
  for (const relay of [1, 2, 3, 4, 5, 6]) {
    const { cluster, id } = story([relay], 'propose')
    assert.ok(
      cluster.runUntil(() => cluster.signers.every((signer) => signer?.journal.isExecuted(id)), 120_000),
      `relay ${relay}`,
    )
    assert.not.ok(cluster.suspicions.some(({ signer, reason }) => signer === 0 && reason.includes('invalid')))
  }
})

test('a corrupt batch with a valid certificate is neither admitted nor forwarded, and the valid batch is', () => {
  const cluster = new SmallCluster({ n: 7 })
  cluster.crash(3)
  const { id } = cluster.propose(0, ['k'])
  assert.ok(cluster.runUntil(() => cluster.signers[1]?.journal.isExecuted(id) === true))
  const known = cluster.signers[1]?.journal.get(id)
  assert.ok(known?.committed)
  const lie = {
    type: 'have',
    batch: spoilt(cluster.manifest.clusterId, known.batch),
    certificate: known.committed.certificate,
  } as const
  cluster.restart(3)
  cluster.inject(1, 3, lie)
  cluster.run(HOP_MS)
  assert.not.ok(cluster.signers[3]?.journal.hasArrived(id))
  assert.ok(cluster.suspicions.some(({ signer, reason }) => signer === 1 && reason.includes('not signed')))
  assert.ok(cluster.runUntil(() => cluster.signers[3]?.journal.isExecuted(id) === true, 60_000))
  assert.equal(cluster.signers[3]?.journal.get(id)?.batch.bytes, known.batch.bytes)
})

test.run()
