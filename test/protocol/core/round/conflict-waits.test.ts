// runs in CI
/** In a large cluster with the guard, a conflict keeps the signers busy, and they wait accordingly. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { countSigners } from '../../../../src/lib/base/bitmap.js'
import { present } from '../../../../src/lib/base/errors.js'
import { HOP_MS, type Sent, SmallCluster } from '../small-cluster.js'

const ROOTS = [0, 5, 10, 15, 20, 25]

const newCluster = () => new SmallCluster({ n: 31, deltaMs: 50 })
const proposeAll = (cluster: SmallCluster, roots: readonly number[]) =>
  roots.map((root) => cluster.propose(root, ['k']).id)

/** The signers share one processor, which needs this long for each message. */
function sharedProcessor(messageMs: number): (sent: Sent) => number {
  let busyUntil = 0
  return ({ at }) => {
    busyUntil = Math.max(busyUntil, at) + messageMs
    return busyUntil - at
  }
}

/** Runs until the batch has an ORDER, and returns its send time and its number of votes. */
function awaitOrder(cluster: SmallCluster, root: number, id: string): { at: number; votes: number } {
  cluster.runUntil(() => cluster.signers[root]?.journal.get(id)?.orders.has(0) === true, 5000)
  const { at, message } = present(cluster.sentOf('order', id)[0], 'an ORDER')
  const { proof } = message.order
  return { at, votes: proof.type === 'votes' ? countSigners(proof.votes.entries) : 0 }
}

test('WAIT-6: six conflicting batches on a busy machine need no recovery', () => {
  const cluster = newCluster()
  cluster.delay = sharedProcessor(0.3)
  assert.ok(cluster.settle(...proposeAll(cluster, ROOTS)))
  assert.is(cluster.sentOf('timeout').length, 0)
})

test('WAIT-6: the wait for a child grows if the conflicting batches arrive after it has begun', () => {
  const cluster = newCluster()
  const { id, tree } = cluster.propose(0, ['k'])
  const parent = present(
    tree.permutation.find((signer) => tree.depthBelow(signer) === 1),
    'a parent of leaves',
  )
  // The votes of its children take twice the wait of a lone batch, and all other votes are lost.
  cluster.delay = ({ to, message }) => (message.type !== 'vote' ? 1 : to === parent ? 125 : undefined)
  cluster.run(2 * HOP_MS)
  proposeAll(cluster, ROOTS.slice(1))
  cluster.run(20 * HOP_MS)
  const [response] = cluster.sentOf('vote', id).filter(({ from }) => from === parent)
  assert.is(countSigners(response?.message.votes?.entries ?? []), 3)
})

test('WAIT-6: more batches of one root signer lengthen no wait', () => {
  const cluster = newCluster()
  cluster.delay = ({ message }) => (message.type === 'vote' ? undefined : HOP_MS)
  const last = proposeAll(cluster, [0, 0, 0]).at(-1)
  cluster.run(cluster.manifest.timing.hopTimeoutMs / 3)
  assert.ok(cluster.sentOf('propose', last).filter(({ from }) => from === 0).length > 2, 'no child was bypassed')
})

test('RELAY-11: during a conflict, a child that is slow to respond to ASK is not taken to hang', () => {
  const cluster = newCluster()
  const { hopTimeoutMs } = cluster.manifest.timing
  cluster.delay = ({ message }) => (message.type === 'vote' ? undefined : message.type === 'shares' ? 200 : HOP_MS)
  const [id] = proposeAll(cluster, ROOTS)
  cluster.run(hopTimeoutMs / 2)
  assert.ok(cluster.sentOf('ask', id).length > 0)
  assert.is(cluster.sentOf('propose', id).filter(({ from }) => from === 0).length, 2)
})

test('RELAY-14: a signer that hangs during a conflict is found once, and not again for its accepts', () => {
  const cluster = newCluster()
  const hanging = 7
  cluster.delay = ({ from }) => (from === hanging ? undefined : HOP_MS)
  const ids = proposeAll(cluster, ROOTS)
  const isDone = () => ids.every((id) => cluster.signers[0]?.journal.isExecuted(id))
  assert.ok(cluster.runUntil(isDone, 1100))
})

test('TIMEOUT-11: an abandoned batch gains no time from the committed batches that it holds up', () => {
  const cluster = new SmallCluster({ n: 24, deltaMs: 50 })
  const others = [...Array(12).keys()].map((i) => 1 + i)
  cluster.delay = ({ from, message }) => (from === 0 && message.type !== 'propose' ? undefined : HOP_MS)
  const { id } = cluster.propose(
    0,
    others.map((root) => `k${root}`),
  )
  cluster.run(5 * HOP_MS)
  const ids = others.map((root) => cluster.propose(root, [`k${root}`]).id)
  assert.ok(cluster.runUntil(() => ids.every((one) => cluster.signers[1]?.journal.isDecided(one))))
  assert.ok(cluster.runUntil(() => cluster.sentOf('timeout', id).length > 0, cluster.manifest.timing.hopTimeoutMs))
})

/** Starts two batches that half of the signers receive in each order, so that neither is fast. */
function race(cluster: SmallCluster, voteMs: (from: number) => number | undefined): string[] {
  cluster.delay = ({ from, to, message }) => {
    if (message.type === 'propose') return message.batch.initiator === to % 2 ? HOP_MS : 2 * HOP_MS
    return message.type === 'vote' ? voteMs(from) : HOP_MS
  }
  return proposeAll(cluster, [0, 1])
}

const newFlatCluster = (deltaMs = 50) => new SmallCluster({ n: 20, fanout: 19, deltaMs })

test('ROOT-2: only with the guard does the root signer await votes that cannot save the fast path', () => {
  const votesWith = (deltaMs: number) => {
    const cluster = newFlatCluster(deltaMs)
    const [id = ''] = race(cluster, (from) => (from === 19 ? 4 * HOP_MS : HOP_MS))
    return awaitOrder(cluster, 0, id).votes
  }
  assert.is(votesWith(50), 20)
  assert.ok(votesWith(0) < 20)
})

test('ROOT-2: a signer that withholds its votes costs a root signer one measured wait, and only once', () => {
  const cluster = newFlatCluster()
  const [first, second] = [0, 1].map(() => {
    const startAt = cluster.now
    const ids = race(cluster, (from) => (from === 19 ? undefined : HOP_MS))
    const { at } = awaitOrder(cluster, 0, ids[0] ?? '')
    assert.ok(cluster.settle(...ids))
    return at - startAt
  })
  const votingMs = 3 * HOP_MS
  assert.equal([first, second], [votingMs + cluster.manifest.timing.hopTimeoutMs / 16, votingMs])
})

test('ROOT-2: the root signer does not await the vote of a hanging child that it has bypassed', () => {
  const cluster = newCluster()
  const { id, tree } = cluster.propose(0, ['k'])
  const [child] = tree.childrenOf(0).filter((signer) => !ROOTS.includes(signer))
  cluster.delay = ({ from, message }) =>
    from === child || (message.type === 'vote' && message.batchId !== id) ? undefined : HOP_MS
  proposeAll(cluster, ROOTS.slice(1))
  const { at, votes } = awaitOrder(cluster, 0, id)
  const lastVoteAt = cluster.sentOf('vote', id).findLast(({ to }) => to === 0)?.at ?? 0
  assert.equal([votes, at], [30, lastVoteAt + HOP_MS])
})

test.run()
