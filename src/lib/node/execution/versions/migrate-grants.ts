/** Carries grants across an upgrade (protocol/grants.md, *Upgrades*). */
import { MusigError } from '../../../base/errors.js'
import { parseExactly } from '../../../base/json-depth.js'
import {
  GRANTS_PREFIX,
  grantsIn,
  isGrantsKey,
  isReader,
  storedGrants,
  tooManyGrants,
} from '../../../protocol/machines/grants.js'
import type { StoredEntry } from '../../../protocol/machines/keyed-state-machine.js'
import { hasGrants, isKeyedMachine } from '../../../protocol/machines/state-machine-versions.js'
import { toStoredText } from '../../../protocol/machines/stored-values.js'
import type { GrantChange } from '../../../protocol/machines/with-grants.js'
import type { DurableValueStore, EntryGroups, ValueStore } from '../../storage/value-store.js'

/** Where a migration keeps its changes of grants. */
export type ScratchSpace = Pick<DurableValueStore, 'createScratchTable'>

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
 * Any entry may change any reader's grants, so the changes wait in a scratch table until the end.
 * There, a reader's list under `KEY` is followed by the last change of each grant under `KEY GRANT`.
 */
export async function* withChangedGrants(
  migrated: EntryGroups,
  existing: EntryGroups,
  space: ScratchSpace,
): AsyncIterable<readonly StoredEntry[]> {
  const table = space.createScratchTable()
  const hasReader = ([key]: StoredEntry) => isReader(key.slice(GRANTS_PREFIX.length))
  try {
    for await (const group of migrated) {
      await table.put(group.filter(([key]) => isGrantsKey(key)).map(toScratchEntry))
      yield group.filter(([key]) => !isGrantsKey(key))
    }
    for await (const group of existing) {
      await table.put(group.filter(hasReader))
      yield group.filter((entry) => !hasReader(entry))
    }
    yield* applyChanges(table.sorted())
  } finally {
    table.discard()
  }
}

function toScratchEntry([key, text]: StoredEntry): StoredEntry {
  const [grant, isGranted] = parseExactly(text) as GrantChange
  return [`${key} ${grant}`, String(isGranted)]
}

async function* applyChanges(sorted: EntryGroups): AsyncIterable<readonly StoredEntry[]> {
  let list: ChangedList | undefined
  for await (const group of sorted) {
    const finished: StoredEntry[] = []
    for (const [name, text] of group) {
      const [key = name] = name.split(' ', 1)
      if (list?.key !== key) {
        if (list) finished.push(...list.toEntries())
        list = new ChangedList(key, name === key ? text : undefined)
      }
      if (name !== key) list.change(name.slice(key.length + 1), text === 'true')
    }
    yield finished
  }
  if (list) yield list.toEntries()
}

/** The grants of one reader. Each grant changes at most once. */
class ChangedList {
  /** The earlier grants without a change. Undefined until the first change. */
  #untouched: Set<string> | undefined
  readonly #granted: string[] = []
  #grantedCount = 0

  constructor(
    readonly key: string,
    private readonly before: string | undefined,
  ) {}

  change(grant: string, isGranted: boolean): void {
    this.#untouched ??= new Set(grantsIn(this.before))
    this.#untouched.delete(grant)
    if (!isGranted) return
    this.#grantedCount++
    // A migration that grants every customer's key to one reader must fail, and not fill the heap.
    if (tooManyGrants(this.key, this.#grantedCount) === undefined) this.#granted.push(grant)
  }

  toEntries(): StoredEntry[] {
    const { key, before } = this
    if (!this.#untouched) return before === undefined ? [] : [[key, before]]
    const problem = tooManyGrants(key, this.#untouched.size + this.#grantedCount)
    if (problem !== undefined) throw new MusigError('MACHINE_FAILED', `after the migration, ${problem}`)
    const grants = storedGrants([...this.#untouched, ...this.#granted])
    return grants ? [[key, toStoredText(grants)]] : []
  }
}
