/**
 * A sink exports a node's executed transactions to an external system. This file defines the
 * interface that every kind of sink implements, and the records that sinks receive.
 * `sink-delivery.ts` decides what is delivered and when.
 */
import type { Id } from '../../../base/bytes.js'
import { MusigError } from '../../../base/errors.js'
import { payloadFields } from '../../../protocol/contract/transaction-content.js'
import type { Receipt } from '../../../protocol/machines/state-machine.js'
import type { ExecutedTransaction } from '../../execution/executed-transaction-log.js'

/**
 * An executed transaction as sinks receive it: plain JSON, with the same fields in the same order
 * for every kind of sink. Fields may be added, but never changed or removed.
 */
export interface SinkRecord {
  schema: 1
  /**
   * The record's number in the sink, from 0 and without gaps. If only one node has filled the sink,
   * this is also the transaction's position in that node's log.
   */
  index: number
  txId: Id
  batchId: Id
  /** The transaction's index in its batch. */
  indexInBatch: number
  /**
   * For each key of the transaction, the height (from 1) of its batch in that key's log. All nodes
   * agree on these heights.
   */
  position: Record<string, number>
  keys: string[]
  /** The client's public key in hex, or null for an unsigned transaction. */
  client: string | null
  /** The transaction's payload in hex. */
  payload: string
  /** The parsed payload, if the payload is JSON that all parsers interpret identically. */
  json?: unknown
  receipt: Receipt
  /**
   * The path on which the batch was committed, according to this node's certificate. Another node
   * may hold a different certificate.
   */
  path: 'fast' | 'slow'
  ballot: number
  /** The batch's timestamp from its root signer's clock, in seconds since 1970. */
  time: number
  /**
   * The digest of the node's log up to this transaction (`prefix-digest.ts`) if the
   * sink holds exactly that prefix; null if the sink also holds later transactions.
   */
  logDigest: Id | null
}

/** The position up to which a sink has been filled. */
export interface SinkPosition {
  /** The number of transactions in the sink, which is also the index of the next record. */
  count: number
  /** The `logDigest` of the last record; null if the sink is empty or that record has no digest. */
  logDigest: Id | null
}

/** The identity and order position of a transaction that a sink holds. */
export type HeldRecord = Pick<SinkRecord, 'txId' | 'batchId' | 'position'>

/** Maps between keys and the possibly escaped names under which a sink stores them. */
export interface KeyNames {
  /** Returns the names under which the sink may have stored a key. */
  of(key: string): readonly string[]
  /** Returns the key with this stored name, or undefined if the name is ambiguous. */
  keyOf(name: string): string | undefined
}

/** The mapping for sinks that store keys without escaping them. */
export const UNESCAPED_KEY_NAMES: KeyNames = { of: (key) => [key], keyOf: (name) => name }

/**
 * A destination for executed transactions. Every implementation must pass the compliance suite.
 * After a method throws, the sink is closed and reopened. A `MusigError` with `CHECK_FAILED` stops
 * delivery until the operator repairs the sink. `BUSY` means that another process is writing to the
 * sink.
 */
export interface Sink {
  /**
   * Opens or creates the sink and returns its position. `lost` is called if the connection is lost
   * while the sink is idle, so that the sink is reopened.
   */
  open(lost: (error: Error) => void): Promise<SinkPosition>
  /**
   * Appends records, and resolves when they are durable. After a failure, the sink holds a prefix
   * of the records (possibly empty) and a position that matches it.
   */
  write(records: readonly SinkRecord[]): Promise<void>
  /**
   * Throws unless the sink still has `count` transactions. It is called while there is nothing to
   * write, because a sink that was restored to an older state would otherwise stay `ready`.
   */
  checkPosition?(count: number): Promise<void>
  /** Yields the transactions in the sink, ordered by index, in pages. */
  held(): AsyncIterable<readonly HeldRecord[]>
  /** How keys are named in the positions that `held` returns. */
  readonly names: KeyNames
  /** Closes the sink, even if an operation is in progress. */
  close(): Promise<void>
}

/** An error after which the sink must not be retried for at least `pauseMs`. */
export class RetryLaterError extends Error {
  readonly pauseMs: number

  constructor(message: string, pauseMs: number) {
    super(message)
    this.pauseMs = pauseMs
  }
}

/** The sink lacks the transaction at position `from`, which this node has pruned. */
export class SinkGapError extends MusigError {
  constructor(from: number) {
    super(
      'CHECK_FAILED',
      `the sink lacks transaction ${from}, which is pruned here: fill the sink first from an archive node (--archive)`,
    )
  }
}

/** The part of a certificate that a record shows. */
export type DecisionPath = { type: 'fast' } | { type: 'slow'; ballot: number }

/** The part of an executed transaction that a record shows. */
interface RecordSource extends Omit<ExecutedTransaction, 'certificate' | 'outcome'> {
  certificate: DecisionPath
  outcome: Pick<ExecutedTransaction['outcome'], 'index' | 'receipt'>
}

/** Builds the sink record of an executed transaction. */
export function sinkRecord(executed: RecordSource, index: number, logDigest: Id | null): SinkRecord {
  const { txId, transaction, batch, heights, certificate, outcome } = executed
  return {
    schema: 1,
    index,
    txId,
    batchId: batch.id,
    indexInBatch: outcome.index,
    position: positionOn(transaction.deps, heights),
    keys: transaction.deps,
    client: transaction.client && Buffer.from(transaction.client).toString('hex'),
    ...payloadFields(transaction.payload),
    receipt: outcome.receipt,
    path: certificate.type,
    ballot: certificate.type === 'fast' ? 0 : certificate.ballot,
    time: batch.time,
    logDigest,
  }
}

/** The heights of a batch on some of its keys. */
function positionOn(keys: readonly string[], heights: ReadonlyMap<string, number>): SinkRecord['position'] {
  return Object.fromEntries(keys.map((key) => [key, heights.get(key) ?? 0]))
}
