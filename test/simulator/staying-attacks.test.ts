// runs in CI
// time limit: 240 s
/**
 * Runs of the sweep `staying`, and controls that show that its deadlines can fail. A run without a
 * control only exercises an attack of the sweep, and does not show that any one rule is needed.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { ExecutedBatch } from '../../src/lib/protocol/core/events-and-effects.js'
import { SubtreeRequests } from '../../src/lib/protocol/core/round/subtree-requests.js'
import { RootShares } from '../../src/lib/protocol/core/shares/root-shares.js'
import { WaitingPages } from '../../src/lib/protocol/core/sync/waiting-pages.js'
import { longTest } from '../long-run.js'
import type { Cluster } from '../simulation/core/cluster.js'
import type { StayingPlan } from '../simulation/core/staying-course.js'
import { FLOOR, ThroughputFloor } from '../simulation/core/throughput-floor.js'
import { runSweep, type SweepOptions } from '../simulation/sweep-runner.js'
import { stayingSweep } from '../simulation/sweeps.js'

/** The seed chooses only what the settings leave open, such as the trees and the attackers' places. */
type Run = StayingPlan & { seed: number }

const FOUR = { n: 4, hopMs: 45, distanceMs: 0 }
const MEASURED = { ...FOUR, isMeasured: true }
const SEVEN_SLOW = { ...MEASURED, n: 7, hasMutations: true, hasStock: true, slowStepMs: 600 }
const UNKNOWN_ATTACK: Run = { ...FOUR, seed: 10_000_000_014, jammedType: 'order' }
const FENCE: Run = { ...FOUR, seed: 10_000_000_029, hasStock: true, hasFence: true, hasPacer: true, orderAfterMs: 1849 }
const COSTLY_BATCHES: Run = { ...MEASURED, seed: 10_000_000_001, hasStock: true, isCostly: true }
const SLOW_ROOT_SIGNER: Run = { ...MEASURED, seed: 10_000_000_040, slowStepMs: 1000 }
const MUTATING_ATTACKERS: Run = { ...SEVEN_SLOW, seed: 15_300_000_304, isCostly: true }
const FALSE_LOGS: Run = { ...MEASURED, seed: 16_000_000_025, hiding: 'false logs' }
const WITHHELD_CERTIFICATES: Run = { ...MEASURED, seed: 16_000_000_043, hiding: 'withheld certificates' }
const JUNK: Run = { ...MEASURED, seed: 10_000_000_002, junkEveryMs: 50, payloadBytes: 250_000 }
const EARLY_AGGREGATES: Run = {
  ...{ ...MEASURED, seed: 10_000_000_001 },
  earlyAggregates: {
    aggregates: ['fast certificate'],
    audiences: ['all'],
    delaysInHops: [2.5],
    responses: 'empty responses',
  },
}
/**
 * These runs have flat trees and no mutations, and must keep more than the guarantees promise. The
 * floors of the runs that have a control lie above what remains without the defence.
 */
const HIGHER_FLOORS = new Map([
  [COSTLY_BATCHES, 0.2],
  [SLOW_ROOT_SIGNER, 0.3],
  [FALSE_LOGS, 0.5],
])

async function run(settings: Run, options: Partial<SweepOptions> = {}) {
  const { share } = FLOOR
  FLOOR.share = HIGHER_FLOORS.get(settings) ?? share
  try {
    return await runSweep(
      stayingSweep(() => settings),
      { first: settings.seed, seeds: 1, priority: 'epoch', ...options },
    )
  } finally {
    FLOOR.share = share
  }
}

for (const [settings, attack] of [
  [UNKNOWN_ATTACK, 'an unknown attack'],
  [COSTLY_BATCHES, 'private and costly batches'],
  [SLOW_ROOT_SIGNER, 'a root signer that sends each step late'],
  [FALSE_LOGS, 'false logs'],
  [JUNK, 'junk beside large batches'],
  [EARLY_AGGREGATES, 'certificates that a voter completes'],
  [FENCE, 'a fence, until the operators ignore its author'],
] as const)
  test(`a write and the attacker’s replacement finish despite ${attack}`, async () => {
    const { failures, verdicts } = await run(settings)
    assert.equal([failures, verdicts.ok], [[], 1])
  })

for (const [settings, attack] of [
  [WITHHELD_CERTIFICATES, 'certificates that are withheld from one signer'],
  [{ ...WITHHELD_CERTIFICATES, seed: 16_000_000_045 }, 'withheld certificates that keep a signer behind'],
  [{ ...SEVEN_SLOW, seed: 14_000_000_393 }, 'two slow root signers that also mutate messages'],
] as const)
  longTest(`the floor holds despite ${attack}`, async () => {
    const { failures, verdicts } = await run(settings)
    assert.equal([failures, verdicts.ok], [[], 1])
  })

test('the unknown attack succeeds without the backstop', async () => {
  const { failures } = await run(UNKNOWN_ATTACK, { without: 'backstop' })
  assert.match(String(failures[0]?.violations), '150 s during the attack')
})

async function violationsWithoutShares(settings: Run): Promise<string> {
  const { hasRoomFor, isInDebt } = RootShares.prototype
  Object.assign(RootShares.prototype, { hasRoomFor: () => true, isInDebt: () => false })
  try {
    return String((await run(settings)).failures[0]?.violations)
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

test('false logs break the floor if a signer fetches nothing beside a scan', async () => {
  const { fetchOverdue } = WaitingPages.prototype
  WaitingPages.prototype.fetchOverdue = () => {}
  try {
    assert.match(String((await run(FALSE_LOGS)).failures[0]?.violations), /the attackers leave [\d.]+ % of/)
  } finally {
    WaitingPages.prototype.fetchOverdue = fetchOverdue
  }
})

test('a root signer is blamed if it passes on only the certificates that it has assembled', async () => {
  const { forwardCertificate } = SubtreeRequests.prototype
  SubtreeRequests.prototype.forwardCertificate = function (round, signers) {
    if (round.self !== round.tree.root || round.passed?.isOwn) forwardCertificate.call(this, round, signers)
  }
  try {
    assert.match(String((await run(EARLY_AGGREGATES)).failures[0]?.violations), /blames the honest signer \d: no cert/)
  } finally {
    SubtreeRequests.prototype.forwardCertificate = forwardCertificate
  }
})

test('a write counts only once its own signer and a majority without the attackers have executed it', () => {
  let writes = 0
  const cluster = {
    ...{ observers: new Set(), byzantine: new Set([3]), manifest: { n: 4 } },
    timeline: { after: (_: number, work: () => void) => work() },
    submit: () => `write ${++writes}`,
  }
  const floor = new ThroughputFloor(cluster as unknown as Cluster, 0)
  floor.check().next()
  const executeAt = (...hosts: number[]) => {
    const executed = { batch: { txIds: [`write ${writes}`] }, value: {} } as unknown as ExecutedBatch
    for (const host of hosts) floor.onExecuted(host, executed)
    return writes
  }
  assert.equal([executeAt(0, 1, 1, 3), executeAt(2), executeAt(1, 2, 3), executeAt(0)], [1, 2, 2, 3])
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
