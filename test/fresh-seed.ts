/** The seed of random tests. */
import { chosenSeed, FIXED_SEED } from '../scripts/test-runner/seed.mjs'

/** A seed below `end`. It is fixed, unless `MUSIG_TEST_SEED` sets a fresh one. */
export function freshSeed(end = Number.MAX_SAFE_INTEGER): number {
  return chosenSeed(FIXED_SEED) % end
}
