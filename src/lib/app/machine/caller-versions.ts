/**
 * Refuses the operations of a program that was built for another form of the data
 * (reference/application-library.md, *Data versions*).
 *
 * A transaction names the program's versions in its nonce, and not in its payload. The digest of an id therefore
 * stays the same when a newer program repeats a call. A stored bundle, whose validators might refuse or store a
 * further field, ignores the nonce. So a client names its versions without first asking which bundle runs, and
 * an upgrade between such a question and the write cannot let an unchecked write through.
 */
import { type CallState, fail, runningCall } from './call.js'
import { explainChange, explainOlderData, formsOf, type VersionRange } from './data-forms.js'
import { collectionOf, LAYOUT_KEY, type Layout, TIMER_PREFIX } from './keys.js'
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
      const caller: CallerVersions = { versions: [oldest, newest], hasFixedKeys: nonce[FLAG_AT] === 1 }
      const call = runningCall()
      call.state = checkedState(call.state, keyCheckFor(caller, dataVersion, call.state))
      return operation.run(sender, timeMs, input)
    },
  }
}

function versionAt(nonce: Uint8Array, start: number): number {
  let version = 0
  for (let i = start; i < start + VERSION_BYTES; i++) version = 256 * version + (nonce[i] as number)
  return version
}

/** The checks wrap the state, so that they cost the operations of a current caller no steps. */
function checkedState(state: CallState, check: (key: string) => void): CallState {
  return {
    get(key) {
      // The operation could compare an input in euros with a limit in cents, or return cents as euros.
      check(key)
      return state.get(key)
    },
    set(key, value) {
      check(key)
      state.set(key, value)
    },
    setTimer(name, timer) {
      // The handler could store an argument in the caller's old unit.
      for (const key of timer.deps ?? []) check(key)
      state.setTimer(name, timer)
    },
    deleteTimer(name) {
      // An argument in an old unit would miss the converted timer. Setting a timer begins with this call too.
      check(TIMER_PREFIX + name)
      state.deleteTimer(name)
    },
    grant: (...given) => state.grant(...given),
    revoke: (...given) => state.revoke(...given),
  }
}

/** Returns a function that fails the call if the caller was built for an earlier form of a key's table. */
function keyCheckFor(
  { versions, hasFixedKeys }: CallerVersions,
  dataVersion: number,
  state: CallState,
): (key: string) => void {
  const checked = new Set<string>()
  return (key) => {
    // An index only copies the fields of its table, so it counts as that table.
    const table = collectionOf(key)?.split('.')[0] ?? timerCollectionOf(key)
    if (table === undefined || checked.has(table)) return
    // The code may have lost a migration. This read bypasses `usedKeys`, from which timers take their keys.
    const stored = hasFixedKeys ? undefined : (state.get(LAYOUT_KEY) as Layout | undefined)
    const problem = explainChange(formsOf(layoutOf(dataVersion), stored, false), table, versions)
    if (problem) fail('VERSION_MISMATCH', problem)
    checked.add(table)
  }
}
