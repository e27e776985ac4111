/**
 * Manages the lookup tables of dependency keys and transaction ids that all signers in a process
 * share. Older transaction ids are moved to disk. Each id table uses a hash function with a secret
 * seed, so that attackers cannot craft ids that collide.
 */
import { randomBytes } from 'node:crypto'
import type { Id } from '../base/bytes.js'
import { AppendOnlyFile } from './append-only-file.js'
import { IdTable } from './indexes/id-table.js'
import type { KeyTable } from './indexes/key-table.js'
import type { SpillFile } from './indexes/spill-file.js'
import { ListFile } from './length-prefixed-list.js'
import { makeFolder } from './store-folder.js'
import { newKeyTable } from './temporary-files.js'

/** Creates an id table. `spill` is the file for older ids; without it they stay in memory. */
export function newIdTable(spill: SpillFile | undefined): IdTable {
  return new IdTable({ spill, secret: new Uint32Array(new Uint8Array(randomBytes(8)).buffer) })
}

interface Table {
  ids: IdTable
  spill: AppendOnlyFile | undefined
}

/** The lookup tables of dependency keys and transaction ids that a signer uses at startup. */
export interface Tables {
  keys: KeyTable
  ids: IdTable
  /**
   * Returns the table of transaction ids to use once the history up to the given reconfiguration
   * has been garbage-collected.
   */
  idsBehind(reconfigurationId: Id): Promise<IdTable>
}

/**
 * The lookup tables of dependency keys and transaction ids that the signers in a process share.
 * After a garbage collection, a signer switches to a new transaction id table but still reads the
 * previous table. When no signer uses a table any more, the table and its file are deleted.
 */
export class SharedTables {
  readonly #keys: KeyTable
  /**
   * The transaction id tables in creation order. Each garbage collection starts a new table, which
   * is keyed by the id of the reconfiguration up to which the history was collected.
   */
  readonly #tables = new Map<Id, Promise<Table>>()
  /** For each signer, the keys of the tables that it uses, oldest first. */
  readonly #used = new Map<object, Id[]>()

  /** `folder` is the store folder in which older ids and rarely used keys are written. */
  constructor(private readonly folder: string) {
    this.#keys = newKeyTable(folder)
  }

  /** Returns the tables for a signer that is starting. */
  async of(user: object): Promise<Tables> {
    return {
      keys: this.#keys,
      ids: await this.#tableAfter(user),
      idsBehind: (reconfigurationId) => this.#tableAfter(user, reconfigurationId),
    }
  }

  /**
   * Returns the transaction id table that is used after the given reconfiguration, or by default
   * the latest table, and registers the signer (`user`) with it. The signer needs only the last
   * two tables that it asked for. Other signers may be several garbage collections ahead of it.
   */
  async #tableAfter(user: object, reconfigurationId: Id = [...this.#tables.keys()].at(-1) ?? ''): Promise<IdTable> {
    const table = this.#tables.get(reconfigurationId) ?? this.#open()
    this.#tables.set(reconfigurationId, table)
    const used = [...(this.#used.get(user) ?? []).filter((other) => other !== reconfigurationId), reconfigurationId]
    this.#used.set(user, used.slice(-2))
    for (const older of used.slice(0, -2)) await this.#deleteIfUnused(older)
    return (await table).ids
  }

  async #open(): Promise<Table> {
    // Ignore a failure to create the folder or the file. Opening the store will fail for the same
    // reason and report the error.
    const spill = await makeFolder(this.folder)
      .then(() => AppendOnlyFile.anonymous(this.folder))
      .catch(() => undefined)
    return { ids: newIdTable(spill && new ListFile(spill)), spill }
  }

  async #deleteIfUnused(reconfigurationId: Id): Promise<void> {
    if ([...this.#used.values()].some((used) => used.includes(reconfigurationId))) return
    const table = this.#tables.get(reconfigurationId)
    this.#tables.delete(reconfigurationId)
    await (await table)?.spill?.close()
  }
}
