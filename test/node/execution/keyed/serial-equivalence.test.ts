// runs in CI
/** Compares the keyed runtime with a serial execution, for a few seeds. */
import { test } from 'uvu'
import { freshSeed } from '../../../fresh-seed.js'
import { checkSerialEquivalence } from './serial-equivalence.js'

for (const [index, workers] of [1, 3].entries())
  test(`with ${workers} workers, receipts, answers and digests are those of a serial execution`, () =>
    checkSerialEquivalence(freshSeed() + index, workers, 50))

test.run()
