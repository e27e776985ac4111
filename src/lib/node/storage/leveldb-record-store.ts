/**
 * A signer's durable record store on LevelDB (spec/adr/0002-leveldb-store.md). It is responsible
 * for the hash chain that reveals missing, altered or reordered records, the identity that binds a
 * folder to one signer of one cluster, the lock that excludes a second process, and stopping after
 * a failed write. Only the core interprets the records.
 *
 * The hash chain detects damage and partial rollbacks. It uses no secret, so it does not stop an
 * attacker who rewrites the whole store.
 */

import { equalBytes, type Id, toHex } from '../../base/bytes.js'
import { invariant, MusigError, present } from '../../base/errors.js'
import { digestOf } from '../../base/hash.js'
import type { RecordReader } from '../../protocol/indexes/archive.js'
import type { Indexes } from '../../protocol/indexes/indexes.js'
import { sleep } from '../../system/clock.js'
import { diskOf, rm, writeFileSync } from '../../system/disk.js'
import { syncFolderBlocking } from '../../system/fsync-folder.js'
import { createSerialQueue } from '../../system/serial-queue.js'
import { runInBackground } from './background-task-scheduler.js'
import { deleteRecords, isFileDamage, readUsableBase, setAnchor } from './base-checkpoint.js'
import {
  type BaseStatements,
  type NewBaseStatements,
  putStatements,
  readBatchIds,
  readStatements,
} from './base-statements.js'
import { type Checkpoint, CheckpointFiles, type StoredBase } from './checkpoint-files.js'
import { LazyValueStore } from './checkpoint-values.js'
import { CLOSE_MS, DiskTimeoutError, WRITE_MS, waitBestEffort, withDeadline } from './disk-timeouts.js'
import { deleteLegacyFiles } from './formats/legacy-store-migration.js'
import { type Head, HeadFile, readHead } from './head-file.js'
import { adoptIncomingValues } from './incoming-values.js'
import { openIndexes } from './index-file.js'
import type { Store } from './interfaces.js'
import { ManifestReader } from './leveldb-manifest.js'
import { areLogsIntact, liveTables, scrubDatabase, verifyDatabase } from './leveldb-verification.js'
import {
  chainKey,
  chainOf,
  type Database,
  extend,
  genesisOf,
  lastPointIn,
  readChain,
  type StoredRecords,
  type StoreIdentity,
  valueIn,
  type WriteBatch,
} from './record-chain.js'
import { RollbackProtectionFile } from './rollback-protection.js'
import { ADVICE, DISK_ADVICE, damagedStoreError, isDamage, RepairableDamage, storeError } from './store-errors.js'
import {
  databasePath,
  headPath,
  makeFolder,
  openDatabase,
  ownerPath,
  valuesPath,
  verifyIdentity,
} from './store-folder.js'
import type { SummaryList } from './summary-list.js'
import { UnverifiedTables } from './unverified-tables.js'

export type { StoreIdentity }

export interface StoreOptions {
  /**
   * The path of a file outside the store's folder that tracks how many records the store has.
   * Without this file, the store cannot detect that its folder was deleted or replaced by an older
   * copy.
   */
  rollbackFile?: string
  /** Whether the node signs nothing, so that the loss of its last records does no harm. */
  isPeer?: boolean
  /**
   * The advice to include in errors about damaged records. By default it says that the signer must
   * not vote with the damaged store.
   */
  advice?: string
  /**
   * The timeout for an append, in milliseconds. A slower append counts as failed, so that the
   * signer stops if its disk hangs.
   */
  appendTimeoutMs?: number
  /** Called for each LevelDB table file that is verified at the start. */
  onProgress?: () => void
  /**
   * Called if the open store finds damage, after which it rejects every append, or if its value
   * store fails.
   */
  onDamage?: (error: MusigError) => void
  /**
   * The pause between two LevelDB table files when their checksums are verified in the background.
   */
  scrubPauseMs?: number
}

/**
 * The pause between two LevelDB table files when an open store verifies their checksums in the
 * background.
 */
export const SCRUB_PAUSE_MS = 5_000

/**
 * Opens or creates (mode 0700) the store in `folder`. Call `load` before the first `append`. Throws
 * `BUSY`, naming the process that has the store open, or `STORE_FAILED` if the store belongs to
 * another signer or cluster, is damaged, or cannot be opened.
 */
