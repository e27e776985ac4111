/**
 * Migrates a state that keeps changing (protocol/upgrades.md, *Preparation*). In the sandbox, `migrate` is a pure
 * function of one entry. A changed key is therefore brought up to date by removing the results of its old value,
 * and adding those of its new one.
 *
 * Between two calls of `advance`, each entry of `#view` up to `#cursor` either has all its results in the draft, or
 * is listed in `#failed` and has none there. The draft holds nothing else.
 */
import { compareText, equalBytes, shorten } from '../../../base/bytes.js'
import { invariant, MusigError } from '../../../base/errors.js'
import type { FailedEntry } from '../../../protocol/contract/machine-status.js'
import { isGrantsKey } from '../../../protocol/machines/grants.js'
import { KeyedStateDigest, valueHash } from '../../../protocol/machines/keyed-state-digest.js'
import type { StoredEntry } from '../../../protocol/machines/keyed-state-machine.js'
import { entryBytes, RepeatedKey } from '../../storage/generation-builder.js'
import type { DraftValues, DurableValueStore, DurableView } from '../../storage/value-store.js'
import { MachineEnded } from '../threads/machine-thread.js'
import { bytesOf, MIGRATION_LIMITS } from './migrate-entries.js'
import type { StepPosition } from './running-version.js'

const SIZES = {
  /** The entries by which one call of `advance` moves the cursor. */
  scanEntries: 2000,
  /** The main thread stores the results of this many entries without serving anybody else. */
  groupEntries: 100,
  groupBytes: 1024 * 1024,
  /** The cursor rests while this many entries fail, because the file may fail on all of them. */
  restAtFailures: 100,
  /** Writes can add failing entries even then. Beyond this number, the migration is given up. */
  maxFailures: 10_000,
}
const MAX_REASON_CHARACTERS = 500

export interface IncrementalMigrationOptions {
  values: DurableValueStore
  draft: DraftValues
  /** Yields what the new file makes of some entries. Throws `MACHINE_FAILED`. */
  migrate(entries: readonly StoredEntry[]): AsyncIterable<readonly StoredEntry[]>
  /** False if the running version has no grants, so that the values under their keys are removed (GRANT-7). */
  keepsGrants: boolean
  /** Called after each group that has moved the cursor, with the time that the group took. */
  pause(workMs: number): Promise<void>
  sizes?: Partial<typeof SIZES>
}

interface Failure extends FailedEntry {
  /** The key of a result that the draft had already. */
  repeatedKey: string | undefined
}

export class IncrementalMigration {
  readonly #sizes: typeof SIZES
  #view: DurableView
  /** The last key that has been migrated. Undefined once all have been. */
  #cursor: string | undefined = ''
  readonly #failed = new Map<string, Failure>()
  /** The digest and the size of the old entries up to the cursor. */
  readonly #covered = { digest: new KeyedStateDigest(), bytes: 0 }

  constructor(private readonly options: IncrementalMigrationOptions) {
    this.#sizes = { ...SIZES, ...options.sizes }
    this.#view = options.values.view()
  }

  /** Whether `advance` has work to do even if nothing is written. */
  get isScanning(): boolean {
    return this.#cursor !== undefined && this.#failed.size < this.#sizes.restAtFailures
  }

