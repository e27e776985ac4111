import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { Caller } from '../../../src/lib/node/api/caller.js'
import { WorkShares } from '../../../src/lib/node/api/shares/work-shares.js'

const { now } = performance
let timeMs = 0
test.before(() => void Object.assign(performance, { now: () => timeMs }))
test.after(() => void Object.assign(performance, { now }))

/** Runs calls in rounds, and returns the size of each. Other signers bring in `elsewhereMs` per call. */
function roundsOf(shares: WorkShares, caller: Caller, left: number, eachMs: number, elsewhereMs = 0): number[] {
  const allowance = shares.allowanceOf(caller)
  const rounds: number[] = []
  allowance.add({ left, bytes: 0, start: (count) => rounds.push(count) })
  for (const count of rounds) {
    for (let i = 0; i < count; i++) {
      shares.countWork(eachMs, caller)
      shares.countWork(elsewhereMs, undefined)
      allowance.finish(eachMs)
    }
    shares.startWaiting()
  }
  return rounds
}

test('cheap calls soon go in whole, until the caller has been quiet for long', () => {
  const shares = new WorkShares()
  assert.equal(roundsOf(shares, ['a'], 1024, 0.1), [1, 6, 18, 54, 162, 486, 297])
  assert.equal(roundsOf(shares, ['a'], 900, 0.1), [900])
  timeMs += 600_000
  assert.equal(roundsOf(shares, ['a'], 10, 0.1), [4, 6])
})

test('single cheap calls earn no room for a burst of slow ones', () => {
  const shares = new WorkShares()
  for (let i = 0; i < 1000; i++) roundsOf(shares, ['a'], 1, 0.1)
  assert.ok(Math.max(...roundsOf(shares, ['a'], 1024, 250)) <= 4)
})

test('a token that uses four signers gets a quarter of its budget at each', () => {
  assert.equal(roundsOf(new WorkShares(), ['a'], 12, 250), [1, 1, 2, 4, 4])
  assert.equal(roundsOf(new WorkShares(), ['a'], 4, 250, 750), [1, 1, 1, 1])
})

test('slow calls count only against their own token and holder', () => {
  const shares = new WorkShares()
  roundsOf(shares, ['a', 'slow'], 10, 1000)
  for (const caller of [['a', 'quick'], ['b']] as const) assert.equal(roundsOf(shares, caller, 16, 1), [1, 6, 9])
  assert.equal(roundsOf(shares, ['a', 'slow'], 2, 1000), [1, 1])
})

test('the waiting requests of a caller are limited', () => {
  for (const [bytes, limit] of [
    [0, 512],
    [4 * 1024 * 1024, 4],
  ] as const) {
    const allowance = new WorkShares().allowanceOf(['a'])
    const add = () => allowance.add({ left: 5, bytes, start() {} })?.code
    assert.is(Array.from({ length: 600 }, add).indexOf('BUSY'), limit)
  }
})

test.run()
