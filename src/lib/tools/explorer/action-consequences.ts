/** Says what happens to the quorum if a signer stops or is evicted, for the question before an action. */

import { marginText } from '../../inspect/faults/describe-margin.js'
import { hasQuorumWithout, type Margin, spareSigners } from '../../protocol/diagnostics/quorum-margin.js'
import { boundsOf, type Tolerance } from '../../protocol/model/manifest.js'

/** The state of the cluster, and the signer to act on, from which a consequence follows. */
export interface Situation {
  readonly n: number
  readonly quorum: number
  readonly tolerance: Tolerance
  readonly margin: Margin
  readonly signer?: number
}

/** What a destructive action will cause. `isGrave` means that the cluster will stop, or may. */
export interface Consequence {
  readonly text: string
  readonly isGrave?: boolean
}

/** `effect` says what becomes of the signer. */
export function consequenceOfStop({ margin, signer }: Situation, effect: string): Consequence {
  return withMargin(effect, margin, signer === undefined ? [] : [signer])
}

export function consequenceOfEviction({ n, tolerance, margin, signer }: Situation): Consequence {
  if (n === 1) return { text: `Signer ${signer} is the only signer, so its eviction will be refused.` }
  const effect = `Signer ${signer} leaves the signer set permanently, and the others start a new epoch. This cannot be undone.`
  const others = (signers: readonly number[]) => signers.filter((one) => one !== signer)
  // The smaller signer set has its own quorum, which may be as large as the present one.
  const tolerated = boundsOf(n - 1, tolerance).crashBound
  const after = withMargin(effect, { absent: others(margin.absent), doubtful: others(margin.doubtful), tolerated }, [])
  if (after.isGrave) return { ...after, text: `${after.text} The eviction may therefore be refused.` }
  if (spareSigners(margin) >= 0) return after
  return { text: `${after.text} The eviction itself needs a quorum, and at present the cluster ${marginText(margin)}.` }
}

function withMargin(effect: string, margin: Margin, stopping: readonly number[]): Consequence {
  const isGrave = spareSigners(margin, stopping) < 0
  const subject = isGrave && hasQuorumWithout(margin, stopping) ? 'The cluster' : 'Without it, the cluster'
  return { text: `${effect} ${subject} ${marginText(margin, stopping)}.`, isGrave }
}
