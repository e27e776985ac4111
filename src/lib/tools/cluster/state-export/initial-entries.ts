/** Validates initial values, and converts them to the entries that a node stores. */
import { compareText } from '../../../base/bytes.js'
import { MusigError } from '../../../base/errors.js'
import { keyedBuiltIn } from '../../../protocol/machines/built-in-machines.js'
import { isGrantsKey, validateGrants } from '../../../protocol/machines/grants.js'
import { expandReaders } from '../../../protocol/machines/initial-grants.js'
import type { StoredEntry } from '../../../protocol/machines/keyed-state-machine.js'
import { hasGrants } from '../../../protocol/machines/state-machine-versions.js'
import { toStoredText, validateStoredEntry } from '../../../protocol/machines/stored-values.js'
import { requireTimerIn } from '../../../protocol/machines/timers.js'
import { EPOCH_KEY, normalizeKey } from '../../../protocol/model/dependency-keys.js'

/** A parsed file of initial values. */
export interface InitialValues {
  file: string
  json: unknown
}

/** Returns the stored form of the values, in the order of an export. */
export function entriesOf({ file, json }: InitialValues, machine: string): StoredEntry[] {
  const refuse = (problem: string) => new MusigError('BAD_INPUT', `${file}: ${problem}`)
  if (typeof json !== 'object' || json === null || Array.isArray(json) || Object.keys(json).length === 0)
    throw refuse('it must map at least one key to its value, as in {"admin": "ab12…"} or “admin: ab12…”')
  if (Reflect.get(json, 'format') === 'musig-state') throw refuse('it is a state export; give it with --genesis')
  const entries = new Map<string, string>()
  const given = Object.entries(json)
  for (const [typed, value] of hasGrants(machine) ? given.flatMap(expandReaders) : given) {
    const key = normalizeKey(typed, `${file}: the key`)
    if (key === EPOCH_KEY) throw refuse(`the key “${key}” is reserved`)
    if (entries.has(key)) throw refuse(`the key “${key}” appears twice, in different spellings; leave one out`)
    let text: string
    try {
      text = toStoredText(value)
      requireTimerIn(key, text)
    } catch (error) {
      throw error instanceof TypeError ? refuse(`“${key}”: ${error.message}`) : error
    }
    const problem =
      validateStoredEntry(key, text) ??
      (isGrantsKey(key) && hasGrants(machine) ? validateGrants(key, value) : undefined)
    if (problem !== undefined) throw refuse(problem)
    const misfit = keyedBuiltIn(machine)?.validateEntry?.(key, text)
    if (misfit !== undefined) throw refuse(`${misfit}; correct it, or give your own state machine with --machine`)
    entries.set(key, text)
  }
  return [...entries].sort(([a], [b]) => compareText(a, b))
}
