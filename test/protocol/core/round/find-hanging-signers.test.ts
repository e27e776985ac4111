/** In a large cluster, a late round finds its hanging signers without waiting for their timeouts. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { HOP_MS, SmallCluster } from '../small-cluster.js'

const N = 20
const ROOT = 0

/** Proposes a batch, and returns it with the first child of the root and that child's first child. */
function propose(cluster: SmallCluster): { id: string; child: number; grandchild: number } {
  const { id, tree } = cluster.propose(ROOT, [])
  const [, child = 0, grandchild = 0] = tree.permutation
  return { id, child, grandchild }
}

function isExecutedBy(cluster: SmallCluster, id: string, except: readonly number[]): boolean {
  return cluster.signers.every((signer, index) => except.includes(index) || signer?.journal.isExecuted(id))
}

test('a round in which every signer responds in time asks nobody', () => {
  const cluster = new SmallCluster({ n: N })
  assert.ok(cluster.settle(propose(cluster).id))
  cluster.run(cluster.manifest.timing.hopTimeoutMs)
  assert.equal(cluster.sentOf('ask'), [])
})

test('hanging signers on two levels are bypassed before any timeout for a child expires', () => {
  const cluster = new SmallCluster({ n: N })
  const { id, child, grandchild } = propose(cluster)
  const hanging = [child, grandchild]
  cluster.delay = ({ from }) => (hanging.includes(from) ? undefined : HOP_MS)
  assert.ok(cluster.runUntil(() => isExecutedBy(cluster, id, hanging), cluster.manifest.timing.hopTimeoutMs))
  assert.is(cluster.sentOf('propose', id).filter(({ from }) => !hanging.includes(from)).length, N - 1)
  assert.equal(cluster.suspicions, [])
})

test('a running signer that waits for a hanging child is not bypassed', () => {
  const cluster = new SmallCluster({ n: N })
  const { id, grandchild } = propose(cluster)
  cluster.delay = ({ from }) => (from === grandchild ? undefined : HOP_MS)
  assert.ok(cluster.runUntil(() => isExecutedBy(cluster, id, [grandchild]), cluster.manifest.timing.hopTimeoutMs))
  assert.is(cluster.sentOf('propose', id).filter(({ from }) => from === ROOT).length, 2)
})

test('a signer that responds to ASK and withholds its votes is bypassed when its timeout expires', () => {
  const cluster = new SmallCluster({ n: N })
  const { id, child } = propose(cluster)
  cluster.delay = ({ from, message }) => (from === child && message.type !== 'shares' ? undefined : HOP_MS)
  assert.ok(cluster.runUntil(() => isExecutedBy(cluster, id, [child])))
  cluster.run(4 * cluster.manifest.timing.hopTimeoutMs)
  assert.ok(cluster.suspicions.some(({ signer, reason }) => signer === child && reason === 'late in 1b'))
  assert.equal(cluster.sentOf('prepare'), [])
})

test('the wait adapts to a slow network, in which signers are bypassed only at first', () => {
  const cluster = new SmallCluster({ n: N, delay: () => 10 * HOP_MS })
  const proposals = Array.from({ length: 4 }, () => {
    const { id } = propose(cluster)
    assert.ok(cluster.settle(id))
    return cluster.sentOf('propose', id).filter(({ from }) => from === ROOT).length
  })
  assert.ok((proposals[0] ?? 0) > 2, `the root signer sent ${proposals} proposals`)
  assert.is(proposals.at(-1), 2, `the root signer sent ${proposals} proposals`)
})

test.run()
