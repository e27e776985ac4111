/**
 * Accounts for the time, work, memory and disk space that the batches of each root signer take at this signer
 * (protocol/shares.md). This is local policy, and nothing here is durable. A root signer over its
 * share is slowed but never shut out or suspected, because one of its clients may be the cause.
 */
import { type Id, toHex } from '../../../base/bytes.js'
import { getOrAdd } from '../../../base/collections.js'
import { invariant, present } from '../../../base/errors.js'
import type { Manifest } from '../../model/manifest.js'
import { LIMITS } from '../../model/protocol-limits.js'
import { THRESHOLDS } from '../../model/thresholds.js'
import type { Batch } from '../../model/transaction.js'
import type { DurableRecord } from '../../model/write-ahead-log-records.js'
import { memoryOf } from '../held-messages.js'
import type { KnownBatch } from '../journal/batch-state.js'
import type { Journal } from '../journal/journal.js'
import type { OrderedBatch } from '../ordered-batch.js'
import { DiskShares } from './disk-shares.js'
import { HOLD_BACK_REASONS, type HoldBackReason } from './hold-back-reasons.js'
import { HoldUpDebts, LASTING_DEBT_MS, MAX_DEBT_MS } from './hold-up-debts.js'

/** What a batch takes besides its encoding, so that many empty batches fill a share too. */
const BATCH_OVERHEAD_BYTES = 4096
/** A transaction that seems to take longer may include a pause of the process. */
const MAX_COUNTED_MS = 10_000
/** A full share is reported once it has stayed full this long, and until it has had room as long. */
const REPORTED_AFTER_MS = 1000

/** What the batches of a root signer cost this signer. Its clients may be the cause of all of it. */
export interface RootUsage {
  /** The index of the root signer. */
  signer: number
  /** Its admitted transactions that have no receipt. */
  waitingTransactions: number
  /** How many of those it may have, or null if the state machine needs no such limit. */
  share: number | null
  /** Whether that number is 0 for now, because the root signer has held the others up. */
  isShrunk: boolean
  /** The time that its transactions have taken since this signer started. */
  workMs: number
  /** The estimated memory of its batches that the state machine has not committed. */
  waitingBytes: number
  /** The size of the retained records about its batches, of those written since the start. */
  storedBytes: number
  /** Whether those records are rationed, because the disk is running short. */
  isSlowed: boolean
  /** The time for which other root signers have waited for its batches since this signer started. */
  holdUpMs?: number
  /**
   * The part of that time in which its batches were undecided. It halves every five minutes. Nodes of
   * release 0.11.0 omit it.
   */
  recentHoldUpMs?: number
  /** What it still owes for its hold-ups. Beyond one second, its batches are turned away. */
  debtMs?: number
  /**
   * Why this signer holds its batches back, or null if it does not: its debt (`hold-up`), or its share
   * of the `disk`, of `memory`, or of the state machine's `work`. A debt is named once it has lasted
   * for three seconds.
   */
  heldBackFor?: 'hold-up' | 'disk' | 'memory' | 'work' | null
}

export interface RootSharesOptions {
  /** Whether transactions can be slow, which those of a built-in state machine cannot. */
  limitsWork?: () => boolean
  /** Returns the free space under the store, or Infinity while the disk is not running short. */
  freeBytes?: () => number
}

class Account {
  /** The ordered transactions that have no receipt, and the ordered batches' uncommitted bytes. */
  transactions = 0
  bytes = 0
  workMs = 0
  /** Up to when its work has been charged. Parallel workers do not hold anybody up twice. */
  chargedUntil = Number.NEGATIVE_INFINITY
  /** The latest run of checks that found a share full. */
  refusals: { reason: HoldBackReason; since: number; latestAt: number } | undefined
}

/** A batch that is ordered and not committed. */
interface OpenBatch {
  readonly account: Account
  transactions: number
  readonly bytes: number
  /** From when on its wait is charged to the root signers whose transactions run instead. */
  readonly overdueAt: number
}

export class RootShares {
  /** By public key, because indexes change with the epoch. */
  readonly #accounts = new Map<string, Account>()
  readonly #accountsByManifest = new WeakMap<Manifest, Account[]>()
  /** The oldest batch comes first. */
  readonly #ordered = new Map<Id, OpenBatch>()
  /** Those that still lack a receipt, by account and oldest first. No inner set is empty. */
  readonly #unfinished = new Map<Account, Set<OpenBatch>>()
  readonly #statementBytes = new WeakMap<object, number>()
  readonly #disk: DiskShares<Account>
  #byzantineBound = 0
  readonly #debts = new HoldUpDebts<Account>(() => this.#byzantineBound)
  readonly #limitsWork: () => boolean

