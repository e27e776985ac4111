// runs in CI
/** Each checker of the simulated replicas fails when what it checks is broken. */
import assert from 'node:assert/strict'
import { test } from 'uvu'
import { present } from '../../../src/lib/base/errors.js'
import type { ReceivedTransaction } from '../../../src/lib/client/subscribing/subscription.js'
import { signedVote } from '../../../src/lib/protocol/attacks/byzantine-signer.js'
import { Journal } from '../../../src/lib/protocol/core/journal/journal.js'
import { emptyView } from '../../../src/lib/protocol/model/arrival-view.js'
import { resultAt } from '../../simulation/replicas/client.js'
import { Faults } from '../../simulation/replicas/faults.js'
import { FAKE } from '../../simulation/replicas/host.js'
import { checkJoining, checkStores } from '../../simulation/replicas/last-checks.js'
import { Liveness } from '../../simulation/replicas/liveness.js'
import { Operator } from '../../simulation/replicas/operator.js'
import { type Scenario, scenario } from '../../simulation/replicas/scenario.js'
import { checkStream, Subscriber } from '../../simulation/replicas/subscriber.js'
import { needsWithheldReport } from '../../simulation/replicas/withheld-report.js'

function check(settings: Parameters<typeof scenario>[0], failure: RegExp, script: (s: Scenario) => Promise<void>) {
  return assert.rejects(scenario(settings, script), failure)
}

test('an epoch that closes without an executed batch', () =>
  check({}, /starts after \d+ batches, but \d+ were executed/, async (s) => {
    await s.commit(0)
    const { manifest, history } = s.cluster
    history.onEpoch({ ...manifest, epoch: manifest.epoch + 1 }, history.batches.size - 1)
  }))

test('nodes may execute a transaction in different batches only if it has no keys', async () => {
  await scenario({}, async (s) => {
    await s.commit(0)
    await s.expectCaughtUp()
    const write = s.client.newWrite([])
    const before = s.cluster.history.batches.size
    for (const to of [0, 1]) await s.host(to).replica?.role.submit([write.transaction])
    await s.expect('both batches are executed', () => s.cluster.history.batches.size === before + 2)
    await s.expectCaughtUp()
    assert.notEqual(resultAt(s.replica(0), write.txId).batchId, resultAt(s.replica(1), write.txId).batchId)
  })
  await check({}, /the time and the transactions of/, async (s) => {
    s.replica(0).executor.queue.onCommit((executed) => s.cluster.history.onCommit(executed, []))
    await s.commit(0)
  })
})

test('a batch that only the trial of a peer has executed is part of the history', () =>
  scenario({ seed: 2, n: 4, tolerance: '1/3' }, async (s) => {
    const { network, history } = s.cluster
    await s.commit(1)
    await s.expectCaughtUp()
    s.host(0).identity.isByzantine = true
    network.tamper = (_, __, message) => (['certificate', 'have'].includes(message.type) ? undefined : message)
    const { txId } = s.submit(0)
    await s.expect('the root signer executes the batch', () => s.replica(0).executor.isExecuted(txId))
    // The source confirms the state before the batch, and signer 0 confirms the state after it.
    network.tamper = (from, to, message) =>
      [from, to].includes('peer 0') && (message.type !== 'state' || from === 'signer 0') ? message : undefined
    assert.ok(!history.results.has(txId))
    s.cluster.addPeer()
    await s.expectLog('peer 0', /starting from a snapshot/)
    assert.ok(!s.replica(1).executor.isExecuted(txId))
    assert.ok(history.results.has(txId))
  }))

test('a record that does not replay, although the newest checkpoint covers it', async () => {
  const { apply } = Journal.prototype
  let hasStarted = false
  await check({ checkpointWork: [1] }, /signer 0 has failed: .*no replay/, async (s) => {
    await s.commit(0)
    await checkStores(s.cluster)
    await s.stop(0)
    Journal.prototype.apply = function (record, ...rest) {
      assert.notEqual(record.type, 'certificate', 'no replay')
      return apply.call(this, record, ...rest)
    }
    await s.start(0)
    await s.expectCaughtUp()
    hasStarted = true
    await checkStores(s.cluster)
  }).finally(() => Object.assign(Journal.prototype, { apply }))
  assert.ok(hasStarted)
})

