/** The checkers of a run with fair order, on the history of a correct run that a test changes. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { fairOrderViolations, promisedPairsOf } from '../../src/lib/simulator/fair-order-checker.js'
import type { History, SignerArrivals } from '../../src/lib/simulator/history-of-simulated-run.js'
import { DEFAULT_SCENARIO } from '../../src/lib/simulator/scenario.js'
import { simulate } from '../../src/lib/simulator/simulate.js'
import { timeViolations } from '../../src/lib/simulator/time-checker.js'

const histories: History[] = []
simulate(
  { ...DEFAULT_SCENARIO, order: 'fair', txs: 2, windowMs: 400, contention: 1, hotKeys: 1 },
  { countBytes: false, history: (history) => histories.push(history) },
)
const correct = histories[0] as History
const [earlier = '', later = ''] = correct.signers[0]?.executed.flatMap(({ applied }) => applied) ?? []

/**
 * Returns the history in which, at the clock reading 100, `holders` honest signers held the
 * transaction that was executed later, and `receivers` had received the other one. Here n is 7, so
 * k is 4 and d is 1.
 */
function historyWith({ holders = 5, receivers = 2, byzantine = [6], lostAt = Number.POSITIVE_INFINITY }): History {
  const arrivalsOf = (signer: number): SignerArrivals => ({
    receivedMs: new Map([[earlier, signer < receivers ? 50 : 200]]),
    holdings: new Map([[later, [{ fromMs: signer < holders ? 100 : 300, lostAt: signer === 0 ? lostAt : Infinity }]]]),
  })
  const signers = new Map(correct.signers.map(({ signer }) => [signer, arrivalsOf(signer)]))
  return {
    ...correct,
    byzantineSigners: new Set(byzantine),
    fairOrder: correct.fairOrder && { ...correct.fairOrder, signers },
  }
}

const idsIn = (history: History) => fairOrderViolations(history).map(({ id }) => id)

test('the correct run keeps its one promised pair', () => {
  assert.equal(
    promisedPairsOf(correct).map(({ first, second }) => [first, second]),
    [[earlier, later]],
  )
  assert.equal([...fairOrderViolations(correct), ...timeViolations(correct)], [])
})

test('a pair is promised from k + d holders and up to k − f − 1 receivers', () => {
  assert.equal(idsIn(historyWith({})), ['F1'])
  assert.equal(idsIn(historyWith({ holders: 4 })), [])
  assert.equal(idsIn(historyWith({ receivers: 3 })), [])
  assert.equal(idsIn(historyWith({ receivers: 3, byzantine: [] })), ['F1'])
  assert.equal(idsIn(historyWith({ byzantine: [0] })), [])
})

test('a restart voids a holding only if it precedes the execution of the other transaction', () => {
  assert.equal(idsIn(historyWith({ lostAt: 0 })), [])
  assert.equal(idsIn(historyWith({ lostAt: 60_000 })), ['F1'])
})

/** Returns the violations of T1 if the first `nodes` signers report another time for `later`. */
function violationsWithTime(nodes: number, changeMs: number): string {
  const signers = correct.signers.map((node, index) => ({
    ...node,
    executed: node.executed.map((one) =>
      index < nodes && one.applied.includes(later) ? { ...one, timesMs: one.timesMs?.map((ms) => ms + changeMs) } : one,
    ),
  }))
  return timeViolations({ ...correct, signers })
    .map(({ text }) => text)
    .join('\n')
}

test('the time of a transaction must be equal at all signers, and within its bounds', () => {
  assert.match(violationsWithTime(1, -1), 'has another time')
  assert.match(violationsWithTime(7, 1), 'a later one than its batch')
  assert.match(violationsWithTime(7, -15), 'before its submission')
  assert.match(violationsWithTime(7, -1000), 'although one of its keys had')
})

test.run()
