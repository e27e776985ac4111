/**
 * Lets one test file serve both `npm test` and the long tests. The runner starts each test file that
 * imports this one a second time, with `--long`, for its slow cases and its full sizes.
 */
import { type Callback, type Test, test } from 'uvu'

/** Whether this process runs slow cases. */
export const isLongRun = process.argv.some((argument) => /^--long$|\.long\.test\.\w+$/.test(argument))

/** Returns the `longTest` of a named suite. */
export function longTestOf(suite: Test): (title: string, handler: Callback) => void {
  return isLongRun ? (title, handler) => suite(title, Object.assign(handler, { isSlowCase: true })) : () => {}
}

/** Declares a test that runs only in the long tests. Later tests must not depend on it. */
export const longTest = longTestOf(test)
