// runs in CI
/** Signers whose MANIFEST files reach the limit together. A simulated database has no such file. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { REOPEN_AT_BYTES } from '../../../src/lib/node/replica/store-reopening.js'
import { type Scenario, scenario } from '../../simulation/replicas/scenario.js'

const ALL_TURNS_MS = 3 * 120_000

/** Returns a function that counts the signers that have reopened their stores since. */
function grow(s: Scenario, signers: number[], bytes: number): () => number {
  const stores = signers.map((signer) => s.replica(signer).store)
  for (const store of stores) store.appendedManifestBytes = async () => bytes
  return () => signers.filter((signer, i) => s.host(signer).replica?.store !== stores[i]).length
}

test('the signers reopen their stores one at a time', () =>
  scenario({ n: 3 }, async (s) => {
    const reopened = grow(s, [0, 1, 2], REOPEN_AT_BYTES)
    for (const count of [1, 2, 3]) {
      await s.expect('the next signer reopens its store', () => reopened() >= count, ALL_TURNS_MS)
      await s.commit(0)
      await s.advance(30_000)
      assert.is(reopened(), count)
    }
  }))

test('while a signer is down, the others wait, but only up to twice the limit', () =>
  scenario({ n: 3 }, async (s) => {
    s.kill(2)
    const reopened = grow(s, [0, 1], REOPEN_AT_BYTES)
    await s.advance(ALL_TURNS_MS)
    assert.is(reopened(), 0)
    grow(s, [0, 1], 2 * REOPEN_AT_BYTES)
    await s.expect('both reopen their stores', () => reopened() === 2, ALL_TURNS_MS)
  }))

test.run()
