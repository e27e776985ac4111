// runs in CI
// time limit: 400 s
/** A short general sweep, and controls that show that it can fail. */
import { readFileSync } from 'node:fs'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { bitmapOf } from '../../src/lib/base/bitmap.js'
import { fakeEd25519 } from '../../src/lib/base/bls/fake-signatures.js'
import { emptyView } from '../../src/lib/protocol/model/arrival-view.js'
import { makeBatch } from '../../src/lib/protocol/model/transaction.js'
import { WriteAheadChecker } from '../../src/lib/simulator/persist-before-send-checker.js'
import { USER_SCENARIO } from '../../src/lib/simulator/scenario.js'
import type { RunOptions } from '../../src/lib/simulator/simulate.js'
import { freshSeed } from '../fresh-seed.js'
import { BUGS } from '../simulation/bugs.js'
import { simulateGeneral } from '../simulation/core/core-cluster.js'
import { type Variation, variationOf } from '../simulation/core/variation.js'

/** Leaves only the contests and the plain faults in a run. */
const NO_MOVES = { hasMutations: false, cutShare: 0, hasFollowers: false, checksStores: false }

/** One of four signers is Byzantine and stops, and another one loses its store. */
const LOST_STORE: Variation = {
  scenario: {
    ...USER_SCENARIO,
    ...{ seed: 3_307_385_884, n: 4, tolerance: '1/3', liars: 1, lie: 'mislead-peers', replaces: 2, txs: 0 },
    ...{ delay: '1', disk: '0', timeBoundMs: 10_000, topology: 'star' },
  },
  timing: { hopTimeoutMs: 400, recoveryTimeoutMs: 2000, reachBackMs: 20, syncIntervalMs: 3000 },
  limits: { idsPerPage: 4, halvesPerAnswer: 1, backingBytes: 0, promisesBytes: 8000 },
  thresholds: { batchesPerDigestUpdate: 1, earlierStates: 1, cachedHeights: 40 },
  ...{ isSynchronous: false, isLive: false, maxDown: 1, dead: 0, faultsMs: 1000, step: undefined, hasIndexes: false },
  ...{ transactions: 2, crashes: 0, partitions: 0, contests: 0, hasEndlessChain: false, hasReplays: false },
  moves: { ...NO_MOVES, hasMutations: true, hasFollowers: true },
  focus: {
    ...{ tangles: 1, maxTangled: 5, isPaced: false, renewalShare: 0, losesStore: true, attackersStop: true },
    attackedTypes: ['promise', 'blockers', 'order', 'refuse', 'justifications'],
  },
}

/** These are broad runs: they have no focus, and no attacker that plays with time or prepares. */
const runWithMoves = (seed: number, options?: RunOptions) =>
  simulateGeneral(variationOf(seed), { countBytes: false, ...options })
const run = (seed: number, options?: RunOptions) =>
  simulateGeneral({ ...variationOf(seed), moves: NO_MOVES }, { countBytes: false, ...options })
const seeds = (count: number, first = 1) => Array.from({ length: count }, (_, i) => first + i)

test('no run is unsafe or stuck', () => {
  for (const seed of seeds(8, freshSeed())) assert.equal(runWithMoves(seed).violations, [], `seed ${seed}`)
})

test('a run that executes nothing names the reason', () => {
  const { verdict, unknown } = simulateGeneral(LOST_STORE, { countBytes: false })
  assert.equal([verdict, unknown], ['unknown', ['the quorum needs a signer that has lost its records']])
})

test('a forwarded ORDER that falsely claims the forwarder’s vote is not taken for that vote', () => {
  const [clusterId, signature] = ['c'.repeat(64), new Uint8Array(96)]
  const body = { epoch: 0, initiator: 0, sequence: 0, time: 0, transactions: [] }
  const batch = makeBatch(fakeEd25519, clusterId, new Uint8Array(32).fill(1), body)
  const votes = { entries: [{ view: emptyView(), signers: bitmapOf(5, [0, 1]) }], signature }
  const value = { base: new Map(), predecessors: [], tallies: null }
  const order = { epoch: 0, batchId: batch.id, ballot: 0, value, proof: { type: 'votes', votes } as const, signature }
  const checker = new WriteAheadChecker(clusterId)
  checker.onDurable({ type: 'batch', batch })
  const countEarly = (signerIndex: number) =>
    checker.findUndurableStatements({ type: 'order', order }, { epoch: 0, signerIndex }, 5).length
  assert.equal([countEarly(0), countEarly(1)], [1, 0])
})

test('a seed gives the same run again', () => {
  const [one, other] = [0, 1].map(() => {
    const steps: string[] = []
    runWithMoves(11, { trace: ({ at, signer, what }) => steps.push(`${at} ${signer} ${what}`) })
    return steps.join()
  })
  assert.ok(one && one === other)
})

test('the contests break a guard that does not wait', () => {
  const contested = seeds(40).filter((seed) => !variationOf(seed).isLive)
  assert.ok(contested.some((seed) => run(seed, { rules: { noticeWait: false } }).verdict === 'unsafe'))
})

test('a rollback does not hide the fork of a signer that was never faulty', () => {
  const contested = seeds(200).filter((seed) => !variationOf(seed).isLive)
  const failureOf = (seed: number) => runWithMoves(seed, { rules: { noHigherNotice: false } }).violations[0]?.text
  assert.ok(contested.some((seed) => failureOf(seed)?.includes('never faulty')))
})

test('every listed bug can still be planted', () => {
  for (const [name, file, right] of BUGS) assert.ok(readFileSync(`src/lib/${file}`, 'utf8').includes(right), name)
})

test.run()
