/**
 * Tracks the epochs that this node has passed through (protocol/epochs.md): their manifests and the
 * reconfigurations that started them. `epoch-transition.ts` decides when an epoch ends.
 */
import type { Id } from '../../../base/bytes.js'
import { invariant } from '../../../base/errors.js'
import type { Manifest } from '../../model/manifest.js'
import { decodeReconfiguration, manifestAfter, manifestBefore, manifestOfEpoch } from '../../model/reconfiguration.js'
import type { Transaction } from '../../model/transaction.js'

/** An executed reconfiguration. The transaction is kept here because its batch may be pruned. */
export interface ExecutedReconfiguration {
  batchId: Id
  transaction: Transaction
}

function isRenewal({ transaction }: ExecutedReconfiguration): boolean {
  return decodeReconfiguration(transaction).step.type === 'renew'
}

export class Epochs {
  /** The manifest in which this node started, then the one after each listed reconfiguration. */
  readonly #manifests: Manifest[]
  readonly #reconfigurations: ExecutedReconfiguration[] = []
  /**
   * The cutoff time of the latest garbage collection in Unix seconds, or 0 if there was none. A
   * transaction whose expiry is earlier than the cutoff is never executed again.
   */
  renewedAt = 0

  constructor(first: Manifest) {
    this.#manifests = [first]
  }

  /** The manifest of the epoch in which this node started. */
  get first(): Manifest {
    return this.#manifests[0] as Manifest
  }

  /** The manifest of the current epoch. */
  get manifest(): Manifest {
    return this.#manifests.at(-1) as Manifest
  }

  /**
   * The reconfigurations that started the later epochs, in order. Under retention, the list lacks
   * the garbage-collection epochs that `dropCollected` has dropped.
   */
  get reconfigurations(): readonly ExecutedReconfiguration[] {
    return this.#reconfigurations
  }

  /**
   * The reconfigurations that another node needs to derive the current manifest and cut-off time.
   * All nodes of an epoch have the same list, whatever they have garbage-collected.
   */
  get chain(): ExecutedReconfiguration[] {
    return this.#reconfigurations.filter((_, i) => !this.#isSuperseded(i))
  }

  /** The first manifest, and the manifest after each of `reconfigurations`. */
  get manifests(): readonly Manifest[] {
    return this.#manifests
  }

  /**
   * Whether the cluster has ever garbage-collected its history (`cluster renew`). If so, signers
   * may no longer hold old batches.
   */
  get isRenewed(): boolean {
    return this.#reconfigurations.some(isRenewal)
  }

  /**
   * Whether the key logs restart after a reconfiguration (protocol/retention.md): they do once an
   * epoch has had a retention period. Without an id, or for a reconfiguration that has not started
   * an epoch yet, this is the answer for the end of the current epoch.
   */
  restartsLogsAfter(reconfigurationId?: Id): boolean {
    const adopted = this.#manifests.findIndex(({ retentionSeconds }) => retentionSeconds !== undefined)
    return (
      adopted >= 0 && !this.#reconfigurations.slice(0, adopted).some(({ batchId }) => batchId === reconfigurationId)
    )
  }

  /** Returns the batch id of the reconfiguration that ended an epoch, if a later one has begun. */
  endOf(epoch: number): Id | undefined {
    return this.#reconfigurations[this.#manifests.findLastIndex((manifest) => manifest.epoch <= epoch)]?.batchId
  }

  /** Returns the manifest of an epoch, if this node has passed through that epoch. */
  manifestOf(epoch: number): Manifest | undefined {
    return epoch > this.manifest.epoch ? undefined : manifestOfEpoch(this.#manifests, epoch)
  }

  /** Returns a copy without the listed epochs after the given one. */
  upTo(epoch: number): Epochs {
    const copy = new Epochs(this.first)
    for (const manifest of this.#manifests.slice(1)) copy.#manifests.push(manifest)
    for (const reconfiguration of this.#reconfigurations) copy.#reconfigurations.push(reconfiguration)
    copy.renewedAt = this.renewedAt
    const end = this.endOf(epoch)
    copy.rollBackTo((batchId) => batchId !== end)
    return copy
  }

  /** Starts the epoch that follows an executed reconfiguration. */
  begin(reconfiguration: ExecutedReconfiguration): void {
    const decoded = decodeReconfiguration(reconfiguration.transaction)
    const { epoch, manifest, step } = decoded
    const next = manifestAfter(manifestBefore(this.manifest, decoded), step)
    invariant(
      next.epoch === epoch && next.manifestId === manifest,
      'an executed reconfiguration leads to the manifest that it names',
    )
    this.#manifests.push(next)
    if (step.type === 'renew') this.renewedAt = Math.max(this.renewedAt, step.time)
    this.#reconfigurations.push(reconfiguration)
  }

  /**
   * Drops each garbage-collection epoch under retention that is directly followed by another one
   * whose batch is garbage-collected (protocol/retention.md, *The list of reconfigurations*).
   */
  dropCollected(isCollected: (batchId: Id) => boolean): void {
    for (let i = this.#reconfigurations.findLastIndex(({ batchId }) => isCollected(batchId)) - 1; i >= 0; i--) {
      if (!this.#isSuperseded(i)) continue
      this.#reconfigurations.splice(i, 1)
      this.#manifests.splice(i + 1, 1)
    }
  }

  /** Whether a reconfiguration and the next one are garbage-collection epochs under retention. */
  #isSuperseded(index: number): boolean {
    const pair = this.#reconfigurations.slice(index, index + 2)
    return this.#manifests[index]?.retentionSeconds !== undefined && pair.length === 2 && pair.every(isRenewal)
  }

  /**
   * After a log rollback, undoes the reconfigurations whose batches no longer count as executed,
   * and returns to the epoch before them.
   */
  rollBackTo(isExecuted: (batchId: Id) => boolean): void {
    const made = this.#reconfigurations.findIndex(({ batchId }) => !isExecuted(batchId))
    if (made < 0) return
    this.#reconfigurations.length = made
    this.#manifests.length = made + 1
    const steps = this.#reconfigurations.map(({ transaction }) => decodeReconfiguration(transaction).step)
    this.renewedAt = steps.reduce((latest, step) => Math.max(latest, step.type === 'renew' ? step.time : 0), 0)
  }
}
