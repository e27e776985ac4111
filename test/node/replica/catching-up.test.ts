// runs in CI
// time limit: 300 s
/** A signer that has missed much is level only once it has caught up, and takes the cheaper way there. */
import { mock } from 'node:test'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { ConfirmedSnapshot } from '../../../src/lib/node/replica/snapshots/snapshot-fetcher.js'
import { REPLAY_LIMITS } from '../../../src/lib/node/replica/voting/replay-cost.js'
import { Voting } from '../../../src/lib/node/replica/voting/voting.js'
import type { Message } from '../../../src/lib/protocol/model/message.js'
import { THRESHOLDS } from '../../../src/lib/protocol/model/thresholds.js'
import { type Scenario, scenario } from '../../simulation/replicas/scenario.js'
import type { Variation } from '../../simulation/replicas/variation.js'

const MISSED = 60
/** A replay of `MISSED` batches is worth a snapshot. */
const CHEAP_SNAPSHOTS: Partial<Variation> = { overrides: [[REPLAY_LIMITS, { sampledBatches: 4, work: 500 }]] }

const roleOf = (s: Scenario, signer: number) => s.host(signer).replica?.role
const isLevel = (s: Scenario, signer: number) => roleOf(s, signer)?.lag.isLevel === true
const tookSnapshot = (s: Scenario, signer: number) => s.replica(signer).journal.stateSyncedCount > 0

async function commitMany(s: Scenario, count = MISSED): Promise<void> {
  for (let i = 0; i < count; i++) await s.commit(0, [`key ${i % 8}`])
}

async function missBatches(s: Scenario, signer: number): Promise<void> {
  await s.commit(signer)
  s.kill(signer)
  await commitMany(s)
}

/** Changes what a signer receives from another one. Returning undefined drops the message. */
function tamper(s: Scenario, change: (from: string, to: string, message: Message) => Message | undefined): void {
  s.cluster.network.tamper = change
}

/** Checks after every step of a signer that it is not level while it lacks these batches. */
function forbidLevelBefore(s: Scenario, signer: number, batches: number): void {
  const { replica } = s.host(signer)
  replica?.observe({
    recordStep: () => {
      const { executedBatches } = replica.executor
      if (replica.role.lag.isLevel && executedBatches < batches)
        s.cluster.fail(new Error(`signer ${signer} is level with ${executedBatches} of ${batches} batches`))
    },
  })
}

for (const deltaMs of [0, 50]) {
  test(`a restarted signer is level only once it has executed what it missed, with Δ = ${deltaMs}`, () =>
    scenario({ deltaMs }, async (s) => {
      await missBatches(s, 4)
      tamper(s, (_, to, message) => (to === 'signer 4' && message.type === 'have' ? undefined : message))
      await s.start(4)
      forbidLevelBefore(s, 4, MISSED)
      await s.advance(3_000)
      assert.ok((roleOf(s, 4)?.lag.batches ?? 0) >= MISSED)
      tamper(s, (_from, _to, message) => message)
      await s.expect('signer 4 is level', () => isLevel(s, 4))
      assert.not.ok(tookSnapshot(s, 4))
    }))

  test(`a returning signer takes a snapshot of its own epoch while the quorum needs it, with Δ = ${deltaMs}`, () =>
    scenario({ ...CHEAP_SNAPSHOTS, deltaMs }, async (s) => {
      await missBatches(s, 4)
      const { epoch } = s.replica(0).journal.manifest
      await s.start(4)
      await s.expectState(4, 'state-sync')
      s.kill(3)
      await s.expectLog(4, /except for its statements/)
      await s.commit(4)
      assert.ok(tookSnapshot(s, 4))
      // The next epoch lets it serve subscriptions again.
      await s.expect('signer 4 knows its batches', () => s.replica(4).executor.reached !== undefined)
      await s.advance(30_000)
      assert.is(s.replica(0).journal.manifest.epoch, epoch + 1)
      s.cluster.votes.check()
    }))

  test(`a snapshot of its own epoch keeps a signer’s vote and its sequence numbers, with Δ = ${deltaMs}`, () =>
    scenario({ ...CHEAP_SNAPSHOTS, deltaMs }, async (s) => {
      await s.commit(4)
      s.cutOff(4)
      await s.advance(2_000)
      // Nobody hears of this batch until the snapshot is installed.
      const lonely = s.submit(4, ['key 0'])
      const openOf = () => s.replica(4).journal.unexecutedBatches()
      await s.expect('signer 4 votes on its batch', () => openOf()[0]?.vote)
      const [{ batch, vote } = assert.unreachable() as never] = openOf()
      await commitMany(s)
      const isAboutIt = (message: Message) => JSON.stringify(message).includes(batch.id)
      tamper(s, (from, _, message) => (from === 'signer 4' && isAboutIt(message) ? undefined : message))
      s.reconnect()
      await s.expectLog(4, /except for its statements/)
      await s.expectState(4, 'running')
      s.losePower(4)
      await s.start(4)
      const { journal } = s.replica(4)
      assert.equal([journal.get(batch.id)?.vote, journal.nextSequence(batch.initiator)], [vote, batch.sequence + 1])
      tamper(s, (_from, _to, message) => message)
      await s.expectExecuted(lonely)
      await s.commit(4, ['key 0'])
      s.cluster.votes.check()
    }))

  test(`a replacement takes a snapshot although nothing is pruned, with Δ = ${deltaMs}`, () =>
    scenario({ ...CHEAP_SNAPSHOTS, deltaMs }, async (s) => {
      await missBatches(s, 4)
      await s.reconfigure('replace', 4)
      await s.expectCaughtUp()
      assert.equal([tookSnapshot(s, 5), s.replica(0).journal.pruned], [true, 0])
      s.kill(3)
      await s.commit(5)
    }))
}

