/**
 * Reads and writes the checkpoints in a store's folder (spec/adr/0036-checkpoints-and-pruning.md):
 * `base`, which replaces the pruned records; `checkpoint`, the newest one; and `candidate-N`, which
 * may become the base. The base and its summaries can be replaced only by state sync.
 *
 * A file is replaced by a rename, so after a crash either the old or the new one is complete.
 */

import { join } from 'node:path'
import { setImmediate as yieldToEventLoop } from 'node:timers/promises'
import { equalBytes } from '../../base/bytes.js'
import { type Codec, type Decoded, toCbor } from '../../base/codec.js'
import type { MusigError } from '../../base/errors.js'
import { existsSync, readdirSync, rename, renameSync, rmSync } from '../../system/disk.js'
import { syncFolder } from '../../system/fsync-folder.js'
import { AppendOnlyFile } from './append-only-file.js'
import {
  baseCodec,
  CHECKPOINT_FORMAT,
  candidateCodec,
  decodeHeader,
  newestCodec,
  type StateHeader,
} from './checkpoint-format.js'
import { WRITE_MS, withDeadline } from './disk-timeouts.js'
import type { Head } from './head-file.js'
import { ListFile } from './length-prefixed-list.js'
import { DamagedFile } from './leveldb-files.js'
import { RepairableDamage } from './store-errors.js'
import { SummaryList } from './summary-list.js'

/**
 * A serialized state machine. `digest` is the digest expected after restoring; null skips the
 * check.
 */
export interface MachineState {
  /**
   * Absent for a whole-state machine. For a keyed one, the parts are either a point in the log of
   * the value store, or the entries themselves, as received by state sync.
   */
  kind?: 'value-store' | 'entries' | undefined
  isParted: boolean
  parts: Iterable<Uint8Array>
  digest: Uint8Array | null
  /** Completes the parts, and makes durable what they refer to. */
  beforeWrite?: () => Promise<void>
}

/** The state of a node after it has processed a prefix of its records. */
interface NodeState {
  records: Head
  journal: Uint8Array
  machine: MachineState
}

/** A state with its history, which is the first `summaryCount` summaries of the list. */
export interface Checkpoint extends NodeState {
  summaries: SummaryList
  summaryCount: number
}

export interface NewestCheckpoint extends Checkpoint {
  executed: number
  /** The first record to which the indexes may refer. */
  firstRecord: number
  indexes: Uint8Array
}

export type StoredCandidate = NodeState & Pick<Decoded<typeof candidateCodec>, 'executed' | 'epochStart'>

/** A base whose summaries have not been read. */
export type StoredBase = NodeState & Pick<Decoded<typeof baseCodec>, 'outlines'>

export const BASE_FILE = 'base'
const NEWEST_FILE = 'checkpoint'

/** Readers throw `DamagedFile` for damage, and writers system errors or timeouts. */
export class CheckpointFiles {
  /** The size of the state machine in the checkpoint that was last written, in bytes. */
  machineBytes: number | undefined
  /** Called if a summary turns out to be damaged. */
  onDamage: (error: MusigError) => void = () => {}
  /** The journal’s snapshot in the base that the store had at the start, even a damaged one. */
  journalOfBase: Uint8Array | undefined
  #listOfBase: number | undefined
  #isDamaged = false

  constructor(
    private readonly folder: string,
    private readonly genesis: Uint8Array,
    private readonly limitMs = WRITE_MS,
  ) {}

  get hasBase(): boolean {
    return this.#listOfBase !== undefined || this.journalOfBase !== undefined
  }

  /** The record counts of the stored candidates, in ascending order. */
  get candidates(): number[] {
    return this.#numbersOf('candidate')
  }

  /** Creates an empty summary list. Older lists stay until the base refers to the new list. */
  newSummaryList(): SummaryList {
    return this.#openList(1 + Math.max(0, ...this.#numbersOf('outlines')), 'w+', 'w+')
  }

