/**
 * Accounts for the work and the memory that the batches of each root signer take at this signer
 * (protocol/shares.md). This is local policy, and nothing here is durable. A root signer over its
 * share is slowed but never shut out or suspected, because one of its clients may be the cause.
 */
import { type Id, toHex } from '../../base/bytes.js'
import { getOrAdd } from '../../base/collections.js'
import { present } from '../../base/errors.js'
import { memoryOf } from '../held-messages.js'
import type { KnownBatch } from '../journal/batch-state.js'
import type { Journal } from '../journal/journal.js'
import type { Manifest } from '../model/manifest.js'
import { THRESHOLDS } from '../model/thresholds.js'
import type { Batch } from '../model/transaction.js'
import type { DurableRecord } from '../model/write-ahead-log-records.js'
import type { OrderedBatch } from '../ordered-batch.js'
import { DiskShares } from './disk-shares.js'
import { WorkShare } from './work-share.js'

/** What a batch takes besides its encoding, so that many empty batches fill a share too. */
const BATCH_OVERHEAD_BYTES = 4096

/** What the batches of a root signer cost this signer. Its clients may be the cause of all of it. */
export interface RootUsage {
  /** The index of the root signer. */
  signer: number
  /** Its admitted transactions that have no receipt. */
  waitingTransactions: number
  /** How many of those it may have, or null if the state machine needs no such limit. */
  share: number | null
  /** Whether slow transactions have reduced that number. */
  isShrunk: boolean
  /** The time that its transactions have taken since this signer started. */
  workMs: number
  /** The estimated memory of its batches that the state machine has not committed. */
  waitingBytes: number
  /** The size of the retained records about its batches, of those written since the start. */
  storedBytes: number
  /** Whether those records are rationed, because the disk is running short. */
  isSlowed: boolean
}

export interface RootSharesOptions {
  /** Whether transactions can be slow, which those of a built-in state machine cannot. */
  limitsWork?: () => boolean
  /** Returns the free space under the store. */
  freeBytes?: () => number
}

class Account {
  readonly work = new WorkShare()
  /** The ordered transactions that have no receipt, and the ordered batches' uncommitted bytes. */
  transactions = 0
  bytes = 0
}

export class RootShares {
  /** By public key, because indexes change with the epoch. */
  readonly #accounts = new Map<string, Account>()
  readonly #accountsByManifest = new WeakMap<Manifest, Account[]>()
  /** The batches that are ordered and not committed, oldest first. */
  readonly #ordered = new Map<Id, { account: Account; transactions: number; bytes: number }>()
  readonly #statementBytes = new WeakMap<object, number>()
  readonly #disk: DiskShares<Account>
  readonly limitsWork: () => boolean

  constructor({ limitsWork = () => true, freeBytes = () => Number.POSITIVE_INFINITY }: RootSharesOptions = {}) {
    this.limitsWork = limitsWork
    this.#disk = new DiskShares(freeBytes)
  }

  usageOf(journal: Journal, signer: number, now: number): RootUsage {
    const account = this.#accountOf(journal.manifest, signer)
    let { transactions, bytes } = account
    for (const batchId of [...journal.undecided, ...journal.waiting.keys()]) {
      const known = journal.get(batchId)
      if (known?.batch.initiator !== signer) continue
      transactions += known.batch.txIds.length
      bytes += bytesOf(known.batch) + this.#bytesOfStatements(known)
    }
    this.#disk.review(journal, this.#accountsOf(journal.manifest), now)
    return {
      signer,
      waitingTransactions: transactions,
      share: this.limitsWork() ? account.work.sizeAt(now) : null,
      isShrunk: this.limitsWork() && account.work.isShrunkAt(now),
      workMs: Math.round(account.work.totalMs),
      waitingBytes: bytes,
      ...this.#disk.usageOf(account),
    }
  }

