// runs in CI
/** A signer whose store is lost votes again by itself, in an epoch that began after the loss. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../../src/lib/base/errors.js'
import { type Scenario, scenario } from '../../simulation/replicas/scenario.js'

const epochOf = (s: Scenario) => s.replica(0).journal.manifest.epoch

/** Expects that signer 4 has returned after this epoch, and that a quorum can rely on it. */
async function expectReturn(s: Scenario, epochOfLoss: number): Promise<void> {
  await s.expectState(4, 'running')
  assert.ok(s.replica(4).journal.manifest.epoch > epochOfLoss)
  s.kill(3)
  await s.commit(4)
}

for (const [name, settings] of [
  ['under retention', { retentionSeconds: 3600 }],
  ['without retention, from a snapshot, with the guard', { retentionSeconds: 0, snapshotEvery: 2, deltaMs: 50 }],
] as const)
  test(`the others end the epoch for a signer that has lost its store, ${name}`, () =>
    scenario(settings, async (s) => {
      await (settings.retentionSeconds === 0 ? s.commitUntilPruned(4) : s.commit(4))
      const epoch = epochOf(s)
      s.loseStore(4)
      await s.start(4)
      await expectReturn(s, epoch)
    }))

test('a signer that waits for the next epoch stays silent after a restart, and returns by state sync', () =>
  scenario({ retentionSeconds: 4 }, async (s) => {
    await s.commit(4)
    s.loseStore(4)
    await Promise.all([s.start(4), s.crashAt(4, 'record recovered')])
    const epoch = epochOf(s)
    s.cutOff(4)
    await s.start(4)
    await s.expectState(4, 'lost-records')
    assert.ok(s.replica(4).journal.isSuspended)
    await s.commitUntilPruned(0)
    await s.commitUntilPruned(0)
    s.reconnect()
    await expectReturn(s, epoch)
    assert.ok(s.replica(4).journal.stateSyncedCount > 0)
  }))

test('a copy of a store that was recovering does not accept a later loss, even in the next epoch', () =>
  scenario({}, async (s) => {
    await s.commit(4)
    s.loseStore(4)
    s.cutOff(4)
    await s.start(4)
    await s.stop(4)
    const backup = s.host(4).store.copy()
    s.reconnect()
    await s.start(4)
    await s.expectState(4, 'running')
    await s.commit(4)
    const epoch = epochOf(s)
    s.host(4).restoreStore(backup)
    await s.start(4)
    await s.advance(20_000)
    const { state, journal } = s.replica(4)
    assert.equal([state, journal.manifest.epoch, epochOf(s)], ['lost-records', epoch, epoch])
  }))

/** Makes a signer react to the SYNC messages of another one only in this way. */
function answerSync(s: Scenario, signer: number, asker: number, answer: (from: number, truly: () => void) => unknown) {
  const { logSync } = present(s.host(signer).replica, 'the replica').role.signer.components
  const [onSync, compareWith] = [logSync.onSync.bind(logSync), logSync.compareWith.bind(logSync)]
  logSync.compareWith = (to) => (to === asker ? undefined : compareWith(to))
  logSync.onSync = (from, sync) =>
    from === asker ? void answer(sync.from, () => onSync(from, sync)) : onSync(from, sync)
}

for (const isPruningClaimed of [false, true])
  test(`a signer recovers while one signer stalls it${isPruningClaimed ? ' and one claims to have pruned' : ''}`, () =>
    scenario({ n: 10, tolerance: '1/3' }, async (s) => {
      const [liar, staller, lost] = [1, 2, 9]
      const invent = (sender: number, from: number, pruned: number) => {
        const ids = [`${from}`.padStart(64, 'f')]
        s.replica(sender).send(lost, { type: 'page', from, ids, executed: from + 1, pruned })
      }
      await s.commit(0)
      let next = 0
      for (let signer = 0; signer < lost; signer++)
        answerSync(s, signer, lost, async (from, truly) => {
          if (signer === liar && isPruningClaimed) return invent(liar, from, from + 1)
          await s.advance(signer === staller ? 60 : 150)
          if (signer !== staller) return truly()
          next = from
          invent(staller, next++, 0)
        })
      s.loseStore(lost)
      await s.start(lost)
      const isRecovering = () => s.host(lost).replica?.journal.isRecoveringState !== false
      for (let second = 0; second < 30 && isRecovering(); second++) {
        s.submit(0)
        await s.advance(1000)
        invent(staller, next++, 0)
      }
      assert.not.ok(isRecovering())
    }))

test('a responder to RECALL reads one batch at a time, and none for an epoch check', () =>
  scenario({}, async (s) => {
    for (let i = 0; i < 3; i++) await s.commit(0)
    const { journal, components } = present(s.host(0).replica, 'the replica').role.signer
    const [about, get] = [journal.logs.from(0), journal.get.bind(journal)]
    const readsOf = (asker: number, from: number) => {
      const reads: string[] = []
      journal.get = (batchId) => {
        if (reads.at(-1) !== batchId) reads.push(batchId)
        return get(batchId)
      }
      const { epoch } = journal.manifest
      components.stateRecoveryResponder.onRecall(asker, { type: 'recall', epoch, question: 1, from, about })
      journal.get = get
      return reads
    }
    assert.equal(readsOf(3, 0), about)
    assert.equal(readsOf(4, 2 ** 48), [])
  }))

test.run()
