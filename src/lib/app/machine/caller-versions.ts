/**
 * Refuses the operations of a program that was built for another form of the data
 * (reference/application-library.md, *Data versions*).
 *
 * A transaction names the program's versions in its nonce, and not in its payload. The digest of an id therefore
 * stays the same when a newer program repeats a call. A stored bundle, whose validators might refuse or store a
 * further field, ignores the nonce. So a client names its versions without first asking which bundle runs, and
 * an upgrade between such a question and the write cannot let an unchecked write through.
 */
import { fail, runningCall } from './call.js'
import { explainChange, explainOlderData, formsOf, type VersionRange } from './data-forms.js'
import { collectionOf, isIndexName, LAYOUT_KEY, type Layout } from './keys.js'
import type { Operation } from './operations.js'
import { layoutOf } from './queries.js'
import { timerCollectionOf } from './timer-migrations.js'

export interface CallerVersions {
  versions: VersionRange
  /** Whether the caller has listed the keys itself, and so cannot add the layout's key to them. */
  hasFixedKeys: boolean
}

/** The nonce has 16 random bytes, the letters `dv`, the flag `hasFixedKeys`, and the two versions. */
const [MARK_AT, FLAG_AT, OLDEST_AT, NEWEST_AT, NONCE_LENGTH] = [16, 18, 19, 25, 31]
const MARK = [0x64, 0x76]
const VERSION_BYTES = 6

export const MAX_DATA_VERSION = 256 ** VERSION_BYTES - 1

/** Returns the bytes that follow the random part of a nonce. */
export function nonceSuffixOf({ versions, hasFixedKeys }: CallerVersions): Uint8Array {
  const bytesOf = (version: number) =>
    Array.from({ length: VERSION_BYTES }, (_, i) => Math.floor(version / 256 ** (VERSION_BYTES - 1 - i)) % 256)
  return Uint8Array.of(...MARK, Number(hasFixedKeys), ...versions.flatMap(bytesOf))
}

/**
 * Returns the operation with the checks that its caller needs. A transaction that names no version, as from
 * the command line, counts as current. The checks are part of `run`, so a remembered id is answered first.
 */
export function checkedFor(nonce: Uint8Array, dataVersion: number, operation: Operation): Operation {
  if (nonce.length !== NONCE_LENGTH || nonce[MARK_AT] !== MARK[0] || nonce[MARK_AT + 1] !== MARK[1]) return operation
  const [oldest, newest] = [versionAt(nonce, OLDEST_AT), versionAt(nonce, NEWEST_AT)]
  if (oldest <= dataVersion && dataVersion <= newest) return operation
  return {
    ...operation,
    run(sender, timeMs, input) {
      if (dataVersion < oldest) fail('VERSION_MISMATCH', explainOlderData(oldest, dataVersion))
      const call = runningCall()
      const check = writeCheckFor({ versions: [oldest, newest], hasFixedKeys: nonce[FLAG_AT] === 1 }, dataVersion)
      call.beforeWrite = check
      const result = operation.run(sender, timeMs, input)
      for (const key of call.pendingRows?.keys() ?? []) check(key)
      return result
    },
  }
}

function versionAt(nonce: Uint8Array, start: number): number {
  let version = 0
  for (let i = start; i < start + VERSION_BYTES; i++) version = 256 * version + (nonce[i] as number)
  return version
}

/** An index only copies the fields of its table, so a change of the index alone refuses no write. */
function writeCheckFor({ versions, hasFixedKeys }: CallerVersions, dataVersion: number): (key: string) => void {
  const checked = new Set<string>()
  return (key) => {
    const table = collectionOf(key) ?? timerCollectionOf(key)
    if (table === undefined || isIndexName(table) || checked.has(table)) return
    checked.add(table)
    // The code may have lost a migration. This read bypasses `usedKeys`, from which timers take their keys.
    const stored = hasFixedKeys ? undefined : (runningCall().state.get(LAYOUT_KEY) as Layout | undefined)
    const problem = explainChange(formsOf(layoutOf(dataVersion), stored, false), table, versions)
    if (problem) fail('VERSION_MISMATCH', problem)
  }
}
