/** Recommends a better size or tolerance for a new cluster (operating/sizing.md). */
import { type Bounds, boundsOf, type Thresholds } from '../../core/model/manifest.js'

/** The number of faults, of either kind, that a cluster tolerates in any network. */
function faultsTolerated({ crashBound, asyncByzantineBound }: Bounds): number {
  return Math.min(crashBound, asyncByzantineBound)
}

/** Returns a warning if other settings suit production better. A single signer gets none. */
export function sizingAdvice(bounds: Thresholds): string | undefined {
  const { n, crashBound, asyncByzantineBound } = bounds
  if (n === 1) return undefined
  if (faultsTolerated(bounds) === 0) {
    const problem =
      crashBound === 0
        ? 'every signer is needed for a quorum, so the cluster stops if one signer is lost'
        : `${n} signers tolerate no Byzantine signer in a slow network`
    return `${problem}; use at least six signers and the default --tolerance to tolerate a crash or a Byzantine signer`
  }
  if (bounds.hasLockRound)
    return 'the tolerance 1/3 is experimental, and cannot be changed later; in production, use at least six signers with the default --tolerance and --delta 0'
  const balanced = boundsOf(n, { a: 3, b: 5 })
  // A larger quorum is a deliberate choice of safety over availability.
  if (bounds.quorum > balanced.quorum || faultsTolerated(balanced) <= faultsTolerated(bounds)) return undefined
  return `with --tolerance 3/5, these ${n} signers would tolerate ${balanced.asyncByzantineBound} Byzantine signers in a slow network instead of ${asyncByzantineBound}, and ${balanced.crashBound} crashes instead of ${crashBound}; the tolerance cannot be changed later`
}
