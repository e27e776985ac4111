/**
 * Limits the memory of the received messages that a signer holds for later (protocol/messages.md,
 * *Held messages*). Each sender has its own budget, so it displaces only its own messages.
 */
import type { Id } from '../../base/bytes.js'
import { getOrAdd } from '../../base/collections.js'
import { LIMITS } from '../model/protocol-limits.js'

/** The estimated memory of an entry with its callback, and of an object or item in a message. */
const ENTRY_BYTES = 1024
const OBJECT_BYTES = 128
const ITEM_BYTES = 48
/** One such character makes V8 store the whole string with two bytes for each character. */
const OUTSIDE_LATIN_1 = /[\u0100-\uffff]/

/** Estimates the memory of a decoded message, or of a part of one, without encoding it. */
export function memoryOf(content: unknown): number {
  if (typeof content === 'string') return ITEM_BYTES + content.length * (OUTSIDE_LATIN_1.test(content) ? 2 : 1)
  if (typeof content !== 'object' || content === null) return 8
  if (content instanceof Uint8Array) return OBJECT_BYTES + content.length
  let bytes = OBJECT_BYTES
  if (content instanceof Map) for (const [key, value] of content) bytes += memoryOf(key) + memoryOf(value)
  else for (const item of Array.isArray(content) ? content : Object.values(content)) bytes += memoryOf(item)
  return bytes
}

interface Entry<T> {
  readonly from: number
  readonly batchId: Id
  readonly bytes: number
  /** Undefined once the entry is removed, so that a reference to the entry retains no message. */
  value: T | undefined
}

/** What one sender has held for one purpose. */
interface Holding {
  bytes: number
  /** Returns false, and drops nothing, if the oldest entry is `spared`. */
  dropOldest(spared: object): boolean
}

/** Beside the fullest purpose, a sender's other purposes share this many budgets. */
const SHARED_BUDGETS = 3
/** However many signers share a process, a budget still holds a few of the largest batches. */
const MAX_BUDGET_DIVISOR = 8

/** The memory that one signer has for the held messages of all purposes. */
export class HeldMemory {
  /** A sender can fill its budgets at each of them, so they divide those budgets. */
  signersInProcess = 1
  readonly #holdings = new Map<number, Set<Holding>>()

  /** The budget of one sender for one purpose. */
  get budgetBytes(): number {
    return LIMITS.heldBytesPerSender / Math.min(MAX_BUDGET_DIVISOR, this.signersInProcess)
  }

  holdingsOf(sender: number): Set<Holding> {
    return getOrAdd(this.#holdings, sender, () => new Set())
  }

  /**
   * Drops a sender's oldest messages until its purposes together fit. The fullest one is not counted,
   * or the justifications of a large ORDER would displace that ORDER.
   */
  trim(sender: number, newest: object): void {
    for (;;) {
      const holdings = [...this.holdingsOf(sender)].sort((a, b) => b.bytes - a.bytes)
      const otherBytes = holdings.slice(1).reduce((sum, { bytes }) => sum + bytes, 0)
      if (otherBytes <= SHARED_BUDGETS * this.budgetBytes) return
      if (!holdings.some((holding) => holding.dropOldest(newest))) return
    }
  }
}

export class HeldMessages<T = () => void> {
  /** Both maps list the oldest entry first. */
  readonly #bySender = new Map<number, Holding & { entries: Set<Entry<T>> }>()
  readonly #byBatch = new Map<Id, Set<Entry<T>>>()

  /** A sender has at most `perBatch` messages about one batch. `onDropped` gets displaced ones. */
  constructor(
    private readonly memory: () => HeldMemory,
    private readonly perBatch: number,
    private readonly onDropped?: (value: T) => void,
  ) {}

  /**
   * Holds `value`, which retains the received `content`, and drops the sender's oldest messages
   * beyond its budget. The newest one always stays, however large it is.
   */
  hold(from: number, batchId: Id, content: unknown, value: T): void {
    this.#add(from, batchId, memoryOf(content), value)
  }

  /** Like `hold`, for content that anyone can invent. It is not held if it alone exceeds the budget. */
  holdIfSmall(from: number, batchId: Id, content: unknown, value: T): void {
    const bytes = memoryOf(content)
    if (bytes <= this.memory().budgetBytes) this.#add(from, batchId, bytes, value)
  }

  /** Holds a callback, and returns a function that runs it once, unless it has been dropped. */
  holdRetry(this: HeldMessages, from: number, batchId: Id, content: unknown, retry: () => void): () => void {
    const entry = this.#add(from, batchId, memoryOf(content), retry)
    return () => this.#remove(entry)?.()
  }

  /** Returns a sender's newest value for a batch. */
  get(from: number, batchId: Id): T | undefined {
    return this.#entriesOf(from, batchId).at(-1)?.value
  }

  /** Removes and returns the values for a batch: those of one sender, or of all. */
  take(batchId: Id, from?: number): T[] {
    if (!this.#byBatch.has(batchId)) return []
    const entries = from === undefined ? [...(this.#byBatch.get(batchId) ?? [])] : this.#entriesOf(from, batchId)
    return entries.map((entry) => this.#remove(entry)).filter((value) => value !== undefined)
  }

  takeAll(): T[] {
    return [...this.#byBatch.keys()].flatMap((batchId) => this.take(batchId))
  }

  #entriesOf(from: number, batchId: Id): Entry<T>[] {
    return [...(this.#byBatch.get(batchId) ?? [])].filter((entry) => entry.from === from)
  }

  #add(from: number, batchId: Id, contentBytes: number, value: T): Entry<T> {
    const memory = this.memory()
    const entry = { from, batchId, bytes: ENTRY_BYTES + contentBytes, value }
    const sender = getOrAdd(this.#bySender, from, () => this.#newHolding())
    memory.holdingsOf(from).add(sender)
    sender.entries.add(entry)
    sender.bytes += entry.bytes
    getOrAdd(this.#byBatch, batchId, () => new Set()).add(entry)
    for (const old of this.#entriesOf(from, batchId).slice(0, -this.perBatch)) this.#drop(old)
    while (sender.bytes > memory.budgetBytes) if (!sender.dropOldest(entry)) break
    memory.trim(from, entry)
    return entry
  }

  #newHolding(): Holding & { entries: Set<Entry<T>> } {
    const entries = new Set<Entry<T>>()
    const dropOldest = (spared: object): boolean => {
      const [oldest] = entries
      if (!oldest || oldest === spared) return false
      this.#drop(oldest)
      return true
    }
    return { entries, bytes: 0, dropOldest }
  }

  #drop(entry: Entry<T>): void {
    const value = this.#remove(entry)
    if (value !== undefined) this.onDropped?.(value)
  }

  #remove(entry: Entry<T>): T | undefined {
    const { from, batchId, bytes, value } = entry
    const sender = this.#bySender.get(from)
    if (!sender?.entries.delete(entry)) return undefined
    sender.bytes -= bytes
    if (sender.entries.size === 0) {
      this.#bySender.delete(from)
      this.memory().holdingsOf(from).delete(sender)
    }
    const ofBatch = this.#byBatch.get(batchId)
    ofBatch?.delete(entry)
    if (ofBatch?.size === 0) this.#byBatch.delete(batchId)
    entry.value = undefined
    return value
  }
}
