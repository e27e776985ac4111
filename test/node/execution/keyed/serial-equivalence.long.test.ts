// time limit: 600 s
/** Compares the keyed runtime with a serial execution, for many seeds. */
import { test } from 'uvu'
import { freshSeed } from '../../../fresh-seed.js'
import { checkSerialEquivalence } from './serial-equivalence.js'

for (const workers of [1, 2, 3, 4, 5, 8])
  test(`with ${workers} workers, receipts, answers and digests are those of a serial execution`, async () => {
    for (let index = 0; index < 12; index++)
      await checkSerialEquivalence(freshSeed() + 100 * workers + index, workers, 150)
  })

test.run()
