/**
 * The durable state of a keyed state machine (docs/adr/0049-value-store.md): the current values,
 * and a log of the batches since the node's latest checkpoint. The log has each batch's receipts,
 * so that a restart does not execute it again, and the values that it overwrote, so that it can be
 * undone. The store's *position* is behind the end of its log only while a restart replays it.
 */
import { setImmediate as yieldToEventLoop } from 'node:timers/promises'
import { fromHex, type Id, shorten, toHex } from '../base/bytes.js'
import { invariant, MusigError } from '../base/errors.js'
import { nextChainHead } from '../base/hash.js'
import type { Steps } from '../base/interruptible-computation.js'
import { parseExactly } from '../base/json-depth.js'
import { KeyedStateDigest, valueHash } from '../machines/keyed-state-digest.js'
import type { StoredValue } from '../machines/keyed-state-machine.js'
import { ENTRY_OVERHEAD_BYTES } from '../machines/keyed-state-snapshot.js'
import type { Receipt } from '../machines/state-machine.js'
import { limitHeapGrowth } from '../system/heap-growth.js'
import { createSerialQueue } from '../system/serial-queue.js'
import { BufferedDatabase, type DatabaseOptions } from './buffered-database.js'
import { makeFolder, valuesPath } from './store-folder.js'
import { ValueCache } from './value-cache.js'
import type { BatchEffect, DurableValueStore, EntryGroups, ValuePoint, ValueView } from './value-store.js'
import {
  generationPrefix,
  type Head,
  hashIn,
  type LoggedBatch,
  logKey,
  recordOf,
  stringifyLoggedBatch,
  textIn,
  undoKey,
  valuePrefix,
} from './value-store-format.js'

/** The origin of a store that starts without values. */
const EMPTY_ORIGIN: Id = '0'.repeat(64)

/** An undo record ends once it has this many characters. */
const UNDO_RECORD_LENGTH = 1024 * 1024

/**
 * The log keeps at least this many characters of the latest undo records, and drops older ones in
 * segments. A checkpoint may be days old, and a large value may be overwritten by every batch.
 */
const UNDO_LENGTH = 256 * 1024 * 1024
const UNDO_SEGMENTS = 8

/** From this size of the state on, the values that pass through the heap dominate the memory. */
const LARGE_STATE_BYTES = 64 * 1024 * 1024

export interface ValueStoreOptions extends DatabaseOptions {
  /** Replaces `UNDO_LENGTH`. */
  undoLength?: number
}

const EMPTY_LOG = { next: null, first: null, replaced: [], undoableFrom: 0, undoSegments: [] }
const NEW_HEAD: Head = {
  ...{ ...EMPTY_LOG, chain: EMPTY_ORIGIN, values: 0, log: 1, generations: 2 },
  origin: { next: null, chain: EMPTY_ORIGIN, bytes: 0, sum: toHex(new KeyedStateDigest().encode()) },
}

