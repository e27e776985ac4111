import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { Caller } from '../../../src/lib/node/api/caller.js'
import { StreamPlaces } from '../../../src/lib/node/api/stream-places.js'

/** Lets each caller in turn ask for all of 12 places, twice, and returns how many each has. */
async function sharesOf(...callers: Caller[]): Promise<number[]> {
  const places = new StreamPlaces('watchers', () => 12)
  const holders = callers.map((caller) => ({ caller, count: 0 }))
  for (const holder of [...holders, ...holders])
    while (await places.reserve(holder.caller, async () => true).catch(() => false)) {
      holder.count++
      places.occupy(holder.caller, () => holder.count--)
    }
  return holders.map(({ count }) => count)
}

test('one token gets all places, and several get equal shares', async () => {
  assert.equal(await sharesOf(['a']), [12])
  assert.equal(await sharesOf(['a'], ['b'], ['c']), [4, 4, 4])
})

test('the holders of a token divide its share', async () => {
  assert.equal(await sharesOf(['a', '1'], ['a', '2'], ['b'], ['a', '3']), [2, 2, 6, 2])
})

test('a request that is still being prepared can lose its place', async () => {
  const places = new StreamPlaces('subscribers', () => 2)
  const [, newest] = [0, 1].map(() => places.reserve(['a'], () => new Promise<string>(() => {})).catch(String))
  await places.reserve(['b'], async () => {})
  assert.match(String(await newest), /more than its share/)
})

test.run()
