/**
 * The changes of the signers before a snapshot, as the signer that offers it tells them. Each must
 * be approved by a quorum of the signers before it, and together they must be those that the
 * snapshot contains. So a snapshot of a later epoch is judged by the signers of that epoch.
 */
import { type Id, toHex } from '../base/bytes.js'
import { refuse } from '../base/codec.js'
import type { Crypto } from '../bls/backend.js'
import type { ChangeMade } from '../core/journal/epochs.js'
import type { PastOutline } from '../core/journal/history-entries.js'
import { changeFault, changeOf, manifestAfter } from '../core/model/change.js'
import { isChange } from '../core/model/dependency-keys.js'
import type { Manifest } from '../core/model/manifest.js'
import type { MessageOf } from '../core/model/message.js'
import { type Transaction, transactionId } from '../core/model/transaction.js'

const PLACE = 'changes'
const ID_BYTES = 32

export class ToldChanges {
  /** The manifest that they lead to. */
  manifest: Manifest
  readonly #first: Manifest
  #transactions: readonly Transaction[] = []

  /** `first`: the manifest with which the receiver begins. */
  constructor(first: Manifest) {
    this.#first = first
    this.manifest = first
  }

  /** Errors: `BAD_ENCODING` if one cannot have been made. */
  take(crypto: Crypto, { changes }: Pick<MessageOf<'changes'>, 'changes'>): void {
    let manifest = this.#first
    // Each change begins one epoch, and those before the first manifest are over.
    const later = changes.slice(manifest.epoch)
    for (const transaction of later) {
      const fault = isChange(transaction.deps) ? changeFault(crypto, manifest, transaction) : 'no change of the signers'
      if (fault !== undefined) refuse(PLACE, fault)
      manifest = manifestAfter(manifest, changeOf(transaction).step)
    }
    this.manifest = manifest
    this.#transactions = later
  }

  /**
   * The changes with the batches in which they were made. Errors: `BAD_ENCODING` if the past of the
   * snapshot contains others.
   */
  madeIn(past: readonly PastOutline[]): ChangeMade[] {
    const { clusterId, epoch } = this.#first
    const told = this.#transactions.map((transaction) => transactionId(clusterId, transaction))
    const batchOf = new Map(told.map((txId) => [txId, '']))
    const made: Id[] = []
    for (const one of past) {
      if ((one.type !== 'batch' && one.type !== 'before') || one.transactions.txIds.length !== ID_BYTES) continue
      const txId = toHex(one.transactions.txIds)
      if (batchOf.has(txId)) batchOf.set(txId, one.id)
      if (one.type === 'batch' && isChange(one.keys)) made.push(txId)
    }
    // A change never expires, so a renewal leaves the earlier ones, but of their batches the ids
    // alone.
    const isRenewed = past.some(({ type }) => type === 'renewal')
    const areAll = isRenewed ? made.at(-1) === (told.at(-1) ?? made.at(-1)) : `${made.slice(epoch)}` === `${told}`
    if (!areAll || [...batchOf.values()].includes('')) refuse(PLACE, 'others than the snapshot contains')
    return this.#transactions.map((transaction, i) => ({ batchId: batchOf.get(told[i] ?? '') ?? '', transaction }))
  }
}