export class LevelValueStore implements DurableValueStore {
  readonly #cache = new ValueCache((key) => {
    const databaseKey = this.#prefix + key
    const record = this.database.get(databaseKey)
    const value = record && textIn(record)
    return { databaseKey, value, hash: record && hashIn(record), bytes: entryBytes(key, value) }
  })
  #head: Head
  #prefix: string
  #position: Omit<ValuePoint, 'sum'> | undefined
  #digest = new KeyedStateDigest()
  /** The generations that are being built. */
  readonly #unfinished = new Set<number>()
  readonly #deletions = createSerialQueue()

  private constructor(
    private readonly database: BufferedDatabase,
    private readonly undoLength: number,
  ) {
    this.#head = database.head === '' ? NEW_HEAD : (JSON.parse(database.head) as Head)
    this.#prefix = valuePrefix(this.#head.values)
  }

  /**
   * Opens or creates the value store in a node's store folder. Call `resume` or `startFrom` next.
   * Throws `STORE_FAILED`.
   */
  static async open(folder: string, options: ValueStoreOptions): Promise<LevelValueStore> {
    await makeFolder(valuesPath(folder))
    const database = await BufferedDatabase.open(valuesPath(folder), options)
    const store = new LevelValueStore(database, options.undoLength ?? UNDO_LENGTH)
    store.#deleteUnused()
    return store
  }

  /** Moves the position to a checkpoint. Returns false if the log does not pass through it. */
  resume({ sum, ...point }: ValuePoint): boolean {
    const { next, chain, first, origin } = this.#head
    const atOrigin = point.next === null ? origin?.chain : undefined
    const found = point.next === next ? chain : (atOrigin ?? this.#logged(point.next)?.chain)
    if (found !== point.chain) return false
    this.#position = { ...point, next: point.next ?? first }
    this.#digest = new KeyedStateDigest(fromHex(sum))
    return true
  }

  /**
   * Moves the position to the state before the first batch, which `origin` identifies. Unless the
   * log still starts there, the whole content is replaced by `groups`, atomically.
   */
  async startFrom(origin: Id = EMPTY_ORIGIN, groups: () => EntryGroups = () => []): Promise<void> {
    if (this.#head.origin?.chain === origin && this.resume(this.#head.origin)) return
    await this.#build(groups(), (values, built) => {
      const [point, log] = [{ next: null, chain: origin }, this.#head.generations]
      const start = { ...point, ...built }
      this.#setHead({ ...EMPTY_LOG, ...point, values, log, generations: log + 1, origin: start })
      this.resume(start)
    })
  }

  get #at(): Omit<ValuePoint, 'sum'> {
    invariant(this.#position, 'a value store is used after resume or startFrom')
    return this.#position
  }

  get(key: string): StoredValue {
    this.rewind()
    return this.#cache.get(key).value
  }

  commit({ number, batchId, receipts, writes }: BatchEffect): LoggedBatch['changes'] {
    this.rewind()
    const changes: LoggedBatch['changes'] = []
    const overwritten: string[] = []
    let growth = 0
    for (const [key, value] of writes) {
      const entry = this.#cache.get(key)
      if (entry.value === value) continue
      const hash = valueHash(key, value)
      const bytes = entryBytes(key, value)
      changes.push([key, entry.hash ?? null, hash ?? null])
      if (entry.value !== undefined) overwritten.push(entry.value)
      growth += bytes - entry.bytes
      this.database.put(entry.databaseKey, hash && hash + value)
      this.#cache.update(entry, value, hash, bytes)
    }
    const undo = undoTexts(overwritten)
    for (const [i, text] of undo.entries()) this.#putText(undoKey(this.#head.log, number, i), text)
    this.#append(number, { batchId, chain: this.#at.chain, receipts, changes, undoRecords: undo.length, growth })
    if (undo.length > 0)
      this.#limitUndo(
        number,
        undo.reduce((sum, { length }) => sum + length, 0),
      )
    return changes
  }

  /**
   * Accounts for the undo records of a batch, and drops the oldest segment if there are too many.
   */
  #limitUndo(number: number, length: number): void {
    const undoSegments = [...this.#head.undoSegments]
    const hasRoom = (undoSegments.at(-1)?.length ?? this.undoLength) < this.undoLength / UNDO_SEGMENTS
    const extended = hasRoom ? undoSegments.pop() : undefined
    undoSegments.push({ length: (extended?.length ?? 0) + length, next: number + 1 })
    const dropped = undoSegments.length > UNDO_SEGMENTS + 1 ? undoSegments.shift() : undefined
    this.#setHead({ ...this.#head, undoSegments, undoableFrom: dropped?.next ?? this.#head.undoableFrom })
    if (dropped) this.#deleteUnused()
  }

  async replace(groups: EntryGroups, { number, batchId }: Pick<BatchEffect, 'number' | 'batchId'>): Promise<void> {
    this.rewind()
    await this.#build(groups, (values, { bytes, sum }) => {
      const growth = bytes - this.#at.bytes
      const replaced = [...this.#head.replaced, { values: this.#head.values, by: number }]
      const batch = { batchId, chain: this.#at.chain, receipts: [], changes: [], undoRecords: 0, growth, sum }
      this.#append(number, batch, { values, replaced })
    })
  }

  #append(number: number, batch: LoggedBatch, changed?: Partial<Head>): void {
    invariant(number === (this.#head.next ?? number), `batch ${number} is committed instead of ${this.#head.next}`)
    this.#putText(logKey(this.#head.log, number), stringifyLoggedBatch(batch))
    this.#advance(number, batch)
    const { next, chain, bytes } = this.#at
    if (bytes > LARGE_STATE_BYTES) limitHeapGrowth()
    this.#setHead({ ...this.#head, ...changed, next, chain, first: this.#head.first ?? number })
  }

  /** Moves the position past a batch. */
  #advance(number: number, { batchId, chain, changes, growth, sum }: LoggedBatch): void {
    if (sum !== undefined) this.#digest = new KeyedStateDigest(fromHex(sum))
    for (const [key, before, after] of changes) this.#digest.change(key, before ?? undefined, after ?? undefined)
    this.#position = { next: number + 1, chain: nextChainHead(chain, batchId), bytes: this.#at.bytes + growth }
  }

  /** Writes entries to a new generation, and passes it to `adopt` when it is complete. */
  async #build(groups: EntryGroups, adopt: (values: number, built: Pick<ValuePoint, 'bytes' | 'sum'>) => void) {
    const values = this.#head.generations
    const [prefix, digest] = [valuePrefix(values), new KeyedStateDigest()]
    let bytes = 0
    this.#unfinished.add(values)
    this.#setHead({ ...this.#head, generations: values + 1 })
    try {
      for await (const group of groups) {
        for (const [key, value] of group) {
          if (this.database.get(prefix + key) !== undefined)
            throw new MusigError('BAD_INPUT', `the new state has the key “${shorten(key, 128)}” twice`)
          const hash = valueHash(key, value)
          digest.add(hash)
          bytes += entryBytes(key, value)
          this.database.put(prefix + key, hash + value)
        }
        await (this.isFull ? this.flush() : yieldToEventLoop())
      }
      adopt(values, { bytes, sum: toHex(digest.encode()) })
    } finally {
      this.#unfinished.delete(values)
      this.#deleteUnused()
    }
  }

  contains(number: number, batchId: Id): boolean {
    return number >= (this.#at.next ?? 0) && this.#logged(number)?.batchId === batchId
  }

  replay(number: number, batchId: Id): readonly Receipt[] | undefined {
    const batch = number === this.#at.next ? this.#logged(number) : undefined
    if (batch?.batchId !== batchId) return void this.rewind()
    this.#advance(number, batch)
    return batch.receipts
  }

  rewind(): void {
    const { next, chain } = this.#at
    if (next === this.#head.next) return
    const { log, first, origin, undoableFrom } = this.#head
    if ((next ?? 0) < undoableFrom)
      throw this.database.unusable(
        `must return to batch ${next}, but can undo only those from batch ${undoableFrom} on`,
      )
    const undoSegments = this.#head.undoSegments.filter((segment) => segment.next <= (next ?? 0))
    let { values, replaced } = this.#head
    for (let number = (this.#head.next ?? 0) - 1; number >= (next ?? 0); number--) {
      this.#undo(valuePrefix(values), log, number)
      const last = replaced.at(-1)
      if (last?.by !== number) continue
      values = last.values
      replaced = replaced.slice(0, -1)
    }
    const isAtOrigin = origin !== null && next === first
    this.#position = { ...this.#at, next: isAtOrigin ? null : next }
    const shortened = { next: this.#at.next, first: isAtOrigin ? null : first, undoSegments }
    this.#setHead({ ...this.#head, ...shortened, chain, values, replaced })
    this.#deleteUnused()
  }

  /** Restores the values that a batch overwrote, and removes the batch from the log. */
  #undo(prefix: string, log: number, number: number): void {
    this.#cache.clear()
    const take = (key: string) => {
      const text = this.#getText(key)
      this.database.put(key, undefined)
      return text
    }
    const { changes, undoRecords } = JSON.parse(take(logKey(log, number))) as LoggedBatch
    const overwritten = Array.from({ length: undoRecords }, (_, i) => take(undoKey(log, number, i)).split('\n')).flat()
    let next = 0
    for (const [key, before] of changes)
      this.database.put(prefix + key, before ? before + overwritten[next++] : undefined)
  }

  #logged(number: number | null): LoggedBatch | undefined {
    const { log, first, next } = this.#head
    if (number === null || number < (first ?? 0) || number >= (next ?? 0)) return undefined
    return parseExactly(this.#getText(logKey(log, number))) as LoggedBatch
  }

  #getText(key: string): string {
    const record = this.database.get(key)
    if (record === undefined) throw this.database.unusable(`is damaged: the record ${key} is missing`)
    return textIn(record)
  }

  #putText(key: string, text: string): void {
    this.database.put(key, recordOf(key, text))
  }

  #setHead(head: Head): void {
    if (head.values !== this.#head.values) {
      this.#prefix = valuePrefix(head.values)
      this.#cache.clear()
    }
    this.#head = head
    this.database.setHead(() => JSON.stringify(head))
  }

  capturePoint(batches: number): Steps<ValuePoint> {
    let { next, chain, bytes } = this.#at
    const later: LoggedBatch[] = []
    while (next !== null && next > batches) {
      const batch = this.#logged(--next)
      invariant(batch && batch.sum === undefined, `the state before batch ${next} is captured after a migration`)
      later.push(batch)
      chain = batch.chain
      bytes -= batch.growth
    }
    invariant((next ?? batches) === batches, `the value store has ${next} batches instead of ${batches}`)
    const position = { next: this.#head.origin?.chain === chain ? null : next, chain, bytes }
    return pointBefore(later, position, this.#digest.captureEncoded())
  }

  trim({ next }: ValuePoint): void {
    if (next === null || next <= (this.#head.first ?? next)) return
    const replaced = this.#head.replaced.filter(({ by }) => by >= next)
    const undoSegments = this.#head.undoSegments.filter((segment) => segment.next > next)
    const undoableFrom = Math.max(this.#head.undoableFrom, next)
    this.#setHead({ ...this.#head, first: next, origin: null, replaced, undoSegments, undoableFrom })
    this.#deleteUnused()
  }

  /**
   * Deletes, in the background, the generations and batches to which the head does not refer. What
   * an error or a crash leaves behind is deleted by the next call.
   */
  #deleteUnused(): void {
    this.#deletions(async () => {
      const { values, log, first, origin, replaced, generations, undoableFrom } = this.#head
      const used = [values, log, generations, ...replaced.map((old) => old.values), ...this.#unfinished]
      await this.flush()
      if (!origin && first !== null) await this.database.clear(logKey(log, 0), logKey(log, first))
      await this.database.clear(undoKey(log, 0), undoKey(log, undoableFrom))
      let from = 0
      for (const generation of used.sort((a, b) => a - b)) {
        if (from < generation) await this.database.clear(generationPrefix(from), generationPrefix(generation))
        from = generation + 1
      }
    }).catch(() => {})
  }

  view(): ValueView {
    this.rewind()
    const [start, view] = [this.#prefix, this.database.view()]
    return {
      async *entries({ prefix, after = '', limit = Number.POSITIVE_INFINITY } = { prefix: '' }) {
        for await (const group of view.records(start + prefix, start + after, limit))
          yield group.map(([key, record]) => [key.slice(start.length), textIn(record)] as const)
      },
      close: view.close,
    }
  }

  digest(): Uint8Array {
    return this.#digest.digest()
  }

  get slicedDigest(): KeyedStateDigest {
    return this.#digest
  }

  get snapshotBytes(): number {
    return this.#at.bytes
  }

  get isFull(): boolean {
    return this.database.isFull
  }

  flush(): Promise<void> {
    return this.database.flush()
  }

  close(): Promise<void> {
    return this.database.close()
  }
}

/** Completes a point. `encoding` computes the sum after the `later` batches, newest first. */
function* pointBefore(
  later: readonly LoggedBatch[],
  position: Omit<ValuePoint, 'sum'>,
  encoding: Steps<Uint8Array>,
): Steps<ValuePoint> {
  const digest = new KeyedStateDigest(yield* encoding)
  for (const { changes } of later)
    for (const [key, before, after] of changes) digest.change(key, after ?? undefined, before ?? undefined)
  return { ...position, sum: toHex(yield* digest.captureEncoded()) }
}

function entryBytes(key: string, value: StoredValue): number {
  return value === undefined ? 0 : ENTRY_OVERHEAD_BYTES + Buffer.byteLength(key) + Buffer.byteLength(value)
}

/** Joins values, one a line, into texts of limited length. Canonical JSON has no line breaks. */
function undoTexts(values: readonly string[]): string[] {
  const texts: string[] = []
  let [start, length] = [0, 0]
  for (const [i, value] of values.entries()) {
    length += value.length
    if (length < UNDO_RECORD_LENGTH && i + 1 < values.length) continue
    texts.push(values.slice(start, i + 1).join('\n'))
    start = i + 1
    length = 0
  }
  return texts
}
