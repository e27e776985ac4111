// runs in CI
/** Between distant signers, the lock round takes fewer hops, and the next batch follows sooner. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../../../src/lib/base/errors.js'
import { certificateDigest } from '../../../../src/lib/protocol/model/certificate.js'
import { DISTANT_MS, distantCluster } from '../distant-cluster.js'
import type { Sent, SmallCluster, SmallClusterOptions } from '../small-cluster.js'

const ROOT = 0
const DOWN = 6
const OTHERS = [1, 2, 3, 4, 5]

function withOneDown(options: Partial<SmallClusterOptions> = {}): SmallCluster {
  const cluster = distantCluster(7, options)
  cluster.crash(DOWN)
  return cluster
}

/** Returns the hops from a proposal until all signers below the root have committed the batch. */
function hopsToCommit(cluster: SmallCluster): { id: string; hops: number } {
  const { id } = cluster.propose(ROOT, ['k'])
  const start = cluster.now
  assert.ok(cluster.runUntil(() => OTHERS.every((signer) => cluster.orderAt(signer).includes(id))))
  return { id, hops: Math.round((cluster.now - start) / DISTANT_MS) }
}

/** Returns the time from one proposal to the next, whose transaction is already waiting. */
function msToNextBatch(cluster: SmallCluster): number {
  const start = cluster.now
  for (const key of ['a', 'b']) cluster.submit(ROOT, cluster.transaction([key]))
  assert.ok(cluster.runUntil(() => cluster.sentOf('propose').filter(({ to }) => to === 1).length === 2))
  return cluster.now - start
}

const isDirect = ({ to, message }: Sent) => to !== ROOT && (message.type === 'endorse' || message.type === 'accept')

/** The signers that have sent direct signatures so far, apart from the root signer and the last one. */
const sendersIn = ({ sent }: SmallCluster) => [
  ...new Set(sent.filter((one) => isDirect(one) && one.from !== ROOT && one.from !== 5).map(({ from }) => from)),
]

test('LOCK-19: all signers commit after five hops, and those below the root hold one certificate', () => {
  const cluster = withOneDown()
  const { id, hops } = hopsToCommit(cluster)
  assert.is(hops, 5)
  const certificates = OTHERS.flatMap(
    (signer) => cluster.signers[signer]?.journal.get(id)?.committed?.certificate ?? [],
  )
  assert.is(new Set(certificates.map(certificateDigest)).size, 1)
  assert.ok(cluster.settle(id))
  assert.is(cluster.done.filter(({ effect }) => effect.type === 'deciding').length, 1)
  assert.equal(cluster.suspicions, [])
})

test('LOCK-19: a signer that sends its signatures only to the root signer costs the usual seven hops', () => {
  const cluster = withOneDown()
  cluster.delay = (sent) => (sent.from === sendersIn(cluster)[0] && isDirect(sent) ? undefined : DISTANT_MS)
  assert.is(hopsToCommit(cluster).hops, 7)
  assert.equal(cluster.sentOf('timeout'), [])
})

test('LOCK-19: under a root signer of an earlier release, the others send no direct signatures', () => {
  const cluster = withOneDown()
  cluster.delay = (sent) => (sent.from === ROOT && isDirect(sent) ? undefined : DISTANT_MS)
  assert.is(hopsToCommit(cluster).hops, 7)
  assert.not.ok(cluster.sent.some((sent) => sent.from !== ROOT && isDirect(sent)))
})

test('LOCK-19: a forged direct signature is never part of a lock or a certificate', () => {
  const cluster = withOneDown()
  cluster.delay = (sent) => {
    const { from, message } = sent
    const votes = cluster.sentOf('vote').find((vote) => vote.from === from)?.message.votes
    const isForged = from === sendersIn(cluster)[0] && isDirect(sent)
    if (isForged && (message.type === 'endorse' || message.type === 'accept') && message.accepts && votes)
      message.accepts = { ...message.accepts, signature: votes.signature }
    return DISTANT_MS
  }
  assert.is(hopsToCommit(cluster).hops, 7)
  assert.equal(cluster.sentOf('timeout'), [])
})

test('LOCK-19: a root signer that gets the endorsements late still completes the round', () => {
  const cluster = withOneDown()
  cluster.delay = ({ to, message }) => (to === ROOT && message.type === 'endorse' ? 3 : 1) * DISTANT_MS
  const { id, hops } = hopsToCommit(cluster)
  assert.is(hops, 7)
  assert.ok(cluster.settle(id))
  assert.equal(cluster.sentOf('timeout'), [])
})

test('LOCK-19: the signature of a signer that has reconnected is not used, because it may have lost its store', () => {
  for (const reconnects of [false, true]) {
    const cluster = withOneDown()
    // Signer 5 gets no LOCK, and one endorsement only after all others.
    cluster.delay = ({ from, to, message }) => {
      if (to === 5 && (message.type === 'lock' || message.type === 'certificate')) return undefined
      return to === 5 && from === sendersIn(cluster)[0] && message.type === 'endorse' ? 3 * DISTANT_MS : DISTANT_MS
    }
    const { id } = cluster.propose(ROOT, ['k'])
    cluster.run(4.5 * DISTANT_MS)
    if (reconnects) {
      const sender = present(sendersIn(cluster)[1], 'a second sender')
      cluster.cut(sender, 5)
      cluster.join(sender, 5)
    }
    cluster.run(2 * DISTANT_MS)
    assert.is(cluster.recordsOf(5, 'accept-lock').filter(({ batchId }) => batchId === id).length, reconnects ? 0 : 1)
  }
})

test('LOCK-20: the next batch follows after one round trip', () => {
  assert.is(msToNextBatch(withOneDown()), 2 * DISTANT_MS)
})

test('WAIT-8: near signers send no direct signatures and no further batches, even if some responses are slow', () => {
  let probes = 0
  const cluster = withOneDown({
    delay: ({ from, message }) => (from === ROOT && message.type === 'heads-request' && ++probes > 6 ? 50 : 1),
  })
  for (let i = 0; i < 6; i++) {
    cluster.submit(ROOT, cluster.transaction(['k']))
    cluster.run(400)
  }
  assert.ok(probes > 10)
  cluster.forget()
  assert.is(msToNextBatch(cluster), 6)
  assert.not.ok(cluster.sent.some(isDirect))
})

test('WAIT-8: a saturated root signer causes no direct signatures and no further batches', () => {
  const cluster = withOneDown()
  cluster.isSaturated = true
  assert.is(msToNextBatch(cluster), 6 * DISTANT_MS)
  assert.not.ok(cluster.sent.some(isDirect))
})

test.run()