test('a signer does not stand still when large batches after small ones overflow the sender’s queue', () => {
  const bytesInFlight = 8_000
  return scenario({ overrides: [[THRESHOLDS, { bytesInFlight }]] }, async (s) => {
    await commitMany(s, 8)
    s.kill(4)
    for (let i = 0; i < 40; i++) {
      const writes = Array.from({ length: 30 }, (_, key) => s.client.newWrite([`key ${i % 4} ${key}`]))
      await s.client.write(s.host(0), writes)
    }
    const queue = { at: 0, bytes: 0, dropped: 0 }
    const sources = new Set<string>()
    tamper(s, (from, to, message) => {
      if (to !== 'signer 4' || message.type !== 'have') return message
      sources.add(from)
      if (queue.at !== s.cluster.time.now) Object.assign(queue, { at: s.cluster.time.now, bytes: 0 })
      queue.bytes += message.batch.bytes.length
      if (queue.bytes <= 4 * bytesInFlight) return message
      queue.dropped++
      return undefined
    })
    await s.start(4)
    await s.expectCaughtUp()
    // Only a timeout would make it turn to a second signer.
    assert.equal([queue.dropped > 0, sources.size], [true, 1])
  })
})

test('a signer that has found every other signer too slow still catches up before their penalties end', () =>
  scenario({}, async (s) => {
    await missBatches(s, 4)
    const asked = new Set<string>()
    tamper(s, (from, to, message) => {
      if (from === 'signer 4' && message.type === 'fetch') asked.add(to)
      return to === 'signer 4' && message.type === 'have' ? undefined : message
    })
    await s.start(4)
    await s.expect('signer 4 asks all others', () => asked.size === 4)
    const { hopTimeoutMs } = s.cluster.manifest.timing
    await s.advance(4 * hopTimeoutMs)
    tamper(s, (_from, _to, message) => message)
    s.kill(3)
    await s.expect('signer 4 is level', () => isLevel(s, 4), 6 * hopTimeoutMs)
  }))

for (const deltaMs of [0, 50])
  test(`a signer that loses power under load, and while it installs a snapshot, contradicts nothing, with Δ = ${deltaMs}`, () =>
    scenario({ ...CHEAP_SNAPSHOTS, deltaMs, lateShare: 0.5 }, async (s) => {
      await s.commit(4)
      s.cluster.spawn(s.client.load())
      s.submit(4)
      await s.crashAt(4, 'record vote', { losesPower: true })
      await commitMany(s)
      // A replay takes no time here, so it would end before the log is verified and a snapshot is allowed.
      const isVerifying = () => s.host(4).replica?.state === 'verifying-log'
      tamper(s, (_, to, message) =>
        to === 'signer 4' && message.type === 'have' && isVerifying() ? undefined : message,
      )
      await Promise.all([s.start(4), s.crashAt(4, 'renamed store/base.new', { losesPower: true })])
      await s.start(4)
      await s.expect('signer 4 is level', () => isLevel(s, 4))
      await s.expectLog(4, /except for its statements/)
      s.client.isLoading = false
      s.kill(3)
      await s.commit(4)
      await s.expectCaughtUp()
      s.cluster.votes.check()
    }))

