/**
 * The states of a replica. Those in which it waits for other nodes or for its operator are the rows
 * of the table in protocol/waiting.md. A state is derived from the replica's parts and never
 * stored, so it cannot disagree with them.
 */
import type { Journal } from '../../protocol/core/journal/journal.js'
import type { Executor } from '../execution/executor.js'

/** The states in which a replica signs nothing. Its role determines them. */
export type PassiveState = 'evicted' | 'state-sync' | 'left-behind' | 'joining' | 'lost-records' | 'verifying-log'

/** The states in which a signer votes and a peer follows. */
type ActiveState = 'diverged' | 'upgrading' | 'halted' | 'entering-epoch' | 'closing-epoch' | 'running'

/** If several states apply, the replica is in the one that is listed first. */
export type ReplicaState = 'starting' | 'stopped' | PassiveState | ActiveState

export function activeStateOf(journal: Journal, { queue, runtime }: Executor, hasDiverged: boolean): ActiveState {
  if (hasDiverged) return 'diverged'
  if (queue.isHalted) return runtime.pendingSteps && queue.halt.fatal.length === 0 ? 'upgrading' : 'halted'
  if (journal.closingReconfiguration !== undefined) return 'entering-epoch'
  return journal.fences.length > 0 ? 'closing-epoch' : 'running'
}
