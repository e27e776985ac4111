/**
 * Lets one test file serve both `npm test` and the long tests. A `.long.test.ts` file imports the
 * file of the same name, which then runs with its slow cases and its full sizes.
 */
import { type Callback, type Test, test } from 'uvu'

/** Whether this process was started for a `.long.test.ts` file. */
export const isLongRun = process.argv.some((argument) => /\.long\.test\.\w+$/.test(argument))

/** Returns the `longTest` of a named suite. */
export function longTestOf(suite: Test): (title: string, handler: Callback) => void {
  return isLongRun ? suite : () => {}
}

/** Declares a test that runs only in the long tests. Later tests must not depend on it. */
export const longTest = longTestOf(test)
