/**
 * Refuses an upgrade that changes an index, a table's name or its key in a `musig-paxos/app` application
 * without a migration. The new code would miss old rows, and leave their entries behind.
 */
import { collectionOf, isIndexName, LAYOUT_KEY, type Layout } from '../../../app/machine/keys.js'
import { explainDeletedMigration, explainLostTable, upgradeProblem } from '../../../app/machine/layout-changes.js'
import { MusigError, reasonOf } from '../../../base/errors.js'
import type { MachineCode } from '../../../node/execution/machine-code.js'
import { FIRST_DATA_VERSION } from '../../../node/execution/versions/data-version.js'
import { valueHash } from '../../../protocol/machines/keyed-state-digest.js'
import type { StoredEntry } from '../../../protocol/machines/keyed-state-machine.js'
import { toStoredText } from '../../../protocol/machines/stored-values.js'
import { AppFile, type StartMachine } from './app-file.js'

/** Passes on a state that the code would take over unchanged, and throws `BAD_INPUT` at a difference. */
export async function* checkingLayout(
  code: MachineCode,
  groups: AsyncIterable<readonly StoredEntry[]>,
  readRunningLayout: () => Promise<Layout | undefined>,
  start?: StartMachine,
): AsyncIterable<readonly StoredEntry[]> {
  const app = await AppFile.open(code, start)
  if (!app) return yield* groups
  try {
    const comparison = new LayoutComparison(app)
    for await (const group of groups) {
      for (const [key, text] of group) comparison.add(key, text)
      if (comparison.hasEarlyDifference) break
      yield group
    }
    const { difference } = comparison
    if (difference !== undefined)
      throw new MusigError(
        'BAD_INPUT',
        `${difference}, but no migration would run; raise dataVersion to ${app.layout.dataVersion + 1}, so that the upgrade stores all rows and indexes again`,
      )
    // No migration leads to the first version.
    const running = app.layout.dataVersion > FIRST_DATA_VERSION ? await readRunningLayout() : undefined
    const problem = running && explainDeletedMigration(running, app.layout)
    if (problem) throw new MusigError('BAD_INPUT', problem)
  } finally {
    app.close()
  }
}

/**
 * An index's code can change through any function that it calls, so the names of its fields are not
 * enough. This derives all entries from the rows again, and compares them with the stored ones.
 */
class LayoutComparison {
  /** For each index, the hashes of its derived entries minus those of its stored ones. */
  readonly #balances = new Map<string, bigint>()
  #difference: string | undefined

  constructor(private readonly app: AppFile) {}

  /** Whether a difference is certain before all entries have been added. */
  get hasEarlyDifference(): boolean {
    return this.#difference !== undefined
  }

  /** The first difference that was found. */
  get difference(): string | undefined {
    const [index] = [...this.#balances].find(([, balance]) => balance !== 0n) ?? []
    return this.#difference ?? (index && `the index ${index} has changed`)
  }

  /** Throws `BAD_INPUT` for a problem that a higher `dataVersion` alone would not solve. */
  add(key: string, text: string): void {
    const collection = collectionOf(key)
    if (key === LAYOUT_KEY) this.#difference ??= this.#compareDefinitions(JSON.parse(text))
    else if (collection === undefined) return
    else if (isIndexName(collection)) this.#count(key, text, -1n)
    else this.#difference ??= this.#addRow(collection, key, text)
  }

  /** A table that is empty in the copy may have rows by the time of the upgrade. */
  #compareDefinitions(layout: Layout): string | undefined {
    const problem = upgradeProblem(layout, this.app.layout)
    if (problem) throw new MusigError('BAD_INPUT', problem)
    const { indexes: stored } = layout
    const { indexes } = this.app.layout
    const changed = Object.keys({ ...stored, ...indexes }).find(
      (name) => JSON.stringify(stored[name]) !== JSON.stringify(indexes[name]),
    )
    if (changed === undefined) return undefined
    if (!stored[changed]) return `the index ${changed} is new`
    return `the index ${changed} ${indexes[changed] ? 'has other fields' : 'is gone'}`
  }

  #addRow(table: string, key: string, text: string): string | undefined {
    const { tables, dataVersion } = this.app.layout
    if (tables && !tables.includes(table)) throw new MusigError('BAD_INPUT', explainLostTable(table, dataVersion + 1))
    try {
      const [row, ...entries] = this.app.entriesOf(table, text) ?? []
      for (const [entryKey, value] of entries) this.#count(entryKey, toStoredText(value), 1n)
      return row && row[0] !== key ? `the key of the table ${table} has changed` : undefined
    } catch (error) {
      return `the new keys or indexes fail for the stored row “${key}” (${reasonOf(error)})`
    }
  }

  #count(key: string, text: string, sign: bigint): void {
    const index = collectionOf(key) ?? ''
    this.#balances.set(index, (this.#balances.get(index) ?? 0n) + sign * BigInt(`0x${valueHash(key, text)}`))
  }
}
