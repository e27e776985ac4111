/**
 * Scenarios for the short and the long test of signers that lose their disks while the others
 * prune. These signers start from snapshots and rejoin.
 */
import * as assert from 'uvu/assert'
import type { Rules } from '../../src/lib/protocol/core/rules-that-tests-can-disable.js'
import { DEFAULT_SCENARIO, type Scenario } from '../../src/lib/simulator/scenario.js'
import type { RunOptions } from '../../src/lib/simulator/set-up-simulation.js'
import { type RunResult, simulate } from '../../src/lib/simulator/simulate.js'

const LOSING: Scenario = {
  ...DEFAULT_SCENARIO,
  n: 5,
  txs: 50,
  windowMs: 20_000,
  contention: 0.8,
  hotKeys: 2,
  losses: 1,
}

/** With Byzantine signers, the signer without a disk counts as one more faulty signer. */
export const KINDS: readonly [name: string, more: Partial<Scenario>][] = [
  ['a lost disk', {}],
  ['a lost disk, crashes and lost messages', { restarts: 2, loss: 0.05 }],
  ['a lost disk, under the guard', { deltaMs: 50, delay: '1-20' }],
  ['a lost disk and a liar', { n: 8, liars: 1 }],
  ['a lost disk after a renewal, and a liar', { n: 8, liars: 1, renews: 1, windowMs: 40_000 }],
  ['lost disks and liars under the guard', { n: 7, deltaMs: 50, delay: '1-20', losses: 1, liars: 2 }],
]

/** The settings that differ from those of every run. */
export type Variant = Partial<Scenario> & Pick<RunOptions, 'acceptsForkRisk'>

export function run(
  seed: number,
  { acceptsForkRisk = false, ...more }: Variant,
  rules: Partial<Rules> = {},
): RunResult {
  return simulate(
    { ...LOSING, seed, snapshotEvery: 1 + (seed % 5), ...more },
    { countBytes: false, rules, acceptsForkRisk },
  )
}

/**
 * Runs one scenario and returns whether a signer started from a snapshot. Fails if a checker
 * reports a violation.
 */
export function begins(seed: number, more: Variant, rules: Partial<Rules> = {}): boolean {
  const { violations, faults, command } = run(seed, more, rules)
  assert.equal(violations, [], command)
  return faults.some((fault) => fault.includes('begins from a snapshot'))
}
