/**
 * The history of the honest nodes. The first commit of a batch is checked against a model of the
 * application. Later commits, and everything that a client verifies, must agree with it.
 */
import assert from 'node:assert/strict'
import { isDeepStrictEqual } from 'node:util'
import type { Id } from '../../../src/lib/base/bytes.js'
import { getOrAdd } from '../../../src/lib/base/collections.js'
import type { Outcome } from '../../../src/lib/node/execution/transaction-outcomes.js'
import type { KeyValue } from '../../../src/lib/protocol/contract/proofs.js'
import type { TransactionResult } from '../../../src/lib/protocol/contract/transactions.js'
import type { OrderedBatch } from '../../../src/lib/protocol/core/ordered-batch.js'
import { isReconfiguration } from '../../../src/lib/protocol/model/dependency-keys.js'
import type { Manifest } from '../../../src/lib/protocol/model/manifest.js'
import { decodeReconfiguration } from '../../../src/lib/protocol/model/reconfiguration.js'
import type { Transaction } from '../../../src/lib/protocol/model/transaction.js'
import { encodeList, listAfter, missingKeyOf } from './application.js'
import { belongsToTimers, TimerModel } from './timer-application.js'

type Result = Pick<TransactionResult, 'batchId' | 'index' | 'position' | 'receipt'>

export class History {
  readonly results = new Map<Id, Result>()
  /** The transactions that have succeeded. */
  readonly effective = new Map<Id, Transaction>()
  /** Whether a root signer has used a sequence number for two executed batches. */
  hasRepeatedSequence = false
  readonly #numbered = new Map<string, Id>()
  readonly batches = new Set<Id>()
  readonly timers = new TimerModel()
  readonly #agreed = new Map<string, unknown>()
  readonly #lists = new Map<string, { height: number; ids: string[] }[]>()
  /** The epochs that ended with an upgrade. */
  readonly #upgrades = new Set<number>()
  readonly #epochOfBatch = new Map<Id, number>()
  readonly #positionOfBatch = new Map<Id | null, Result['position']>()
  /** The number of batches before each epoch. */
  readonly #starts = new Map<number, number>()

  onEpoch({ epoch, manifestId }: Pick<Manifest, 'epoch' | 'manifestId'>, start: number): void {
    this.#agree(`the manifest of epoch ${epoch}`, manifestId)
    this.#agree(`the start of epoch ${epoch}`, String(start))
    this.#starts.set(epoch, start)
    this.#checkStart(epoch)
  }

  /** An epoch must not close without a batch that an honest node has executed. */
  #checkStart(epoch: number): void {
    const start = this.#starts.get(epoch)
    if (start === undefined) return
    const executed = [...this.#epochOfBatch.values()].filter((one) => one < epoch).length
    assert.ok(executed <= start, `epoch ${epoch} starts after ${start} batches, but ${executed} were executed`)
  }

  onCommit({ batch, heights, timeMs }: OrderedBatch, outcomes: readonly Outcome[]): void {
    this.batches.add(batch.id)
    const number = `${batch.epoch} ${batch.initiator} ${batch.sequence}`
    this.hasRepeatedSequence ||= getOrAdd(this.#numbered, number, () => batch.id) !== batch.id
    this.#epochOfBatch.set(batch.id, batch.epoch)
    this.#checkStart(batch.epoch + 1)
    if (isReconfiguration(batch.keys)) {
      const { step } = decodeReconfiguration(batch.transactions[0] as Transaction)
      if (step.type === 'upgrade' && outcomes.length > 0) this.#upgrades.add(batch.epoch)
      return
    }
    for (const [key, height] of heights) this.#agree(`the batch at height ${height} of ${key}`, batch.id)
    this.#positionOfBatch.set(batch.id, Object.fromEntries(heights))
    for (const { index, receipt } of outcomes)
      if (receipt?.ok)
        this.effective.set(batch.txIds[Number(index)] as Id, batch.transactions[Number(index)] as Transaction)
    // A transaction without keys may be a duplicate at one node and not at another (RESULT-3).
    const keyed = outcomes.filter(({ index }) => batch.transactions[Number(index)]?.deps.length !== 0)
    this.#agree(`the time and the transactions of ${batch.id}`, `${timeMs} ${keyed.map(({ index }) => index)}`)
    for (const { index, receipt } of keyed) {
      const [txId, { deps }] = [batch.txIds[Number(index)] as Id, batch.transactions[Number(index)] as Transaction]
      const position = Object.fromEntries(deps.map((key) => [key, heights.get(key) as number]))
      const result = { batchId: batch.id, index, position, receipt }
      if (this.results.has(txId)) this.checkResult(txId, result)
      else if (deps.some(belongsToTimers)) {
        this.results.set(txId, result)
        this.timers.check(batch.transactions[Number(index)] as Transaction, receipt)
      } else this.#apply(txId, batch.transactions[Number(index)] as Transaction, result, this.#versionIn(batch.epoch))
    }
  }

  #apply(txId: Id, transaction: Transaction, result: Result, version: number): void {
    this.results.set(txId, result)
    const lacksKey = missingKeyOf(transaction, (key) => this.listOf(key)) !== undefined
    if (result.receipt?.ok === false)
      return assert.match(result.receipt.reason, lacksKey ? /expir|uses the key/ : /expir/)
    const found = Object.entries(result.position).map(([key, height]) => {
      assert.ok(height >= this.heightOf(key), `the height of ${key} has decreased`)
      const lists = getOrAdd(this.#lists, key, () => [])
      const ids = lists.at(-1)?.ids ?? []
      lists.push({ height, ids: listAfter(key, ids, txId) })
      return encodeList(ids, version) ?? null
    })
    assert.deepEqual(result.receipt, { ok: true, result: [version, ...found] })
  }

  /** The latest value of a key. */
  listOf(key: string): string[] {
    return this.#lists.get(key)?.at(-1)?.ids ?? []
  }

  /** The height of the latest write to a key. */
  heightOf(key: string): number {
    return this.#lists.get(key)?.at(-1)?.height ?? 0
  }

  checkResult(txId: Id, { batchId, index, position, receipt }: Result): void {
    assert.deepEqual({ txId, batchId, index, position, receipt }, { txId, ...this.results.get(txId) })
  }

  /** A node that has pruned a batch no longer knows a transaction's keys, and reports those of the batch. */
  checkPossiblyPrunedResult(txId: Id, result: Result): void {
    const coversBatch = isDeepStrictEqual(result.position, this.#positionOfBatch.get(result.batchId))
    this.checkResult(txId, coversBatch ? { ...result, position: this.results.get(txId)?.position ?? {} } : result)
  }

  checkValue({ key, epoch, height, text }: KeyValue): void {
    const ids = this.#lists.get(key)?.findLast((list) => list.height <= height)?.ids ?? []
    const expected = encodeList(ids, this.#versionIn(epoch)) ?? null
    assert.equal(text, expected, `${key} at height ${height} of epoch ${epoch} was read as ${text}, not ${expected}`)
  }

  #versionIn(epoch: number): number {
    return [...this.#upgrades].filter((ended) => ended < epoch).length
  }

  #agree(subject: string, found: string): void {
    const first = getOrAdd(this.#agreed, subject, () => found)
    assert.equal(found, first, `${subject} is ${found}, but was ${first} before`)
  }
}