  /** Whether a batch fits its root signer's share. `isIdle` says that it will execute nothing. */
  hasRoomFor(journal: Journal, batch: Batch, now: number, isIdle: boolean): boolean {
    const account = this.#accountOf(journal.manifest, batch.initiator)
    const { share, waitingTransactions, waitingBytes } = this.usageOf(journal, batch.initiator, now)
    if (waitingBytes >= THRESHOLDS.rootShareBytes || !this.#disk.hasRoom(account, false)) return false
    // Even idle batches wait while the share is overdrawn. They would otherwise fill the execution
    // queue behind the slow transactions, and no other root signer's batch could start.
    if (share === null || waitingTransactions + (isIdle ? 0 : batch.txIds.length) <= share) return true
    return waitingTransactions === 0 && account.work.excuses(batch)
  }

  /** Returns how many of its queued transactions a root signer may propose now (SHARE-6). */
  roomToPropose(journal: Journal, self: number, queued: number, now: number): number {
    const account = this.#accountOf(journal.manifest, self)
    const { share, waitingTransactions, waitingBytes } = this.usageOf(journal, self, now)
    if (waitingBytes >= THRESHOLDS.rootShareBytes / 2 || !this.#disk.hasRoom(account, true)) return 0
    if (share === null) return queued
    const size = account.work.ownSizeAt(now)
    const room = size - waitingTransactions
    // If a small rest were used, each receipt would cause a batch.
    return room >= Math.min(queued, size / 2) ? room : 0
  }

  onArrived(manifest: Manifest, batch: Batch, now: number): void {
    this.#accountsOf(manifest)[batch.initiator]?.work.onArrived(batch, now)
  }

  onOrdered(manifest: Manifest, { batch, skipped }: OrderedBatch): void {
    const transactions = batch.txIds.length - skipped.size
    const [account, bytes] = [this.#accountOf(manifest, batch.initiator), bytesOf(batch)]
    this.onCommitted(batch.id)
    account.transactions += transactions
    account.bytes += bytes
    this.#ordered.set(batch.id, { account, transactions, bytes })
  }

  /** A receipt frees its room at once, because the commit may wait for another root signer's batch. */
  onApplied(batchId: Id, durationMs: number, now: number): void {
    const ordered = this.#ordered.get(batchId)
    if (!ordered?.transactions) return
    const { account } = ordered
    ordered.transactions--
    account.transactions--
    account.work.onApplied(durationMs, account.transactions, now)
  }

  onCommitted(batchId: Id): void {
    const ordered = this.#ordered.get(batchId)
    if (!ordered) return
    ordered.account.transactions -= ordered.transactions
    ordered.account.bytes -= ordered.bytes
    this.#ordered.delete(batchId)
  }

  /** Forgets all ordered batches but the latest ones, which still wait for the state machine. */
  keepLatest(count: number): void {
    for (const batchId of this.#ordered.keys()) if (this.#ordered.size > count) this.onCommitted(batchId)
  }

  /** Charges a record that is being written to the root signer of its batch. */
  onStored(journal: Journal, record: DurableRecord, bytes: number): void {
    const batchId = batchIdOf(record)
    if (batchId === undefined) return
    const account =
      this.#ordered.get(batchId)?.account ??
      this.#accountsOf(journal.manifest)[journal.get(batchId)?.batch.initiator ?? -1]
    if (account) this.#disk.onStored(journal, account, bytes)
  }

  /** A signer may have to show these statements, so it keeps them with all their padding. */
  #bytesOfStatements({ endorsed = [], orders, acceptedLock, committed }: KnownBatch): number {
    let bytes = 0
    for (const statement of [...endorsed, ...orders.values(), acceptedLock, committed])
      if (statement) bytes += getOrAdd(this.#statementBytes, statement, () => memoryOf(statement))
    return bytes
  }

  #accountsOf(manifest: Manifest): Account[] {
    return getOrAdd(this.#accountsByManifest, manifest, () =>
      manifest.signers.map(({ publicKey }) => getOrAdd(this.#accounts, toHex(publicKey), () => new Account())),
    )
  }

  #accountOf(manifest: Manifest, root: number): Account {
    return present(this.#accountsOf(manifest)[root], 'the account of a root signer')
  }
}

function bytesOf({ bytes }: Batch): number {
  return bytes.length + BATCH_OVERHEAD_BYTES
}

function batchIdOf(record: DurableRecord): Id | undefined {
  if ('batch' in record) return record.batch.id
  if ('order' in record) return record.order.batchId
  if ('certificate' in record) return record.certificate.batchId
  return 'batchId' in record ? record.batchId : undefined
}
