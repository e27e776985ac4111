/** Names the client's clock in the rejection of an expiry that is acceptable by that clock. */
import { Rejection } from '../../contract/rejection.js'
import type { Manifest } from '../../core/model/manifest.js'
import { maxLifetimeSeconds } from '../../core/model/retention.js'
import type { Transaction } from '../../core/model/transaction.js'

/** Clocks that differ by less than this are not worth a mention. */
const TOLERATED_SECONDS = 2

export const CLOCK_ADVICE = 'this device’s clock shows'

export function withClockAdvice<E extends Error>(
  error: E,
  { expiry }: Transaction,
  { retentionSeconds = Number.POSITIVE_INFINITY }: Manifest,
): E | Rejection {
  if (!(error instanceof Rejection) || error.kind === 'invalid' || expiry === null) return error
  const now = new Date(Date.now())
  const leftSeconds = expiry - now.getTime() / 1000
  const isBehind = /past its expiry($|;)/.test(error.message) && leftSeconds > TOLERATED_SECONDS
  const isAhead = error.message.includes('too far ahead') && leftSeconds <= maxLifetimeSeconds(retentionSeconds)
  if (!isBehind && !isAhead) return error
  const advice = `${CLOCK_ADVICE} ${now.toISOString()}, which is ${isBehind ? 'behind' : 'ahead of'} the signers’ clocks, so check its date and time`
  return new Rejection(error.kind, `${error.message}; ${advice}`, !error.definite)
}
