// runs in CI
// time limit: 300 s
/**
 * Scenarios in which a pruned signer finds its files damaged while another signer is dead, so that
 * nothing is committed without it. `test/node/storage/damaged-files.test.ts` covers real files.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { Stage } from '../../../src/lib/node/replica/checkpoints/stages.js'
import { type NodeName, type Scenario, scenario } from '../../simulation/replicas/scenario.js'
import type { Variation } from '../../simulation/replicas/variation.js'
import { File, type Folder } from '../../simulation/replicas/virtual-files.js'

const [DEAD, VICTIM] = [3, 4]
const RETENTION: Partial<Variation> = { retentionSeconds: 4, checkpointWork: [1] }
const SETTINGS: Record<string, Partial<Variation>> = {
  retention: RETENTION,
  'retention and the guard': { ...RETENTION, deltaMs: 100 },
  '--snapshot-every': { retentionSeconds: 0, snapshotEvery: 2, checkpointWork: [1] },
}

/** Changes the hash in each row of a database whose key matches. */
function damageRows(s: Scenario, node: NodeName, name: string, keys: RegExp): void {
  const host = s.host(node)
  const { rows } = host.store.entries.get(name) as Folder
  const matching = [...rows].filter(([key]) => keys.test(key))
  assert.ok(matching.length > 0)
  host.isDamaged = true
  rows.write(new Map(matching.map(([key, row]) => [key, `${row[0] === '0' ? 1 : 0}${row.slice(1)}`])), true)
}

/** Damages the files of a kind, except empty ones. */
function damageAll(s: Scenario, node: NodeName, kind: string, how: Parameters<Scenario['damage']>[2]): void {
  for (const [name, item] of s.host(node).store.entries)
    if (name.replace(/-\d+$/, '') === kind && (how === 'delete' || (item instanceof File && item.size > 0)))
      s.damage(node, name, how)
}

async function pruneAndKill(s: Scenario): Promise<void> {
  await s.commitUntilPruned(0)
  await s.expect('a base', () => s.replica(VICTIM).store.first > 0)
  s.kill(DEAD)
  await s.commit(VICTIM)
}

async function expectService(s: Scenario): Promise<void> {
  await s.commit(0)
  await s.expectCaughtUp()
  await s.commit(VICTIM)
  await s.read(VICTIM)
  await s.expectCaughtUp()
}

for (const [name, settings] of Object.entries(SETTINGS))
  test(`${name}: each kind of file is damaged in turn, and only the records need an operator`, () =>
    scenario(settings, async (s) => {
      await pruneAndKill(s)
      const kinds = ['base', 'outlines', 'offsets', 'indexes', 'checkpoint', 'candidate', 'head']
      const damages = [
        ...kinds.flatMap((kind) => [
          () => damageAll(s, VICTIM, kind, 'flip a bit'),
          () => damageAll(s, VICTIM, kind, 'delete'),
        ]),
        () => damageRows(s, VICTIM, 'values', /^h/),
        () => damageRows(s, VICTIM, 'values', /vhot$/),
        () => s.damage(VICTIM, 'values', 'delete'),
        () => ['base', 'checkpoint'].map((kind) => damageAll(s, VICTIM, kind, 'truncate')),
        () => s.files(VICTIM).map((name) => name === 'records' || s.damage(VICTIM, name, 'delete')),
      ]
      const seen = new Set<string>()
      for (const damage of damages) {
        await s.stop(VICTIM)
        for (const name of s.files(VICTIM)) seen.add(name.replace(/-\d+$/, ''))
        damage()
        await s.start(VICTIM)
        await expectService(s)
      }
      await s.expectLog(VICTIM, /the snapshot replaces the damaged state/)
      const absent = kinds.filter((kind) => !seen.has(kind))
      assert.equal(absent, settings.retentionSeconds ? [] : ['candidate'])
      await s.stop(VICTIM)
      damageRows(s, VICTIM, 'records', /^\0/)
      damageAll(s, VICTIM, 'checkpoint', 'delete')
      await s.start(VICTIM)
      await s.expectLog(VICTIM, /FAILS.*must not vote/)
    }))