  /** Also deletes all other summary lists, so the newest checkpoint must refer to this one. */
  async writeBase({ summaries, summaryCount: count, ...state }: Checkpoint): Promise<void> {
    await this.withTimeout(summaries.sync())
    const outlines = { number: summaries.number, extent: { count, digest: await summaries.digestOf(count) } }
    await this.#write(BASE_FILE, toCbor(baseCodec, { ...state, store: this.genesis, outlines, kept: null }), state)
    this.#listOfBase = summaries.number
    this.#dropListsExcept(summaries)
  }

  /** Returns the size of the state machine in bytes. */
  async writeNewest({ summaries, summaryCount: count, ...state }: NewestCheckpoint): Promise<number> {
    await this.withTimeout(summaries.sync())
    const outlines = { number: summaries.number, count }
    const header = toCbor(newestCodec, { ...state, store: this.genesis, format: CHECKPOINT_FORMAT, outlines })
    return this.#write(NEWEST_FILE, header, state)
  }

  async writeCandidate(state: StoredCandidate): Promise<void> {
    const epochStart = { ...state.epochStart, time: Math.floor(state.epochStart.time) }
    const header = toCbor(candidateCodec, { ...state, epochStart, store: this.genesis, format: CHECKPOINT_FORMAT })
    await this.#write(`candidate-${state.records.count}`, header, state)
  }

