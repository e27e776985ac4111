/**
 * Verifies the chain of reconfigurations that a signer sends with its snapshot. Each must be
 * approved by a quorum of the preceding signer set, and together they must be exactly the
 * reconfigurations in the snapshot. A snapshot of a later epoch is then confirmed by the signers of
 * that epoch.
 */

import type { Crypto } from '../../base/bls/backend.js'
import { equalBytes, type Id, toHex } from '../../base/bytes.js'
import { rejectValue } from '../../base/codec.js'
import type { ExecutedReconfiguration } from '../core/journal/epochs.js'
import type { EntrySummary } from '../core/journal/execution-history-entries.js'
import { isReconfiguration } from '../model/dependency-keys.js'
import type { Manifest } from '../model/manifest.js'
import type { MessageOf } from '../model/message.js'
import {
  decodeReconfiguration,
  manifestAfter,
  manifestBefore,
  removedKeyOf,
  signerIndexOf,
  validateReconfiguration,
} from '../model/reconfiguration.js'
import { type Transaction, transactionId } from '../model/transaction.js'
import { countWitnesses, witnessesNeeded } from '../model/witnesses.js'

const ERROR_PATH = 'changes'
const ID_BYTES = 32

export class ReconfigurationChain {
  /** The manifest that results from the verified reconfigurations. */
  manifest: Manifest
  /** The manifest before each of them. */
  #earlier: readonly Manifest[] = []
  readonly #first: Manifest
  #transactions: readonly Transaction[] = []

  /** `first` is the manifest that the receiving node already trusts. */
  constructor(first: Manifest) {
    this.#first = first
    this.manifest = first
  }

  /** Verifies the reconfigurations in order. Throws `BAD_ENCODING` if one is invalid. */
  verify(crypto: Crypto, { changes: reconfigurations }: Pick<MessageOf<'changes'>, 'changes'>): void {
    let manifest = this.#first
    const earlier: Manifest[] = []
    const later: Transaction[] = []
    for (const transaction of reconfigurations) {
      if (!isReconfiguration(transaction.deps)) rejectValue(ERROR_PATH, 'no change of the signers')
      const reconfiguration = decodeReconfiguration(transaction)
      if (later.length === 0 && reconfiguration.epoch <= manifest.epoch) continue
      const before = manifestBefore(manifest, reconfiguration)
      const problem = validateReconfiguration(crypto, before, transaction)
      if (problem !== undefined) rejectValue(ERROR_PATH, problem)
      manifest = manifestAfter(before, reconfiguration.step)
      earlier.push(before)
      later.push(transaction)
    }
    this.manifest = manifest
    this.#earlier = earlier
    this.#transactions = later
  }

  /** The epochs that began with the removal of a signer. */
  get removalEpochs(): number[] {
    return this.#transactions
      .map(decodeReconfiguration)
      .flatMap(({ epoch, step }) => (removedKeyOf(step) ? [epoch] : []))
  }

  /** Returns the epoch from which on the verified reconfigurations have removed a signer. */
  evictionOf(publicKey: Uint8Array): number | undefined {
    if (signerIndexOf(this.manifest, publicKey) >= 0) return undefined
    return this.#transactions.map(decodeReconfiguration).findLast(({ step }) => {
      const removed = removedKeyOf(step)
      return removed !== undefined && equalBytes(removed, publicKey)
    })?.epoch
  }

  /**
   * How many signers of the last epoch must confirm a claim. `own` has the node's own manifests.
   */
  witnessesNeeded(isMember: boolean, own: readonly Manifest[] = []): number {
    return witnessesNeeded(this.manifest, [...own, ...this.#earlier], isMember)
  }

  /** Whether these signers are enough witnesses in the last epoch, or in the one before. */
  includesHonestSigner(linkKeys: readonly Uint8Array[], isMember: boolean, own: readonly Manifest[] = []): boolean {
    const known = [...own, ...this.#earlier]
    return [this.manifest, ...this.#earlier.slice(-1)].some(
      (manifest) => countWitnesses(manifest, linkKeys) >= witnessesNeeded(manifest, known, isMember),
    )
  }

  /**
   * Pairs each reconfiguration with the batch that ordered it. Throws `BAD_ENCODING` if the
   * snapshot's history contains different reconfigurations.
   */
  matchWithHistory(history: Iterable<EntrySummary>): ExecutedReconfiguration[] {
    const { clusterId, epoch } = this.#first
    const claimed = this.#transactions.map((transaction) => transactionId(clusterId, transaction))
    const batchOf = new Map<Id, Id | undefined>(claimed.map((txId) => [txId, undefined]))
    const inHistory: Id[] = []
    let isRenewed = false
    let lastInHistory: Id | undefined
    for (const one of history) {
      isRenewed ||= one.type === 'renewal'
      if (one.type === 'batch' && isReconfiguration(one.keys)) lastInHistory = one.id
      if ((one.type !== 'batch' && one.type !== 'before') || one.transactions.txIds.length !== ID_BYTES) continue
      const txId = toHex(one.transactions.txIds)
      if (batchOf.has(txId)) batchOf.set(txId, one.id)
      if (one.type === 'batch' && isReconfiguration(one.keys)) inHistory.push(txId)
    }
    const reject = (): never => rejectValue(ERROR_PATH, 'they differ from the reconfigurations in the snapshot')
    if (!isRenewed && `${inHistory.slice(epoch)}` !== `${claimed}`) reject()
    return this.#transactions.map((transaction, i) => {
      const txId = transactionId(clusterId, transaction)
      const lastBatchId = i === claimed.length - 1 ? (lastInHistory ?? reject()) : undefined
      // Garbage collection drops a reconfiguration that has an expiry (SNAP-33). Only the batch id
      // of the last one is ever looked up, so the others just need ids that no batch has.
      const batchId = batchOf.get(txId) ?? (transaction.expiry === null ? reject() : (lastBatchId ?? txId))
      return batchId === (lastBatchId ?? batchId) ? { batchId, transaction } : reject()
    })
  }
}
