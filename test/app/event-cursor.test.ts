// runs in CI
/** The text of an event's cursor, as a back end's database sees it. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { cursorOf, positionOf } from '../../src/lib/app/machine/event-cursor.js'

test('cursors sort like their events, so that the greatest stored one is the last', () => {
  const numbers = [1, 9, 10, 99, 100, 10 ** 15 - 1]
  const cursors = numbers.map((number) => cursorOf('ab'.repeat(32), number)).sort()
  assert.equal(
    cursors.map((cursor) => positionOf(cursor).number),
    numbers,
  )
})

test.run()
