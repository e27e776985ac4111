/** The users and the initial values of a test (docs/building/testing.md). */
import { basename } from 'node:path'
import { toHex, utf8 } from '../../base/bytes.js'
import type { Json } from '../../base/canonical-json.js'
import { digestOf } from '../../base/hash.js'
import { openInSharedSandbox } from '../../node/execution/keyed/shared-sandbox.js'
import type { StoredEntry } from '../../protocol/machines/keyed-state-machine.js'
import { readInitialValues } from '../cli/read-initial-values.js'
import { withAppEntries } from '../cluster/apps/initial-rows.js'
import { entriesOf } from '../cluster/state-export/initial-entries.js'

/** The path of a file for `--initial-values`, or each key with its value. */
export type InitialValues = string | Readonly<Record<string, Json>>

/**
 * Returns the public key of the test user with this name, as `transaction.client.toHex()` gives it.
 * Nobody has its secret key, because signatures are verified before an application is called.
 */
export function publicKeyOf(user: string): string {
  return toHex(digestOf(utf8(`musig test user ${user}`)))
}

/** Validates the values as `cluster up` does. Throws `BAD_INPUT` or `NOT_FOUND`. */
export async function initialEntries(values: InitialValues, machine: string, file: string): Promise<StoredEntry[]> {
  if (typeof values !== 'string' && Object.keys(values).length === 0) return []
  const given =
    typeof values === 'string'
      ? await readInitialValues(values, async (name) => publicKeyOf(basename(name, '.pub.json')))
      : { file: 'initialValues', json: values }
  return entriesOf(await withAppEntries(given, machine, file, openInSharedSandbox), machine)
}