  get percent(): number {
    if (this.#cursor === undefined) return 100
    return Math.min(99, Math.floor((100 * this.#covered.bytes) / (this.options.values.snapshotBytes || 1)))
  }

  get failedEntries(): FailedEntry[] {
    return Array.from(this.#failed.values(), ({ key, reason }) => ({ key, reason }))
  }

  /**
   * Takes in all committed batches, and migrates some further entries. Returns the number of changed keys. Calls
   * must not overlap, and after an error only `close` may follow.
   */
  async advance(): Promise<number> {
    const cursor = this.#cursor
    const changed = this.options.draft.takeChangedKeys()
    const keys = changed.filter((key) => cursor === undefined || compareText(key, cursor) <= 0)
    const before = this.#view
    this.#view = this.options.values.view()
    // All removals come first, because a key of the results may have passed from one entry to another.
    const unblocked = await this.#remove(before, keys).finally(() => before.close())
    for (const group of this.#grouped(entriesAt(this.#view, unblocked))) await this.#add(group)
    for (const group of this.#grouped(entriesAt(this.#view, keys))) await this.#cover(group)
    if (cursor !== undefined && this.isScanning) await this.#scanAfter(cursor)
    return changed.length
  }

  /**
   * Completes the migration once every batch before `step` is committed, and commits the step. If the migration
   * fails on an entry, this commits nothing and returns that entry.
   */
  async finish(step: StepPosition): Promise<FailedEntry | undefined> {
    do {
      await this.advance()
      await this.#retryFailed()
    } while (this.#cursor !== undefined && this.#failed.size === 0)
    await this.#requirePresentState()
    if (this.#failed.size > 0) return this.failedEntries[0]
    this.#checkSize()
    this.options.draft.commit(step)
    return undefined
  }

  async close(): Promise<void> {
    this.options.draft.close()
    await this.#view.close()
  }

  /**
   * Tries the failed entries until one fails again. A call may have failed days ago because this host was short of
   * memory, and this node would then be the only one to halt.
   */
  async #retryFailed(): Promise<void> {
    for (const entry of entriesAt(this.#view, [...this.#failed.keys()])) {
      await this.#add([entry])
      if (this.#failed.has(entry[0])) return
    }
  }

  /** If a damaged disk had hidden an entry or a change, this node would silently lose data, or halt alone. */
  async #requirePresentState(): Promise<void> {
    const seen = new KeyedStateDigest(this.#covered.digest.encode())
    if (this.#cursor !== undefined)
      for await (const entries of this.#view.entries({ prefix: '', after: this.#cursor }))
        for (const [key, value] of entries) seen.add(valueHash(key, value))
    invariant(equalBytes(seen.digest(), this.options.values.digest()), 'the migrated entries are the present state')
  }

  async #scanAfter(after: string): Promise<void> {
    const limit = this.#sizes.scanEntries
    let count = 0
    for await (const entries of this.#view.entries({ prefix: '', after, limit }))
      for (const group of this.#grouped(entries)) {
        const startedAt = performance.now()
        await this.#cover(group)
        count += group.length
        for (const [key] of group) this.#cursor = key
        if (!this.isScanning) return
        await this.options.pause(performance.now() - startedAt)
      }
    if (count < limit) this.#cursor = undefined
  }

  /** Removes the results of earlier values. Returns the other failed entries that these results stood in the way of. */
  async #remove(before: DurableView, keys: readonly string[]): Promise<string[]> {
    const repeatedKeys = new Set(Array.from(this.#failed.values(), ({ repeatedKey }) => repeatedKey))
    for (const group of this.#grouped(entriesAt(before, keys))) {
      const migrated = group.filter(([key]) => !this.#failed.has(key))
      for await (const results of this.#resultsOf(migrated)) {
        await this.options.draft.remove(results)
        for (const [key] of results) repeatedKeys.delete(key)
      }
      for (const [key, value] of group) {
        this.#failed.delete(key)
        this.#covered.digest.remove(valueHash(key, value))
        this.#covered.bytes -= entryBytes(key, value)
      }
    }
    return [...this.#failed.values()].filter(({ repeatedKey }) => !repeatedKeys.has(repeatedKey)).map(({ key }) => key)
  }

  #cover(group: readonly StoredEntry[]): Promise<void> {
    for (const [key, value] of group) {
      this.#covered.digest.add(valueHash(key, value))
      this.#covered.bytes += entryBytes(key, value)
    }
    return this.#add(group)
  }

  /** A group that cannot be added as a whole is halved, until the entries at fault are found. */
  async #add(group: readonly StoredEntry[]): Promise<void> {
    const [first, second] = group
    try {
      if (await this.#addTogether(group)) return
    } catch (error) {
      if (!isFaultOfEntry(error)) throw error
      if (first && !second) return this.#recordFailure(first[0], error)
    }
    await this.#add(group.slice(0, group.length >> 1))
    await this.#add(group.slice(group.length >> 1))
  }

  /** Returns false, and adds nothing, if the results of several entries would take too much memory. */
  async #addTogether(group: readonly StoredEntry[]): Promise<boolean> {
    const parts: (readonly StoredEntry[])[] = []
    let bytes = 0
    for await (const results of this.#resultsOf(group)) {
      parts.push(results)
      bytes += bytesOf(results)
      if (group.length > 1 && bytes > 4 * this.#sizes.groupBytes) return false
    }
    await this.options.draft.add(parts.flat())
    for (const [key] of group) this.#failed.delete(key)
    this.#checkSize()
    return true
  }

  #recordFailure(key: string, error: MusigError): void {
    // The cause is what the application has thrown, without the path of the file and the key.
    const cause = typeof error.cause === 'string' ? error.cause : error.message
    const repeatedKey = error instanceof RepeatedKey ? error.key : undefined
    this.#failed.set(key, { key, reason: shorten(cause, MAX_REASON_CHARACTERS), repeatedKey })
    if (this.#failed.size > this.#sizes.maxFailures)
      throw new MusigError('CHECK_FAILED', `the migration fails on more than ${this.#sizes.maxFailures} entries`)
  }

  /** The draft counts more bytes than UPGRADE-9 does, so near the limit the ordinary migration has to decide. */
  #checkSize(): void {
    const { values, draft } = this.options
    if (draft.bytes > MIGRATION_LIMITS.bytes + MIGRATION_LIMITS.growth * values.snapshotBytes)
      throw new MusigError('CHECK_FAILED', `the new state may be too large, with ${draft.bytes} bytes so far`)
  }

  async *#resultsOf(group: readonly StoredEntry[]): AsyncIterable<readonly StoredEntry[]> {
    for await (const results of this.options.migrate(group.filter(([key]) => !isGrantsKey(key)))) {
      // The last call for a grant wins (GRANT-6), so one entry's calls cannot be undone without knowing all others.
      if (results.some(([key]) => isGrantsKey(key))) throw new MusigError('UNSUPPORTED', 'the migration changes grants')
      yield results
    }
    if (this.options.keepsGrants) yield group.filter(([key]) => isGrantsKey(key))
  }

  *#grouped(entries: Iterable<StoredEntry>): Iterable<StoredEntry[]> {
    let group: StoredEntry[] = []
    let bytes = 0
    for (const entry of entries) {
      group.push(entry)
      bytes += entryBytes(...entry)
      if (group.length < this.#sizes.groupEntries && bytes < this.#sizes.groupBytes) continue
      yield group
      group = []
      bytes = 0
    }
    if (group.length > 0) yield group
  }
}

/** The end of a thread is a failure of this host, which other nodes need not share. */
function isFaultOfEntry(error: unknown): error is MusigError {
  if (error instanceof RepeatedKey) return true
  return error instanceof MusigError && error.code === 'MACHINE_FAILED' && !(error instanceof MachineEnded)
}

function* entriesAt(view: DurableView, keys: readonly string[]): Iterable<StoredEntry> {
  for (const key of keys) {
    const value = view.get(key)
    if (value !== undefined) yield [key, value]
  }
}
