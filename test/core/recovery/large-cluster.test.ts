/** Recovery in a large cluster saves broadcasts, and falls back to them when a signer fails. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { Certificate } from '../../../src/lib/core/model/certificate.js'
import { HOP_MS, SmallCluster } from '../small-cluster.js'

const N = 20
const ROOT = 0

/** Returns a cluster with a batch whose root signer has crashed, and the coordinator of ballot 1. */
function abandonedBatch(deltaMs = 0): { cluster: SmallCluster; id: string; coordinator: number } {
  const cluster = new SmallCluster({ n: N, deltaMs })
  const { id, tree } = cluster.propose(ROOT, ['k'])
  cluster.crash(ROOT)
  return { cluster, id, coordinator: tree.permutation[1] ?? 0 }
}

/** Runs until all running signers but these have executed the batch. Returns the deciding ballot. */
function decidingBallot(cluster: SmallCluster, id: string, except: readonly number[] = []): number | undefined {
  const others = cluster.signers.filter((signer, index) => signer && !except.includes(index))
  assert.ok(cluster.runUntil(() => others.every((signer) => signer?.journal.isExecuted(id))))
  const certificate: Certificate | undefined = others[0]?.journal.get(id)?.committed?.certificate
  return certificate?.type === 'slow' ? certificate.ballot : undefined
}

function timeoutRecipients(cluster: SmallCluster, ballot: number): Set<number> {
  return new Set(cluster.sentOf('timeout').flatMap(({ to, message }) => (message.ballot === ballot ? [to] : [])))
}

test('timeouts go only to the coordinator if it starts the ballot', () => {
  const { cluster, id, coordinator } = abandonedBatch()
  assert.is(decidingBallot(cluster, id), 1)
  cluster.run(2 * cluster.manifest.timing.hopTimeoutMs)
  assert.equal([...new Set(cluster.sentOf('timeout').map(({ to }) => to))], [coordinator])
})

test('timeouts go to all if the coordinator hangs, and the next ballot decides', () => {
  const { cluster, id, coordinator } = abandonedBatch()
  cluster.run(10 * HOP_MS)
  cluster.delay = ({ from }) => (from === coordinator ? undefined : HOP_MS)
  assert.is(decidingBallot(cluster, id, [coordinator]), 2)
  assert.is(timeoutRecipients(cluster, 1).size, N)
})

test('a batch that only one signer holds reaches the others through its timeout', () => {
  const { cluster, id, coordinator } = abandonedBatch()
  // The coordinator is the root signer's first child. Nothing else of ballot 0 arrives.
  cluster.delay = ({ message }) => (message.type === 'propose' ? undefined : HOP_MS)
  cluster.crash(cluster.sentOf('propose', id).find(({ to }) => to !== coordinator)?.to ?? 0)
  assert.is(decidingBallot(cluster, id), 1)
})

test('with the synchrony guard, timeouts go to all', () => {
  const { cluster } = abandonedBatch(50)
  assert.ok(cluster.runUntil(() => cluster.sentOf('timeout').length > 0))
  assert.ok(timeoutRecipients(cluster, 1).size >= N - 1)
})

test.run()
