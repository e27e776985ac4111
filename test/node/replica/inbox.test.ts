/** The inbox holds a bounded number of inputs, and its order does not depend on other threads. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Inbox } from '../../../src/lib/node/replica/inbox.js'

for (const [limit, fitting, bytes] of [
  ['inputs', 4096, 0],
  ['bytes', 16, 1024 * 1024],
] as const)
  test(`beyond the limit on ${limit}, the oldest input is handled unprepared, and only once`, () => {
    const inbox = new Inbox()
    const handled: number[] = []
    const finishers: (() => void)[] = []
    const all = Array.from({ length: fitting + 2 }, (_, i) => i)
    for (const i of all)
      inbox.add(
        () => handled.push(i),
        bytes,
        (done) => finishers.push(done) > 0,
      )
    assert.equal(handled, [0, 1])
    for (const finish of finishers.toReversed()) finish()
    assert.equal(handled, all)
  })

test.run()