  async readBase(): Promise<StoredBase | undefined> {
    if (!existsSync(this.#path(BASE_FILE))) return undefined
    const base = await this.#read(BASE_FILE, baseCodec)
    this.#listOfBase = base.outlines.number
    this.journalOfBase = base.journal
    return base
  }

  /** Verifies all summaries of the base. The newest checkpoint cannot be used afterwards. */
  openBase({ outlines: { number, extent }, records, journal, machine }: StoredBase): Checkpoint {
    const summaries = this.#openList(number, 'r+', 'w+')
    if (summaries.rebuild(extent.count, extent.digest))
      return { records, journal, machine, summaries, summaryCount: extent.count }
    void summaries.close()
    throw altered(`outlines-${number}`)
  }

  async readNewest(): Promise<NewestCheckpoint | undefined> {
    if (!existsSync(this.#path(NEWEST_FILE))) return undefined
    const { outlines, ...state } = await this.#read(NEWEST_FILE, newestCodec)
    const summaries = this.#openList(outlines.number, 'r+', 'r+')
    if (summaries.resume(outlines.count)) return { ...state, summaries, summaryCount: outlines.count }
    await summaries.close()
    throw altered(`offsets-${outlines.number} or outlines-${outlines.number}`)
  }

  readCandidate(records: number): Promise<StoredCandidate> {
    return this.#read(`candidate-${records}`, candidateCodec)
  }

  /** Durably deletes the newest checkpoint. */
  async dropNewest(): Promise<void> {
    if (!existsSync(this.#path(NEWEST_FILE))) return
    this.#drop(NEWEST_FILE)
    await this.withTimeout(syncFolder(this.folder))
  }

  /** Renames an unusable newest checkpoint at once, so that it is ignored but can be inspected. */
  async quarantine(): Promise<void> {
    try {
      renameSync(this.#path(NEWEST_FILE), this.#path(`${NEWEST_FILE}.refused`))
      await this.withTimeout(syncFolder(this.folder))
    } catch {}
  }

  /** Makes the next start ignore the newest checkpoint, including one that is being written. */
  markDamaged(): void {
    this.#isDamaged = true
    void this.quarantine()
  }

  dropCandidate(records: number): void {
    this.#drop(`candidate-${records}`)
  }

  dropList({ number }: Pick<SummaryList, 'number'>): void {
    for (const name of ['offsets', 'outlines']) this.#drop(`${name}-${number}`)
  }

  /** Deletes the candidates and lists that a starting node does not use, and unfinished files. */
  dropAllExcept(summaries: SummaryList, candidates: readonly StoredCandidate[] = []): void {
    for (const count of this.candidates)
      if (!candidates.some(({ records }) => records.count === count)) this.dropCandidate(count)
    // `index` belongs to the checkpoints of format 1.
    for (const name of readdirSync(this.folder)) if (/^(index|candidate-\d+\.new)$/.test(name)) this.#drop(name)
    this.#dropListsExcept(summaries)
  }

  /**
   * Waits for one disk operation and throws `DiskTimeoutError` if it takes too long. The timeout
   * applies to each operation, because a whole checkpoint may take arbitrarily long.
   */
  withTimeout(step: Promise<void>): Promise<void> {
    return withDeadline(step, this.limitMs, 'the disk')
  }

  async #write(name: string, header: Uint8Array, { machine }: NodeState): Promise<number> {
    await machine.beforeWrite?.()
    const list = new ListFile(new AppendOnlyFile(this.#path(`${name}.new`), 'w+'))
    try {
      list.put(header)
      for (const part of machine.parts) await yieldToEventLoop(list.put(part))
      this.machineBytes = list.bytesFrom(1)
      list.put(await list.digestOf(list.length))
      await this.withTimeout(list.file.sync())
    } finally {
      await list.file.close()
    }
    // Sync the folder first, so that newly created files are sure to survive a power loss before
    // the checkpoint that refers to them is renamed into place.
    await this.withTimeout(syncFolder(this.folder))
    await this.withTimeout(rename(this.#path(`${name}.new`), this.#path(name)))
    if (this.#isDamaged) await this.quarantine()
    await this.withTimeout(syncFolder(this.folder))
    return this.machineBytes
  }

  async #read<T extends StateHeader>(name: string, codec: Codec<T>): Promise<T & NodeState> {
    const file = this.#open(name, 'r+')
    try {
      const list = new ListFile(file)
      const expected = list.length >= 2 && (await list.digestOf(list.length - 1))
      if (!expected || !equalBytes(expected, list.get(list.length - 1))) throw altered(name)
      const header = decodeHeader(codec, list.get(0))
      if (!header) throw new Error(`another version of musig wrote the file ${name}, in another format`)
      if (!equalBytes(header.store, this.genesis)) throw new DamagedFile(`the file ${name} belongs to another store`)
      const parts: Uint8Array[] = []
      for (let i = 1; i < list.length - 1; i++) await yieldToEventLoop(parts.push(list.get(i)))
      return { ...header, machine: { ...header.machine, parts } }
    } finally {
      await file.close()
    }
  }

  #openList(number: number, flags: 'r+' | 'w+', offsetFlags: 'r+' | 'w+'): SummaryList {
    const name = `outlines-${number}`
    const damaged = () => {
      const error = new RepairableDamage(`${this.#path(name)} or its offsets are damaged`)
      this.onDamage(error)
      return error
    }
    const file = this.#open(name, flags)
    try {
      return new SummaryList(number, file, this.#open(`offsets-${number}`, offsetFlags), damaged)
    } catch (error) {
      void file.close()
      throw error
    }
  }

  #open(name: string, flags: 'r+' | 'w+'): AppendOnlyFile {
    if (flags === 'r+' && !existsSync(this.#path(name))) throw new DamagedFile(`the file ${name} is missing`)
    return new AppendOnlyFile(this.#path(name), flags)
  }

  #dropListsExcept(kept: SummaryList): void {
    for (const number of this.#numbersOf('outlines'))
      if (number !== kept.number && number !== this.#listOfBase) this.dropList({ number })
  }

  #drop(name: string): void {
    rmSync(this.#path(name), { force: true })
  }

  #numbersOf(prefix: string): number[] {
    const pattern = new RegExp(`(?<=^${prefix}-)[1-9]\\d{0,14}$`)
    const numbers = readdirSync(this.folder).flatMap((name) => name.match(pattern)?.map(Number) ?? [])
    return numbers.sort((a, b) => a - b)
  }

  #path(name: string): string {
    return join(this.folder, name)
  }
}

function altered(name: string): Error {
  return new DamagedFile(`the file ${name} is truncated or altered`)
}
