/** The core's `Tables` on top of rows, and the generation to which such a group belongs. */
import type { Chain } from '../core/ordering/storage-for-dependency-key-logs.js'
import { type Numbers, NumbersInArray, type Tables } from '../core/ordering/tables.js'
import { RowGroup } from './catalog.js'
import { BatchIds, IdTable } from './id-table.js'
import { CompactKeyLogs } from './key-logs.js'
import { KeyTable } from './key-table.js'
import { WideNumbers } from './rows.js'
import { StoredLeaves } from './set-leaves.js'

/**
 * The tables that share one numbering of transactions and keys. No id or key is ever removed from a
 * generation: a garbage collection copies what remains to the next one.
 */
export class Generation {
  readonly shared: RowGroup
  readonly ids: IdTable
  readonly keys: KeyTable

  constructor(readonly tables: RowGroup) {
    this.shared = tables.group('shared')
    this.ids = new IdTable(this.shared.group('ids'))
    this.keys = new KeyTable(this.shared.group('keys'))
  }

  newGroup(): TableGroup {
    return new TableGroup(this, `${this.tables.path}${this.shared.state({ groups: 0 }).groups++}/`)
  }
}

export class TableGroup extends RowGroup implements Tables {
  constructor(
    readonly generation: Generation,
    path: string,
  ) {
    super(generation.tables.catalog, path)
  }

  override group(name: string): TableGroup {
    return new TableGroup(this.generation, `${this.path}${name}/`)
  }

  numbers(name: string): Numbers {
    // A large simulation has a short list for each pair of signers, and cannot afford a page each.
    return this.catalog.cache.file
      ? new WideNumbers(this.rows(name, 2))
      : new NumbersInArray(this.group(name).state([]))
  }

  ids(): BatchIds {
    return new BatchIds(this.group('ids'))
  }

  leaves(): StoredLeaves {
    return new StoredLeaves(this.group('leaves'))
  }

  logs(chain: Chain): CompactKeyLogs {
    return new CompactKeyLogs(chain, this.generation.keys, this.group('logs'))
  }
}
