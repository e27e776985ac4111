/**
 * With the guard on, decisions before and after a reconfiguration remain valid for a restarted
 * signer, even if another signer whose response is required has executed nothing. The
 * reconfiguration and the later batches must not count as conflicting batches that omit each other,
 * because all signers would then discard their logs.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import {
  approve,
  makeReconfigurationTransaction,
  type ReconfigurationStep,
} from '../../../../src/lib/protocol/model/reconfiguration.js'
import { FAKE, SmallCluster } from '../small-cluster.js'

const N = 5
const LAST = N - 1
const KEPT = [0, 1, 2, 3]
/** The signer that has executed nothing. */
const EMPTY = 3

/** Evicts the last signer. The other signers continue in the next epoch. */
function evictLast(cluster: SmallCluster): void {
  const { manifest, keys } = cluster
  const step: ReconfigurationStep = {
    type: 'evict',
    publicKey: manifest.signers[LAST]?.publicKey ?? new Uint8Array(48),
  }
  const approvals = new Map(
    KEPT.map((seat) => [seat, approve(FAKE.bls, manifest, step, keys[seat]?.bls ?? new Uint8Array(32))]),
  )
  const change = makeReconfigurationTransaction(FAKE, manifest, step, approvals, new Uint8Array(16))
  assert.ok(change)
  cluster.submit(0, change)
  const isOver = (signer: number) =>
    cluster.done.some((done) => done.signer === signer && done.effect.type === 'next-epoch')
  assert.ok(cluster.runUntil(() => KEPT.every(isOver)))
  cluster.crash(LAST)
  for (const signer of KEPT) {
    cluster.crash(signer)
    cluster.restart(signer)
  }
}

test('decisions before and after a reconfiguration survive a restart, even if a signer whose response is required has executed nothing', () => {
  let isEmpty = false
  const cluster = new SmallCluster({
    n: N,
    deltaMs: 50,
    // The empty signer receives no message with which it could catch up.
    delay: ({ to, message }) =>
      to === EMPTY && isEmpty && ['page', 'have', 'certificate'].includes(message.type) ? undefined : 10,
  })
  assert.ok(cluster.settle(cluster.propose(0, ['a']).id))
  evictLast(cluster)
  assert.ok(cluster.settle(cluster.propose(1, ['a']).id))
  isEmpty = true
  cluster.crash(EMPTY)
  cluster.records[EMPTY]?.splice(0)
  cluster.restart(EMPTY)
  cluster.run(100)
  cluster.crash(0)
  cluster.restart(0)
  cluster.run(10_000)
  assert.equal(
    cluster.done.filter(({ effect }) => effect.type === 'start-over').map(({ signer, effect }) => ({ signer, effect })),
    [],
  )
  assert.is(cluster.signers[0]?.journal.logs.executed.length, 3)
  assert.is(cluster.signers[0]?.isVerifyingLog, false)
})

test.run()
