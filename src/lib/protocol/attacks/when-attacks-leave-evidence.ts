/** The conditions under which each attack strategy leaves evidence (protocol/evidence.md). */
import type { Bounds } from '../model/manifest.js'
import type { AttackName } from './attack-catalog.js'

/**
 * `conflicts`: conflicting batches of several root signers are in flight together. `recovery`: such
 * a batch also needs a second ballot, because the signer contradicts itself only in a promise.
 */
export type EvidenceCondition = 'conflicts' | 'recovery'

const CONDITIONS: ReadonlyMap<string, EvidenceCondition> = new Map<AttackName, EvidenceCondition>([
  ['equivocate', 'conflicts'],
  ['flip', 'conflicts'],
  ['two-faced-initiator', 'conflicts'],
  ['two-faced-root', 'conflicts'],
  ['unjustified-order', 'conflicts'],
  ['twin', 'conflicts'],
  ['invent', 'recovery'],
  ['boast', 'recovery'],
  ['hidden-accepts', 'recovery'],
])

/** The attack strategies for which evidence can be provoked. */
export const PROVABLE_STRATEGIES: readonly string[] = [...CONDITIONS.keys()]

/**
 * What makes a strategy leave evidence if the signer with the index `self` in the manifest follows
 * it; undefined if no load does so reliably.
 */
export function evidenceCondition(strategy: string, self: number, bounds: Bounds): EvidenceCondition | undefined {
  return hasEnoughSigners(strategy, self, bounds) ? CONDITIONS.get(strategy) : undefined
}

function hasEnoughSigners(strategy: string, self: number, { n, quorum }: Bounds): boolean {
  const others = Array.from({ length: n }, (_, index) => index).filter((index) => index !== self)
  const hasOdd = others.some((index) => index % 2 === 1)
  switch (strategy) {
    case 'two-faced-root':
      // Two different vote sets need a quorum below n.
      return quorum < n
    case 'two-faced-initiator':
      // Only signers with an odd index receive the second batch.
      return hasOdd
    case 'twin':
      // One twin talks to the signers with an odd index, and the other twin to the rest.
      return hasOdd && others.some((index) => index % 2 === 0)
    case 'hidden-accepts':
      // The promise goes to a coordinator, which is neither this signer nor the root signer.
      return others.length >= 2
    default:
      // A single signer has no witness.
      return others.length >= 1
  }
}
