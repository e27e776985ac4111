/** What users may spend of the things that a signer cannot take back (building/accounts.md, *Quotas*). */
import type { KnownToken } from '../access/token-file.js'

/** The amounts per second at each signer. 0 means no limit. */
export interface Quota {
  /** The size of the submitted transactions. */
  bytes: number
  /** The time for which the state machine runs them. */
  workMs: number
}

export const DEFAULT_QUOTA: Quota = { bytes: 16 * 1024, workMs: 100 }

/** Returns the quota of each account, and that of all guests together. */
export function quotasOf(token: Omit<KnownToken, 'sha256'>): { account: Quota; guests: Quota } {
  // An operator who has switched the rate limit off does not expect other limits in its place.
  const { bytes, workMs } = token.perSecond ? DEFAULT_QUOTA : { bytes: 0, workMs: 0 }
  return {
    account: { bytes: token.accountBytes ?? bytes, workMs: token.accountWorkMs ?? workMs },
    guests: { bytes: token.guestBytes ?? bytes, workMs: token.guestWorkMs ?? workMs },
  }
}
