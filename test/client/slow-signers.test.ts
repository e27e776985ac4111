/** A client skips a signer only while the others are much faster. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { SlowSigners } from '../../src/lib/client/submitting/slow-signers.js'

/** Writes for ten minutes at four signers that take turns, and counts the slow and the moved writes. */
function run(latencyMs: (signer: number, now: number) => number, concurrent = 1) {
  let now = 0
  const signers = new SlowSigners(() => now)
  const counts = { slow: 0, moved: 0 }
  while (now < 600_000) {
    const owner = Math.floor(now / 10_000) % 4
    const signer = [0, 1, 2, 3].map((step) => (owner + step) % 4).find((one) => !signers.has(one)) ?? owner
    const startedAt = now
    now += latencyMs(signer, now)
    for (let i = 0; i < concurrent; i++) signers.record(signer, startedAt)
    if (now - startedAt > 250) counts.slow++
    if (signer !== owner) counts.moved++
  }
  return counts
}

test('a slow signer gets three writes at doubling intervals, also if it has the first turn', () => {
  for (const slow of [0, 2]) assert.is(run((signer) => (signer === slow ? 1500 : 50)).slow, 15)
})

test('a signer that is slow for every second write is skipped too', () => {
  let writes = 0
  assert.ok(run((signer) => (signer === 2 && writes++ % 2 === 0 ? 400 : 50)).slow <= 15)
})

test('when the whole cluster becomes slow, one write goes elsewhere', () => {
  for (const from of [0, 101_000]) assert.is(run((_, now) => (now >= from ? 1500 : 50)).moved, 1)
})

test('an overload that eases a little moves only one write', () => {
  assert.is(run((_, now) => (now < 6000 ? 2000 : 800)).moved, 1)
})

test('neither a pause of many concurrent writes nor a distant signer moves a write', () => {
  assert.is(run((_, now) => (now === 101_000 ? 3000 : 50), 100).moved, 0)
  assert.is(run((signer) => (signer === 2 ? 240 : 20)).moved, 0)
})

test.run()
