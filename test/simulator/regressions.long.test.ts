// time limit: 600 s
// runs in CI
/**
 * Runs that once failed, each with its cause. They are added from the output of sweeps and swarms,
 * and never removed. Short waits are off, because early ballots could hide these causes.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { DEFAULT_SCENARIO, replayCommand, type Scenario } from '../../src/lib/simulator/scenario.js'
import { simulate } from '../../src/lib/simulator/simulate.js'

const REGRESSIONS: [wrong: string, scenario: Partial<Scenario>][] = [
  [
    'orders inside backings inside orders grew until they could not be encoded',
    {
      seed: 2862,
      windowMs: 30,
      contention: 1,
      hotKeys: 1,
      invalid: 0.2,
      delay: 'lognormal:8:1',
      loss: 0.15,
      crashes: 1,
      restarts: 1,
      bytes: true,
    },
  ],
  [
    'the same',
    { seed: 79, windowMs: 30, hotKeys: 1, delay: 'lognormal:8:1', loss: 0.05, crashes: 1, restarts: 1, bytes: true },
  ],
  [
    'with as many laggards as f_s nobody could start a ballot for a batch that was final at all others',
    // n = 7, so f_s = 3. Three signers had finalized the batch, three had not, and one was down
    // permanently.
    {
      seed: 325,
      txs: 6,
      contention: 1,
      hotKeys: 3,
      windowMs: 100,
      loss: 0.05,
      reorder: true,
      crashes: 1,
      restarts: 3,
      deltaMs: 60,
    },
  ],
  [
    'coordinators waited for a history that a liar claimed and nobody had, ballot after ballot',
    {
      seed: 500037,
      windowMs: 10,
      contention: 1,
      hotKeys: 1,
      delay: 'exp:30',
      disk: '0',
      partitions: 2,
      liars: 1,
      lie: 'collude',
      limitMs: 30_000,
    },
  ],
  [
    'roots waited for such a history too, so that every batch went into recovery',
    { seed: 700127, windowMs: 0, contention: 1, hotKeys: 1, deltaMs: 50, liars: 1, lie: 'collude', limitMs: 10_000 },
  ],
  [
    'a two-faced root made a signer send its share of one value under the name of another',
    { seed: 804196906, n: 10, windowMs: 30, delay: 'exp:30', disk: '0-4', crashes: 1, restarts: 1, liars: 1 },
  ],
  [
    'signers that came back together waited for one another before they signed',
    {
      seed: 23,
      windowMs: 1000,
      hotKeys: 1,
      delay: '5',
      disk: '0-4',
      crashes: 1,
      restarts: 2,
      pauseMs: 16,
      deltaMs: 50,
      lie: 'collude',
      limitMs: 60_000,
    },
  ],
  [
    'the limit on messages did not count what all ask at the start under the guard',
    { seed: 13, windowMs: 0, contention: 1, delay: '2-20', crashes: 1, pauseMs: 16, deltaMs: 50, lie: 'collude' },
  ],
  [
    'a tick behind a step that takes time was due again at once, without end',
    {
      seed: 5,
      txs: 400,
      windowMs: 400,
      contention: 0.9,
      hotKeys: 4,
      delay: '2-8',
      verifyMs: 1.2,
      signMs: 0.4,
    },
  ],
  [
    'a transaction kept the id that a liar had worked out for another cluster',
    {
      seed: 82,
      windowMs: 0,
      contention: 1,
      hotKeys: 3,
      delay: '5',
      disk: '0-4',
      restarts: 3,
      cuts: 1,
      partitions: 2,
      jumps: 3,
      tolerance: '3/5',
      liars: 1,
    },
  ],
  [
    'the checker took a batch of an earlier epoch for a blocker, because a liar named it',
    { seed: 14, n: 7, txs: 10, windowMs: 150, contention: 0.8, deltaMs: 50, liars: 1, evicts: 2 },
  ],
  [
    'a liar spoke of a batch of an earlier epoch, and one honest signer executed it',
    {
      seed: 20,
      n: 4,
      txs: 10,
      windowMs: 150,
      contention: 0.8,
      hotKeys: 2,
      deltaMs: 50,
      liars: 1,
      restarts: 1,
      evicts: 1,
    },
  ],
  [
    'a signer went on to the next epoch while others that knew the change as final could not execute it without it',
    {
      ...{ seed: 2075, n: 3, txs: 12, windowMs: 150, contention: 0.9, hotKeys: 1, deltaMs: 50, evicts: 1 },
      ...{ loss: 0.1, duplicate: 0.05, reorder: true, restarts: 1 },
    },
  ],
  [
    'signers refused for ever what they needed to read a certificate, because of that certificate',
    {
      ...{ seed: 3000184, windowMs: 30, contention: 0.5, delay: '5', disk: 'exp:3', deltaMs: 50 },
      ...{ n: 5, loss: 0.15, crashes: 1, partitions: 1, jumps: 2 },
    },
  ],
  [
    'a signer put a batch whose records were about to be pruned into its archive, and found nothing there later',
    {
      seed: 345,
      n: 5,
      txs: 90,
      windowMs: 60_000,
      contention: 0.6,
      hotKeys: 3,
      deltaMs: 50,
      liars: 1,
      snapshotEvery: 3,
    },
  ],
  [
    'a signer that had lost its records could not help to finish what it had executed, for it knew no vote of its own on it',
    {
      ...{ seed: 1137, n: 4, txs: 4, windowMs: 30, contention: 1, hotKeys: 1, delay: 'exp:8', deltaMs: 50 },
      ...{ duplicate: 0.1, restarts: 4, losses: 1, slow: 1, jumps: 1 },
    },
  ],
  [
    'PREPARE was lost on a link that nobody saw fail, and those who asked for its ballot again were not heard',
    {
      ...{ seed: 14117, n: 4, txs: 4, windowMs: 10, contention: 1, hotKeys: 3, invalid: 0.2, delay: 'lognormal:8:1' },
      ...{ reorder: true, restarts: 1, losses: 1, partitions: 2, jumps: 3, deltaMs: 50 },
    },
  ],
  [
    'ballots of a batch were refused one after the other, while nobody hurried the batch that left it out',
    {
      ...{ seed: 800147, n: 8, txs: 8, windowMs: 30, contention: 0.9, hotKeys: 1, delay: 'exp:30' },
      ...{ loss: 0.3, restarts: 1, losses: 1, jumps: 2 },
    },
  ],
  [
    'those who had a batch final had wanted its ballot while the network was parted, and did not say it again',
    {
      ...{ seed: 800409, n: 6, txs: 8, windowMs: 0, delay: 'exp:8', disk: '0' },
      ...{ losses: 1, partitions: 2, deltaMs: 50 },
    },
  ],
]

for (const [wrong, change] of REGRESSIONS) {
  // A run without a reconfiguration version was found when there was only version 1.
  const scenario: Scenario = { ...DEFAULT_SCENARIO, reconfigurationVersion: '1', ...change }
  test(`${wrong}: ${replayCommand(scenario)}`, () => {
    const { verdict, violations } = simulate(scenario, { countBytes: false, rules: { shortWaits: false } })
    assert.is(verdict, 'ok', JSON.stringify(violations))
  })
}

test('the limit of messages allows for what signers resend after two partitions', () => {
  const scenario: Scenario = {
    ...DEFAULT_SCENARIO,
    ...{ seed: 3029243410, n: 5, txs: 6, windowMs: 20, contention: 1, delay: 'exp:30', duplicate: 0.1 },
    ...{ slow: 2, partitions: 2, timeBoundMs: 300, order: 'fair', priority: 'epoch', deltaMs: 50 },
  }
  assert.equal(simulate(scenario, { countBytes: false }).violations, [])
})

test.run()
