/**
 * The times that follow from a manifest's retention period (protocol/retention.md): when the next
 * garbage-collection epoch is due, which cut-off times a signer approves, and which expiries a
 * transaction may have. All times are Unix seconds. `renewedAt` is the cut-off time of the latest
 * garbage-collection epoch, or 0 if there was none.
 */
import { isReconfiguration } from './dependency-keys.js'
import type { Manifest } from './manifest.js'
import { decodeReconfiguration } from './reconfiguration.js'
import type { Transaction } from './transaction.js'

/** The part of a manifest that this file needs. */
type Retention = Pick<Manifest, 'retentionSeconds'>

const MIN_CLOCK_MARGIN_SECONDS = 2
const CLOCK_MARGINS_PER_PERIOD = 16
const MIN_LIFETIME_SECONDS = 60
const MAX_DEFAULT_LIFETIME_SECONDS = 3600

/** Returns how far the clocks of two signers may differ while they agree on a cut-off time. */
export function clockMarginSeconds(retentionSeconds: number): number {
  return Math.max(MIN_CLOCK_MARGIN_SECONDS, Math.floor(retentionSeconds / CLOCK_MARGINS_PER_PERIOD))
}

/** Returns the cut-off time that a signer proposes when its clock shows `time`. */
export function cutOffAt(retentionSeconds: number, time: number): number {
  return time - 2 * clockMarginSeconds(retentionSeconds)
}

/** Returns the time from which the next garbage-collection epoch may be proposed. */
export function renewalDueAt(retentionSeconds: number, renewedAt: number): number {
  return renewedAt + retentionSeconds + 2 * clockMarginSeconds(retentionSeconds)
}

/** Returns how far ahead of a signer's clock the expiry of a submitted transaction may be. */
export function maxLifetimeSeconds(retentionSeconds: number): number {
  return Math.max(MIN_LIFETIME_SECONDS, retentionSeconds)
}

/**
 * Returns the expiry that clients give a transaction by default: none without retention, and
 * otherwise half of the longest lifetime, but at most an hour.
 */
export function defaultExpiry({ retentionSeconds }: Retention, time: number): number | null {
  if (retentionSeconds === undefined) return null
  return time + Math.min(MAX_DEFAULT_LIFETIME_SECONDS, Math.floor(maxLifetimeSeconds(retentionSeconds) / 2))
}

/**
 * Returns the latest expiry that a batch of the current epoch may contain. It depends on no clock,
 * so all signers agree on it. The next garbage-collection epoch may be a whole period late before a
 * transaction with the longest lifetime has to wait for it.
 */
export function latestExpiry(retentionSeconds: number, renewedAt: number): number {
  return renewalDueAt(retentionSeconds, renewedAt) + retentionSeconds + maxLifetimeSeconds(retentionSeconds)
}

/**
 * Returns the reason why retention does not allow a transaction in a batch of the current epoch, or
 * undefined if it does. A reconfiguration must have passed `validateReconfiguration`.
 */
export function validateRetentionInBatch(
  { retentionSeconds }: Retention,
  renewedAt: number,
  transaction: Transaction,
): string | undefined {
  if (retentionSeconds === undefined) return undefined
  return validate(retentionSeconds, renewedAt, transaction, latestExpiry(retentionSeconds, renewedAt))
}

/**
 * Like `validateRetentionInBatch`, for a transaction that a client submits when the signer's clock
 * shows `time`. A transaction that passes only this check waits for the next epoch.
 */
export function validateRetentionOnSubmission(
  { retentionSeconds }: Retention,
  renewedAt: number,
  transaction: Transaction,
  time: number,
): string | undefined {
  if (retentionSeconds === undefined) return undefined
  const latestClock = time + clockMarginSeconds(retentionSeconds)
  const step = isReconfiguration(transaction.deps) ? decodeReconfiguration(transaction).step : undefined
  // No transaction could be executed until the clocks reach that time, and it cannot be undone.
  if (step?.type === 'renew' && step.time > latestClock)
    return `the cut-off time ${step.time} is ${step.time - time} s ahead of this signer’s clock; correct the clock that is wrong, and make a new proposal`
  return validate(retentionSeconds, renewedAt, transaction, latestClock + maxLifetimeSeconds(retentionSeconds))
}

function validate(
  retentionSeconds: number,
  renewedAt: number,
  transaction: Transaction,
  latest: number,
): string | undefined {
  const { deps, expiry } = transaction
  if (isReconfiguration(deps)) {
    // State sync identifies a reconfiguration by its id, which an expiry could remove.
    if (expiry !== null) return 'a reconfiguration must not have an expiry'
    const { step } = decodeReconfiguration(transaction)
    // The latest cut-off time is thus the greatest, and nodes need not keep the earlier ones.
    return step.type === 'renew' && step.time < renewedAt
      ? `the cut-off time ${step.time} is earlier than that of the latest garbage-collection epoch, ${renewedAt}`
      : undefined
  }
  if (expiry !== null && expiry <= latest) return undefined
  const advice = `give it one at most ${maxLifetimeSeconds(retentionSeconds)} s from now`
  return expiry === null
    ? `this cluster has a retention period, so a transaction needs an expiry; ${advice}`
    : `its expiry ${expiry} is too far ahead for the retention period of this cluster; ${advice}`
}
