// runs in CI
/** The features of a deployment with the tolerance 1/3: four signers, one of which is faulty. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { type Scenario, scenario } from '../../simulation/replicas/scenario.js'
import { Subscriber } from '../../simulation/replicas/subscriber.js'
import type { Variation } from '../../simulation/replicas/variation.js'

const FOUR = { n: 4, tolerance: '1/3', hasSigningThread: true, verifyAheadMs: 5 }

/** Plays a script while signer 3 is down. */
const withOneDown = (settings: Partial<Variation>, script: (s: Scenario) => Promise<void>) =>
  scenario({ ...FOUR, ...settings }, (s) => {
    s.kill(3)
    return script(s)
  })

/** Submits conflicting transactions to these signers at once, and waits for all of them. */
async function race(s: Scenario, signers: readonly number[]): Promise<void> {
  for (const write of signers.map((signer) => s.submit(signer))) await s.expectExecuted(write)
}

/** Expects that nothing is executed while these signers are down too, and starts them again. */
async function expectStopWithout(s: Scenario, ...signers: number[]): Promise<void> {
  s.kill(...signers)
  const write = s.submit(0)
  await s.advance(10_000)
  assert.not.ok(s.cluster.history.results.has(write.txId))
  await s.start(...signers)
  await s.commit(0)
}

test('three signers prove receipts and fresh reads, also through a peer, and two decide nothing', () =>
  withOneDown({ peers: 1 }, async (s) => {
    await race(s, [0, 1, 2])
    await s.commit(0)
    await s.read(1)
    await s.read('peer 0')
    await expectStopWithout(s, 2)
    await s.expectCaughtUp()
  }))

test('a verifying subscriber receives every transaction from three signers, across epochs', () =>
  withOneDown({}, async (s) => {
    const subscriber = new Subscriber(s.cluster, s.client)
    await s.advance(10_000)
    await race(s, [0, 1, 2])
    await s.reconfigure('upgrade')
    await s.commit(1)
    await subscriber.check()
    assert.ok(s.cluster.totals['streamed transactions'] >= 4)
  }))

test('a subscriber that trusts the genesis manifest returns after two signers were replaced', () =>
  scenario({ ...FOUR, spareSigners: 2, retentionSeconds: 2 }, async (s) => {
    const subscriber = new Subscriber(s.cluster, s.client)
    await s.advance(3_000)
    await subscriber.stayAwayDuring(async () => {
      for (const signer of [0, 1]) {
        await s.reconfigure('replace', signer)
        await s.expectCaughtUp()
        s.kill(signer)
      }
      await s.commitUntilPruned(2)
    })
    await s.advance(15_000)
    await s.commit(2)
    await subscriber.check()
    assert.ok(s.cluster.totals['streamed transactions'] > 0)
  }))

test('three signers prune, and the fourth and a peer return by state sync', () =>
  withOneDown({ retentionSeconds: 2, peers: 1 }, async (s) => {
    s.kill('peer 0')
    await s.commitUntilPruned(0)
    await s.commitUntilPruned(1)
    await s.start(3, 'peer 0')
    await s.expectCaughtUp()
    for (const node of [3, 'peer 0'] as const) assert.ok(s.replica(node).journal.stateSyncedCount > 0)
    s.kill(0)
    await s.commit(3)
  }))

test('a signer that the quorum needs returns by state sync from only two others', () =>
  withOneDown({ retentionSeconds: 2 }, async (s) => {
    await s.commitUntilPruned(0)
    await s.commitUntilPruned(0)
    s.kill(2)
    s.submit(0)
    await s.advance(10_000)
    await s.start(3)
    await s.commit(3)
    assert.ok(s.replica(3).journal.stateSyncedCount > 0)
  }))

test('three signers adopt a retention period, and upgrade the state machine', () =>
  withOneDown({ retentionSeconds: 0 }, async (s) => {
    await s.commit(0)
    await s.reconfigure('retention')
    await s.reconfigure('upgrade')
    await s.commitUntilPruned(1)
    await s.start(3)
    await s.expectCaughtUp()
    assert.is.not(s.replica(3).journal.manifest.machine, s.cluster.genesis.machine)
  }))

test('three signers replace the fourth, and then tolerate another fault', () =>
  withOneDown({ retentionSeconds: 2 }, async (s) => {
    await s.commitUntilPruned(0)
    await s.reconfigure('replace', 3)
    await s.expectCaughtUp()
    s.kill(0)
    await s.commit(4)
    await s.read(4)
  }))

test('four signers grow to seven, which tolerate two faults, and shrink to four', () =>
  scenario({ ...FOUR, spareSigners: 3 }, async (s) => {
    for (const added of [4, 5, 6]) {
      await s.reconfigure('admit')
      await s.expectCaughtUp()
      await race(s, [0, added])
    }
    s.kill(1, 2)
    await s.commit(6)
    await s.read(5)
    await expectStopWithout(s, 3)
    // Six signers tolerate only one fault, so the signers that are down leave first.
    for (const leaving of [1, 2, 3]) {
      await s.reconfigure('evict', leaving)
      await s.commit(4)
    }
    assert.is(s.cluster.manifest.n, 4)
    s.kill(3, 0)
    await s.commit(5)
    await s.read(6)
  }))

test('three signers end the epoch for one that has lost its store, so it risks no fork', () =>
  scenario(FOUR, async (s) => {
    await s.commit(3)
    const { epoch } = s.cluster.manifest
    s.loseStore(3)
    await s.start(3)
    await s.expectState(3, 'running')
    assert.ok(s.replica(3).journal.manifest.epoch > epoch)
    s.kill(0)
    await s.commit(3)
  }))

test('a signer that has lost its store stays silent while another is down, and then returns', () =>
  withOneDown({}, async (s) => {
    await s.commit(2)
    s.loseStore(2)
    await s.start(2)
    await s.advance(20_000)
    assert.is(s.replica(2).state, 'lost-records')
    await s.start(3)
    await s.expectState(2, 'running')
    s.kill(0)
    await s.commit(2)
  }))

test('three signers order fairly, whichever has the turn, and prune', () =>
  withOneDown({ isFair: true, retentionSeconds: 2 }, async (s) => {
    for (let round = 0; round < 8; round++) {
      await race(s, [0, 1, 2])
      await s.advance(5_000)
    }
    await s.commitUntilPruned(0)
    await s.read(1)
  }))

test('three signers serve beside one that is connected but frozen', () =>
  scenario({ ...FOUR, retentionSeconds: 2 }, async (s) => {
    s.freeze(3)
    await race(s, [0, 1, 2])
    await s.read(1)
    await s.commitUntilPruned(0)
    s.thaw(3)
    await s.expectCaughtUp()
  }))

test.run()
