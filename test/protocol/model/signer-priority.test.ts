/**
 * A root signer that varies its batch until the id suits it chooses its successor and wins ties in
 * a cluster without the manifest field `priority`, and does neither in a cluster with it.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { Id } from '../../../src/lib/base/bytes.js'
import { orderSentences } from '../../../src/lib/inspect/order/order-explanations.js'
import { buildTree, deriveOrder, orderOfGroup } from '../../../src/lib/inspect/public/derive-order-from-votes.js'
import { describeBatch } from '../../../src/lib/protocol/diagnostics/batch-description.js'
import { treeOf } from '../../../src/lib/protocol/model/aggregation-tree.js'
import { makeManifest, manifestToJson, readManifest } from '../../../src/lib/protocol/model/manifest.js'
import { manifestAfter, renewedManifest } from '../../../src/lib/protocol/model/reconfiguration.js'
import { compareInTie, coordinatorsOf, priorityOf } from '../../../src/lib/protocol/model/signer-priority.js'
import { makeBatch, type Transaction } from '../../../src/lib/protocol/model/transaction.js'
import type { Scenario } from '../../../src/lib/simulator/scenario.js'
import { FAKE, HOP_MS, SmallCluster } from '../core/small-cluster.js'

type Priority = Scenario['priority']
const ANY_ID = '00'.repeat(32)

/** Returns a transaction with which the first batch of a root signer gets a wanted id. */
function grind(cluster: SmallCluster, root: number, isWanted: (id: Id) => boolean): { id: Id; ground: Transaction } {
  const linkKey = cluster.keys[root]?.link ?? new Uint8Array(32)
  for (;;) {
    const ground = cluster.transaction(['k'])
    const body = { epoch: 0, initiator: root, sequence: 0, time: 1_700_000_000, transactions: [ground] }
    const { id } = makeBatch(FAKE.ed25519, cluster.manifest.clusterId, linkKey, body)
    if (isWanted(id)) return { id, ground }
  }
}

/** Signer 0 proposes a batch whose tree has `friend` second, and crashes. Returns who takes over. */
function successorOf(priority: Priority, friend: number): number | undefined {
  const cluster = new SmallCluster({ n: 5, fanout: 4, priority })
  const { id, ground } = grind(cluster, 0, (one) => treeOf(one, 0, cluster.manifest).permutation[1] === friend)
  cluster.submit(0, ground)
  cluster.runUntil(() => cluster.sentOf('vote', id).length >= 4)
  cluster.crash(0)
  assert.ok(cluster.settle(id))
  const successor = cluster.sentOf('prepare', id)[0]?.from
  assert.is(buildTree(cluster.manifest, id, 0).coordinators[1], successor)
  return successor
}

test('a root signer chooses the coordinator of ballot 1 only without a priority', () => {
  const friends = [1, 2, 3, 4]
  assert.equal(
    friends.map((friend) => successorOf('id', friend)),
    friends,
  )
  assert.is(new Set(friends.map((friend) => successorOf('epoch', friend))).size, 1)
})

/**
 * Signers 0 and 1 propose at once, and two of the four signers receive each batch first. The batch
 * of `grinder` has the smaller id. Returns the cluster, and the root signer whose batch won.
 */
function tie(priority: Priority, grinder: number): { cluster: SmallCluster; winner: number | undefined } {
  const cluster = new SmallCluster({ n: 4, fanout: 3, priority })
  cluster.delay = ({ from, to }) => (to === from + 2 ? 1 : HOP_MS)
  const batches = [0, 1].map((root) => grind(cluster, root, (id) => id.startsWith(root === grinder ? '00' : '8')))
  for (const [root, { ground }] of batches.entries()) cluster.submit(root, ground)
  assert.ok(cluster.settle(...batches.map(({ id }) => id)))
  const winners = new Set(cluster.executed.map(([first]) => first?.batch.initiator))
  assert.is(winners.size, 1)
  return { cluster, winner: [...winners][0] }
}

test('a root signer wins a tie by its batch id only without a priority', () => {
  assert.equal([tie('id', 0).winner, tie('id', 1).winner], [0, 1])
  const [one, other] = [tie('epoch', 0), tie('epoch', 1)]
  const [first = 0, second = 0] = [0, 1].map(
    (initiator) => priorityOf(one.cluster.manifest, { initiator, sequence: 0 })?.rank,
  )
  const higher = first < second ? 0 : 1
  assert.equal([one.winner, other.winner], [higher, higher])
})

