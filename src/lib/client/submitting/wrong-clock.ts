/** Names the client's clock in the rejection of an expiry that is acceptable by that clock. */
import { Rejection } from '../../protocol/contract/rejection.js'
import type { Manifest } from '../../protocol/model/manifest.js'
import { maxLifetimeSeconds } from '../../protocol/model/retention.js'
import type { Transaction } from '../../protocol/model/transaction.js'

/** Clocks that differ by less than this are not worth a mention. */
const TOLERATED_SECONDS = 2

export function withClockAdvice<E extends Error>(
  error: E,
  { expiry }: Transaction,
  { retentionSeconds = Number.POSITIVE_INFINITY }: Manifest,
): E | Rejection {
  if (!(error instanceof Rejection) || expiry === null) return error
  const now = new Date(Date.now())
  const leftSeconds = expiry - now.getTime() / 1000
  const isBehind = error.detail === 'past-expiry' && leftSeconds > TOLERATED_SECONDS
  const isAhead = error.detail === 'far-expiry' && leftSeconds <= maxLifetimeSeconds(retentionSeconds)
  if (!isBehind && !isAhead) return error
  const advice = `this device’s clock shows ${now.toISOString()}, which is ${isBehind ? 'behind' : 'ahead of'} the signers’ clocks, so check its date and time`
  return new Rejection(error.kind, `${error.reason}; ${advice}`, { isMaybe: !error.definite, detail: 'wrong-clock' })
}
