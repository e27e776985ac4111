/** Scenarios in which signers are killed, frozen or cut off, or find their files damaged. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { Write } from '../../simulation/replicas/client.js'
import { scenario } from '../../simulation/replicas/scenario.js'
import type { Folder } from '../../simulation/replicas/virtual-files.js'

test('all signers are killed at once under load, and each keeps every acknowledged transaction', () =>
  scenario({ n: 4, lateShare: 0.2 }, async (s) => {
    const acknowledged: Write[] = []
    const load = async (to: number) => {
      while (acknowledged.length < 20) acknowledged.push(await s.commit(to % 4, [`k${to % 3}`, `k${(to + 1) % 3}`]))
    }
    await Promise.race(Array.from({ length: 8 }, (_, to) => load(to)))
    s.kill(0, 1, 2, 3)
    await s.start(0, 1, 2, 3)
    await s.commit(0, ['k0', 'k1', 'k2'])
    await s.expectCaughtUp()
    for (const write of acknowledged) for (const node of [0, 1, 2, 3]) s.checkResult(node, write)
    assert.is(new Set([0, 1, 2, 3].map((node) => s.replica(node).journal.logs.orderDigest)).size, 1)
  }))

test('with n − q signers dead, each of the others commits on the fast path', () =>
  scenario({}, async (s) => {
    s.kill(2)
    for (const to of [0, 1, 3, 4]) assert.is(s.checkResult(to, await s.commit(to, [`k${to}`])).path, 'fast')
  }))

test('concurrent conflicting transactions have one order and the same receipts at every signer', () =>
  scenario({ n: 4, lateShare: 0.5 }, async (s) => {
    for (let round = 0; round < 5; round++) {
      const rivals = await Promise.all([s.commit(0, ['from', 'one']), s.commit(1, ['from', 'two'])])
      await s.expectCaughtUp()
      for (const write of rivals) for (const node of [0, 1, 2, 3]) s.checkResult(node, write)
    }
  }))

for (const fault of ['freeze', 'cutOff'] as const)
  test(`${fault}: three of five signers execute nothing, and go on when the others return`, () =>
    scenario({}, async (s) => {
      s[fault](3, 4)
      const write = s.submit(0)
      await s.advance(10_000)
      assert.is(s.cluster.history.results.size, 0)
      s.thaw(3, 4)
      s.reconnect()
      await s.expectExecuted(write)
      await s.expectCaughtUp()
    }))

for (const how of ['flip a bit', 'truncate'] as const)
  test(`${how}: a signer replays its records instead of a damaged checkpoint`, () =>
    scenario({ checkpointWork: [1] }, async (s) => {
      await s.commit(0)
      await s.expect('a checkpoint', () => s.files(4).includes('checkpoint'))
      await s.stop(4)
      s.damage(4, 'checkpoint', how)
      await s.start(4)
      await s.expectLog(4, /the checkpoint is unusable.*truncated or altered/)
      s.kill(3)
      await s.commit(4)
    }))

test('a signer that loses power as it sends its vote is replaced', () =>
  scenario({ peers: 1 }, async (s) => {
    s.submit(0)
    await s.crashAt(4, 'send vote', { losesPower: true })
    await s.reconfigure('replace', 4)
    s.kill(3)
    await s.commit(5)
    await s.read('peer 0')
  }))

test('a failed expectation describes every node', async () => {
  const failure = scenario({ n: 2 }, async (s) => {
    s.kill(1)
    await s.expect('the impossible', () => false, 1_000)
  })
  const message = await failure.catch((error: Error) => error.message)
  assert.match(String(message), /within 1 s: the impossible\n {2}signer 0: running in epoch 0.*\n {2}signer 1: down/)
  assert.match(String(message), /signer 1: ENDS/)
})

test('a start syncs the name of a base that a crashed process has renamed, before the database refers to it', () =>
  scenario({ retentionSeconds: 2 }, async (s) => {
    await Promise.all([s.crashAt(4, 'renamed store/base.new'), s.commitUntilPruned(0)])
    const isDurable = () => s.host(4).store.synced.has('base')
    assert.equal([s.files(4).includes('base'), isDurable()], [true, false])
    const database = () => JSON.stringify([...(s.host(4).store.entries.get('records') as Folder).rows])
    const before = database()
    await Promise.all([s.crashAt(4, () => database() !== before), s.start(4)])
    assert.ok(isDurable())
  }))

test.run()