export async function openStore(
  folder: string,
  identity: StoreIdentity,
  options: StoreOptions = {},
): Promise<SignerStore> {
  const { rollbackFile, advice = ADVICE.signer, appendTimeoutMs = WRITE_MS, scrubPauseMs = SCRUB_PAUSE_MS } = options
  const { onProgress = () => {}, onDamage = () => {} } = options
  await makeFolder(folder)
  let database: Database | undefined
  try {
    const manifest = new ManifestReader(databasePath(folder))
    const unverified = await UnverifiedTables.open(manifest, onProgress)
    const hasIntactLogs = await areLogsIntact(manifest)
    const opened = await openDatabase(folder)
    database = opened
    const genesis = genesisOf(identity)
    const files = new CheckpointFiles(folder, genesis, appendTimeoutMs)
    // If LevelDB's write-ahead logs are damaged, do not start from the checkpoint that speeds up
    // restarts. Without that checkpoint, every record is read and verified, which shows whether any
    // record was lost.
    if (!hasIntactLogs) await files.quarantine()
    writeFileSync(ownerPath(folder), `${process.pid}\n`, { mode: 0o600 })
    const statements = await readStatements(database, genesis)
    const start = statements?.records ?? { count: 0, chain: genesis }
    const head = await verifyIdentity(folder, database, identity, advice, async () =>
      options.isPeer ? ((await lastPointIn(opened)) ?? start) : markedPointIn(rollbackFile),
    )
    deleteLegacyFiles(folder)
    // A crashed process may have renamed a checkpoint into place without syncing its name.
    syncFolderBlocking(folder)
    const base = await readUsableBase(database, files, genesis, statements).catch((error) => {
      throw error instanceof DiskTimeoutError ? error : baseError(folder, error, advice)
    })
    await adoptIncomingValues(folder, typeof base === 'object' ? base.machine : undefined)
    const found = rollbackFile === undefined ? undefined : new RollbackProtectionFile(rollbackFile, folder)
    const settings = { advice, appendTimeoutMs, onDamage, scrubPauseMs }
    return new SignerStore(
      { folder, database, manifest, files, unverified, genesis, head, rollbackFile: found, ...settings },
      base,
      statements,
    )
  } catch (error) {
    await database?.close()
    if (isDamage(error)) throw damagedStoreError(folder, error, advice)
    throw error instanceof MusigError ? error : storeError(`the store in ${folder} cannot be opened`, error)
  }
}

/**
 * The rollback-protection file is written with the head file, and so can replace it. A file that
 * counts no record may have been created after an earlier one was lost.
 */
function markedPointIn(rollbackFile: string | undefined): Head | undefined {
  const marked = rollbackFile === undefined ? undefined : readHead(rollbackFile)
  return typeof marked === 'object' && marked.count > 0 ? marked : undefined
}

function baseError(folder: string, error: NodeJS.ErrnoException, advice: string): Error {
  // System errors do not mean that the store is damaged.
  if (error.syscall || error.code === 'STORE_FAILED') return error
  if (error.code === 'LEVEL_IO_ERROR') return storeError(`the store in ${folder} cannot be read`, error)
  return new MusigError('STORE_FAILED', `the base checkpoint of ${folder} is unusable: ${error.message}; ${advice}`)
}

/** Whether a store failed because its disk hangs. I/O threads may then be blocked indefinitely. */
export function isHanging(error: MusigError): boolean {
  return error.cause instanceof DiskTimeoutError
}

interface Opened extends Required<Omit<StoreOptions, 'rollbackFile' | 'onProgress' | 'isPeer'>> {
  folder: string
  database: Database
  manifest: ManifestReader
  files: CheckpointFiles
  unverified: UnverifiedTables
  genesis: Uint8Array
  /** The last record that was known to be durable when the store was opened. */
  head: Head
  rollbackFile: RollbackProtectionFile | undefined
}

/** The content of a new base checkpoint, which replaces pruned records. */
export type NewBase = Omit<Checkpoint, 'records'> & { statements?: NewBaseStatements }

/**
 * A snapshot received through state sync, to be stored as this node's checkpoint. `history` holds
 * the encoded summaries of the executed batches.
 */
export type StateSyncBase = Pick<Checkpoint, 'journal' | 'machine'> & { history: Iterable<Uint8Array> }

