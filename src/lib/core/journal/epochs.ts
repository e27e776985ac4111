/**
 * The epochs that this signer or peer went through (protocol/epochs.md): their manifests, and the
 * changes that began them. `succession.ts` decides when an epoch ends.
 */
import type { Id } from '../../base/bytes.js'
import { invariant } from '../../base/errors.js'
import { changeOf, manifestAfter } from '../model/change.js'
import type { Manifest } from '../model/manifest.js'
import type { Transaction } from '../model/transaction.js'

/** An executed change of the signers. Its batch may be pruned, so the transaction is kept. */
export interface ChangeMade {
  batchId: Id
  transaction: Transaction
}

export class Epochs {
  /** From the epoch with which this signer or peer began. */
  readonly #manifests: Manifest[]
  readonly #changes: ChangeMade[] = []
  /**
   * The time of the latest renewal, in seconds since 1970; 0: none. Transactions that expire before
   * it are not executed any more.
   */
  renewedAt = 0

  constructor(first: Manifest) {
    this.#manifests = [first]
  }

  /** The manifest with which this signer or peer began. */
  get first(): Manifest {
    return this.#manifests[0] as Manifest
  }

  /** The manifest of the present epoch. */
  get manifest(): Manifest {
    return this.#manifests.at(-1) as Manifest
  }

  /** The changes that began the later epochs, in order. */
  get changes(): readonly ChangeMade[] {
    return this.#changes
  }

  /** Whether a change was a renewal, so that signers may have forgotten what it allows. */
  get isRenewed(): boolean {
    return this.#changes.some(({ transaction }) => changeOf(transaction).step.type === 'renew')
  }

  /** The manifest of an epoch, if this signer or peer went through it. */
  manifestOf(epoch: number): Manifest | undefined {
    return this.#manifests.find((manifest) => manifest.epoch === epoch)
  }

  /** Begins the next epoch. */
  begin(change: ChangeMade): void {
    const { epoch, manifest, step } = changeOf(change.transaction)
    const next = manifestAfter(this.manifest, step)
    invariant(
      next.epoch === epoch && next.manifestId === manifest,
      'an executed change leads to the manifest that it names',
    )
    this.#manifests.push(next)
    if (step.type === 'renew') this.renewedAt = Math.max(this.renewedAt, step.time)
    this.#changes.push(change)
  }

  /** Goes back to the epoch before the first change that is not made any more. */
  keep(isMade: (batchId: Id) => boolean): void {
    const made = this.#changes.findIndex(({ batchId }) => !isMade(batchId))
    if (made < 0) return
    this.#changes.length = made
    this.#manifests.length = made + 1
    const steps = this.#changes.map(({ transaction }) => changeOf(transaction).step)
    this.renewedAt = Math.max(0, ...steps.map((step) => (step.type === 'renew' ? step.time : 0)))
  }
}
