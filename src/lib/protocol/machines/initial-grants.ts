/** How initial values grant (building/without-the-library.md, *Showing customers only their own data*). */
import { excerpt } from '../../base/normalize-user-input.js'
import { EPOCH_KEY } from '../model/dependency-keys.js'
import { GRANTS_PREFIX, isGrantsKey } from './grants.js'
import { isTimerKey } from './timers.js'

/** This key maps readers to their grants, so that a reader can be a `!publicKey`. */
const READERS_KEY = 'musig:reader'

/** Returns the entries for which one entry of the file stands. */
export function expandReaders([key, value]: [string, unknown]): [string, unknown][] {
  if (key !== READERS_KEY || typeof value !== 'object' || value === null || Array.isArray(value)) return [[key, value]]
  return Object.entries(value).map(([reader, grants]) => [GRANTS_PREFIX + reader, grants])
}

/** Returns a warning about keys that look reserved, but would be stored as ordinary values. */
export function explainUnknownKeys({ file, json }: { file: string; json: unknown }): string | undefined {
  const [first, ...others] = Object.entries(typeof json === 'object' ? (json ?? {}) : {})
    .filter(([key]) => /^\s*musig(:|$)/i.test(key))
    .flatMap(expandReaders)
    .filter(([key]) => !isGrantsKey(key) && !isTimerKey(key) && key !== EPOCH_KEY)
  if (!first) return undefined
  const more = others.length > 0 ? ` (and ${others.length} more like it)` : ''
  return `${file}: the key “${excerpt(first[0])}”${more} is an ordinary value, and grants nothing. To grant, put “all: [PATH]” or “!publicKey NAME: [PATH]” below “${GRANTS_PREFIX}”.`
}
