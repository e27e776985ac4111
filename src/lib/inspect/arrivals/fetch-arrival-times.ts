/**
 * Fetches the batches of a cluster with fair order that explain a transaction's position, and finds
 * the transaction's neighbours in them. `arrival-times.ts` reads their reports.
 */

import type { Ed25519 } from '../../base/bls/backend.js'
import type { Id } from '../../base/bytes.js'
import { bytes, fromJson } from '../../base/codec.js'
import { getOrAdd } from '../../base/collections.js'
import { MusigError } from '../../base/errors.js'
import type { BatchDescription } from '../../protocol/diagnostics/batch-description.js'
import { isReconfiguration } from '../../protocol/model/dependency-keys.js'
import { MAX_BATCH_BYTES } from '../../protocol/model/protocol-limits.js'
import { decodeBatch } from '../../protocol/model/transaction.js'
import { type Numbering, numbersIn } from '../drawing/signer-numbers.js'
import type { TransactionData } from '../report/format-transaction.js'
import { type ArrivalTimes, explainArrivals, ReportedBatch, type TransactionArrivals } from './arrival-times.js'

/**
 * The most batches that are searched for a neighbour on each side. The first one has a neighbour,
 * unless its transactions on the shared keys are duplicates.
 */
const MAX_SEARCHED_BATCHES = 4

const bytesCodec = bytes({ max: MAX_BATCH_BYTES })

type From = { readonly from?: number | { peer: number } | undefined }
type NearbyBatch = Pick<BatchDescription, 'batchId' | 'keys' | 'status'>

/** The queries that this file sends to a node. */
export interface ArrivalSource extends Numbering {
  readonly client: {
    batch(id: string, from: From): Promise<{ readonly bytes: string; readonly duplicates?: readonly number[] }>
    group(id: string, from: From): Promise<{ batches: readonly NearbyBatch[] }>
  }
}

/** A batch, and the indexes of its transactions that no other batch has executed. */
interface FetchedBatch {
  reported: ReportedBatch
  indexes: number[]
}

/** Fetches each batch once, however many transactions it explains. */
export class ArrivalTimesFetcher {
  readonly #batches = new Map<Id, Promise<FetchedBatch | undefined>>()
  readonly #groups = new Map<Id, Promise<{ batches: readonly NearbyBatch[] }>>()

  constructor(
    private readonly source: ArrivalSource,
    private readonly ed25519: Ed25519,
    private readonly from: From['from'],
  ) {}

  /**
   * Returns undefined if the cluster does not have fair order, and null if the transaction is a
   * reconfiguration or in no batch. Throws `NOT_FOUND` if the node has pruned the batch, and
   * `CHECK_FAILED` if it returns an invalid one.
   */
  async fetch({
    txId,
    batchId,
    status,
  }: Pick<TransactionData, 'txId' | 'batchId' | 'status'>): Promise<ArrivalTimes | null | undefined> {
    if (this.source.manifestOf().order !== 'fair') return undefined
    if (batchId === null) return null
    const own = await this.#batch(batchId).catch((error: unknown) => {
      if (status !== 'executed' || !isNotFound(error)) throw error
      throw new MusigError('NOT_FOUND', `the arrival reports of transaction ${txId} are gone: ${error.message}`)
    })
    if (!own) return null
    const index = own.reported.batch.txIds.indexOf(txId)
    if (index < 0) throw wrongBatch(`batch ${batchId} without transaction ${txId}`)
    const transaction = own.reported.arrivalsOf(index)
    const nearby = status === 'executed' ? await this.#executedAround(batchId) : []
    const at = nearby.findIndex((batch) => batch.batchId === batchId)
    const [earlier, later] = at < 0 ? [[], []] : [nearby.slice(0, at), nearby.slice(at + 1)]
    return explainArrivals(
      own.reported.manifest,
      {
        before: await this.#neighbour(transaction, own, earlier, 'before'),
        transaction,
        after: await this.#neighbour(transaction, own, later, 'after'),
      },
      numbersIn(this.source, own.reported.manifest.epoch),
    )
  }

  /**
   * Returns the nearest transaction on one side that shares a key, from the same batch or from
   * `others`. Failing that, returns the adjacent transaction in the same batch.
   */
  async #neighbour(
    { keys, index }: TransactionArrivals,
    own: FetchedBatch,
    others: readonly NearbyBatch[],
    side: 'before' | 'after',
  ): Promise<TransactionArrivals | null> {
    const nearestFirst = <T>(items: readonly T[]) => (side === 'before' ? items.toReversed() : items)
    const sharesKey = (theirs: readonly string[] = []) => theirs.some((key) => keys.includes(key))
    const conflicting = ({ reported, indexes }: FetchedBatch) => {
      const found = nearestFirst(indexes).find((i) => sharesKey(reported.batch.transactions[i]?.deps))
      return found === undefined ? undefined : reported.arrivalsOf(found)
    }
    const indexes = own.indexes.filter((i) => (side === 'before' ? i < index : i > index))
    const inOwnBatch = conflicting({ ...own, indexes })
    if (inOwnBatch) return inOwnBatch
    const candidates = nearestFirst(others).filter((batch) => sharesKey(batch.keys))
    for (const { batchId } of candidates.slice(0, MAX_SEARCHED_BATCHES)) {
      // The node may have pruned the batch since it listed it.
      const other = await this.#batch(batchId).catch((error: unknown) => {
        if (!isNotFound(error)) throw error
      })
      const found = other && conflicting(other)
      if (found) return found
    }
    const [adjacent] = nearestFirst(indexes)
    return adjacent === undefined ? null : own.reported.arrivalsOf(adjacent)
  }

  /** Returns a batch and the executed batches near it on its keys, in the order of execution. */
  async #executedAround(batchId: Id): Promise<NearbyBatch[]> {
    const group = getOrAdd(this.#groups, batchId, () => this.source.client.group(batchId, { from: this.from }))
    return (await group).batches.filter(({ status }) => status === 'executed')
  }

  /** Returns undefined for a reconfiguration, which has no reports. */
  #batch(batchId: Id): Promise<FetchedBatch | undefined> {
    return getOrAdd(this.#batches, batchId, async () => {
      const { client, manifestOf } = this.source
      const response = await client.batch(batchId, { from: this.from })
      const batch = decodeBatch(manifestOf().clusterId, fromJson(bytesCodec, response.bytes, 'batch.bytes'))
      if (batch.id !== batchId) throw wrongBatch(`batch ${batch.id} instead of ${batchId}`)
      if (isReconfiguration(batch.keys)) return undefined
      const duplicates = new Set(response.duplicates)
      return {
        reported: new ReportedBatch(this.ed25519, manifestOf(batch.epoch), batch),
        indexes: [...batch.txIds.keys()].filter((index) => !duplicates.has(index)),
      }
    })
  }
}

function isNotFound(error: unknown): error is MusigError {
  return error instanceof MusigError && error.code === 'NOT_FOUND'
}

function wrongBatch(what: string): MusigError {
  return new MusigError('CHECK_FAILED', `the node returned ${what}; query another node with --from`)
}
