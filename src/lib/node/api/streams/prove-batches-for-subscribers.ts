/** Builds the message that ends each batch of a subscription with proofs (api.md, *Proofs*). */
import type { Id } from '../../../base/bytes.js'
import type { KeyFilter } from '../../../protocol/contract/key-filter.js'
import type { EndOfBatch } from '../../../protocol/contract/proofs.js'
import type { KnownBatch } from '../../../protocol/core/journal/batch-state.js'
import type { Batch } from '../../../protocol/model/transaction.js'
import type { FactAddress } from '../../../protocol/results/result-certificate.js'
import type { NodeState } from '../reads/response-builders.js'
import type { Certifier } from '../writes/add-proofs.js'

/** Whether a transaction got its receipt at this index. A Byzantine root signer can list it twice. */
export function isAppliedAt({ executor }: NodeState, { id, txIds }: Batch, index: number): boolean {
  const outcome = executor.outcome(txIds[index] ?? '')
  return outcome?.batchId === id && outcome.index === index
}

/** Returns the transactions without keys that got their receipts elsewhere, or are among `received`. */
export function repeatedIn(
  state: NodeState,
  { batch, committed }: KnownBatch,
  received?: ReadonlySet<Id>,
): EndOfBatch['repeated'] {
  if (committed?.value.untimely) return []
  return batch.txIds.flatMap((txId, index) => {
    const isKeyless = batch.transactions[index]?.deps.length === 0
    return isKeyless && (received?.has(txId) || !isAppliedAt(state, batch, index)) ? [{ index, txId }] : []
  })
}

export class BatchProofs {
  /** The messages whose certificates are being requested. Subscribers who keep up share them. */
  readonly #pending = new Map<Id, Promise<EndOfBatch>>()

  constructor(
    private readonly state: NodeState,
    private readonly certifier: Certifier,
  ) {}

  /**
   * Returns the message for the committed batch at a position, or undefined if the batch is pruned
   * or has no key that passes the filter. The transactions in `received` count as repeated.
   */
  at(position: number, filter: KeyFilter | undefined, received?: ReadonlySet<Id>): Promise<EndOfBatch> | undefined {
    const { journal } = this.state
    const [batchId = ''] = journal.logs.from(position, position + 1)
    const known = journal.get(batchId)
    if (!known) return undefined
    if (filter) return filter(known.batch.keys) ? this.#build(known, filter) : undefined
    if (received) return this.#build(known, undefined, received)
    const end = this.#pending.get(batchId) ?? this.#build(known).finally(() => this.#pending.delete(batchId))
    this.#pending.set(batchId, end)
    return end
  }

  async #build(known: KnownBatch, filter?: KeyFilter, received?: ReadonlySet<Id>): Promise<EndOfBatch> {
    const { batch } = known
    const { id: batchId, epoch, initiator, sequence, txIds, transactions } = batch
    const sent = txIds.flatMap((txId, index) =>
      isAppliedAt(this.state, batch, index) && !received?.has(txId) ? [index] : [],
    )
    const repeated = repeatedIn(this.state, known, received)
    const all = [...sent, ...repeated.map(({ index }) => index)]
    // No filter accepts a transaction without keys, and only those are repeated.
    const indexes = filter ? sent.filter((index) => filter(transactions[index]?.deps ?? [])) : all
    const fields = {
      batch: { batchId, epoch, initiator, sequence, receipts: all.length },
      repeated: filter ? [] : repeated,
    }
    return this.#addProof(fields, indexes)
  }

  /** Waits without the batch, because each subscriber has many proofs in progress. */
  async #addProof(fields: Pick<EndOfBatch, 'batch' | 'repeated'>, indexes: readonly number[]): Promise<EndOfBatch> {
    const { batchId } = fields.batch
    const certificate = await this.certifier.certify([{ type: 'receipts', batchId }])
    if (typeof certificate === 'string') return { ...fields, proof: null, unproved: certificate }
    const receipts = indexes.map((index): FactAddress => ({ type: 'receipt', batchId, index }))
    return { ...fields, proof: certificate.prove([{ type: 'batch', batchId }, ...receipts]) }
  }
}
