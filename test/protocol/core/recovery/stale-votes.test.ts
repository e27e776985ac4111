// runs in CI
// slow cases run in CI
/** Tests that a quorum decides a batch however far the votes on it lag behind the logs. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { type Order, signOrder } from '../../../../src/lib/protocol/model/certificate.js'
import { LIMITS } from '../../../../src/lib/protocol/model/protocol-limits.js'
import { proveOrderInvalid } from '../../../../src/lib/protocol/model/prove-order-is-invalid.js'
import { tallyOf } from '../../../../src/lib/protocol/model/vote-tally.js'
import { isLongRun } from '../../../long-run.js'
import { Attack } from '../attack.js'
import { FAKE, SmallCluster, type SmallClusterOptions } from '../small-cluster.js'

// Only the long run executes enough batches to exceed the real limits.
const { heightsBack, pendingPerView } = LIMITS
if (!isLongRun) Object.assign(LIMITS, { heightsBack: 40, pendingPerView: 40 })
test.after(() => void Object.assign(LIMITS, { heightsBack, pendingPerView }))
const BEYOND_LIMITS = LIMITS.heightsBack + 5

function executeBatches(cluster: SmallCluster, count: number): void {
  for (let i = 0; i < count; i++) {
    const { id } = cluster.propose(0, ['k'])
    assert.ok(cluster.runUntil(() => cluster.signers[0]?.journal.isExecuted(id) === true))
    cluster.forget()
  }
}

/** The last signer votes on a batch that nobody else receives, and misses many batches. */
function withStaleVote(options: SmallClusterOptions): { cluster: SmallCluster; id: string } {
  const cluster = new SmallCluster({ ...options, timing: { reachBackMs: 1 } })
  cluster.run(1000)
  cluster.delay = () => undefined
  const { id } = cluster.propose(options.n - 1, ['k', 'other'])
  cluster.run(1)
  assert.is(cluster.recordsOf(options.n - 1, 'vote').length, 1)
  cluster.crash(options.n - 1)
  cluster.delay = () => 1
  executeBatches(cluster, BEYOND_LIMITS)
  return { cluster, id }
}

function statesBase(cluster: SmallCluster): boolean {
  return cluster.records.flat().some((record) => {
    return record.type === 'accept' && record.order.proof.type === 'promises' && record.order.proof.promises.base
  })
}

const CLUSTERS: SmallClusterOptions[] = [{ n: 5, deltaMs: 20, timeBoundMs: 1000 }, { n: 7 }, { n: 17 }]

for (const options of CLUSTERS.slice(0, isLongRun ? 1 : undefined))
  test(`a quorum that needs a stale vote decides its batch: ${JSON.stringify(options)}`, () => {
    const { cluster, id } = withStaleVote(options)
    const { n, quorum } = cluster.manifest
    for (let signer = 1; signer <= n - quorum; signer++) cluster.crash(signer)
    cluster.restart(n - 1)
    assert.ok(cluster.settle(id))
    const value = cluster.signers[0]?.journal.get(id)?.committed?.value
    assert.equal([value?.base.get('k'), value?.predecessors], [BEYOND_LIMITS, []])
    assert.ok(statesBase(cluster))
    assert.not.ok(cluster.done.some(({ effect }) => effect.type === 'accuse'))
    // A signer reads the stated base back from its records, and one that was down catches up.
    cluster.crash(0)
    cluster.restart(0)
    cluster.restart(1)
    cluster.run(5000)
    assert.ok(cluster.settle(cluster.propose(0, ['k']).id))
    for (const signer of [1, n - 1])
      assert.equal(cluster.signers[signer]?.journal.logs.executed, cluster.signers[0]?.journal.logs.executed)
  })