test('a node that cannot join', () =>
  check({ n: 4 }, /a new peer does not join/, async (s) => {
    await s.commit(0)
    await checkJoining(s.cluster)
    s.cutOff(0, 1, 2, 3, 'peer 0')
    await checkJoining(s.cluster)
  }))

test('a subscriber that misses, repeats or reorders a transaction', () =>
  scenario({}, async (s) => {
    const writes = [await s.commit(0), await s.commit(0), await s.commit(0)]
    const results = writes.map(({ txId }): ReceivedTransaction => ({ ...resultAt(s.replica(0), txId), verified: true }))
    const checkOrder = (...order: number[]) =>
      checkStream(
        s.cluster.history,
        order.map((i) => present(results[i], 'a result')),
      )
    checkOrder(0, 1, 2)
    for (const order of [
      [0, 2],
      [0, 1, 1],
      [1, 0],
    ])
      assert.throws(() => checkOrder(...order), /in place of/)
    // Seed 15556661142 has an old first cursor. That excuses a gap, but not a wrong order.
    const older = new Set(results.map(({ txId }) => txId))
    const withGap = results.filter((_, i) => i !== 1)
    checkStream(s.cluster.history, withGap, older)
    assert.throws(() => checkStream(s.cluster.history, withGap.toReversed(), older), /in place of/)
  }))

test('a subscriber that receives nothing more', () =>
  check({ n: 4 }, /the subscriber does not receive/, async (s) => {
    const subscriber = new Subscriber(s.cluster, s.client)
    await s.advance(2_000)
    await s.commit(0)
    await subscriber.check()
    assert.ok(s.cluster.totals['streamed transactions'] > 0)
    s.cluster.responseOf = (_, kind, response) => (kind.startsWith('subscription') ? undefined : response)
    await s.commit(0)
    await subscriber.check()
  }))

test('votes of an honest signer that are evidence', () =>
  check({}, /the votes of an honest signer are evidence/, async (s) => {
    const { txId } = await s.commit(0)
    const { manifest, votes, keys, history } = s.cluster
    votes.check()
    const { batch } = present(s.replica(1).journal.get(history.results.get(txId)?.batchId ?? ''), 'the batch')
    const { bls, link } = present(keys[1], 'the keys')
    const view = { ...emptyView(), pending: ['a'.repeat(64)] }
    const signature = signedVote(
      { self: 1, manifest, crypto: FAKE, blsSecretKey: bls, linkSecretKey: link },
      batch.id,
      view,
    )
    votes.add(manifest, s.host(1).identity.publicKey, [{ batch, vote: { view, signature } }])
    votes.check()
  }))

test('a verified receipt that is never committed', () =>
  check({ moves: { maxCommitDelayMs: 1, keylessReadShare: 0, hasDeceiver: false } }, /never committed/, async (s) => {
    await s.commit(0)
    await s.client.checkCommitted()
    s.cluster.history.onCommit = () => {}
    s.submit(0)
    await s.advance(2_000)
    await s.client.checkCommitted()
  }))

test('an attacker that is not replaced', () =>
  check({ n: 5, attack: 'mutate' }, /is not replaced/, async ({ cluster, client }) => {
    const operator = new Operator(cluster)
    operator.reconfigure = () => new Promise(() => {})
    await new Liveness(cluster, client, operator, new Faults(cluster, operator)).checkWithout([])
  }))

test('a stall is excused only if neither the honest reports nor a ballot can end it', () => {
  const manifest = { deltaMs: 50, quorum: 5, syncByzantineBound: 3 }
  const fiveWith = (executed: number, unable: number) =>
    Array.from({ length: 5 }, (_, i) => ({ hasExecuted: i < executed, canPromise: i >= unable }))
  assert.ok(needsWithheldReport(manifest, fiveWith(3, 1)))
  assert.ok(!needsWithheldReport(manifest, fiveWith(3, 0)))
  assert.ok(!needsWithheldReport(manifest, fiveWith(4, 1)))
  assert.ok(!needsWithheldReport(manifest, fiveWith(0, 1)))
  assert.ok(!needsWithheldReport({ ...manifest, deltaMs: 0 }, fiveWith(3, 1)))
})

test.run()
