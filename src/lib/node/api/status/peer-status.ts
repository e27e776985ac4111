/**
 * Builds a peer's status: which signers it follows, how much it has executed and how far behind it
 * is. Also defines when a peer counts as caught up. `response-builders.ts` builds the responses
 * about transactions and batches.
 */

import { toHex } from '../../../base/bytes.js'
import type { Brief, PeerHealth, PeerStatusResponse } from '../../../protocol/contract/status.js'
import type { Learner } from '../../../protocol/following/learner.js'
import type { StateSyncProgress } from '../../../protocol/state-sync/state-sync.js'
import type { ReplicaState } from '../../replica/life-cycle.js'
import { type NodeStatusSource, nodeStatusOf } from './node-status.js'

/** The state of a running peer from which its status is built. */
export interface PeerStatusSource extends NodeStatusSource {
  key: Uint8Array
  lifeCycle: () => ReplicaState
  learner: Pick<Learner, 'linked' | 'distrusted' | 'reportedCounts' | 'furthest' | 'beyondReach'>
  confirm: number
  follow: readonly number[]
  beginning: () => StateSyncProgress | undefined
  /** Returns when the peer was last caught up, by the clock of `performance.now()`. */
  caughtUpAt: () => number | undefined
}

/**
 * How long a peer still counts as caught up after it last was, in milliseconds. Under load, a
 * healthy peer is usually one batch behind.
 */
const CAUGHT_UP_GRACE_MS = 10_000

/**
 * Returns by how many batches a peer trails a count that at least one honest signer has reached, or
 * undefined if too few signers have reported their counts.
 */
export function behindOf({ learner, executor }: Pick<PeerStatusSource, 'learner' | 'executor'>): number | undefined {
  const { furthest } = learner
  return furthest === undefined ? undefined : Math.max(0, furthest - executor.queue.startedBatches)
}

/**
 * Returns the milliseconds since a peer was last caught up: 0 if it is now, and undefined if it
 * never was.
 */
export function behindMsOf(state: PeerStatusSource): number | undefined {
  const caughtUpAt = state.caughtUpAt()
  if (behindOf(state) === 0) return 0
  return caughtUpAt === undefined ? undefined : Math.round(performance.now() - caughtUpAt)
}

export function peerHealthOf(state: PeerStatusSource): PeerHealth {
  const { learner, caughtUpAt } = state
  const current = state.lifeCycle()
  if (current === 'diverged' || current === 'halted') return current
  if (current === 'upgrading') return 'halted'
  if (current === 'left-behind') return 'left behind'
  if (learner.linked.size === 0) return 'no signer'
  if (current === 'state-sync') return 'begins'
  return performance.now() - (caughtUpAt() ?? Number.NEGATIVE_INFINITY) < CAUGHT_UP_GRACE_MS ? 'level' : 'behind'
}

/** Whether a peer has a state to read, and is not known to lag behind the signers. */
export function peerServesReads(state: PeerStatusSource): boolean {
  const health = peerHealthOf(state)
  if (health === 'diverged' || health === 'left behind' || state.beginning()) return false
  return health === 'level' || health === 'halted' || (!behindOf(state) && state.executor.executedBatches > 0)
}

export function peerStatusResponse(state: PeerStatusSource): Brief<PeerStatusResponse> {
  const { learner, executor, journal } = state
  return {
    role: 'peer',
    key: toHex(state.key),
    ...nodeStatusOf(state, learner.linked, learner.beyondReach),
    health: peerHealthOf(state),
    confirm: state.confirm,
    follows: [...state.follow],
    distrusted: [...learner.distrusted].sort((a, b) => a - b),
    signers: state.follow.map((index) => ({ index, executed: learner.reportedCounts.get(index) ?? null })),
    waiting: journal.waiting.size + journal.logs.count - executor.executedBatches,
    behind: behindOf(state) ?? null,
    behindMs: behindMsOf(state) ?? null,
    beginning: state.beginning() ?? null,
  }
}
