// runs in CI
/** No list of reconfigurations lets Byzantine signers confirm their own snapshot (SNAP-18). */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { Transaction } from '../../../src/lib/protocol/model/transaction.js'
import { longTest } from '../../long-run.js'
import { tellStories } from '../../simulation/replicas/false-source.js'
import { approvedByAll } from '../../simulation/replicas/operator.js'
import { type Scenario, scenario } from '../../simulation/replicas/scenario.js'

const changesOf = (s: Scenario) => s.replica(0).journal.epochs.chain.map(({ transaction }) => transaction)

async function abandonEviction(s: Scenario): Promise<Transaction[]> {
  return [...changesOf(s), approvedByAll(s.cluster, { type: 'evict', publicKey: s.host(3).identity.publicKey })]
}

async function hideAdmission(s: Scenario): Promise<Transaction[]> {
  const changes = changesOf(s)
  await s.reconfigure('admit')
  return changes
}

async function undoEviction(s: Scenario): Promise<Transaction[]> {
  await s.reconfigure('evict', 3)
  return hideAdmission(s)
}

async function endAtAdmission(s: Scenario): Promise<Transaction[]> {
  await s.reconfigure('admit')
  return changesOf(s)
}

/** Starts a peer whose first source is signer 0. */
async function startPeer(s: Scenario, confirm = 0): Promise<void> {
  const { identity } = s.cluster.addPeer()
  const { roleOf } = identity
  s.kill('peer 0')
  identity.roleOf = (...all) => ({ ...roleOf(...all), confirm, firstSource: 0 })
  await s.start('peer 0')
}

for (const [name, n, liars, prepare] of [
  ['an eviction that was never executed', 4, [0], abandonEviction],
  ['an eviction that was never executed', 7, [0, 1], abandonEviction],
  ['an eviction that was undone', 4, [0], undoEviction],
  ['the signers before an admission', 3, [0], hideAdmission],
  ['the handover after an admission', 3, [0], endAtAdmission],
] as const)
  test(`a peer gets the true state although ${liars.length} of at first ${n} signers show ${name}`, () =>
    scenario({ n, tolerance: '1/3' }, async (s) => {
      await s.commit(0)
      const changes = await prepare(s)
      await s.commit(0)
      tellStories(s.cluster, liars, () => ({ changes, executed: 1000 }))
      await startPeer(s)
      await s.expectCaughtUp('peer 0', 2)
      assert.ok(s.cluster.traits['an invented snapshot'])
    }))

test('the only signer that a peer follows cannot show an eviction to confirm its own snapshot', () =>
  scenario({ n: 4, tolerance: '1/3' }, async (s) => {
    await s.commit(0)
    const changes = await abandonEviction(s)
    const { network } = s.cluster
    const plugIn = network.plugIn.bind(network)
    network.plugIn = (...all) => ({ ...plugIn(...all), chosenSigners: () => [0] })
    tellStories(s.cluster, [0], () => ({ changes, executed: 1000 }))
    // The simulated links still reach the others, so the peer can get the true state afterwards.
    await startPeer(s)
    await s.expectCaughtUp('peer 0', 2)
    assert.ok(s.cluster.traits['an invented snapshot'])
  }))

test('a peer that follows one signer does not take its word in an epoch that tolerated no fault', () =>
  scenario({ n: 3, tolerance: '1/3' }, async (s) => {
    await s.commit(0)
    const changes = await hideAdmission(s)
    const { network } = s.cluster
    const plugIn = network.plugIn.bind(network)
    network.plugIn = (...all) => ({ ...plugIn(...all), chosenSigners: () => [0] })
    tellStories(s.cluster, [0], () => ({ changes, executed: 1000 }))
    await startPeer(s)
    await s.expectLog('peer 0', /follows only 1; restart it with at least 2 signers in --follow/)
    await s.expectCaughtUp('peer 0', 2)
    assert.ok(s.cluster.traits['an invented snapshot'])
  }))

test('--confirm gives a new peer the bound of a cluster that has grown from four signers to seven', () =>
  scenario({ n: 4, tolerance: '1/3', spareSigners: 3 }, async (s) => {
    await s.commit(0)
    const changes = changesOf(s)
    for (let n = 4; n < 7; n++) await s.reconfigure('admit')
    await s.commit(0)
    tellStories(s.cluster, [0, 1], () => ({ changes, executed: 1000 }))
    await startPeer(s, 3)
    await s.expectCaughtUp('peer 0', 2)
    assert.ok(s.cluster.traits['an invented snapshot'])
  }))

longTest('a grown cluster has its present bound once all but one of the earlier signers are replaced', () =>
  scenario({ n: 4, tolerance: '1/3', spareSigners: 8 }, async (s) => {
    await s.commit(0)
    for (let n = 4; n < 6; n++) await s.reconfigure('admit')
    const changes = await hideAdmission(s)
    for (const leaving of [1, 2, 3, 4, 5]) await s.reconfigure('replace', leaving)
    await s.commit(0)
    tellStories(s.cluster, [0, 7], () => ({ changes, executed: 1000 }))
    await startPeer(s)
    await s.expectCaughtUp('peer 0', 6)
    assert.ok(s.cluster.traits['an invented snapshot'])
  }),
)

test('a snapshot of a later epoch cannot claim to have no batch', () =>
  scenario({ n: 4, tolerance: '1/3' }, async (s) => {
    await s.commit(0)
    // With two confirmations, only the form of the snapshot can give it away.
    tellStories(s.cluster, [0, 1], () => ({ changes: changesOf(s), executed: 0 }))
    await startPeer(s)
    await s.expectCaughtUp('peer 0', 2)
    assert.ok(s.cluster.traits['an invented snapshot'])
  }))

test('a signer returns by a snapshot after the cluster has shrunk below its highest bound', () =>
  scenario({ n: 4, tolerance: '1/3', retentionSeconds: 2 }, async (s) => {
    for (const leaving of [3, 2]) await s.reconfigure('evict', leaving)
    await s.commitUntilPruned(0)
    await s.expect('a base is written', () => s.replica(1).store.first > 0)
    s.kill(1)
    s.damage(1, 'values', 'delete')
    await s.start(1)
    await s.commit(1)
  }))

test.run()
