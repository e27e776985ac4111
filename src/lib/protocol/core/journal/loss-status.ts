/**
 * Where a signer stands after a loss of its records, and how each record changes that
 * (protocol/loss.md). A loss leaves no record until the operator acknowledges it, so the journal
 * does not know of it before then.
 */

import { unreachable } from '../../../base/errors.js'
import type { DurableRecord } from '../../model/write-ahead-log-records.js'
import type { Snapshot } from './snapshot.js'

/**
 * A signer goes from `none` to `recovering` to `recovered`, and back to `recovering` with each
 * further loss.
 */
export type LossStatus = NoLoss | Recovering | Recovered

/** The records show no loss. */
interface NoLoss {
  readonly type: 'none'
}

/** The operator has acknowledged a loss. The signer asks the others, and signs nothing. */
interface Recovering {
  readonly type: 'recovering'
  /** Whether the operator lets the signer resume within the epoch (LOSS-35). */
  readonly acceptsForkRisk: boolean
  /** As in `Recovered`. It is 0 unless the signer has rolled back during the recovery. */
  readonly firstSigningEpoch: number
}

/** The recovery is complete. Once it has reached both epochs, the signer counts as honest again. */
interface Recovered {
  readonly type: 'recovered'
  /** Before this epoch, the signer may have signed statements that it has lost, and signs none. */
  readonly firstSigningEpoch: number
  /** Before this epoch, the signer signs although it may have lost statements (LOSS-36). */
  readonly firstSafeEpoch: number
  /** False if a later state sync dropped the acknowledgement, and kept only `firstSafeEpoch`. */
  readonly isAcknowledged: boolean
}

export type LossRecord = Extract<DurableRecord, { type: 'loss' | 'risk' | 'recovered' | 'return' | 'rejoin' }>

export const NO_LOSS: LossStatus = { type: 'none' }

export function isLossAcknowledged(loss: LossStatus): boolean {
  return loss.type === 'recovering' || (loss.type === 'recovered' && loss.isAcknowledged)
}

export function firstSigningEpochOf(loss: LossStatus): number {
  return loss.type === 'none' ? 0 : loss.firstSigningEpoch
}

export function firstSafeEpochOf(loss: LossStatus): number {
  return loss.type === 'recovered' ? loss.firstSafeEpoch : 0
}

/** Returns the status after a record that the signer wrote in `epoch`. */
export function lossAfterRecord(loss: LossStatus, record: LossRecord, epoch: number, holdsFence: boolean): LossStatus {
  const recovered: Recovered = {
    type: 'recovered',
    firstSigningEpoch: firstSigningEpochOf(loss),
    firstSafeEpoch: firstSafeEpochOf(loss),
    isAcknowledged: isLossAcknowledged(loss),
  }
  switch (record.type) {
    case 'loss':
      return { type: 'recovering', acceptsForkRisk: false, firstSigningEpoch: 0 }
    case 'risk':
      return loss.type === 'recovering' ? { ...loss, acceptsForkRisk: true } : loss
    case 'recovered':
      // A Byzantine signer may hold a vote that this signer has lost, and wait for a second one
      // that contradicts it. Statements count only in their own epoch, so this signer stays silent
      // until the next one (LOSS-31).
      return { ...recovered, firstSigningEpoch: epoch + 1 }
    case 'return':
      // Suppose that signer A executed a fence first, voted in the next epoch, and then lost its
      // records. The others still show it the old epoch, with the fence pending. A could contradict
      // itself in both epochs, so it counts as a fault until both have ended (LOSS-36).
      return { ...recovered, firstSafeEpoch: epoch + (holdsFence ? 2 : 1) }
    case 'rejoin':
      return loss.type === 'recovering' ? loss : { ...recovered, isAcknowledged: true }
    default:
      return unreachable(record)
  }
}

/**
 * Returns the status after a rollback from `reachedEpoch` into an earlier epoch.
 *
 * Suppose that signer A lost its records in epoch 3, has signed again since epoch 4, and now rolls
 * back into epoch 3. A vote there could contradict one that it has lost. A snapshot does not say in
 * which epoch the loss was, so A signs nothing until it is back where it was (LOSS-32).
 */
export function lossAfterRollback(loss: LossStatus, reachedEpoch: number): LossStatus {
  if (loss.type === 'none' || !isLossAcknowledged(loss)) return loss
  return { ...loss, firstSigningEpoch: Math.max(loss.firstSigningEpoch, reachedEpoch) }
}

/** Returns the status in a snapshot. Only records can show that a signer may not sign yet. */
export function lossInSnapshot({ hasRejoined, firstSafeEpoch = 0 }: Snapshot): LossStatus {
  if (!hasRejoined && firstSafeEpoch === 0) return NO_LOSS
  return { type: 'recovered', firstSigningEpoch: 0, firstSafeEpoch, isAcknowledged: hasRejoined }
}
