/**
 * Verifies the chain of reconfigurations from the beginnings of the files, before any of their
 * batches runs. A gap then shows at once, and the verifier learns of later code and repairs.
 */

import type { Crypto } from '../../base/bls/backend.js'
import type { Id } from '../../base/bytes.js'
import { isFence, isReconfiguration } from '../../protocol/model/dependency-keys.js'
import type { Manifest } from '../../protocol/model/manifest.js'
import { decodeReconfiguration, manifestAfter, validateReconfiguration } from '../../protocol/model/reconfiguration.js'
import { isMachineStep } from '../../protocol/model/state-machine-steps.js'
import { transactionId } from '../../protocol/model/transaction.js'
import { type EpochFile, withEpochFile } from './epoch-reader.js'
import { Refusal } from './refusal.js'

export interface PlannedEpoch extends EpochFile {
  /** The id of the approved reconfiguration that ends the epoch. */
  txId: Id
  /** The version of the application that this reconfiguration brings, if any. */
  version: string | undefined
}

export class ReplayPlan {
  readonly epochs: PlannedEpoch[] = []
  /** For each transaction that a repair lists, the epoch that the last such repair ends. */
  readonly repairEpochs = new Map<Id, number>()
  lastRepairEpoch = -1
  /** By digest, the refusals for missing code that apply only if execution needs that code. */
  readonly missingCode = new Map<string, Refusal>()
  /** The first epoch that ends with a version 1 reconfiguration, and so has no closing certificate. */
  unclosedEpoch: number | undefined

  constructor(
    private readonly crypto: Crypto,
    private manifest: Manifest,
  ) {}

  /** Adds the next epoch. Throws a `Refusal`. */
  async add(place: EpochFile): Promise<void> {
    const { crypto, manifest } = this
    const transaction = await withEpochFile(place, manifest, ({ reconfiguration }) => reconfiguration)
    const problem = isReconfiguration(transaction.deps)
      ? validateReconfiguration(crypto, manifest, transaction)
      : 'it is an ordinary transaction'
    if (problem !== undefined) throw new Refusal(place, `the epoch’s reconfiguration is invalid: ${problem}`)
    const { step } = decodeReconfiguration(transaction)
    const version = isMachineStep(step) ? step.machine : undefined
    this.epochs.push({ ...place, txId: transactionId(manifest.clusterId, transaction), version })
    this.manifest = manifestAfter(manifest, step)
    if (!isFence(transaction.deps)) this.unclosedEpoch ??= place.epoch
    if (step.type !== 'repair') return
    for (const txId of step.transactions) this.repairEpochs.set(txId, place.epoch)
    this.lastRepairEpoch = place.epoch
  }
}
