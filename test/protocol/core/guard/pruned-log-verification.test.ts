/** A signer whose whole log was pruned at its restart can still roll back what it executes later. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../../../src/lib/base/errors.js'
import { digestsOf, signOrder } from '../../../../src/lib/protocol/model/certificate.js'
import { FAKE, SmallCluster } from '../small-cluster.js'

const DELTA_MS = 50
const DOWN = [2, 3] as const
const RESTARTED = 4
const LIAR = 5

test('RESTART-10: one signer’s NOTICE does not stop a signer that restarted with only pruned batches', () => {
  const cluster = new SmallCluster({ n: 6, fanout: 5, deltaMs: DELTA_MS, snapshotEvery: () => 1 })
  const { manifest, signers } = cluster
  cluster.settle(cluster.propose(0, ['k']).id)
  assert.ok(cluster.runUntil(() => signers[RESTARTED]?.journal.pruned === 1))

  cluster.crash(RESTARTED)
  const { id } = cluster.propose(LIAR, ['k'])
  assert.ok(cluster.runUntil(() => cluster.orderAt(0).includes(id)))
  const { certificate, value } = present(signers[0]?.journal.get(id)?.committed, 'a decision')
  if (certificate.type !== 'fast') throw new Error('there are no votes')
  cluster.crash(DOWN[0])
  cluster.delay = ({ to, message }) => (to === LIAR && message.type.endsWith('s-request') ? undefined : 10)
  cluster.restart(RESTARTED)
  assert.ok(cluster.runUntil(() => cluster.orderAt(RESTARTED).includes(id), 2000))
  cluster.crash(DOWN[1])

  // Only now does it compare logs, and pretends to lack its batch.
  cluster.crash(LIAR)
  const records = present(cluster.records[LIAR], 'records')
  records.length = records.findLastIndex(({ type }) => type === 'certificate')
  cluster.delay = ({ to, message }) => (to !== LIAR || message.type.endsWith('-request') ? 10 : undefined)
  cluster.restart(LIAR)
  const proof = { type: 'votes', votes: certificate.votes } as const
  const { link } = present(cluster.keys[LIAR], 'keys')
  const order = signOrder(FAKE, manifest, link, { batchId: id, ballot: 0, value, proof })
  const round = { type: 'order', ...digestsOf(manifest, order) } as const
  cluster.inject(LIAR, RESTARTED, { type: 'notice', batchId: id, ballot: 0, heights: new Map(), round })
  // It first waits for the two signers that are down (RESTART-9).
  cluster.run(5 * manifest.timing.recoveryTimeoutMs)
  assert.is(cluster.recordsOf(RESTARTED, 'forget')[0]?.stands, 1)

  for (const signer of DOWN) cluster.restart(signer)
  assert.ok(cluster.runUntil(() => signers[RESTARTED]?.isVerifyingLog === false))
  assert.ok(cluster.runUntil(() => signers[RESTARTED]?.journal.isExecuted(id) === true))
})

test.run()