/** A record store that detects missing and altered records. */
export class SignerStore implements Store, RecordReader {
  readonly files: CheckpointFiles
  /** The state of a keyed state machine. */
  readonly values: LazyValueStore
  readonly indexes: Indexes
  readonly #headFile: HeadFile
  /** The base until it is released, or a description of its damage. */
  #base: StoredBase | string | undefined
  #statements: BaseStatements | undefined
  readonly #awaitingDurable = new Set<() => void>()
  #summariesOfBase: SummaryList | undefined
  /** The record count and chain hash just before the first record that is not pruned. */
  #start: Head
  /**
   * The end of the record chain, including appends in flight; undefined until the store is loaded.
   */
  #tip: Head | undefined
  durable = 0
  #failure: MusigError | undefined
  readonly #closing = new AbortController()
  /**
   * Three independent queues, each running one task at a time: for appending records, for writing
   * checkpoints, and for deleting pruned records.
   */
  readonly #queues = { records: createSerialQueue(), bases: createSerialQueue(), deletions: createSerialQueue() }

  constructor(
    private readonly opened: Opened,
    base: StoredBase | string | undefined,
    statements: BaseStatements | undefined,
  ) {
    this.files = opened.files
    this.files.onDamage = (error) => this.onDamagedCache(error)
    this.values = new LazyValueStore(opened.folder, { failed: opened.onDamage })
    this.indexes = openIndexes(opened.folder, (error) => this.onDamagedCache(error))
    this.#headFile = new HeadFile(headPath(opened.folder), false)
    this.#base = base
    this.#statements = statements
    this.#start = (typeof base === 'object' ? base : statements)?.records ?? { count: 0, chain: opened.genesis }
  }

  /** The base as it was read at the start, or a description of its damage, until it is released. */
  get storedBase(): StoredBase | string | undefined {
    return this.#base
  }

  /** The statements of the base, unless they are not stored yet. */
  get statements(): BaseStatements | undefined {
    return this.#statements?.records.count === this.first ? this.#statements : undefined
  }

