/**
 * Creates two conflicting batches whose arrival order at every signer is chosen by the test. The
 * tree is a star, so that root signers reach all other signers directly.
 */
import { HOP_MS, SmallCluster } from '../core/small-cluster.js'

/**
 * Proposes batch `a` at signer 0 and batch `b` at signer 1 at the same time, both on key `k`.
 * `aFirst` selects which batch arrives first at each signer from 2 on. A vote for the batch that
 * arrived first takes `firstVoteMs`. If that is more than a few hops, the votes that list the other
 * batch as earlier are counted first.
 */
export function conflict(
  n: number,
  aFirst: (signer: number) => boolean,
  firstVoteMs = HOP_MS,
): { cluster: SmallCluster; a: string; b: string } {
  const cluster = new SmallCluster({ n, fanout: n - 1 })
  cluster.delay = ({ from, to, message }) => {
    if (message.type === 'vote') return from > 1 && (to === 0) === aFirst(from) ? firstVoteMs : HOP_MS
    if (message.type !== 'propose') return HOP_MS
    const isFirst = to > 1 && (from === 0) === aFirst(to)
    return isFirst ? HOP_MS : 3 * HOP_MS
  }
  const a = cluster.propose(0, ['k']).id
  const b = cluster.propose(1, ['k']).id
  return { cluster, a, b }
}
