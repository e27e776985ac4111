/** A process has spare cores only if it is busy and the machine is not. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { spareCoresBetween } from '../../src/lib/system/spare-cores.js'

for (const [situation, used, idle, allowed, spare] of [
  ['an idle process', 0.1, 7.9, 8, 0],
  ['a busy process on its own machine', 1.1, 2.9, 4, 3],
  ['a process that already uses the second of two cores', 1.9, 0.1, 2, 1],
  ['one of four signers on two cores', 0.5, 0.4, 2, 0],
  ['one of two busy processes on two cores', 0.95, 0.1, 2, 0],
  ['a process that is confined to two of many cores', 1, 60, 2, 1],
] as const)
  test(`${situation} has ${spare} spare cores`, () => {
    const before = { elapsed: 500, used: 700, idle: 900 }
    const after = { elapsed: 2500, used: 700 + 2000 * used, idle: 900 + 2000 * idle }
    assert.is(spareCoresBetween(before, after, allowed), spare)
  })

test.run()