test('with the tolerance 1/3, one of four signers returns by a snapshot, and the quorum can rely on it', () =>
  scenario({ ...CHEAP_SNAPSHOTS, n: 4, tolerance: '1/3' }, async (s) => {
    await missBatches(s, 3)
    s.kill(2)
    await s.start(3)
    await s.expectLog(3, /except for its statements/)
    await s.commit(3)
    await s.expect('signer 3 is level', () => isLevel(s, 3))
    s.cluster.votes.check()
  }))

test('a signer that has lost its store takes a snapshot, and still waits for the next epoch', () =>
  scenario(CHEAP_SNAPSHOTS, async (s) => {
    await missBatches(s, 4)
    const { epoch } = s.replica(0).journal.manifest
    s.loseStore(4)
    await s.start(4)
    await s.expectCaughtUp()
    assert.ok(tookSnapshot(s, 4) && s.replica(4).journal.manifest.epoch > epoch)
  }))

test('an archive signer replays', () =>
  scenario(CHEAP_SNAPSHOTS, async (s) => {
    await missBatches(s, 4)
    s.host(4).isArchive = true
    await s.start(4)
    await s.expectCaughtUp()
    assert.not.ok(tookSnapshot(s, 4))
  }))

test('a signer replays after all if it gets no snapshot', () =>
  scenario(CHEAP_SNAPSHOTS, async (s) => {
    await missBatches(s, 4)
    tamper(s, (_from, _to, message) => (message.type === 'snapshot' ? undefined : message))
    await s.start(4)
    await s.expectLog(4, /no snapshot was confirmed in time/)
    await s.expectCaughtUp()
    assert.not.ok(tookSnapshot(s, 4))
  }))

test('a signer that claims a large lead, or none, changes neither readiness nor the way back', () =>
  scenario({ ...CHEAP_SNAPSHOTS, n: 6 }, async (s) => {
    const claim = (executed: number) =>
      tamper(s, (from, _, message) =>
        from === 'signer 1' && (message.type === 'sync' || message.type === 'page')
          ? { ...message, executed }
          : message,
      )
    await s.commit(5)
    s.kill(5)
    await commitMany(s, 12)
    claim(2 ** 30)
    await s.start(5)
    await s.expect('signer 5 is level', () => isLevel(s, 5))
    await s.advance(30_000)
    assert.ok([0, 2, 3, 4, 5].every((signer) => isLevel(s, signer) && !tookSnapshot(s, signer)))
    s.kill(5)
    await commitMany(s, 12)
    claim(0)
    await s.start(5)
    forbidLevelBefore(s, 5, s.cluster.history.batches.size)
    await s.expect('signer 5 is level', () => isLevel(s, 5))
  }))

test('a signer that reports first, and no lead, cannot make a restarted one level', () =>
  scenario({ n: 4, tolerance: '1/3' }, async (s) => {
    await s.commit(3)
    s.kill(3)
    await commitMany(s, 12)
    tamper(s, (from, _, message) => {
      if (message.type === 'have') return undefined
      const isReport = message.type === 'sync' || message.type === 'page'
      return from === 'signer 1' && isReport ? { ...message, executed: 0 } : message
    })
    s.freeze(2)
    await s.start(3)
    forbidLevelBefore(s, 3, 12)
    await s.advance(1_000)
    s.thaw(2)
    await s.advance(4_000)
    tamper(s, (_from, _to, message) => message)
    await s.expect('signer 3 is level', () => isLevel(s, 3))
  }))

test('a silent signer that the quorum needs neither keeps a signer from being level nor hides a lead', () =>
  scenario({}, async (s) => {
    await s.commit(4)
    s.kill(4)
    await commitMany(s, 12)
    s.kill(3)
    tamper(s, (from, _, message) => (from === 'signer 1' ? undefined : message))
    await s.start(4)
    forbidLevelBefore(s, 4, 12)
    await s.expect('signer 4 is level', () => isLevel(s, 4))
  }))

test('signers stay level under load and across epochs, and a bare quorum becomes level after a restart', () =>
  scenario({ retentionSeconds: 4, lateShare: 0.5 }, async (s) => {
    const all = [0, 1, 2, 3, 4]
    await s.expect('all are level', () => all.every((signer) => isLevel(s, signer)))
    s.cluster.spawn(s.client.load())
    assert.not.ok(await s.cluster.within(20_000, () => !all.every((signer) => isLevel(s, signer))))
    s.client.isLoading = false
    s.losePower(...all)
    await s.start(0, 1, 2, 3)
    await s.expect('the quorum is level', () => [0, 1, 2, 3].every((signer) => isLevel(s, signer)))
  }))