  constructor({ limitsWork = () => true, freeBytes = () => Number.POSITIVE_INFINITY }: RootSharesOptions = {}) {
    this.#limitsWork = limitsWork
    this.#disk = new DiskShares(freeBytes)
  }

  usageOf(journal: Journal, signer: number, now: number): Required<RootUsage> {
    const account = this.#accountOf(journal.manifest, signer)
    let { transactions, bytes } = account
    for (const batchId of [...journal.undecided, ...journal.waiting.keys()]) {
      const known = journal.get(batchId)
      if (known?.batch.initiator !== signer) continue
      transactions += known.batch.txIds.length
      bytes += bytesOf(known.batch) + this.#bytesOfStatements(known)
    }
    this.#disk.review(journal, this.#accountsOf(journal.manifest), now)
    const disk = this.#disk.usageOf(account)
    const debt = this.#debts.usageOf(account, now)
    const isInDebt = debt.debtMs > MAX_DEBT_MS
    const share = isInDebt ? 0 : THRESHOLDS.rootShare
    return {
      signer,
      waitingTransactions: transactions,
      share: this.#limitsWork() ? share : null,
      isShrunk: this.#limitsWork() && isInDebt,
      workMs: Math.round(account.workMs),
      waitingBytes: bytes,
      ...disk,
      ...debt,
      heldBackFor: this.#debts.isLasting(account, now)
        ? 'hold-up'
        : disk.isSlowed
          ? 'disk'
          : lastingRefusalOf(account, now),
    }
  }

  /** Whether a root signer owes so much that its batches are turned away. */
  isInDebt(manifest: Manifest, root: number, now: number): boolean {
    return this.#debts.usageOf(this.#accountOf(manifest, root), now).debtMs > MAX_DEBT_MS
  }

  /** Whether a batch fits its root signer's shares. `isIdle` says that it will execute nothing. */
  hasRoomFor(journal: Journal, batch: Batch, now: number, isIdle: boolean): boolean {
    const account = this.#accountOf(journal.manifest, batch.initiator)
    const { share, waitingTransactions, waitingBytes, debtMs } = this.usageOf(journal, batch.initiator, now)
    // Even idle batches wait while the share is overdrawn. They would otherwise fill the execution
    // queue behind the slow transactions, and no other root signer's batch could start.
    const transactions = waitingTransactions + (isIdle ? 0 : batch.txIds.length)
    return recordCheck(account, now, {
      'hold-up': debtMs > MAX_DEBT_MS,
      disk: !this.#disk.hasRoom(account, false),
      memory: waitingBytes >= THRESHOLDS.rootShareBytes,
      work: share !== null && transactions > share,
    })
  }

  /** Returns how many of its queued transactions a root signer may propose now (SHARE-6). */
  roomToPropose(journal: Journal, self: number, queued: number, now: number): number {
    const account = this.#accountOf(journal.manifest, self)
    const { share, waitingTransactions, waitingBytes, debtMs } = this.usageOf(journal, self, now)
    const fullSize = share === null ? LIMITS.transactionsPerBatch : THRESHOLDS.rootShare / 2
    // With fewer transactions in flight, the others wait less, and the debt often stops growing.
    const size = Math.ceil(fullSize * (1 - debtMs / (MAX_DEBT_MS / 2)))
    const room = share === null ? size : size - waitingTransactions
    const hasRoom = recordCheck(account, now, {
      'hold-up': size <= 0,
      disk: !this.#disk.hasRoom(account, true),
      memory: waitingBytes >= THRESHOLDS.rootShareBytes / 2,
      // Wait for room for half of the share, or for the whole queue. Otherwise each receipt would
      // free one place, and cause a batch with a single transaction.
      work: room < Math.min(queued, size / 2),
    })
    return hasRoom ? room : 0
  }

  /** Notes that a root signer has a batch in progress, so that others could hold it up. */
  onActive(manifest: Manifest, root: number, now: number): void {
    this.#debts.onActive(this.#accountOf(manifest, root), now)
  }

