/**
 * Names the rules of the result protocol, so that tests can disable one and observe what breaks.
 * In production all rules are enabled, and no flag, file or message can disable one.
 */

/** All rules enabled, which is the only configuration outside tests. */
export const ALL_RESULT_RULES = {
  /** A signer that is verifying its log or is non-voting gives no share and compares nothing. */
  resultsAwaitVerifiedLog: true,
  /** A requester verifies the shares that it adds up. */
  resultSharesVerified: true,
  /** A requester asks all signers if one of the first is late or gives a useless response. */
  asksAllForShares: true,
  /** An announced certificate counts only if its signature verifies. */
  announcementsVerified: true,
  /** An announced certificate counts only if it has enough signers. */
  announcedSignersCounted: true,
}

/** Whether each rule of the result protocol is enabled. */
export type ResultRules = typeof ALL_RESULT_RULES
