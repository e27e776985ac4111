/** Tells whether the signers see messages that take longer than the synchrony guard assumes. */

/** Recent round trips between signers that took more than 2Δ, as `cluster status --json` prints them. */
export interface SlowMessages {
  /** The median of the round trips that these signers report, in milliseconds. */
  roundTripMs: number
  /** The signers that have seen such round trips in the last minute. */
  by: number[]
}

export interface RoundTripReport {
  index: number
  /** What the signer says, which may be anything. */
  slowRoundTripMs: unknown
}

/**
 * Returns null unless at least two signers report slow round trips. One report could be a lie, or
 * come from a signer whose own clock runs fast. Of two middle times it takes the shorter one, so that
 * one signer cannot inflate the result either.
 */
export function findSlowMessages(reports: readonly RoundTripReport[], deltaMs: number): SlowMessages | null {
  const slow = reports.flatMap(({ index, slowRoundTripMs: ms }) =>
    typeof ms === 'number' && Number.isFinite(ms) && ms > 2 * deltaMs ? { index, ms } : [],
  )
  const roundTripMs = slow.map(({ ms }) => ms).sort((a, b) => a - b)[(slow.length - 1) >> 1]
  if (deltaMs === 0 || slow.length < 2 || roundTripMs === undefined) return null
  return { roundTripMs: Math.ceil(roundTripMs), by: slow.map(({ index }) => index).sort((a, b) => a - b) }
}

interface GuardStatus {
  deltaMs: number
  asyncByzantineBound: number
  syncByzantineBound: number
  slowMessages?: SlowMessages | null
}

/** Says what slow messages mean for the fault bounds; undefined if they mean nothing. */
export function slowMessagesText(status: GuardStatus): string | undefined {
  const { deltaMs, asyncByzantineBound, syncByzantineBound, slowMessages } = status
  if (!slowMessages || asyncByzantineBound === syncByzantineBound) return undefined
  const { roundTripMs, by } = slowMessages
  const tolerated = asyncByzantineBound === 0 ? 'none' : `only ${asyncByzantineBound}`
  return `Messages have taken longer than ${deltaMs} ms in the last minute: ${by.length} signers saw round trips of about ${roundTripMs} ms. At such times, ${tolerated} may be Byzantine. Give the signers more processors or faster links, or create the cluster with a --delta well above ${Math.ceil(roundTripMs / 2)}.`
}