test('a signer that was cut off, or that stops receiving batches, is not level', () =>
  scenario({}, async (s) => {
    await s.commit(4)
    s.cutOff(4)
    await s.advance(2_000)
    await commitMany(s, 20)
    forbidLevelBefore(s, 4, 20)
    s.reconnect()
    await s.expect('signer 4 is level', () => isLevel(s, 4))
    tamper(s, (_, to, message) => (to === 'signer 4' && message.type !== 'sync' ? undefined : message))
    await s.commit(0)
    await s.expect('signer 4 is behind', () => !isLevel(s, 4), 20_000)
  }))

for (const step of ['replace', 'evict'] as const)
  test(`a signer that was down during the step “${step}” learns that it is evicted`, () =>
    scenario({ n: 6 }, async (s) => {
      await s.commit(0)
      s.kill(0)
      await s.reconfigure(step, 0)
      await s.commit(1)
      await s.start(0)
      await s.expectState(0, 'evicted')
      assert.is(roleOf(s, 0)?.evictedIn, s.cluster.manifest.epoch)
    }))

for (const phase of ['choosing', 'rehearsing'])
  test(`a signer finds the current signers if all others are replaced while its state sync is ${phase}`, () =>
    scenario({ retentionSeconds: 4, spareSigners: 4 }, async (s) => {
      await s.commit(4)
      s.cutOff(4)
      await s.commitUntilPruned(0)
      tamper(s, (_, __, message) => (message.type === 'state' ? undefined : message))
      s.reconnect()
      await s.expect(phase, () => s.replica(4).stateSync.progress?.phase === phase)
      s.cutOff(4)
      tamper(s, (_, __, message) => message)
      for (const leaving of [0, 1, 2, 3]) {
        await s.reconfigure('replace', leaving)
        await s.commit(5 + leaving)
        s.kill(leaving)
      }
      s.reconnect()
      await s.expectState(4, 'running')
      await s.commit(4)
    }))

test('a repair must cover the batches of a snapshot, even if the signer had seen none of that epoch', () =>
  scenario(CHEAP_SNAPSHOTS, async (s) => {
    await s.commit(4)
    await s.reconfigure('upgrade')
    await s.expectCaughtUp()
    s.kill(4)
    await commitMany(s)
    // Signer 3 reports the batches as pruned, and no batch of this epoch reaches signer 4.
    s.loseStore(3)
    await s.start(3)
    await s.expect('signer 3 takes a snapshot', () => s.host(3).replica?.journal.stateSyncedCount)
    const leadsToBatch = (message: Message) => 'batch' in message || message.type.startsWith('renewal')
    tamper(s, (_, to, message) => (to === 'signer 4' && leadsToBatch(message) ? undefined : message))
    await s.start(4)
    await s.expectLog(4, /except for its statements/)
    tamper(s, (_from, _to, message) => message)
    await s.expectState(4, 'running')
    assert.is([...s.replica(4).store.batchIdsOfBase()].length, MISSED)
  }))

test('a signer replays after it has discarded one snapshot', () =>
  scenario({ ...CHEAP_SNAPSHOTS, n: 4, tolerance: '1/3' }, async (s) => {
    await missBatches(s, 3)
    const { installSnapshot } = Voting.prototype
    const installs = mock.method(
      Voting.prototype,
      'installSnapshot',
      function (this: Voting, snapshot: ConfirmedSnapshot) {
        return installSnapshot.call(this, { ...snapshot, batches: () => [] })
      },
    )
    s.cluster.cleanUps.push(() => mock.restoreAll())
    await s.start(3)
    await s.expect('signer 3 is level', () => isLevel(s, 3))
    assert.equal([installs.mock.callCount(), tookSnapshot(s, 3)], [1, false])
  }))

for (const moment of ['record batch', 'record certificate', 'epoch'])
  test(`a signer that freezes at the moment “${moment}” of a reconfiguration is level only once it has caught up`, () =>
    scenario({ n: 4, tolerance: '1/3' }, async (s) => {
      await s.commit(3)
      await s.expectCaughtUp()
      const watcher = (host: unknown, reached: string) => {
        if (host === s.host(3) && reached === moment && s.cluster.watchers.delete(watcher)) s.freeze(3)
      }
      s.cluster.watchers.add(watcher)
      await s.reconfigure('upgrade')
      await commitMany(s, 3)
      await s.advance(20_000)
      tamper(s, (_, to, message) => (to === 'signer 3' && message.type === 'have' ? undefined : message))
      s.thaw(3)
      await s.advance(500)
      assert.not.ok(await s.cluster.within(3_000, () => isLevel(s, 3)))
      tamper(s, (_from, _to, message) => message)
      await s.expect('signer 3 is level', () => isLevel(s, 3))
    }))

test.run()
