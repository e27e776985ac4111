/** The one environment variable that sets the seeds of tests, sweeps and chaos runs. */
import { randomInt } from 'node:crypto'

export const SEED_VARIABLE = 'MUSIG_TEST_SEED'
/** Tests use this seed by default, so that they try the same cases at every commit. */
export const FIXED_SEED = 1000

/** Returns the variable's seed. Without one, returns `otherwise`, which is random by default. */
export function chosenSeed(otherwise = randomInt(1_000_000_000)) {
  const text = process.env[SEED_VARIABLE]
  if (!text) return otherwise
  if (!/^\d{1,15}$/.test(text)) throw new Error(`${SEED_VARIABLE} is “${text}”; set it to a whole number, or unset it`)
  return Number(text)
}
