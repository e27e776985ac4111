// time limit: 900 s
/**
 * Checks more than ten thousand mutants of valid evidence. `evidence.test.ts` has a shorter run.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { loadCrypto } from '../../../src/lib/system/crypto/load-crypto.js'
import { freshSeed } from '../../fresh-seed.js'
import { Liars } from './evidence-samples.js'
import { slander } from './false-accusations.js'

const seed = String(freshSeed())

test('none of ten thousand mutants of valid evidence, covering every field, is accepted', () => {
  const mutants = slander(new Liars(loadCrypto(undefined)), seed, { eachField: 50, eachKind: 700 })
  console.log(`slander: seed ${seed}, ${mutants} mutants, 0 taken`)
  assert.ok(mutants >= 10_000, `${mutants} mutants`)
})

test.run()
