// runs in CI
/** Slow responses must not make a restarted signer roll back a batch that every signer has executed. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../../../src/lib/base/errors.js'
import { digestsOf, signOrder } from '../../../../src/lib/protocol/model/certificate.js'
import { FAKE, HOP_MS, SmallCluster } from '../small-cluster.js'

const RESTARTED = 4

/** Restarts a signer that has seen a NOTICE for a batch which the others have pruned. */
function restart(slow: readonly number[], slowMs: number) {
  const snapshotEvery = (signer: number) => (signer === RESTARTED ? 0 : 1)
  const cluster = new SmallCluster({ n: 5, fanout: 4, deltaMs: 50, snapshotEvery })
  const { manifest, signers } = cluster
  const { id } = cluster.propose(0, ['k'])
  assert.ok(cluster.runUntil(() => signers.every((one, i) => i === RESTARTED || one?.journal.pruned === 1)))
  const { certificate, value } = present(signers[RESTARTED]?.journal.get(id)?.committed, 'a decision')
  if (certificate.type !== 'fast') throw new Error('there are no votes')
  const proof = { type: 'votes', votes: certificate.votes } as const
  const order = signOrder(FAKE, manifest, present(cluster.keys[0], 'keys').link, {
    batchId: id,
    ballot: 0,
    value,
    proof,
  })
  const round = { type: 'order', ...digestsOf(manifest, order) } as const
  const endsAt = cluster.now + slowMs
  cluster.delay = ({ at, from, to }) =>
    to === RESTARTED && slow.includes(from) ? Math.max(HOP_MS, endsAt - at) : HOP_MS
  cluster.crash(RESTARTED)
  cluster.restart(RESTARTED)
  cluster.inject(0, RESTARTED, { type: 'notice', batchId: id, ballot: 0, heights: new Map(), round })
  return cluster
}

function expectNoRollback(cluster: SmallCluster): void {
  cluster.run(20_000)
  cluster.crash(0)
  const txId = cluster.submit(1, cluster.transaction(['k']))
  const isWritten = cluster.runUntil(() => cluster.signers[1]?.journal.hasExecuted(txId) === true, 300_000)
  assert.equal(
    { rollbacks: cluster.recordsOf(RESTARTED, 'forget').length, isWritten },
    { rollbacks: 0, isWritten: true },
  )
}

test('slow responses alone cause no rollback', () => expectNoRollback(restart([1, 2, 3], 8000)))

test('LINK-15: late responses to probes from before the restart deny no batch', () => {
  const cluster = restart([2, 3], 2000)
  cluster.run(1500)
  for (const from of [2, 3]) cluster.inject(from, RESTARTED, { type: 'heads', heads: new Map() })
  expectNoRollback(cluster)
})

/** Signer 0 confirms the batch, signer 1 denies it, and the other two take `slowMs` to respond. */
function denyOnce(slowMs: number): SmallCluster {
  const cluster = restart([1, 2, 3], slowMs)
  cluster.inject(1, RESTARTED, { type: 'logs', whole: null })
  for (let elapsedMs = 0; elapsedMs < slowMs - 1000; elapsedMs += 100) {
    cluster.inject(1, RESTARTED, { type: 'heads', heads: new Map() })
    cluster.run(100)
  }
  return cluster
}

test('RESTART-9: one denial causes no rollback while two signers have yet to respond', () =>
  expectNoRollback(denyOnce(8000)))

test('RESTART-9: the wait for those signers ends', () =>
  assert.is(denyOnce(30_000).recordsOf(RESTARTED, 'forget').length, 1))

test.run()
