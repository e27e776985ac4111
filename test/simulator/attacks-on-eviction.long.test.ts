// time limit: 900 s
/** A flood beyond both limits of version 1 prevents a version 1 eviction, but not a fence. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { FULL_FLOOD } from '../../src/lib/protocol/attacks/flood-attack.js'
import { LIMITS } from '../../src/lib/protocol/model/protocol-limits.js'
import { evictAttacker } from './attacks-on-eviction.js'

/** With this seed, the operators act when the flood has passed the limits. */
const LATE_EVICTION = { lie: 'flood', seed: 1, windowMs: 60_000, limitMs: 60_000 }

test('a signer is evicted after it has flooded more keys and keyless batches than version 1 allows', () => {
  const run = evictAttacker(LATE_EVICTION, { floodSize: FULL_FLOOD })
  assert.equal([run.violations, run.sizes], [[], [6, 5]])
  const keys = new Set(run.executedKeys.flat()).size
  const keyless = run.executedKeys.filter(({ length }) => length === 0).length
  console.log(`${keys} keys, ${keyless} batches without keys, ${run.abandonedKeys.length} batches after the fence`)
  assert.ok(keys > LIMITS.keysPerChange / 2 && keyless > LIMITS.keylessBeforeChange && run.abandonedKeys.length > 0)
})

test('the keys of the same flood prevent a version 1 eviction', () => {
  const floodSize = { ...FULL_FLOOD, keyless: 0, whileClosing: 0 }
  const { verdict, sizes } = evictAttacker({ ...LATE_EVICTION, reconfigurationVersion: '1' }, { floodSize })
  assert.equal([verdict, sizes], ['stuck', [6]])
})

test.run()
