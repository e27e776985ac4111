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
  const who = fewSigners(doubtful)
  if (spare < 0) {
    const needed = -spare < doubtful.length ? `${-spare} of ${who}` : who
    return `stops unless ${needed} ${spare === -1 ? 'votes' : 'vote'}`
  }
  const more = spare > 0 ? count(spare, 'more signer') : 'no more signers'
  return `can lose ${more} besides ${who}, which ${doubtful.length === 1 ? 'is' : 'are'} faulty or may not vote`
}
