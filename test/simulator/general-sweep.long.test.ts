// runs in CI
// time limit: 400 s
/** A short general sweep. Add each seed that finds a bug to it. */
import { readFileSync } from 'node:fs'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { BUGS } from '../../scripts/fault-tests/bugs.js'
import { simulateGeneral } from '../../scripts/fault-tests/general/core-cluster.js'
import { type Moves, variationOf } from '../../scripts/fault-tests/general/variation.js'
import { runSweep } from '../../scripts/fault-tests/sweep-runner.js'
import { SWEEPS } from '../../scripts/fault-tests/sweeps.js'
import { bitmapOf } from '../../src/lib/base/bitmap.js'
import { present } from '../../src/lib/base/errors.js'
import { fakeEd25519 } from '../../src/lib/bls/fake-signatures.js'
import { emptyView } from '../../src/lib/core/model/arrival-view.js'
import { makeBatch } from '../../src/lib/core/model/transaction.js'
import { WriteAheadChecker } from '../../src/lib/simulator/persist-before-send-checker.js'
import type { RunOptions } from '../../src/lib/simulator/simulate.js'
import { freshSeed } from '../fresh-seed.js'

/** The seeds below have found their bugs without these moves. */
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

test('the messages that bypass a late signer do not make a run stuck', async () => {
  const sweep = SWEEPS['crashes']
  assert.ok(sweep)
  assert.equal((await runSweep(sweep, { first: 250_978_405, seeds: 1, priority: 'epoch' })).failures, [])
})

test('an epoch that a Byzantine signer gets by claiming a loss is no violation', async () => {
  assert.is((await sweepOneThird(3_541_906_971)).verdicts.ok, 1)
})

test('a client that keeps drawing a silent Byzantine signer does not make a run stuck', async () => {
  assert.is((await sweepOneThird(3_422_972_454)).verdicts.ok, 1)
})

test('a run that ends just after a change of epoch waits for a verified log', async () => {
  const options = { first: 4_501_382_374, seeds: 1, priority: 'epoch' } as const
  assert.is((await runSweep(present(SWEEPS['general'], 'the sweep'), options)).verdicts.ok, 1)
})

test('a run that executes nothing names the reason', async () => {
  const { reasons } = await sweepOneThird(3_307_385_884)
  assert.is(reasons['the quorum needs a signer that has lost its records'], 1)
})

test('a value omits a blocker whose fast certificate was replaced by one that lists the batch', () => {
  assert.equal(run(6_030_086).violations, [])
})

test('an outdated accept does not block a batch that one signer has executed', async () => {
  const options = { first: 3_374_605_647, seeds: 1, priority: 'epoch' } as const
  assert.is((await runSweep(present(SWEEPS['general'], 'the sweep'), options)).verdicts.ok, 1)
})

test('a restarted signer gets the batch of a NOTICE in time', () => {
  assert.equal(run(700_464).violations, [])
})

test('a signer rolls back a batch without keys that the epoch was closed without', () => {
  assert.equal(run(50).violations, [])
})

test('a restarted signer gives up a replaced value that gives the same order', () => {
  assert.equal(run(700_211).violations, [])
})

test('an objection to a certificate whose votes cannot be counted yet is read at once', () => {
  assert.equal(run(930_199).violations, [])
})

test('restarted signers accept a fence that the others have executed', () => {
  assert.equal(run(282).violations, [])
})

test('a signer that has executed a batch without voting on it joins the ballot that the others need', () => {
  assert.equal(run(654_296_052).violations, [])
})

test('the arrivals of an evicted signer count towards fairness', () => {
  assert.equal(run(654_297_037).violations, [])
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

test('two abstentions of a signer on one key do not contradict each other', () => {
  assert.equal(run(107_888_349).violations, [])
})

test('a peer may suspect an evicted signer, which no NOTICE warns of a replaced certificate', () => {
  assert.equal(run(107_888_563).violations, [])
})

test('an evicted signer that has missed the last reports does not keep a client waiting', () => {
  assert.equal(run(602_916_455).violations, [])
})

test('restarted signers help with a contested batch whose ballot is two above their own', () => {
  assert.equal(run(740_803_330).violations, [])
})

test('a signer votes on a batch that it has executed without a vote, archived and rolled back', () => {
  assert.equal(run(750_263_957).violations, [])
})

test('a new signer gets past a signer that offers the same batches again and again', () => {
  assert.equal(run(948_464_451).violations, [])
})

test('a new signer asks again for attestations that it has missed', () => {
  assert.equal(run(38_130_123).violations, [])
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
