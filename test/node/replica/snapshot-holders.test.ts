// runs in CI
/** A signer cannot help to decide a batch of its snapshot, so the others must get it in another way. */
import assert from 'node:assert/strict'
import { test } from 'uvu'
import { REPLAY_LIMITS } from '../../../src/lib/node/replica/voting/replay-cost.js'
import type { Message } from '../../../src/lib/protocol/model/message.js'
import { type Scenario, scenario } from '../../simulation/replicas/scenario.js'
import type { Variation } from '../../simulation/replicas/variation.js'

const CHEAP_SNAPSHOTS: Partial<Variation> = { overrides: [[REPLAY_LIMITS, { sampledBatches: 2, work: 200 }]] }
const KEY = 'rare'

const countOf = (s: Scenario, signer: number) => s.replica(signer).journal.logs.count
const hasBatch = (s: Scenario, signer: number) => (s.host(signer).replica?.journal.logs.heightOf(KEY) ?? 0) > 0

async function commitMany(s: Scenario, to: number): Promise<void> {
  for (let i = 0; i < 24; i++) await s.commit(to, [`key ${i % 8}`])
}

function drop(s: Scenario, isDropped: (from: number, to: number, message: Message) => boolean): void {
  const numberOf = (name: string) => Number(name.split(' ')[1])
  s.cluster.network.tamper = (from, to, message) =>
    isDropped(numberOf(from), numberOf(to), message) ? undefined : message
}

async function returnBySnapshot(s: Scenario, signer: number): Promise<void> {
  s.kill(signer)
  await commitMany(s, 1)
  await s.start(signer)
  await s.expectLog(signer, /except for its statements/)
  await s.expectState(signer, 'running')
}

test('the only two of nine signers with a certificate may die after a third has asked them for a snapshot', () =>
  scenario({ ...CHEAP_SNAPSHOTS, n: 9 }, async (s) => {
    const [holders, rest, returning] = [[0, 1], [2, 3, 4, 5, 6, 7], 8]
    await s.commit(returning)
    s.kill(returning)
    await commitMany(s, 0)
    const isAcross = (from: number, to: number) => holders.includes(from) && rest.includes(to)
    drop(s, (from, to, { type }) => isAcross(from, to) && (type === 'certificate' || type === 'have'))
    s.submit(0, [KEY])
    await s.expect('two signers execute the batch', () => holders.every((signer) => hasBatch(s, signer)))
    drop(s, isAcross)
    await s.start(returning)
    await s.expectState(returning, 'state-sync')
    await s.advance(2_000)
    s.kill(...holders)
    await s.expect('the others execute it', () => [...rest, returning].every((signer) => hasBatch(s, signer)))
  }))

test('a signer takes a snapshot for a batch that the others have pruned, even if it has as many batches', () =>
  scenario({ ...CHEAP_SNAPSHOTS, n: 4, tolerance: '1/3' }, async (s) => {
    const lacking = 2
    await s.commit(3)
    await s.expectCaughtUp()
    s.cutOff(lacking)
    await s.commit(1, [KEY])
    const batchId = s.replica(1).journal.logs.idAt(countOf(s, 1) - 1)
    const isAboutIt = (message: Message) => message.type !== 'page' && JSON.stringify(message).includes(`${batchId}`)
    drop(s, (_, to, message) => message.type === 'renewal-request' || (to === lacking && isAboutIt(message)))
    s.reconnect()
    await returnBySnapshot(s, 3)
    await returnBySnapshot(s, 0)
    s.kill(1)
    drop(s, () => false)
    await s.expect('the last signer gets the batch', () => hasBatch(s, lacking), 40_000)
    await s.commit(lacking, [KEY])
  }))

test('a signer finds a pruned batch that a snapshot has put into a part of a log that it has read', () =>
  scenario({ ...CHEAP_SNAPSHOTS, n: 4, tolerance: '1/3' }, async (s) => {
    const [lacking, reordered] = [2, 3]
    await s.commit(reordered)
    await s.expectCaughtUp()
    const position = countOf(s, 1)
    // The signer votes on the batch, but does not learn that it is decided.
    s.cutOff(lacking)
    drop(s, (_, to, { type }) => to === reordered && (type === 'certificate' || type === 'have'))
    s.submit(1, [KEY])
    await s.expect('two signers execute the batch', () => hasBatch(s, 0) && hasBatch(s, 1))
    const batchId = s.replica(1).journal.logs.idAt(position)
    const isAboutIt = (message: Message) => message.type !== 'page' && JSON.stringify(message).includes(`${batchId}`)
    const hideFrom = (...signers: number[]) =>
      drop(s, (_, to, message) => message.type === 'renewal-request' || (signers.includes(to) && isAboutIt(message)))
    hideFrom(lacking, reordered)
    s.reconnect()
    await s.commit(1, ['other'])
    const { logSync } = s.host(lacking).replica?.role.signer.components ?? assert.fail()
    await s.expect('the log is read beyond that position', () => logSync.cursorOf(reordered) > position)
    s.kill(reordered)
    hideFrom(lacking)
    await returnBySnapshot(s, reordered)
    await returnBySnapshot(s, 0)
    s.kill(1)
    drop(s, () => false)
    await s.expect('the last signer gets the batch', () => hasBatch(s, lacking))
    await s.commit(lacking, [KEY])
  }))

for (const hasRecovered of [false, true])
  test(`a snapshot leaves a signer the last certificate of a batch${hasRecovered ? ', after an old loss' : ''}`, () =>
    scenario({ ...CHEAP_SNAPSHOTS, n: 4, tolerance: '1/3' }, async (s) => {
      const [root, holder] = [1, 2]
      await s.commit(holder)
      if (hasRecovered) {
        s.loseStore(holder)
        await s.start(holder)
      }
      await s.expectCaughtUp()
      s.cutOff(holder)
      await s.commit(root, [KEY])
      await s.expectCaughtUp(0, root, 3)
      drop(s, (_, __, { type }) => type === 'certificate' || type === 'have')
      s.submit(root, [KEY])
      const heightAt = (signer: number) => s.host(signer).replica?.journal.logs.heightOf(KEY)
      await s.expect('the root signer executes the second batch', () => heightAt(root) === 2)
      const [first = '', second = ''] = s.replica(root).journal.logs.from(countOf(s, root) - 2)
      const isAbout = (message: Message, batchId: string) =>
        !['page', 'state', 'fetch'].includes(message.type) && JSON.stringify(message).includes(batchId)
      // The holder commits the second batch without a vote, and cannot execute it without the first.
      drop(s, (_, to, message) =>
        isAbout(message, second) ? to !== holder || message.type !== 'have' : to === holder && isAbout(message, first),
      )
      s.reconnect()
      await s.expect('the holder commits it', () => s.replica(holder).journal.isDecided(second))
      await s.advance(100)
      s.kill(holder)
      drop(s, (_, __, message) => isAbout(message, second))
      await commitMany(s, 0)
      s.kill(root)
      drop(s, (_, __, message) => isAbout(message, second) || message.type === 'have')
      await s.start(holder)
      await s.advance(200)
      drop(s, (_, to, message) => isAbout(message, second) || (to === holder && isAbout(message, first)))
      await s.expectLog(holder, /except for its statements/)
      drop(s, () => false)
      await s.expect('all execute it', () => [0, holder, 3].every((signer) => heightAt(signer) === 2), 60_000)
    }))

test.run()
