// runs in CI
/**
 * Signer 0 alone has executed B, and restarts while some of its links are slow to open. Three of
 * nine signers are Byzantine, so that four are faulty until it has verified its log.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../../../src/lib/base/errors.js'
import { Attack, HIDING_LOGS } from '../attack.js'
import type { SmallCluster } from '../small-cluster.js'

const DELTA_MS = 50
const LIARS = [6, 7, 8]
const VOTERS = [0, 1, 2, 3]
const ACCEPTORS = [1, 2, 4, 5]

/** The signer reads a false log, and so does not fetch B. */
function showFalseLog(cluster: SmallCluster, liar: number, signer: number): void {
  cluster.inject(liar, signer, { type: 'sync', executed: 1, digest: '11'.repeat(32), from: 0 })
  cluster.inject(liar, signer, { type: 'page', from: 0, ids: ['22'.repeat(32)], executed: 1, pruned: 0 })
}

function restart(cluster: SmallCluster, self: number, slow: readonly number[]): void {
  cluster.crash(self)
  const running = [...cluster.signers]
  for (const signer of slow) {
    cluster.cut(self, signer)
    cluster.signers[signer] = undefined
  }
  cluster.restart(self)
  for (const signer of slow) cluster.signers[signer] = running[signer]
}

function restartWithout(slow: readonly number[]) {
  const attack = new Attack({ n: 9, liars: LIARS, deltaMs: DELTA_MS, rules: HIDING_LOGS })
  const { cluster } = attack
  cluster.run(20 * DELTA_MS)
  const usual = cluster.delay
  cluster.delay = (sent) => (/^(logs|heads|certified)/.test(sent.message.type) ? 1 : usual(sent))
  for (const signer of attack.honest.slice(1)) showFalseLog(cluster, 6, signer)
  const b = attack.batch(6)
  attack.arrive(b, VOTERS)
  attack.give(attack.fast(b, [...VOTERS, ...LIARS]), [0])
  assert.equal(cluster.orderAt(0), [b.id])
  restart(cluster, 0, slow)
  const isVerified = () => !present(cluster.signers[0], 'signer 0').isVerifyingLog
  return { attack, cluster, isVerified }
}

for (const slow of [[], [1, 2]])
  test(`RESTART-6: a verified signer stops a value without B while ${slow.length} links are slow to open`, () => {
    const { attack, cluster, isVerified } = restartWithout(slow)
    if (!cluster.runUntil(isVerified, 12 * DELTA_MS)) for (const signer of slow) cluster.join(0, signer)
    assert.ok(cluster.runUntil(isVerified, 8 * DELTA_MS))
    attack.delayOf = () => 0.9 * DELTA_MS
    const u = attack.batch(7)
    attack.arrive(u, ACCEPTORS)
    const order = attack.orderOfVotes(u, attack.votes(u, [...ACCEPTORS, ...LIARS]))
    assert.equal(order.value.predecessors, [])
    attack.order(order, ACCEPTORS, 3 * DELTA_MS)
    assert.not.ok(attack.certified(order))
  })

test('RESTART-6: the wait for a link ends although its signer is down', () => {
  const { cluster, isVerified } = restartWithout([1])
  assert.ok(cluster.runUntil(isVerified, 20 * DELTA_MS))
})

// The three holders of B confirm it for each other. Their links to the voters open only if they wait.
for (const slow of [[], [3, 4]])
  test(`GUARD-5: a warning is heeded after a rolling restart while ${slow.length} voters have no link`, () => {
    const [holders, acceptors, liars] = [
      [0, 1, 2],
      [3, 4, 5, 6, 7],
      [8, 9, 10, 11, 12],
    ]
    const attack = new Attack({ n: 13, liars, deltaMs: DELTA_MS, rules: HIDING_LOGS })
    const { cluster } = attack
    cluster.run(20 * DELTA_MS)
    const usual = cluster.delay
    cluster.delay = (sent) => (/^(logs|heads|certified)/.test(sent.message.type) ? 1 : usual(sent))
    for (const signer of acceptors) showFalseLog(cluster, 8, signer)
    const [b, voters] = [attack.batch(8), [...holders, 3, 4, ...liars]]
    attack.arrive(b, voters)
    attack.give(attack.fast(b, voters), [...holders, ...liars])
    for (const holder of holders) {
      restart(cluster, holder, slow)
      const isVerified = () => cluster.signers[holder]?.isVerifyingLog === false
      if (!cluster.runUntil(isVerified, DELTA_MS)) for (const voter of slow) cluster.join(holder, voter)
      assert.ok(cluster.runUntil(isVerified, 8 * DELTA_MS))
    }
    attack.delayOf = () => 0.9 * DELTA_MS
    const u = attack.batch(9)
    attack.arrive(u, acceptors)
    const order = attack.orderOfVotes(u, attack.votes(u, [...acceptors, ...liars]))
    assert.equal(order.value.predecessors, [])
    attack.order(order, acceptors, 3 * DELTA_MS)
    assert.not.ok(attack.certified(order))
  })

test.run()
