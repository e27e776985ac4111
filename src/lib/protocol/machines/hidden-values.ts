/** The parts of the rule on hidden values (GRANT-9) that nodes and the test kit share. */
import { excerpt } from '../../base/normalize-user-input.js'
import { defaultKeysOf } from './default-keyed-queries.js'
import { isGrantsKey } from './grants.js'
import { isKeyRange } from './keyed-application.js'
import { isTimerKey } from './timers.js'

/** Whether a path has the default answer, whatever the application's `keysOf` says. */
export function isAlwaysDefault(path: string): boolean {
  return isGrantsKey(path) || isTimerKey(path)
}

/** Whether the default answer to a path is a listing. */
export function isListing(path: string): boolean {
  return isKeyRange(defaultKeysOf(path))
}

export function listedKeysOf(defaultListing: unknown): string[] {
  return (defaultListing as { entries: { key: string }[] }).entries.map(({ key }) => key)
}

export function explainHidden(path: string): string {
  const subject = `${isListing(path) ? 'a key in ' : ''}“${excerpt(path)}”`
  return `the application answers ${subject} with its own query, so a user cannot read, list or watch the stored value; use query or watchQuery on that key, or export a keysOf that returns undefined for it`
}
