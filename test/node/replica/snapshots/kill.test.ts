// runs in CI
/** A signer that crashes while it installs a snapshot has either its old state or the new one. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { type Scenario, scenario } from '../../../simulation/replicas/scenario.js'

const AWAY = 4
/** The steps that must occur, in order, each with the state that a kill after it leaves. */
const STEPS = {
  'created incoming/values': 'old',
  'renamed incoming/values': 'old',
  'created outlines-N': 'old',
  'created base.new': 'old',
  'renamed base.new': 'new',
  'deleted values': 'new',
  'renamed incoming-N': 'new',
}

const stepOf = (moment: string) => moment.replace('store/', '').replace(/-[0-9a-f]+/, '-N')
const isIncoming = (name: string) => name.startsWith('incoming')

/** Crashes the signer once at each step. Returns the state that each crash leaves, in order. */
async function crashAtEachStep(s: Scenario, losesPower: boolean): Promise<Map<string, string>> {
  await s.commitUntilPruned(AWAY)
  const old = s.replica(AWAY).executor.machineDigest
  await s.stop(AWAY)
  await s.commit(0, ['missed'])
  await s.commitUntilPruned(0)
  const states = { [old]: 'old', [s.replica(0).executor.machineDigest]: 'new' }
  const found = new Map<string, string>()
  const isNewStep = (step: string) =>
    /^(created|renamed|deleted) (base|checkpoint$|incoming|outlines|values)/.test(step) &&
    !found.has(step) &&
    (s.files(AWAY).some(isIncoming) || step.includes('incoming'))
  while (!found.has('renamed incoming-N')) {
    const crash = s.crashAt(AWAY, (moment) => isNewStep(stepOf(moment)), { losesPower })
    await s.start(AWAY)
    const step = stepOf(await crash)
    const { digest, lost } = await s
      .host(AWAY)
      .inspectCopy(({ executor, role }) => ({ digest: executor.machineDigest, lost: role.stateLoss.lost }))
    assert.is(lost, undefined, step)
    const state = states[digest]
    assert.ok(state, `${step}: the state is neither the old nor the new one`)
    found.set(step, state)
  }
  return found
}

async function expectRecovery(s: Scenario): Promise<void> {
  await s.start(AWAY)
  await s.expectCaughtUp()
  // The quorum now needs the signer's vote.
  s.kill(0)
  await s.commit(AWAY)
  for (const key of ['hot', 'missed']) await s.read(AWAY, key)
  assert.not(s.files(AWAY).some(isIncoming))
}

test('a kill at each step of installing a snapshot loses nothing', () =>
  scenario({ retentionSeconds: 2 }, async (s) => {
    const found = await crashAtEachStep(s, false)
    assert.equal(
      [...found].filter(([step]) => step in STEPS),
      Object.entries(STEPS),
    )
    await expectRecovery(s)
  }))

test('a power loss at each step of installing a snapshot loses nothing', () =>
  scenario({ retentionSeconds: 2 }, async (s) => {
    await crashAtEachStep(s, true)
    await expectRecovery(s)
  }))

test.run()
