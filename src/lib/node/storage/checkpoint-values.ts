/**
 * Connects checkpoints and the value store. The checkpoint of a keyed state machine holds no
 * values, but a point in the value store's log. At startup, the value store is moved to that point.
 */

import { join } from 'node:path'
import { setImmediate as yieldToEventLoop } from 'node:timers/promises'
import { fromUtf8, type Id, toHex, utf8 } from '../../base/bytes.js'
import { invariant, type MusigError } from '../../base/errors.js'
import type { StoredEntry } from '../../protocol/machines/keyed-state-machine.js'
import { decodeEntries } from '../../protocol/machines/keyed-state-snapshot.js'
import { existsSync, rename, rm, writeFileSync } from '../../system/disk.js'
import { syncFolder } from '../../system/fsync-folder.js'
import type { DatabaseOptions } from './buffered-database.js'
import type { MachineState } from './checkpoint-files.js'
import { standInPath } from './incoming-values.js'
import { LevelValueStore } from './leveldb-value-store.js'
import { DISK_ADVICE, RepairableDamage, storeError } from './store-errors.js'
import { valuesPath } from './store-folder.js'
import type { DurableValueStore, EntryGroups, ValuePoint } from './value-store.js'

/** A snapshot is imported in groups of about this many characters. */
const GROUP_LENGTH = 256 * 1024

/** The file in the value store's folder that keeps a damaged store from being used again. */
const DAMAGE_MARK = 'damaged'

/** The entries with which a cluster starts, and their digest. */
export interface GenesisEntries {
  digest: Id
  groups: () => EntryGroups
}

/** Captures the state of a keyed state machine after the first `batches` batches. */
export function captureValuePoint(values: DurableValueStore, batches: number): MachineState {
  const steps = values.capturePoint(batches)
  let point: ValuePoint | undefined
  return {
    kind: 'value-store',
    isParted: false,
    digest: null,
    get parts() {
      return point ? [utf8(JSON.stringify(point))] : []
    },
    async beforeWrite() {
      for (; !point; await yieldToEventLoop()) point = steps.next().value
      await values.flush()
    },
  }
}

/** A node's value store, which is created only when a keyed state machine needs it. */
export class LazyValueStore {
  /** The genesis state of a keyed state machine. Set it before `restore`. */
  genesis: GenesisEntries | undefined
  #opening: Promise<LevelValueStore> | undefined
  /** Whether `restore` has found that the node starts without keyed state. */
  #startsEmpty = false

  constructor(
    private folder: string,
    private readonly options: DatabaseOptions,
  ) {}

  /** Whether this node has ever run a keyed state machine. */
  get exists(): boolean {
    return existsSync(valuesPath(this.folder))
  }

  /** Returns the store. Its values may be used once `restore` has finished. */
  open(): Promise<LevelValueStore> {
    this.#opening ??= this.#open()
    return this.#opening
  }

  async #open(): Promise<LevelValueStore> {
    const failed = (error: MusigError) => this.options.failed(this.#markIfDamaged(error))
    const values = await LevelValueStore.open(this.folder, { ...this.options, failed }).catch((error: MusigError) => {
      if (error instanceof RepairableDamage) failed(error)
      throw error
    })
    if (this.#startsEmpty) await values.startFrom()
    return values
  }

  get #markPath(): string {
    return join(valuesPath(this.folder), DAMAGE_MARK)
  }

  /** Returns the error to report. Without the mark, the next start might not find the damage. */
  #markIfDamaged(error: MusigError): MusigError {
    try {
      if (error instanceof RepairableDamage) writeFileSync(this.#markPath, `${error.message}\n`, { mode: 0o600 })
      return error
    } catch (cause) {
      return storeError(`${error.message}, and cannot be marked for repair; ${DISK_ADVICE}`, cause)
    }
  }

  /** Leaves the node's values as they are, and continues with an empty store in their place. */
  async setAside(): Promise<void> {
    await this.close()
    this.folder = standInPath(this.folder)
    this.#opening = undefined
    this.#startsEmpty = true
  }

  /** The rename comes first, because a database that is partly deleted may look intact. */
  async #discard(): Promise<void> {
    const discarded = standInPath(this.folder)
    await rename(valuesPath(this.folder), discarded)
    await syncFolder(this.folder)
    await rm(discarded, { recursive: true })
  }

  /**
   * Moves the store to the state of the checkpoint from which the node starts, if any. Returns
   * false if the checkpoint refers to a point that the store does not have, or to a store that is
   * marked as damaged. Throws `STORE_FAILED`.
   */
  async restore(machine: MachineState | undefined): Promise<boolean> {
    const isDamaged = existsSync(this.#markPath)
    if (machine?.kind === 'value-store') {
      const [part = new Uint8Array()] = machine.parts
      return !isDamaged && (await this.open()).resume(JSON.parse(fromUtf8(part) ?? '') as ValuePoint)
    }
    if (isDamaged) await this.#discard()
    const origin = machine ? entriesOfSnapshot(machine) : this.genesis
    if (origin || this.#opening) await (await this.open()).startFrom(origin?.digest, origin?.groups)
    else this.#startsEmpty = true
    return true
  }

  /** Deletes the log before a written checkpoint. No earlier one can be restored afterwards. */
  async trim({ kind, parts }: MachineState): Promise<void> {
    if (kind !== 'value-store') return
    const values = await this.open()
    for (const part of parts) values.trim(JSON.parse(fromUtf8(part) ?? '') as ValuePoint)
  }

  async appendedManifestBytes(): Promise<number> {
    return (await this.#opening)?.appendedManifestBytes ?? 0
  }

  async close(): Promise<void> {
    await (await this.#opening?.catch(() => undefined))?.close()
  }
}

/** Returns the entries of a checkpoint that was received by state sync, if it has any. */
function entriesOfSnapshot({ kind, digest, parts }: MachineState): GenesisEntries | undefined {
  if (kind !== 'entries') return undefined
  invariant(digest, 'a snapshot from state sync has a digest')
  return { digest: toHex(digest), groups: () => inGroups(decodeEntries(parts)) }
}

export function* inGroups(entries: Iterable<StoredEntry>): Iterable<StoredEntry[]> {
  let group: StoredEntry[] = []
  let length = 0
  for (const entry of entries) {
    group.push(entry)
    length += entry[0].length + entry[1].length
    if (length < GROUP_LENGTH) continue
    yield group
    group = []
    length = 0
  }
  yield group
}
