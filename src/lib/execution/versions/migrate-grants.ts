/** Carries grants across an upgrade (protocol/grants.md, *Upgrades*). */
import { MusigError } from '../../base/errors.js'
import { parseExactly } from '../../base/json-depth.js'
import { GRANTS_PREFIX, grantsIn, isGrantsKey, storedGrants, tooManyGrants } from '../../machines/grants.js'
import type { StoredEntry, StoredValue } from '../../machines/keyed-state-machine.js'
import { hasGrants, isKeyedMachine } from '../../machines/state-machine-versions.js'
import { toStoredText } from '../../machines/stored-values.js'
import type { GrantChange } from '../../machines/with-grants.js'
import type { EntryGroups, ValueStore } from '../../storage/value-store.js'

const READERS_PER_GROUP = 100

/** Why a repair of transactions cannot introduce grants (GRANT-8). */
export const REPAIR_WOULD_GRANT = `this repair would turn any values under ${GRANTS_PREFIX}* into grants, and clients may have written them; repair with a file outside the sandbox, and upgrade afterwards`

/** Whether a change of version would give a meaning to values that clients may have chosen. */
export function introducesGrants(running: string, next: string): boolean {
  return isKeyedMachine(running) && !hasGrants(running) && hasGrants(next)
}

export async function containsGrantsKeys(values: ValueStore): Promise<boolean> {
  const view = values.view()
  try {
    for await (const group of view.entries({ prefix: GRANTS_PREFIX, limit: 1 })) if (group.length > 0) return true
    return false
  } finally {
    await view.close()
  }
}

export async function* withoutGrantsKeys(groups: EntryGroups): AsyncIterable<readonly StoredEntry[]> {
  for await (const group of groups) yield group.filter(([key]) => !isGrantsKey(key))
}

/**
 * Yields the entries of a migration, and then the `existing` grants with the migration's changes.
 * Any entry may change any reader's grants, so the changes stay in memory until the end.
 */
export async function* withChangedGrants(
  migrated: EntryGroups,
  existing: EntryGroups,
): AsyncIterable<readonly StoredEntry[]> {
  const changes = new Map<string, Map<string, boolean>>()
  for await (const group of migrated) {
    for (const [key, text] of group)
      if (isGrantsKey(key))
        changes.set(key, (changes.get(key) ?? new Map()).set(...(parseExactly(text) as GrantChange)))
    yield group.filter(([key]) => !isGrantsKey(key))
  }

  function applyChanges(key: string, text: StoredValue): StoredEntry[] {
    const grants = new Set(grantsIn(text))
    for (const [grant, isGranted] of changes.get(key) ?? [])
      if (isGranted) grants.add(grant)
      else grants.delete(grant)
    changes.delete(key)
    const problem = tooManyGrants(key, grants.size)
    if (problem !== undefined) throw new MusigError('MACHINE_FAILED', `after the migration, ${problem}`)
    return grants.size === 0 ? [] : [[key, toStoredText(storedGrants(grants))]]
  }

  for await (const group of existing)
    yield group.flatMap((entry) => (changes.has(entry[0]) ? applyChanges(...entry) : [entry]))
  const added = [...changes.keys()]
  for (let start = 0; start < added.length; start += READERS_PER_GROUP)
    yield added.slice(start, start + READERS_PER_GROUP).flatMap((key) => applyChanges(key, undefined))
}
