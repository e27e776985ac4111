/**
 * The tables of keys and transaction ids that the signers of a process share. Older ids are on the
 * disk. A secret in each table of ids keeps others from making ids that collide in it.
 */
import { randomBytes } from 'node:crypto'
import type { Id } from '../../base/bytes.js'
import { IdTable } from '../../memory/id-table.js'
import { KeyTable } from '../../memory/key-table.js'
import type { SpillFile } from '../../memory/spill-file.js'
import { GrowingFile } from './growing-file.js'
import { ListFile } from './list-file.js'
import { makeFolder } from './store-folder.js'

/** `spill`: the file for older ids; without it they stay in memory. */
export function newIdTable(spill: SpillFile | undefined): IdTable {
  return new IdTable({ spill, secret: new Uint32Array(new Uint8Array(randomBytes(8)).buffer) })
}

interface Table {
  ids: IdTable
  spill: GrowingFile | undefined
  users: Set<object>
}

/** The tables that a signer begins with. */
export interface Tables {
  keys: KeyTable
  ids: IdTable
  /** The table of ids for signers that have forgotten everything before a change. */
  idsBehind(change: Id): Promise<IdTable>
}

/**
 * The tables that the signers of a process share. A signer that forgets what was before a change
 * goes on with a new table, and still reads the one before. A table that nobody uses any more is
 * deleted with its file.
 */
export class SharedTables {
  readonly #keys = new KeyTable()
  /**
   * Each table by the change before which its users have forgotten everything, in the order in
   * which they were made.
   */
  readonly #tables = new Map<Id, Promise<Table>>()

  /** `folder`: that of the store beside which old ids are written. */
  constructor(private readonly folder: string) {}

  /** The tables for a signer that starts. */
  async of(user: object): Promise<Tables> {
    return { keys: this.#keys, ids: await this.#behind(user), idsBehind: (change) => this.#behind(user, change) }
  }

  /**
   * The table of ids for a signer that has forgotten everything before a change; without `change`
   * the latest one. The signer needs only this table and the one before any more.
   */
  async #behind(user: object, change: Id = [...this.#tables.keys()].at(-1) ?? ''): Promise<IdTable> {
    const table = this.#tables.get(change) ?? this.#open()
    this.#tables.set(change, table)
    const { ids, users } = await table
    users.add(user)
    const before = [...this.#tables.keys()].slice(0, -2)
    for (const other of before) await this.#leave(user, other)
    return ids
  }

  async #open(): Promise<Table> {
    // If this fails no store can be made either, and that error is reported.
    const spill = await makeFolder(this.folder)
      .then(() => GrowingFile.nameless(this.folder))
      .catch(() => undefined)
    return { ids: newIdTable(spill && new ListFile(spill)), spill, users: new Set() }
  }

  async #leave(user: object, change: Id): Promise<void> {
    const table = await this.#tables.get(change)
    if (!table?.users.delete(user) || table.users.size > 0) return
    this.#tables.delete(change)
    await table.spill?.close()
  }
}
