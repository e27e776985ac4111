/** Describes the margin to the quorum, for terminals and the explorer. */
import { hasQuorumWithout, type Margin, spareSigners } from '../../protocol/diagnostics/quorum-margin.js'
import { fewSigners } from '../drawing/signer-numbers.js'
import { count } from '../drawing/terminal-formatting.js'

/** Returns the words that complete “The cluster …”, for the case that these signers stop too. */
export function marginText(margin: Margin, stopping: readonly number[] = []): string {
  const spare = spareSigners(margin, stopping)
  const doubtful = margin.doubtful.filter((signer) => !stopping.includes(signer))
  if (!hasQuorumWithout(margin, stopping)) return 'has no quorum, and commits nothing'
  if (doubtful.length === 0)
    return spare > 0 ? `can lose ${count(spare, 'more signer')}` : 'stops if one more signer fails'
  const who = `${fewSigners(doubtful)}, which ${doubtful.length === 1 ? 'is' : 'are'} faulty or may not vote`
  if (spare > 0) return `can lose ${count(spare, 'more signer')} besides ${who}`
  return `depends on ${who}${spare === 0 ? ', if one more fails' : ''}`
}