test('a running signer or peer that finds damage repairs it, and its process goes on', () =>
  scenario({ ...RETENTION, peers: 1 }, async (s) => {
    await pruneAndKill(s)
    await s.expect('the peer prunes', () => s.replica('peer 0').store.first > 0)
    for (const node of [VICTIM, 'peer 0'] as const) {
      // The restart empties the cache of values.
      await s.stop(node)
      await s.start(node)
      await s.expectCaughtUp()
      await s.advance(500)
      damageRows(s, node, 'values', /vhot$/)
      await expectService(s)
      await s.expectLog(node, /a part of the store is damaged/)
      await s.expectLog(node, /the snapshot replaces the damaged state/)
      await s.read(node)
    }
  }))

test('a signer that has not pruned rebuilds damaged values from its records, without the others', () =>
  scenario({}, async (s) => {
    await s.commit(0)
    await s.expectCaughtUp()
    const { machineDigest } = s.replica(VICTIM).executor
    await s.stop(0, 1, 2, 3, 4)
    damageRows(s, VICTIM, 'values', /^h/)
    await s.start(VICTIM)
    assert.is(s.replica(VICTIM).executor.machineDigest, machineDigest)
  }))

/** Leaves the victim with a batch of its own that no other signer has, and with damaged values. */
async function damageAfterVote(s: Scenario) {
  s.cutOff(VICTIM)
  s.submit(VICTIM)
  await s.expect('a vote', () => s.replica(VICTIM).journal.unexecutedBatches()[0]?.vote)
  await s.advance(200)
  const [known] = s.replica(VICTIM).journal.unexecutedBatches()
  s.kill(VICTIM)
  s.damage(VICTIM, 'values', 'delete')
  s.reconnect()
  return known ?? (assert.unreachable() as never)
}

test('a repair that loses power at any of its steps keeps the vote and the sequence number', () =>
  scenario({ ...RETENTION, retentionSeconds: 0, snapshotEvery: 2 }, async (s) => {
    await pruneAndKill(s)
    const host = s.host(VICTIM)
    let steps = 0
    for (let isRepaired = false; !isRepaired; steps += 2) {
      const { batch, vote } = await damageAfterVote(s)
      await s.start(VICTIM)
      let left = steps
      const crash = s.crashAt(
        VICTIM,
        () => {
          isRepaired = host.replica?.state === 'running'
          return isRepaired || (host.replica?.state !== 'state-sync' && left-- === 0)
        },
        { losesPower: steps % 4 === 0 },
      )
      await crash
      await s.start(VICTIM)
      await s.expectState(VICTIM, 'running')
      const { journal } = s.replica(VICTIM)
      assert.equal(journal.get(batch.id)?.vote ?? (journal.prunedBatchOf(batch.id) && vote), vote)
      assert.ok(journal.nextSequence(VICTIM) > batch.sequence)
      await s.commit(0)
      await s.expectCaughtUp()
    }
    assert.ok(steps > 20, `only ${steps} steps`)
  }))

for (const moment of ['send vote', 'record certificate', 'record closing', 'record epoch'])
  for (const [name, settings] of Object.entries(SETTINGS).slice(0, 2))
    test(`${name}: a signer that is damaged at “${moment}” goes on from there`, () =>
      scenario(settings, async (s) => {
        await pruneAndKill(s)
        for (let round = 0; round < 3; round++) {
          for (const to of [0, 1, VICTIM]) s.submit(to)
          await s.crashAt(VICTIM, moment, { losesPower: true })
          s.damage(VICTIM, 'values', 'delete')
          await s.start(VICTIM)
          await expectService(s)
        }
      }))

const SLOW_EXECUTION = { maxCommitDelayMs: 200, keylessReadShare: 0, hasDeceiver: false }
const STAGES: Stage['type'][] = [
  'idle',
  'awaiting-execution',
  'writing-checkpoint',
  'collecting',
  'awaiting-checkpoint',
  'writing-base',
]

test('a signer that loses power in any stage of its checkpointer keeps everything, and prunes again', () =>
  scenario({ ...RETENTION, retentionSeconds: 2, checkpointWork: [200], moves: SLOW_EXECUTION }, async (s) => {
    s.kill(DEAD)
    for (const stage of STAGES) {
      let hasCrashed = false
      const load = async () => {
        for (; !hasCrashed; await s.advance(150)) s.submit(0)
      }
      const loading = load()
      await s.crashAt(VICTIM, () => s.host(VICTIM).replica?.checkpoints.stage === stage, { losesPower: true })
      hasCrashed = true
      await loading
      await s.start(VICTIM)
      await s.commitUntilPruned(0)
      await s.expectCaughtUp()
    }
  }))

test.run()