test('a restarted signer, an explanation and a votes file break a tie as the signers did', () => {
  for (const priority of ['id', 'epoch'] as const)
    for (const grinder of [0, 1]) {
      const { cluster } = tie(priority, grinder)
      const order = cluster.executed[0]?.map(({ batch }) => batch.id) ?? []
      cluster.restartEach()
      const journal = cluster.signers[2]?.journal
      if (!journal) throw new Error('signer 2 is down')
      assert.equal([journal.logs.batchAt('k', 1), journal.logs.batchAt('k', 2)], order)

      const group = order.map((id) =>
        describeBatch(cluster.manifest, journal, journal.batches.getExisting(id), undefined),
      )
      const data = orderOfGroup(group, cluster.manifest)
      assert.equal([data.order, data.ranked?.[0]?.strength], [order, 0])
      assert.match(orderSentences(data)[0] ?? '', priority === 'id' ? 'the smaller id' : 'the higher priority')

      const batches = Object.fromEntries(order.map((id) => [id, ['k']]))
      const priorities = Object.fromEntries(group.flatMap((one) => (one.priority ? [[one.batchId, one.priority]] : [])))
      const votes = { n: 4, batches, arrivals: data.arrivals ?? [], ...(priority === 'epoch' && { priorities }) }
      assert.equal(deriveOrder(votes).order, order)
    }
})

test('a votes file gives a priority to all batches or to none', () => {
  const votes = { n: 1, batches: { A: ['k'], B: ['k'] }, arrivals: [['A', 'B']] }
  assert.throws(() => deriveOrder({ ...votes, priorities: { A: { rank: 0, sequence: 0 } } }), /lacks the batch “B”/)
})

test('the rank decides a tie, then the sequence number, and then the id', () => {
  const batch = (id: string, rank: number, sequence: number) => ({ id, priority: { rank, sequence } })
  const sorted = [batch('d', 0, 9), batch('b', 1, 2), batch('c', 1, 2), batch('a', 1, 10)]
  assert.equal(sorted.toReversed().sort(compareInTie), sorted)
})

test('every signer coordinates one of n ballots, and succeeds exactly one root signer', () => {
  const { manifest } = new SmallCluster({ n: 7, priority: 'epoch' })
  const all = [0, 1, 2, 3, 4, 5, 6]
  const lists = all.map((initiator) => coordinatorsOf(manifest, { id: ANY_ID, initiator }))
  for (const [root, list] of lists.entries()) assert.equal([list[0], list.toSorted()], [root, all])
  assert.equal(lists.map(([, successor]) => successor).sort(), all)
})

test('each of two signers has the higher priority in about half of the epochs', () => {
  const { manifest } = new SmallCluster({ n: 7, priority: 'epoch' })
  const wins = Array.from({ length: 200 }, (_, i) => renewedManifest(manifest, i + 1)).filter((later) => {
    const [first = 0, second = 0] = [0, 1].map((initiator) => priorityOf(later, { initiator, sequence: 0 })?.rank)
    return first < second
  })
  assert.ok(wins.length > 75 && wins.length < 125, `${wins.length} of 200`)
})

test('the field is part of the cluster id, and no reconfiguration adds or removes it', () => {
  const [without, given] = (['id', 'epoch'] as const).map((priority) => new SmallCluster({ n: 4, priority }).manifest)
  if (!without || !given) throw new Error('no manifest')
  assert.is.not(given.clusterId, without.clusterId)
  assert.not('priority' in manifestToJson(without))
  for (const genesis of [without, given])
    for (const retentionSeconds of [undefined, 60]) {
      const manifest = makeManifest({ ...genesis, retentionSeconds })
      const evicted = manifestAfter(manifest, {
        type: 'evict',
        publicKey: manifest.signers[0]?.publicKey ?? new Uint8Array(),
      })
      const renewed = manifestAfter(evicted, { type: 'renew', time: 1 })
      assert.is(readManifest(manifestToJson(renewed)).priority, genesis.priority)
    }
  assert.throws(() => readManifest({ ...manifestToJson(given), priority: 'beacon' }), /priority/)
  assert.throws(() => makeManifest({ ...given, priority: 'id' as 'epoch' }), /give "epoch"/)
})

test.run()
