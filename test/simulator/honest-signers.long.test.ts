/**
 * No honest signer is suspected of an omission or an invalid message, in simulations with slow links,
 * pauses, restarts, partitions, a lost store, a new epoch and up to seven Byzantine signers.
 * `MUSIG_HONEST_SEEDS` chooses other seeds, as in `201-400`.
 */
// time limit: 1800 s
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { honestSignersNamed } from './observed-faults.js'

const [FIRST = 1, LAST = FIRST] = (process.env['MUSIG_HONEST_SEEDS'] ?? '1-200').split('-').map(Number)

test(`no honest signer is named with the seeds ${FIRST} to ${LAST}`, () => {
  const seeds = Array.from({ length: LAST - FIRST + 1 }, (_, i) => FIRST + i)
  assert.equal(seeds.flatMap(honestSignersNamed), [])
})

test.run()
