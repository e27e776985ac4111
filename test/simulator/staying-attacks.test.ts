// runs in CI
// time limit: 240 s
/** Runs of the sweep `staying`, and controls that show that its deadlines can fail. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { ThroughputFloor } from '../../scripts/fault-tests/general/throughput-floor.js'
import { runSweep, type SweepOptions } from '../../scripts/fault-tests/sweep-runner.js'
import { SWEEPS } from '../../scripts/fault-tests/sweeps.js'
import { present } from '../../src/lib/base/errors.js'
import { RootShares } from '../../src/lib/core/shares/root-shares.js'
import { longTest } from '../long-run.js'

const UNKNOWN_ATTACK = 10_000_000_014
const COSTLY_BATCHES = 10_000_000_001
const SLOW_ROOT_SIGNER = 10_000_000_040
const MUTATING_ATTACKERS = 15_300_000_304

function run(first: number, options: Partial<SweepOptions> = {}) {
  return runSweep(present(SWEEPS['staying'], 'the sweep'), { first, seeds: 1, priority: 'epoch', ...options })
}

for (const [seed, attack] of [
  [UNKNOWN_ATTACK, 'an unknown attack'],
  [COSTLY_BATCHES, 'private and costly batches'],
  [SLOW_ROOT_SIGNER, 'a root signer that sends each step late'],
  [15_106_039_842, 'a slow root signer in a deep tree, whose seed would also lower the shares'],
  [11_244_124_225, 'a stock of batches whose recoveries all fall to one honest coordinator'],
  [10_000_000_029, 'a fence, until the operators ignore its author'],
] as const)
  test(`a write and the attacker’s replacement finish despite ${attack}`, async () => {
    const { failures, verdicts } = await run(seed)
    assert.equal([failures, verdicts.ok], [[], 1])
  })

for (const [seed, attack] of [
  [11_244_124_378, 'a coordinator that takes on the debt of its accomplice'],
  [12_928_042_706, 'an honest coordinator that is made to wait for a justification'],
  [13_948_780_695, 'full batches of two debtors'],
  [14_000_000_393, 'two attackers about whose debts the signers disagree'],
] as const)
  longTest(`the floor holds despite ${attack}`, async () => {
    const { failures, verdicts } = await run(seed)
    assert.equal([failures, verdicts.ok], [[], 1])
  })

test('the unknown attack succeeds without the backstop', async () => {
  const { failures } = await run(UNKNOWN_ATTACK, { without: 'backstop' })
  assert.match(String(failures[0]?.violations), '150 s during the attack')
})

async function violationsWithoutShares(seed: number): Promise<string> {
  const { hasRoomFor, isInDebt } = RootShares.prototype
  Object.assign(RootShares.prototype, { hasRoomFor: () => true, isInDebt: () => false })
  try {
    return String((await run(seed)).failures[0]?.violations)
  } finally {
    Object.assign(RootShares.prototype, { hasRoomFor, isInDebt })
  }
}

test('costly batches pile up without the shares', async () => {
  assert.match(await violationsWithoutShares(COSTLY_BATCHES), 'costly transactions of one root signer')
})

test('a cluster that merely stays alive under a slow root signer fails the floor', async () => {
  assert.match(await violationsWithoutShares(SLOW_ROOT_SIGNER), /the attackers leave [\d.]+ % of the throughput/)
})

test('mutating attackers do not lower the healthy throughput, from which the floor follows', async () => {
  const { check } = ThroughputFloor.prototype
  // Ending the run here saves most of its time.
  ThroughputFloor.prototype.check = () => {
    throw new Error('the healthy throughput has been accepted')
  }
  try {
    assert.match(String((await run(MUTATING_ATTACKERS)).failures[0]?.violations[0]), 'has been accepted')
  } finally {
    ThroughputFloor.prototype.check = check
  }
})

test.run()
