/** Tests how long a proof waits for the rest of its batch, in virtual time. */
import { setImmediate as nextTurn } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { awaitExecution } from '../../../../src/lib/node/replica/results/await-execution.js'
import { sleep } from '../../../../src/lib/system/clock.js'
import { VirtualTime } from '../../../simulation/replicas/virtual-time.js'

/** Returns whether the wait for transactions that end at these times succeeds, and when it ends. */
async function waitFor(endsMs: number[]): Promise<[boolean, number]> {
  const time = new VirtualTime()
  const clock = time.newClock()
  const unfinished = () => endsMs.filter((ms) => ms > time.now).length
  async function until(condition: () => boolean, limitMs = 0): Promise<boolean> {
    for (let ms = 0; ms < limitMs && !condition(); ms++) await sleep(clock, 1)
    return condition()
  }
  const outcome = awaitExecution({ clock, until }, () => unfinished() === 0, unfinished)
  while (time.step()) await nextTurn()
  return [await outcome, time.now]
}

const every = (ms: number, count: number) => Array.from({ length: count }, (_, index) => ms * (index + 1))

test('a proof waits for a large batch of ordinary transactions, up to a limit', async () => {
  assert.equal(await waitFor(every(3, 300)), [true, 900])
  assert.equal(await waitFor(every(3, 1000)), [false, 2000])
})

test('quick transactions do not prolong the wait for a slow one', async () => {
  assert.equal(await waitFor([1500]), [false, 250])
  assert.equal(await waitFor([...every(1, 200), 1500]), [false, 450])
})

test('a series of slow transactions ends the wait, although each is progress', async () => {
  assert.equal(await waitFor(every(100, 15)), [false, 270])
})

test.run()