test('a coordinator that has a quorum without the stale vote uses the format of earlier releases', () => {
  const { cluster, id } = withStaleVote({ n: 5 })
  cluster.delay = ({ message }) => (message.type === 'vote' ? undefined : 1)
  cluster.restart(4)
  assert.ok(cluster.settle(id))
  assert.is(cluster.signers[0]?.journal.get(id)?.committed?.certificate.type, 'slow')
  assert.not.ok(statesBase(cluster))
})

// With the real limits, this signer would need minutes to work off its undecided batches.
if (!isLongRun)
  test('a signer votes on a batch that it admitted behind a gap and more batches than a vote can list', () => {
    const cluster = new SmallCluster({ n: 5, fanout: 4, timing: { reachBackMs: 1 } })
    cluster.delay = ({ to }) => (to === 4 ? undefined : 1)
    executeBatches(cluster, BEYOND_LIMITS)
    for (const { batch, certificate } of cluster.executed[0]?.slice(1) ?? [])
      cluster.inject(1, 4, { type: 'have', batch, certificate })
    cluster.crash(3)
    cluster.delay = () => 1
    const { id } = cluster.propose(0, ['k'])
    const proposed = cluster.signers[0]?.journal.get(id)?.batch
    assert.ok(proposed)
    // A forwarded batch is admitted beyond the limit on its root signer's undecided batches.
    cluster.inject(1, 4, { type: 'have', batch: proposed, certificate: null })
    const batch = cluster.signers[4]?.journal.get(id)
    assert.ok((batch?.frozen.pending.length ?? 0) > LIMITS.pendingPerView)
    assert.ok(cluster.settle(id))
  })

/** Signs the order again as signer 6, with another base in its proof and in its value. */
function withBase({ manifest, keys }: SmallCluster, order: Order, stated: number, inValue = stated): Order {
  const link = keys[6]?.link
  assert.ok(link && order.proof.type === 'promises')
  const promises = { ...order.proof.promises, base: new Map([['k', stated]]) }
  const value = { ...order.value, base: new Map([['k', inValue]]) }
  return signOrder(FAKE, manifest, link, { ...order, value, proof: { type: 'promises', promises } })
}

test('a Byzantine coordinator cannot put a batch behind its successor by stating a base', () => {
  const attack = new Attack({ n: 7, liars: [6] })
  const { cluster, honest } = attack
  const batch = attack.batch(5, [6])
  attack.arrive(batch, honest)
  attack.prepare(batch, 1, honest)
  const order = withBase(cluster, attack.orderOfPromises(batch, 1, []), 1)
  attack.order(order, honest)
  assert.is(attack.certified(order), undefined, 'no signer has reached the base')
  attack.give(attack.fast(batch, honest), honest)
  attack.order(order, honest)
  assert.equal(cluster.orderAt(0), [batch.id])
  assert.is(attack.certified(order), undefined, 'a signer that has reached it has committed the batch')

  const finding = (one: Order) => proveOrderInvalid(FAKE, cluster.manifest, 6, batch, one).type
  assert.equal([finding(order), finding(withBase(cluster, order, 1, 2))], ['unproved', 'false'])
})

test('a stated base must be executed, reach every vote, and have only keys of the batch', () => {
  const cluster = new SmallCluster({ n: 5 })
  executeBatches(cluster, 3)
  const logs = cluster.signers[0]?.journal.logs
  assert.ok(logs)
  const [executed = '', unexecuted] = [logs.batchAt('k', 3), 'f'.repeat(64)]
  const votes = [{ view: { heights: new Map([['k', 2]]), pending: [executed, unexecuted] }, count: 4 }]
  const count = (base: Record<string, number>) => tallyOf(['j', 'k'], votes, logs, new Map(Object.entries(base)))
  assert.equal(count({ k: 3 }), { votes: 4, base: new Map([['k', 3]]), inc: new Map([[unexecuted, 4]]) })
  assert.equal(count({ k: 4 }), { behindOn: { key: 'k', height: 4 } })
  for (const base of [{ k: 1 }, {}, { k: 3, j: 0 }, { k: 3, other: 1 }]) assert.is(count(base), undefined)
})

test.run()
