// runs in CI
// time limit: 240 s
/**
 * What the shares leave of the clients' throughput: at least a fifth under attack, and all of it
 * soon after an honest cluster's trouble has ended (protocol/shares.md).
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../../../src/lib/base/errors.js'
import { THRESHOLDS } from '../../../../src/lib/protocol/model/thresholds.js'
import { longTest } from '../../../long-run.js'
import { LoadedCluster, type LoadedClusterOptions } from '../loaded-cluster.js'
import { type Attack, attack } from './slow-roots.js'

const FLOOR = 0.2
const real = { ...THRESHOLDS }
test.after.each(() => void Object.assign(THRESHOLDS, real))

/** Starts eight clients of signer 0, and measures them in the healthy cluster. */
function loaded(options: LoadedClusterOptions = {}) {
  const load = new LoadedCluster({ hopMs: 50, ...options })
  const stop = load.addClients(0, 8)
  load.run(500)
  const healthy = load.run(2000)
  return { load, stop, partLeftIn: (ms: number) => load.run(ms) / healthy }
}

function underAttack(options: LoadedClusterOptions, plan: Attack, ms = 16_000) {
  const { load, partLeftIn } = loaded({ attackers: 1, ...options })
  attack(load, plan)
  // The first long hold-up is forgiven.
  load.run(plan.costMs ? 30_000 : 10_000)
  return { load, left: partLeftIn(ms) }
}

const LATE_STEPS = { stepMs: 1200, size: 512 }
const COSTLY_BURSTS = { size: 10, costMs: 100 }
const TWO_OF_SEVEN = { n: 7, attackers: 2 }

function checkFloor(options: LoadedClusterOptions, plan: Attack, ms?: number): void {
  const { load, left } = underAttack(options, plan, ms)
  assert.ok(left >= FLOOR, `${Math.round(100 * left)} % of the throughput remains`)
  const holdUpOf = (root: number) => load.usageOf(root, 2).holdUpMs ?? 0
  for (const attacker of load.attackers) assert.ok(holdUpOf(attacker) > holdUpOf(0))
}

test('a root signer that sends each step just before the timers leaves a fifth', () => checkFloor({}, LATE_STEPS))

test('without the shares, it does not', () => {
  const { left } = underAttack({ hasShares: false }, LATE_STEPS, 10_000)
  assert.ok(left < FLOOR, `${Math.round(100 * left)} % of the throughput remains`)
})

test('nor does it escape by being punctual towards one signer', () => checkFloor({}, { ...LATE_STEPS, favourite: 1 }))

test('costly bursts between cheap batches leave a fifth', () => checkFloor({}, COSTLY_BURSTS, 40_000))

test('two slow root signers of seven leave a fifth', () => checkFloor(TWO_OF_SEVEN, { stepMs: 600 }))

longTest('every delay of the steps and of the votes leaves a fifth', () => {
  for (const options of [{ hopMs: 5 }, { hopMs: 20 }, { hopMs: 20, distanceMs: 40 }, { hopMs: 20, ...TWO_OF_SEVEN }])
    for (const hops of [1, 2, 3, 4, 6, 12])
      for (const voteMs of [0, 7.5 * options.hopMs, Number.POSITIVE_INFINITY]) {
        const { left } = underAttack(options, { stepMs: hops * options.hopMs, voteMs }, 8000)
        assert.ok(left >= FLOOR, `${JSON.stringify({ ...options, hops, voteMs })} leaves ${left}`)
      }
  checkFloor(TWO_OF_SEVEN, COSTLY_BURSTS, 120_000)
})

test('a slow job holds its signer back for a few seconds at most, even if others have waited', () => {
  const { load, stop, partLeftIn } = loaded()
  stop()
  const stopOthers = load.addClients(1, 2)
  let left = 200
  load.write(
    0,
    Array.from({ length: left }, () => load.transaction(['report'], 100)),
    () => left--,
  )
  load.run(10_000)
  assert.is(load.usageOf(0, 2).heldBackFor, 'hold-up')
  while (left > 0) load.run(100)
  stopOthers()
  load.run(6000)
  assert.equal(load.heldBack(), [])
  load.addClients(0, 8)
  assert.ok(partLeftIn(3000) > 0.9)
  let imported = 0
  load.write(
    0,
    Array.from({ length: 400 }, () => load.transaction(['import'])),
    () => imported++,
  )
  load.run(1500)
  assert.is(imported, 400)
})

test('with two of seven down, a signer whose state machine stands still keeps voting', () => {
  Object.assign(THRESHOLDS, { rootShare: 32 })
  const { load, partLeftIn } = loaded({ n: 7 })
  for (const signer of [5, 6]) load.cluster.crash(signer)
  load.run(1000)
  const before = partLeftIn(3000)
  present(load.machines[1], 'a machine').isHalted = true
  load.run(4000)
  assert.ok(load.usageOf(0, 1).waitingTransactions > THRESHOLDS.rootShare)
  assert.ok(partLeftIn(5000) > before / 2)
})

test('saturated signers that contend for the same keys lose nothing, and owe nothing afterwards', () => {
  const [without, withShares] = [false, true].map((hasShares) => {
    const load = new LoadedCluster({ hasShares })
    const stops = [0, 1, 2].map((root) => load.addClients(root, 10, 40))
    const perSecond = load.run(10_000)
    for (const stop of stops) stop()
    return { load, perSecond }
  })
  const { load, perSecond } = present(withShares, 'a run')
  assert.ok(perSecond > 0.95 * present(without, 'a run').perSecond)
  load.run(3000)
  for (const root of load.honest) {
    const { waitingTransactions, waitingBytes, debtMs, heldBackFor } = load.usageOf(root, 3)
    assert.equal([waitingTransactions, waitingBytes, debtMs, heldBackFor], [0, 0, 0, null])
  }
})

test('an import beside other clients keeps the state machine busy, and its signer is free afterwards', () => {
  const load = new LoadedCluster()
  const stop = load.addClients(0, 100, 10)
  load.addClients(1, 1)
  assert.ok(load.run(8000) > 70)
  stop()
  load.run(3000)
  assert.equal(load.heldBack(), [])
})

test('a starved signer is free soon after its links have recovered', () => {
  const { load, partLeftIn } = loaded()
  load.addClients(1, 2)
  load.cluster.delay = ({ from }) => (from === 0 ? 600 : load.hopMs)
  load.run(15_000)
  load.cluster.delay = () => load.hopMs
  load.run(7000)
  assert.equal(load.heldBack(), [])
  assert.ok(partLeftIn(3000) > 0.5)
})

test.run()