  /** Charges root signers for a time in which others wait for their undecided batches. */
  onHeldUp(manifest: Manifest, roots: Iterable<number>, durationMs: number, now: number): void {
    const accounts = [...roots].map((root) => this.#accountOf(manifest, root))
    this.#debts.charge(accounts, 'ordering', durationMs, now)
  }

  /** Without `overdueAt`, as after a restart, nobody is charged for the wait of this batch. */
  onOrdered(manifest: Manifest, { batch, skipped }: OrderedBatch, overdueAt = Number.POSITIVE_INFINITY): void {
    const account = this.#accountOf(manifest, batch.initiator)
    const open = { account, transactions: batch.txIds.length - skipped.size, bytes: bytesOf(batch), overdueAt }
    this.onCommitted(batch.id)
    account.transactions += open.transactions
    account.bytes += open.bytes
    this.#ordered.set(batch.id, open)
    if (open.transactions > 0) getOrAdd(this.#unfinished, account, () => new Set()).add(open)
  }

  /** A receipt frees its room at once, because the commit may wait for another root signer's batch. */
  onApplied(batchId: Id, durationMs: number, now: number): void {
    const open = this.#ordered.get(batchId)
    if (!open?.transactions) return
    const { account } = open
    const countedMs = Math.min(durationMs, MAX_COUNTED_MS)
    account.workMs += durationMs
    this.#release(open, 1)
    this.#chargeWork(account, countedMs, now)
  }

  /** Charges the part of a transaction's time in which another root signer's batch was overdue. */
  #chargeWork(account: Account, durationMs: number, now: number): void {
    let overdueAt = now
    for (const [other, [oldest]] of this.#unfinished) {
      if (other === account || !oldest) continue
      overdueAt = Math.min(overdueAt, oldest.overdueAt)
      this.#debts.onActive(other, now)
    }
    // A worker reports several transactions at once, so their times are laid end to end.
    const from = Math.max(overdueAt, account.chargedUntil, now - MAX_COUNTED_MS)
    const chargedMs = Math.min(durationMs, now - from)
    if (chargedMs <= 0) return
    account.chargedUntil = from + chargedMs
    this.#debts.charge([account], 'execution', chargedMs, now)
  }

  #release(open: OpenBatch, transactions: number): void {
    const { account } = open
    open.transactions -= transactions
    account.transactions -= transactions
    const unfinished = this.#unfinished.get(account)
    if (open.transactions === 0 && unfinished?.delete(open) && unfinished.size === 0) this.#unfinished.delete(account)
    invariant(open.transactions >= 0 && account.transactions >= 0, 'a count of transactions is never negative')
    invariant(account.transactions === 0 || this.#unfinished.has(account), 'an idle root signer has no transactions')
  }

  onCommitted(batchId: Id): void {
    const open = this.#ordered.get(batchId)
    if (!open) return
    this.#ordered.delete(batchId)
    this.#release(open, open.transactions)
    open.account.bytes -= open.bytes
    invariant(open.account.bytes >= 0, 'a count of bytes is never negative')
    invariant(this.#ordered.size > 0 || open.account.bytes === 0, 'an idle state machine holds no bytes')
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
    this.#byzantineBound = manifest.asyncByzantineBound
    return getOrAdd(this.#accountsByManifest, manifest, () =>
      manifest.signers.map(({ publicKey }) => getOrAdd(this.#accounts, toHex(publicKey), () => new Account())),
    )
  }

  #accountOf(manifest: Manifest, root: number): Account {
    return present(this.#accountsOf(manifest)[root], 'the account of a root signer')
  }
}

/** Returns whether every share has room. Otherwise it notes the first full one for the status. */
function recordCheck(account: Account, now: number, isFull: Record<HoldBackReason, boolean>): boolean {
  const reason = HOLD_BACK_REASONS.find((one) => isFull[one])
  if (!reason) return true
  const { refusals } = account
  const since = refusals && now - refusals.latestAt < REPORTED_AFTER_MS ? refusals.since : now
  account.refusals = { reason, since, latestAt: now }
  return false
}

function lastingRefusalOf({ refusals }: Account, now: number): HoldBackReason | null {
  if (!refusals || now - refusals.latestAt >= REPORTED_AFTER_MS) return null
  const lastingMs = refusals.reason === 'hold-up' ? LASTING_DEBT_MS : REPORTED_AFTER_MS
  return refusals.latestAt - refusals.since >= lastingMs ? refusals.reason : null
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