  /**
   * Returns the base, if there is one, with its verified summaries. Throws `RepairableDamage` if
   * either is damaged and the statements are stored, and otherwise `STORE_FAILED`.
   */
  takeBase(): Checkpoint | undefined {
    if (typeof this.#base === 'string') throw new RepairableDamage(this.#base)
    try {
      const base = this.#base && this.files.openBase(this.#base)
      this.#summariesOfBase ??= base?.summaries
      this.releaseBase()
      return base
    } catch (error) {
      if (this.statements && isFileDamage(error)) throw new RepairableDamage(error.message)
      throw baseError(this.opened.folder, error as Error, this.opened.advice)
    }
  }

  /** Frees the memory of the base. */
  releaseBase(): void {
    this.#base = undefined
  }

  /** Stops the store for damage in data that the next start can rebuild from the base. */
  onDamagedCache(error: MusigError): void {
    this.files.markDamaged()
    this.#stopForDamage(error)
  }

  async load(): Promise<Uint8Array[]> {
    return [...(await this.read())]
  }

  /**
   * Like `load`, but for records that may not fit into memory. With `after`, returns only the
   * records after that chain position.
   */
  async read(after?: Head): Promise<StoredRecords> {
    if (this.#stopReason) throw this.#stopReason
    const { database, rollbackFile, genesis } = this.opened
    const marked = this.#tip ? undefined : rollbackFile?.read(genesis)
    const { records, tip } = await this.#queues.records(() => this.#readFrom(after ?? this.#start))
    // Only the first load initializes the store, because appends may have started since.
    if (this.#tip) return records
    this.#tip = tip
    this.durable = tip.count
    // Update the head file, which counts the durable records, to include all records found. Some
    // may have been written just before a crash and never acknowledged; they are kept too.
    this.#headFile.write(tip)
    if (marked) rollbackFile?.compare(marked, (await this.pointAt(marked.count))?.chain, this.first, tip)
    rollbackFile?.mark(tip)
    // The database has an entry (the anchor) that says that a checkpoint file exists. A crash just
    // after the file was written may have left that entry missing. Write the entry now, because the
    // checkpoint has just been verified against the records.
    if (this.files.hasBase) await this.files.withTimeout(setAnchor(database, genesis))
    if (await this.#hasPrunedRecords()) this.#deletePruned()
    void this.#scrub()
    return records
  }

  async #readFrom(start: Head): Promise<{ records: StoredRecords; tip: Head }> {
    const { database, folder, head } = this.opened
    let tip = start
    const passed = (point: Head): void => {
      tip = point
      if (tip.count === head.count && !equalBytes(tip.chain, head.chain))
        this.#throwBrokenChain(tip.count - 1, 'is not the one that was written last')
    }
    if (!this.#tip && head.count < this.first)
      this.#throwBrokenChain(
        start.count - 1,
        `is pruned, but the head file counts only ${head.count} records: the head file is an older copy`,
      )
    const records = await this.opened.unverified
      .verifyFrom(start.count)
      .then(() => readChain(database, start, passed, (...broken) => this.#throwBrokenChain(...broken)))
      .catch((error) => {
        if (isDamage(error)) throw damagedStoreError(folder, error, this.opened.advice)
        throw error instanceof MusigError ? error : storeError(`record ${tip.count} of ${folder} cannot be read`, error)
      })
    if (tip.count < head.count)
      this.#throwBrokenChain(tip.count, `is missing, as are all after it: ${head.count} were written`)
    return { records, tip }
  }

  /**
   * Returns the chain position after `count` records, or undefined if they are missing or pruned.
   */
  async pointAt(count: number): Promise<Head | undefined> {
    if (count === 0) return { count, chain: this.opened.genesis }
    if (count <= this.first) return count === this.first ? this.#start : undefined
    const last = this.#find(count - 1)
    return last && { count, chain: chainOf(last) }
  }

  /** How many records there are, including pruned ones and those that are being written. */
  get written(): number {
    return this.#tip?.count ?? 0
  }

  get first(): number {
    return this.#start.count
  }

  /**
   * A message that explains why the store appears to have lost durable records, or undefined if it
   * has lost none. Read this only after the store has been loaded.
   */
  get lost(): string | undefined {
    return this.opened.rollbackFile?.lost
  }

  /**
   * Moves the value store to the base checkpoint, or to the genesis state if there is none. Throws
   * `RepairableDamage` if the values of the base are lost.
   */
  async restoreValues(base: Checkpoint | undefined): Promise<void> {
    if (await this.values.restore(base?.machine)) return
    throw new RepairableDamage(`${valuesPath(this.opened.folder)} is damaged, missing or older than the base`)
  }

  /** Durably stores the statements of the present base. */
  async keepStatements(statements: NewBaseStatements): Promise<void> {
    try {
      await this.#writeStatements(statements, this.#start)
    } catch (error) {
      this.#fail(`the statements of the base could not be written to ${this.opened.folder}`, error)
    }
    this.#deletePruned()
  }

  async #writeStatements(statements: NewBaseStatements, records: Head): Promise<void> {
    const { database, genesis } = this.opened
    const writeBatch = database.batch()
    const stored = await putStatements(database, writeBatch, genesis, { ...statements, records })
    await this.files.withTimeout(writeBatch.write({ sync: true }))
    this.#statements = stored
  }

  /** Yields the ids of the batches that the base covers in its own epoch. Throws `STORE_FAILED`. */
  *batchIdsOfBase(): Iterable<Id> {
    const { database, genesis, folder, advice } = this.opened
    try {
      for (const id of readBatchIds(database, genesis, present(this.statements, 'the statements').batches))
        yield toHex(id)
    } catch (error) {
      throw isDamage(error) ? damagedStoreError(folder, error, advice) : error
    }
  }

  /**
   * Replaces a damaged base and all records with a snapshot, which `carried` follows. One write
   * stores those records and the statements, so a crash before the base is written only repeats the
   * repair. Nothing else may append in the meantime.
   */
  async repair(base: StateSyncBase, statements: NewBaseStatements, carried: Iterable<Uint8Array>): Promise<void> {
    const { database, genesis } = this.opened
    const [records, writeBatch] = [present(this.#tip, 'the end of the records'), database.batch()]
    await this.files.dropNewest()
    this.#syncHeads()
    const stored = await putStatements(database, writeBatch, genesis, { ...statements, records })
    this.#tip = extend(writeBatch, records, carried)
    await this.#write(writeBatch, records.count, this.#tip)
    this.#statements = stored
    await this.installSnapshot(records.count, base)
  }

  /** Resolves once `count` records are durable, or as soon as `stop` is signalled. */
  whenDurable(count: number, stop: AbortSignal): Promise<void> {
    return new Promise((resolve) => {
      const check = (): void => {
        if (this.durable < count && !stop.aborted) return
        this.#awaitingDurable.delete(check)
        stop.removeEventListener('abort', check)
        resolve()
      }
      this.#awaitingDurable.add(check)
      stop.addEventListener('abort', check)
      check()
    })
  }

  /** Acknowledges that records were lost, so that the store no longer reports them as missing. */
  acceptLoss(): void {
    invariant(this.#tip, 'a loss is accepted once the records were loaded')
    this.opened.rollbackFile?.accept(this.#tip)
  }

  append(records: Iterable<Uint8Array>): Promise<void> {
    if (this.#stopReason) return Promise.reject(this.#stopReason)
    invariant(this.#tip, 'append to a store before it was loaded')
    const [first, writeBatch] = [this.#tip.count, this.opened.database.batch()]
    const tip = extend(writeBatch, this.#tip, records)
    this.#tip = tip
    const isEmpty = tip.count === first
    return this.#queues.records(() =>
      isEmpty && !this.#failure ? writeBatch.close() : this.#write(writeBatch, first, tip),
    )
  }

  async #write(writeBatch: WriteBatch, first: number, tip: Head): Promise<void> {
    const { folder, rollbackFile } = this.opened
    if (this.#failure) throw this.#failure
    try {
      await this.files.withTimeout(writeBatch.write({ sync: true }))
      this.durable = tip.count
      this.#headFile.write(tip)
      rollbackFile?.mark(tip)
      for (const check of this.#awaitingDurable) check()
    } catch (error) {
      const range = tip.count - first === 1 ? `record ${first}` : `records ${first} to ${tip.count - 1}`
      this.#fail(`${range} could not be written to ${folder} and may or may not be there`, error)
    }
  }

  /**
   * Reads a record and verifies its hash, because the disk may have changed since it was written.
   */
  recordAt(number: number): Uint8Array {
    const stored = this.#storedAt(number)
    // Skip the hash check for a pruned record, because it needs the previous record, which may
    // already be deleted.
    if (number < this.first) return valueIn(stored)
    const before = number === this.first ? this.#start.chain : chainOf(this.#storedAt(number - 1))
    if (stored.length >= before.length && equalBytes(chainOf(stored), digestOf(before, valueIn(stored))))
      return valueIn(stored)
    return this.#throwBrokenChain(number, 'is altered, or does not follow from the previous record')
  }

  #storedAt(number: number): Uint8Array {
    const stored = this.#find(number)
    if (stored) return stored
    if (number >= this.first && number < this.durable) this.#throwBrokenChain(number, 'is missing')
    throw this.#unreadable(number, new Error('it is pruned or not yet written'))
  }

  #find(number: number): Uint8Array | undefined {
    const { database, unverified, folder, advice } = this.opened
    try {
      unverified.verifyAt(number)
      return database.getSync(chainKey(number))
    } catch (error) {
      throw isDamage(error)
        ? this.#stopForDamage(damagedStoreError(folder, error, advice))
        : this.#unreadable(number, error)
    }
  }

  #unreadable(number: number, error: unknown): MusigError {
    return storeError(`record ${number} of ${this.opened.folder} cannot be read again; ${DISK_ADVICE}`, error)
  }

  /**
   * Replaces the first `records` records with a checkpoint, which also supersedes any earlier
   * checkpoint. The count includes records that are already pruned. After a crash, the store has
   * either the old or the new checkpoint. A failure stops the store, as a failed `append` does.
   */
  async prune(records: number, { statements, ...base }: NewBase): Promise<void> {
    if (this.#stopReason) throw this.#stopReason
    invariant(this.#tip && records <= this.#tip.count && records >= this.first, 'only existing records are pruned')
    const { folder, database, genesis } = this.opened
    return this.#queues.bases(async () => {
      try {
        if (this.#failure) throw this.#failure
        const start = await this.#queues.records(() => this.pointAt(records))
        invariant(start, 'the last record to prune exists')
        // Two files point to the last durable record: the head file and the rollback-protection
        // file. Sync both before pruning, so that neither points to a deleted record after a power
        // loss.
        this.#syncHeads()
        await this.files.writeBase({ ...base, records: start })
        await this.files.withTimeout(setAnchor(database, genesis))
        if (statements) await this.#writeStatements(statements, start)
        this.#start = start
        this.#deletePruned()
      } catch (error) {
        this.#fail(`the snapshot that replaces ${records} records could not be written to ${folder}`, error)
      }
    })
  }

  /**
   * Replaces the first `records` records with a snapshot received from another signer. The batch
   * summaries in `history` replace all existing summaries. Otherwise behaves like `prune`.
   */
  async installSnapshot(records: number, { history, ...state }: StateSyncBase): Promise<void> {
    const summaries = this.files.newSummaryList()
    for (const entry of history) summaries.put(entry)
    await this.files.dropNewest()
    await this.prune(records, { ...state, summaries, summaryCount: summaries.length }).finally(() => summaries.close())
  }

  /** Returns how much the larger MANIFEST of the two databases has grown since it was opened. */
  async appendedManifestBytes(): Promise<number> {
    return Math.max(this.opened.manifest.appendedBytes, await this.values.appendedManifestBytes())
  }

  async #hasPrunedRecords(): Promise<boolean> {
    if (this.first === 0) return false
    const tables = await liveTables(this.opened.manifest)
    return tables.some(({ smallest }) => Buffer.compare(smallest, chainKey(this.first)) < 0)
  }

  /** Deletes pruned records in the background. The next start finishes an interrupted deletion. */
  #deletePruned(): void {
    // Until the statements of the base are stored, the earlier ones need the records after them.
    const first = Math.min(this.first, this.#statements?.records.count ?? this.first)
    const work = () =>
      runInBackground(diskOf(this.opened.folder).clock, this.#closing.signal, async (yieldPoint) => {
        // Deleting triggers a compaction, which would copy damaged data and give it a valid
        // checksum, or abort the process.
        await this.#verifyTables(verifyDatabase, yieldPoint)
        await deleteRecords(this.opened.database, first, yieldPoint)
      })
    if (first > 0) this.#queues.deletions(work).catch(() => {})
  }

  /**
   * Verifies the checksums of LevelDB's table files over and over until the store stops, to find
   * damage before LevelDB reads the damaged data.
   */
  async #scrub(): Promise<void> {
    const [{ clock }, { signal }] = [diskOf(this.opened.folder), this.#closing]
    const pause = () => sleep(clock, this.opened.scrubPauseMs, signal, true).then(() => signal.throwIfAborted())
    while (!this.#stopReason)
      await pause()
        .then(() => this.#verifyTables(scrubDatabase, pause))
        // Ignore errors. If damage was found, the store has already been stopped. Other errors,
        // such as too many open files, may be temporary.
        .catch(() => {})
  }

  async #verifyTables(verify: typeof verifyDatabase, beforeTable: () => unknown): Promise<void> {
    const { folder, advice } = this.opened
    await verify(this.opened.manifest, beforeTable).catch((error: unknown) => {
      throw isDamage(error) ? this.#stopForDamage(damagedStoreError(folder, error, advice)) : error
    })
    this.opened.unverified.clear()
  }

  /** Makes every further append fail, so that the signer cannot vote, and reports the damage. */
  #stopForDamage(error: MusigError): MusigError {
    // If the store is not loaded yet, only return the error: the caller throws it, and startup
    // fails.
    if (this.#stopReason || !this.#tip) return error
    this.#failure = error
    this.opened.onDamage(error)
    return error
  }

  #syncHeads(): void {
    this.#headFile.sync()
    this.opened.rollbackFile?.sync()
  }

  async close(): Promise<void> {
    if (this.#closing.signal.aborted) return
    const { folder, database, rollbackFile } = this.opened
    this.#closing.abort()
    for (const queue of [this.#queues.bases, this.#queues.records]) await queue(() => {})
    await waitBestEffort(this.#queues.deletions(() => {}))
    try {
      this.#syncHeads()
      await this.values.close()
    } finally {
      this.#headFile.close()
      rollbackFile?.close()
      // Ignore a failure to delete the owner file, for example in a read-only folder, so that the
      // remaining files and the database are still closed.
      await rm(ownerPath(folder), { force: true }).catch(() => {})
      this.indexes.close()
      await this.#summariesOfBase?.close()
      await withDeadline(database.close(), CLOSE_MS, 'closing')
    }
  }

  #throwBrokenChain(index: number, problem: string): never {
    const { folder, advice } = this.opened
    throw this.#stopForDamage(new MusigError('STORE_FAILED', `record ${index} of ${folder} ${problem}; ${advice}`))
  }

  /** Stops the store after a failed write, so that nothing more is written. */
  #fail(what: string, error: unknown): never {
    // If a background compaction finds damage, LevelDB reports it as the error of the next write.
    if (isDamage(error)) this.#failure ??= damagedStoreError(this.opened.folder, error, this.opened.advice)
    this.#failure ??= storeError(`${what}; ${DISK_ADVICE}`, error)
    throw this.#failure
  }

  /** The reason why the store no longer reads or writes, or undefined if it is still working. */
  get #stopReason(): MusigError | undefined {
    if (this.#failure || !this.#closing.signal.aborted) return this.#failure
    return new MusigError('STORE_FAILED', `the store in ${this.opened.folder} is closed`)
  }
}
