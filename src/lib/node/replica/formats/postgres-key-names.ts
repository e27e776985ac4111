/** The names under which a PostgreSQL sink may have stored a key. */
import { storedText } from '../sinks/postgres-tables.js'
import type { KeyNames } from '../sinks/sink-interface.js'

/**
 * A key has two names, because tables may hold rows of release 0.1.0, in which NUL is stored as U+FFFD and `␀`
 * is not escaped. A name with either character therefore does not tell its key.
 */
export const KEY_NAMES: KeyNames = {
  of: (key) => [storedText(key), key.replaceAll('\0', '\ufffd')],
  keyOf: (name) => (/[\ufffd␀]/.test(name) ? undefined : name),
}
