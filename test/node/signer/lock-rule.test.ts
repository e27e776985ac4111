// runs in CI
/**
 * A seeded model of the lock rule (documents.md). It runs the real clock exchange and the real
 * document store. The order is modelled: a batch counts if one signer with a right clock finds its
 * timestamp within the bound, which is the least that protocol/time.md guarantees.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { SeededRandom } from '../../../src/lib/base/prng.js'
import { machineByName } from '../../../src/lib/protocol/machines/built-in-machines.js'
import { positionOf, transactionOf } from '../../../src/lib/protocol/machines/compliance-test-harness.js'
import { allPayload } from '../../../src/lib/protocol/machines/json-document-store.js'
import { freshSeed } from '../../fresh-seed.js'
import { SimulatedClocks, YEAR_MS } from './simulated-clocks.js'

const SEED = freshSeed()
const [BOUND_MS, LEASE_SECONDS, MARGIN_MS] = [1000, 3, 200]
const FAULTY = 4
const TAKE = transactionOf(allPayload([{ op: 'create', id: 'lock', document: 1, seconds: LEASE_SECONDS }]))

interface Rules {
  /** The faulty signer chooses its timestamps, instead of only having a wrong clock. */
  isByzantine: boolean
  /** Whether signers use cluster time and check timestamps. */
  hasBound: boolean
  /** How many time bounds a holder subtracts from its lease. */
  bounds: number
}

/** Returns how often the lock was taken, and how often its last holder still relied on it. */
function run(seed: number, { isByzantine, hasBound, bounds }: Rules): { taken: number; overlaps: number } {
  const random = new SeededRandom(seed)
  const rightErrors = Array.from({ length: FAULTY }, () => random.upTo(100) - 50)
  const clocks = new SimulatedClocks({ n: 5, quorum: 4, ...(hasBound && { timeBoundMs: BOUND_MS }) }, rightErrors)
  clocks.delayMs = () => 1 + random.upTo(20)
  clocks.link('connected')
  const machine = machineByName('documents/6')
  let [taken, overlaps, heldUntil, timeMs] = [0, 0, 0, 0]
  for (let attempt = 0; attempt < 200; attempt++) {
    if (random.upTo(5) === 0)
      clocks.errorMs[FAULTY] = random.pick([-1, 1]) * random.pick([0, 900, 2500, 60_000, YEAR_MS])
    const submittedAt = clocks.run(random.upTo(300)).now
    const root = random.pick([FAULTY, random.upTo(FAULTY - 1)])
    const shiftMs = isByzantine && root === FAULTY ? random.pick([-900, 900, -5000, 5000]) : 0
    const stamp = clocks.signer(root).protocolTimeMs + shiftMs
    clocks.run(random.pick([1, 1, 30, 1500]))
    const isTimely = rightErrors.some((_, signer) => Math.abs(stamp - clocks.signer(signer).protocolTimeMs) <= BOUND_MS)
    if (hasBound && !isTimely) continue
    timeMs = hasBound ? Math.max(timeMs, stamp) : stamp
    if (!machine.apply(TAKE, positionOf(TAKE, attempt + 1, timeMs)).ok) continue
    taken++
    if (clocks.now < heldUntil) overlaps++
    heldUntil = submittedAt + 1000 * LEASE_SECONDS - bounds * BOUND_MS - MARGIN_MS
  }
  return { taken, overlaps }
}

function sweep(rules: Rules, seed = SEED) {
  const runs = Array.from({ length: 30 }, (_, i) => run(seed + i, rules))
  return {
    fewestTaken: Math.min(...runs.map(({ taken }) => taken)),
    hasOverlap: runs.some(({ overlaps }) => overlaps > 0),
  }
}

test('by the rule, two holders never overlap, with a wrong clock or a Byzantine signer', () => {
  for (const isByzantine of [false, true]) {
    const { fewestTaken, hasOverlap } = sweep({ isByzantine, hasBound: true, bounds: 2 })
    assert.ok(!hasOverlap && fewestTaken >= 10, `MUSIG_TEST_SEED=${SEED}`)
  }
})

test('a wrong clock alone does not shorten a lease', () => {
  assert.not.ok(sweep({ isByzantine: false, hasBound: true, bounds: 0 }).hasOverlap, `MUSIG_TEST_SEED=${SEED}`)
})

test('holders do overlap without a time bound, or if they subtract it only once', () => {
  // An overlap is rare, so these sweeps use seeds that are known to have one.
  assert.ok(sweep({ isByzantine: false, hasBound: false, bounds: 2 }, 1).hasOverlap)
  assert.ok(sweep({ isByzantine: true, hasBound: true, bounds: 1 }, 1).hasOverlap)
})

test.run()
