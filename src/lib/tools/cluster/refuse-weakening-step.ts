/** Keeps a reconfiguration from leaving a cluster of the original design open to a fork. */
import { MusigError } from '../../base/errors.js'
import type { Thresholds } from '../../protocol/model/manifest.js'

/**
 * Throws `BAD_INPUT` if one Byzantine signer could fork the cluster after a step, but not before it.
 * With the tolerance 1/2, that happens on the way to five signers, from six and also from four. A
 * replacement keeps the bounds, so it always passes.
 */
export function refuseWeakeningStep(before: Thresholds, after: Thresholds): void {
  if (after.hasLockRound || after.asyncByzantineBound > 0 || before.asyncByzantineBound === 0) return
  const advice =
    after.n < before.n
      ? 'Replace the signer instead, or admit another one first'
      : 'Admit a further signer right afterwards'
  throw new MusigError(
    'BAD_INPUT',
    `with ${after.n} signers instead of ${before.n}, one Byzantine signer could fork the cluster in a slow network. No step was submitted. ${advice}. To proceed anyway, add --force`,
  )
}
