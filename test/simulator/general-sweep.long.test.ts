// runs in CI
// time limit: 400 s
/** A short general sweep, and controls that show that it can fail. */
import { readFileSync } from 'node:fs'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { bitmapOf } from '../../src/lib/base/bitmap.js'
import { present } from '../../src/lib/base/errors.js'
import { fakeEd25519 } from '../../src/lib/bls/fake-signatures.js'
import { emptyView } from '../../src/lib/core/model/arrival-view.js'
import { makeBatch } from '../../src/lib/core/model/transaction.js'
import { WriteAheadChecker } from '../../src/lib/simulator/persist-before-send-checker.js'
import type { RunOptions } from '../../src/lib/simulator/simulate.js'
import { freshSeed } from '../fresh-seed.js'
import { BUGS } from '../simulation/bugs.js'
import { simulateGeneral } from '../simulation/core/core-cluster.js'
import { type Moves, variationOf } from '../simulation/core/variation.js'
import { runSweep } from '../simulation/sweep-runner.js'
import { SWEEPS } from '../simulation/sweeps.js'

/** Leaves only the contests and the plain faults in a run. */
const NO_MOVES = { hasMutations: false, cutShare: 0, hasFollowers: false, checksStores: false }

const runWithMoves = (seed: number, options?: RunOptions, moves?: Moves) =>
  simulateGeneral(variationOf(seed).scenario, { countBytes: false, ...options }, moves)
const run = (seed: number, options?: RunOptions) => runWithMoves(seed, options, NO_MOVES)
const seeds = (count: number, first = 1) => Array.from({ length: count }, (_, i) => first + i)
const sweepOneThird = (first: number) =>
  runSweep(present(SWEEPS['general'], 'the sweep'), { first, seeds: 1, priority: 'epoch', isOneThird: true })

test('no run is unsafe or stuck', () => {
  for (const { violations, command } of seeds(8, freshSeed()).map((seed) => runWithMoves(seed)))
    assert.equal(violations, [], command)
})

test('a run that executes nothing names the reason', async () => {
  const { reasons } = await sweepOneThird(3_307_385_884)
  assert.is(reasons['the quorum needs a signer that has lost its records'], 1)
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
