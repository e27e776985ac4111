/**
 * Derives the facts of a simulated node from the batches that it executed. A receipt is a hash of
 * the transaction and of the values of its keys, so different orders give different facts.
 */
import type { Id } from '../base/bytes.js'
import { sha256OfText } from '../base/hash.js'
import { type ExecutedBatch, hasOutcome } from '../protocol/core/events-and-effects.js'
import type { Subject } from '../protocol/model/result-messages.js'
import type { ReceiptFact } from '../protocol/results/facts.js'
import {
  receiptsSubtree,
  type Subtree,
  subjectName,
  valueSubtree,
  writesSubtree,
} from '../protocol/results/subjects.js'

/** The results of one node. */
export class NodeResults {
  /** The subtrees by the name of their subject, each with the batch that produced it. */
  readonly #subtrees = new Map<string, { subtree: Subtree; batchId: Id }>()
  readonly #values = new Map<string, Id>()

  get(name: string): { subtree: Subtree; batchId: Id } | undefined {
    return this.#subtrees.get(name)
  }

  /**
   * Executes a batch. Returns its subjects: the receipts, the values, and the value of each key.
   */
  apply(executed: ExecutedBatch): Subject[] {
    const { id: batchId, epoch, initiator: rootSigner, sequence, keys } = executed.batch
    const receipts = receiptsSubtree({ batchId, epoch, rootSigner, sequence }, this.#execute(executed))
    const writes = keys.map((key) => ({ key, valueHash: this.#values.get(key) ?? null }))
    const results: [Subject, Subtree][] = [
      [{ type: 'receipts', batchId }, receipts],
      [{ type: 'values', batchId }, writesSubtree(writes)],
    ]
    for (const { key, valueHash } of writes) {
      const subject = { type: 'value', epoch, key, height: executed.heights.get(key) ?? 0 } as const
      results.push([subject, valueSubtree({ ...subject, valueHash })])
    }
    for (const [subject, subtree] of results) this.#subtrees.set(subjectName(subject), { subtree, batchId })
    return results.map(([subject]) => subject)
  }

  #execute({ batch, heights, skipped }: ExecutedBatch): ReceiptFact[] {
    return batch.transactions.flatMap(({ deps }, index): ReceiptFact[] => {
      const [txId, skip] = [batch.txIds[index] ?? '', skipped.get(index)]
      const fact = { type: 'receipt', batchId: batch.id, index, txId } as const
      if (deps.length === 0) return skip === 'untimely' ? [] : [{ ...fact, position: {}, receipt: null }]
      if (!hasOutcome(skip)) return []
      const position = Object.fromEntries(deps.map((key) => [key, heights.get(key) ?? 0]))
      if (skip) return [{ ...fact, position, receipt: { ok: false, reason: skip } }]
      const result = sha256OfText([txId, ...deps.map((key) => this.#values.get(key))].join())
      for (const key of deps) this.#values.set(key, result)
      return [{ ...fact, position, receipt: { ok: true, result } }]
    })
  }
}
