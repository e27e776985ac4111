/**
 * The indexes of a node: everything that its journal and its executor keep about each batch,
 * transaction and key (spec/adr/0061-page-file.md). They can be rebuilt from the store.
 */
import { getOrAdd } from '../../base/collections.js'
import { invariant } from '../../base/errors.js'
import { KnownBatches } from '../core/journal/batch-table.js'
import type { JournalMemory } from '../core/journal/storage-interfaces.js'
import type { RecordReader } from './archive.js'
import { ArchivedBatches } from './archived-batches.js'
import { type Capture, Catalog, RowGroup } from './catalog.js'
import { CompactExecutedIds } from './executed-ids.js'
import { type PageDisk, PageFile } from './page-file.js'
import { PageCache } from './rows.js'
import { Generation, TableGroup } from './table-group.js'

/** The groups of tables in a checkpoint, by the names under which they were saved. */
export type SavedIndexes = (name: string) => TableGroup

/** The number of the generation whose groups outlive every garbage collection. */
const PERMANENT = 0

export class Indexes {
  readonly catalog: Catalog
  readonly #generations = new Map<number, Generation>()
  #newest = PERMANENT + 1

  /** Without a disk, the indexes stay in memory and cannot be saved. */
  constructor(
    private readonly disk?: PageDisk,
    secret: Uint32Array = new Uint32Array(2),
  ) {
    this.catalog = new Catalog(new PageCache(disk && new PageFile(disk)), secret)
  }

  /** Returns an empty group in the newest generation. */
  newGroup(): TableGroup {
    return this.#generation(this.#newest).newGroup()
  }

  newPermanentGroup(): TableGroup {
    return this.#generation(PERMANENT).newGroup()
  }

  /**
   * Starts a generation, and drops those that hold none of the groups `inUse`. A generation that a
   * garbage collection has replaced thus lasts until the next one, for readers that still use it.
   */
  nextGeneration(inUse: readonly TableGroup[]): void {
    for (const [number, generation] of this.#generations) {
      if (number === PERMANENT || inUse.some((group) => group.generation === generation)) continue
      generation.tables.drop()
      this.#generations.delete(number)
    }
    this.#newest++
  }

  /** Names the groups that were added to a capture, adds what they share, and finishes it. */
  finish(capture: Capture, groups: Record<string, TableGroup>): Promise<Uint8Array> {
    for (const { shared } of new Set(Object.values(groups).map(({ generation }) => generation))) capture.add(shared)
    this.#names.drop()
    this.#names.state(Object.fromEntries(Object.entries(groups).map(([name, { path }]) => [name, path])))
    capture.add(this.#names)
    return capture.finish()
  }

  /** Opens what `finish` returned. Returns undefined if the file does not match the directory. */
  load(directory: Uint8Array): SavedIndexes | undefined {
    invariant(this.#generations.size === 0, 'indexes are loaded before they are used')
    if (!this.catalog.load(directory)) return undefined
    const groups = new Map<string, TableGroup>()
    for (const [name, path] of Object.entries(this.#names.state<Record<string, string>>({})))
      groups.set(name, new TableGroup(this.#generation(Number.parseInt(path, 10)), path))
    this.#newest = Math.max(this.#newest, ...this.#generations.keys())
    return (name) => {
      const group = groups.get(name)
      invariant(group, `the checkpoint has the tables “${name}”`)
      return group
    }
  }

  close(): void {
    this.disk?.close()
  }

  get #names(): RowGroup {
    return new RowGroup(this.catalog, 'names/')
  }

  #generation(number: number): Generation {
    return getOrAdd(this.#generations, number, () => new Generation(new RowGroup(this.catalog, `${number}/`)))
  }
}

export interface CompactMemoryOptions {
  indexes?: Indexes
  /** Reads records back from disk. Without it, batches stay in memory until they are pruned. */
  records?: RecordReader | undefined
}

/** Lets a journal keep its history in indexes. */
export function compactMemory({ indexes = new Indexes(), records }: CompactMemoryOptions = {}): JournalMemory {
  return {
    tables: () => indexes.newPermanentGroup(),
    logs: () => indexes.newGroup(),
    executedIds: () => new CompactExecutedIds(indexes.newGroup()),
    batches: (options) => (records ? new ArchivedBatches(options, records) : new KnownBatches()),
  }
}
