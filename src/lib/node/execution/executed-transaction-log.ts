/**
 * The log of a node's executed transactions, in the order in which its state machine applied them.
 * Sinks read from this log. The log stores nothing itself: ids and receipts come from the executor,
 * and batches and heights come from the journal.
 */
import type { Id } from '../../base/bytes.js'
import { invariant, MusigError } from '../../base/errors.js'
import type { Journal } from '../../protocol/core/journal/journal.js'
import type { Certificate } from '../../protocol/model/certificate.js'
import { decodeReconfiguration, manifestAfter } from '../../protocol/model/reconfiguration.js'
import type { Batch, Transaction } from '../../protocol/model/transaction.js'
import type { Outcome } from './transaction-outcomes.js'

/** An executed transaction with its batch, certificate and outcome. */
export interface ExecutedTransaction {
  txId: Id
  transaction: Transaction
  batch: Batch
  /** The height of the transaction's batch on each of the batch's keys. */
  heights: ReadonlyMap<string, number>
  certificate: Certificate
  outcome: Outcome & { index: number }
}

/** The data about executed batches that the log needs. */
export interface ExecutedBatches {
  /**
   * The number of pruned batches at the start of the log. Only their ids, heights and receipts
   * remain.
   */
  readonly pruned: number
  /** Whether the current epoch has a retention period. */
  readonly hasRetention?: boolean
  /** The number of batches at the start of the log that are garbage-collected. */
  readonly collected?: number
  /**
   * The numbers of batches that precede each epoch with a retention period, from the
   * garbage-collection horizon on.
   */
  readonly epochStarts?: readonly number[]
  /** Returns a batch with its certificate, or undefined if the batch is pruned. */
  bodyOf(batchId: Id): { batch: Batch; certificate: Certificate } | undefined
  heightsOf(batchId: Id): ReadonlyMap<string, number> | undefined
}

/**
 * Reads executed batches from a journal. `journal` is a function because the journal may not exist
 * yet.
 */
export function executedBatchesIn(journal: () => Journal): ExecutedBatches {
  return {
    get pruned() {
      return journal().pruned
    },
    get hasRetention() {
      return journal().manifest.retentionSeconds !== undefined
    },
    get collected() {
      return journal().logs.first
    },
    get epochStarts() {
      return startsOfEpochsWithRetention(journal())
    },
    bodyOf(batchId) {
      const known = journal().get(batchId)
      return known?.committed && { batch: known.batch, certificate: known.committed.certificate }
    },
    heightsOf: (batchId) => journal().logs.heightsOf(batchId),
  }
}

function startsOfEpochsWithRetention(journal: Journal): number[] {
  const { manifest, epochs, logs, closingReconfiguration } = journal
  const starts: number[] = []
  // The executor applies a reconfiguration before the journal enters the next epoch.
  const [closing] = journal.get(closingReconfiguration ?? '')?.batch.transactions ?? []
  if (closing && manifestAfter(manifest, decodeReconfiguration(closing).step).retentionSeconds !== undefined)
    starts.push(logs.count)
  for (let back = 0; epochs.manifestOf(manifest.epoch - back)?.retentionSeconds !== undefined; back++) {
    const batchId = epochs.reconfigurations.at(-1 - back)?.batchId
    if (batchId === undefined) break
    const position = logs.positionOf(batchId)
    starts.push(position === undefined ? logs.first : position + 1)
    if (position === undefined) break
  }
  return starts
}

/** The part of the executor that the log reads. */
interface ExecutorReader {
  readonly executedTransactions: number
  readonly executedBatches: number
  outcome(txId: Id): Outcome | undefined
  heightOf(key: string): number
  idAt(position: number): Id
  positionOf(txId: Id): number | undefined
  countOf(batches: number): number
}

export class ExecutedLog {
  readonly #executor: ExecutorReader
  readonly #batches: ExecutedBatches
  readonly #waiting = new Set<() => void>()

  constructor(executor: ExecutorReader, batches: ExecutedBatches) {
    this.#executor = executor
    this.#batches = batches
  }

  /** The number of executed transactions. */
  get size(): number {
    return this.#executor.executedTransactions
  }

  /** The position of the first transaction whose batch is not pruned. */
  get firstUnprunedPosition(): number {
    return this.countOf(this.#batches.pruned)
  }

  /** Whether the cluster has a retention period. */
  get hasRetention(): boolean {
    return this.#batches.hasRetention === true
  }

  /**
   * Under retention, the number of garbage-collected transactions at the start of the log. Only
   * the last of them, a reconfiguration, can still be looked up by its position.
   */
  get collected(): number {
    const { collected = 0 } = this.#batches
    return collected > 0 && this.hasRetention ? this.countOf(collected) : 0
  }

  /**
   * The positions at which the digest of the log starts again: under retention, those of the
   * reconfigurations, so that the digest never needs garbage-collected history.
   */
  get digestStarts(): number[] {
    const { epochStarts = [] } = this.#batches
    return epochStarts
      .filter((start) => start <= this.#executor.executedBatches)
      .map((start) => this.countOf(start) - 1)
  }

  /** How many transactions of the log are in the first `batches` batches. */
  countOf(batches: number): number {
    return this.#executor.countOf(batches)
  }

  idAt(position: number): Id {
    invariant(position < this.size, 'the position is within the log')
    return this.#executor.idAt(position)
  }

  /** Returns the position of a transaction, or undefined if it has not been executed. */
  positionOf(txId: Id): number | undefined {
    return this.#executor.positionOf(txId)
  }

  /** Returns the transaction at a position. The transaction's batch must not be pruned. */
  at(position: number): ExecutedTransaction {
    const txId = this.idAt(position)
    const outcome = this.outcomeOf(txId)
    const index = outcome.index ?? -1
    const heights = this.heightsAt(position)
    const body = this.#batches.bodyOf(outcome.batchId ?? '')
    const transaction = body?.batch.transactions[index]
    invariant(body && transaction, 'the batch is not pruned and contains the transaction')
    return { txId, transaction, ...body, heights, outcome: { ...outcome, index } }
  }

  /**
   * Returns the heights of the batch that contains the transaction at a position. Throws `BUSY` if
   * a peer is rebuilding its log and has not yet reached this position.
   */
  heightsAt(position: number): ReadonlyMap<string, number> {
    const { batchId } = this.outcomeOf(this.idAt(position))
    if (batchId === null) return new Map()
    const heights = this.#batches.heightsOf(batchId)
    if (!heights)
      throw new MusigError(
        'BUSY',
        `this node is rebuilding its log and has not yet reached transaction ${position}; try again later`,
      )
    return heights
  }

  /** The outcome of a transaction in the log. */
  outcomeOf(txId: Id): Outcome {
    const outcome = this.#executor.outcome(txId)
    invariant(outcome, 'an executed transaction has an outcome')
    return outcome
  }

  /** How many batches were executed on a key. */
  heightOf(key: string): number {
    return this.#executor.heightOf(key)
  }

  /** Wakes the callers of `waitForGrowth` after more transactions were executed. */
  notifyGrowth(): void {
    for (const wake of [...this.#waiting]) wake()
  }

  /** Resolves when the log is longer than `size`, or when `signal` aborts. */
  async waitForGrowth(size: number, signal: AbortSignal): Promise<void> {
    while (this.size <= size && !signal.aborted) {
      await new Promise<void>((resolve) => {
        const wake = () => {
          this.#waiting.delete(wake)
          signal.removeEventListener('abort', wake)
          resolve()
        }
        this.#waiting.add(wake)
        signal.addEventListener('abort', wake)
      })
    }
  }
}
