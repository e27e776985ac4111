/** Warns about the sizes that operating/sizing.md does not recommend for production. */

import type { Thresholds } from '../../protocol/model/manifest.js'

/** The most signers with which the simulator's sweeps run the tolerance 1/3. */
const MAX_SWEPT_SIGNERS = 31

/** Returns the warnings about the size of a new cluster. */
export function productionAdvice(bounds: Thresholds): string[] {
  const { n, hasLockRound } = bounds
  const weakness = n > 1 && weaknessOf(bounds)
  if (weakness) return [`${weakness}; four signers with the tolerance 1/3 tolerate a crash or a Byzantine signer`]
  if (!hasLockRound || n <= MAX_SWEPT_SIGNERS) return []
  return [
    `the tolerance 1/3 is experimental with ${n} signers, because the simulator’s sweeps cover only up to ${MAX_SWEPT_SIGNERS}`,
  ]
}

/** Returns a warning if a reconfiguration shrinks a cluster to a size that one fault can break. */
export function evictionWarning(before: Thresholds, after: Thresholds): string | undefined {
  const weakness = after.n < before.n ? weaknessOf(after) : undefined
  return weakness && `after this eviction, ${weakness}; replace the signer instead, or admit another one soon`
}

function weaknessOf({ n, crashBound, asyncByzantineBound }: Thresholds): string | undefined {
  if (crashBound === 0) return 'every signer is needed for a quorum, so the cluster stops if one signer is lost'
  return asyncByzantineBound === 0 ? `${n} signers tolerate no Byzantine signer in a slow network` : undefined
}
