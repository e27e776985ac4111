/**
 * Chooses the waiting transactions for the next batch (protocol.md, *Transactions and batches*).
 * Transactions that are connected by keys are a group. Groups with a contested key are not mixed
 * with others, so that conflicts do not hold up the rest. Owns the choice, and how much fits into a
 * batch; `intake.ts` decides when a batch is due.
 */
import { utf8Length } from '../base/bytes.js'
import { getOrAdd } from '../base/collections.js'
import { EPOCH_KEY, isChange } from './model/dependency-keys.js'
import { LIMITS } from './model/limits.js'
import { sizeOf, type Transaction } from './model/transaction.js'

export interface Waiting {
  transaction: Transaction
  /** When it came. */
  since: number
}

/** The current state of the keys. */
export interface KeysNow {
  /** Whether a transaction that came at `since` is held back for this key. */
  isHeld(key: string, since: number): boolean
  /** Whether an undecided batch of another initiator has this key. */
  isContested(key: string): boolean
}

export interface Packed {
  /** The transactions of the batch, in the order in which they came. */
  taken: ReadonlySet<Waiting>
  /** The first one that is held back. */
  held: Waiting | undefined
  /** Whether others, which are not held back, were left for a batch of their own. */
  isSplit: boolean
}

/**
 * Transactions, the oldest ones, that are considered for a batch. Those that are held back do not
 * count, so that they cannot hide others.
 */
const MOST_FREE = 4 * LIMITS.transactionsPerBatch

/**
 * Chooses the next batch: up to `most` transactions, as far as they fit, oldest first. If the
 * oldest is contested all are, and the other way round. Those that are held back stay, with all
 * later ones on their keys: a pause on a key ends a component of conflicting batches there.
 */
export function packNext(waiting: readonly Waiting[], most: number, keys: KeysNow): Packed {
  const behind = new Set<string>()
  const free: Waiting[] = []
  let held: Waiting | undefined
  for (const one of waiting) {
    if (free.length >= MOST_FREE) break
    const { deps } = one.transaction
    if (deps.some((key) => behind.has(key) || keys.isHeld(key, one.since))) {
      for (const key of deps) behind.add(key)
      held ??= one
    } else free.push(one)
  }
  const contested = contestedAmong(free, keys)
  const isContested = free[0] !== undefined && contested.has(free[0])
  const ofKind = free.filter((one) => contested.has(one) === isContested)
  return { taken: fitting(ofKind, most), held, isSplit: ofKind.length < free.length }
}

/** The transactions whose group has a contested key. */
function contestedAmong(waiting: readonly Waiting[], { isContested }: KeysNow): Set<Waiting> {
  const found = new Set(waiting.filter(({ transaction }) => transaction.deps.some(isContested)))
  // Mostly there is none, and the groups need not be found.
  if (found.size === 0) return found
  const byKey = new Map<string, Waiting[]>()
  for (const one of waiting) for (const key of one.transaction.deps) getOrAdd(byKey, key, () => []).push(one)
  // The loop also goes through what is added meanwhile.
  for (const one of found)
    for (const key of one.transaction.deps) {
      for (const other of byKey.get(key) ?? []) found.add(other)
      byKey.delete(key)
    }
  return found
}

/** The first of these transactions, as many as fit into one batch. The first one always fits. */
function fitting(waiting: readonly Waiting[], most: number): Set<Waiting> {
  const taken = new Set<Waiting>()
  const keys = new Set<string>()
  let [bytes, keyBytes] = [0, 0]
  for (const one of waiting) {
    const { deps } = one.transaction
    const added = deps.filter((key) => !keys.has(key))
    bytes += sizeOf(one.transaction)
    keyBytes += added.reduce((sum, key) => sum + utf8Length(key), 0)
    const fits =
      taken.size < most &&
      bytes <= LIMITS.batchBytes / 2 &&
      keys.size + added.length <= LIMITS.keysPerBatch &&
      keyBytes <= LIMITS.keyBytesPerBatch
    // A change of the signers is alone in its batch.
    if (taken.size > 0 && (!fits || isChange(deps) || keys.has(EPOCH_KEY))) break
    taken.add(one)
    for (const key of added) keys.add(key)
  }
  return taken
}
