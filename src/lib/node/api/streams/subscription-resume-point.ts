/**
 * Finds the point at which a subscription starts on this node: checks that the subscriber's cursor
 * belongs to this node's history, and lists the executed batches that the subscriber lacks.
 */

import { present } from '../../../base/errors.js'
import { type Cursor, cursorText, historyBits, historyText } from '../../../protocol/contract/cursor.js'
import { formatWatermark, isAhead, parseWatermark } from '../../../protocol/contract/session-token.js'
import { ExecutedWatermark } from '../../../protocol/model/executed-batches-watermark.js'
import { decodeReconfiguration } from '../../../protocol/model/reconfiguration.js'
import { OWN_WORK } from '../../../system/caller.js'
import type { AwaitCaughtUp } from '../reads/read-consistency.js'
import type { NodeState } from '../reads/response-builders.js'
import { API_LIMITS, HttpError } from '../request-validation.js'
import { findHiddenPositions } from './hidden-batches.js'

/** Where a subscription starts. Positions count batches in this node's order of execution. */
export interface ResumePoint {
  /** The positions before `next` that the subscriber lacks, ascending. */
  backlog: readonly number[]
  /** The subscriber lacks every batch from this position on. */
  next: number
  /** What the subscriber has received. Absent if it did not ask for cursors. */
  received?: { reached: ExecutedWatermark; history: bigint }
}

/** The cursor can never be served by this node. */
export class CursorGone extends HttpError {
  constructor(readonly reason: 'pruned' | 'diverged') {
    super(
      410,
      reason === 'pruned'
        ? 'this node has pruned batches after the cursor; subscribe to an archive node (--archive), or read the current state and subscribe without a cursor'
        : 'the cursor belongs to another history, so the cluster was probably restored from a backup or re-created; read the current state and subscribe without a cursor',
    )
  }

  override get fields(): object {
    return { reason: this.reason }
  }
}

/**
 * Returns the point after a cursor, or the current end of the log if there is no cursor. Throws
 * `CursorGone` if this node can never serve the cursor, and a `Refusal` with status 503 if it
 * cannot decide yet.
 */
export async function findResumePoint(
  state: NodeState,
  cursor: Cursor | undefined,
  awaitCaughtUp: AwaitCaughtUp,
): Promise<ResumePoint> {
  const point = locate(state, cursor, false)
  if (point) return point
  // The subscriber has batches that this node lacks. Only a node that is caught up can tell whether
  // the cluster lacks them too.
  if (!(await awaitCaughtUp(null, API_LIMITS.resumeMs, OWN_WORK)))
    throw unavailable('this node has not reached the cursor, and could not catch up with the signers in time')
  const caughtUp = locate(state, cursor, true)
  if (!caughtUp) throw new CursorGone('diverged')
  return caughtUp
}

/** Returns the cursor after the committed batches, unless this node cannot describe them. */
export function presentCursor(state: NodeState): string | undefined {
  const { journal, executor } = state
  if (!executor.reached || journal.logs.count < executor.executedBatches) return undefined
  const history = historyText(presentHistory(state))
  return cursorText({ reached: formatWatermark(executor.reached), history, partial: new Map() })
}

function presentHistory({ journal, executor, manifest }: NodeState): bigint {
  return historyBits(manifest.clusterId) ^ historyBits(journal.logs.digestAt(executor.executedBatches))
}

function unavailable(reason: string): HttpError {
  return new HttpError(503, `${reason}; try again, or subscribe to another node`, {}, { code: 'UNREACHABLE' })
}

/** Returns undefined if the cursor covers batches that this node has not executed. */
function locate(state: NodeState, cursor: Cursor | undefined, isCaughtUp: boolean): ResumePoint | undefined {
  const { journal, executor, manifest } = state
  const { logs } = journal
  const next = executor.executedBatches
  if (!executor.reached) throw unavailable('this node started from a snapshot that does not list its batches')
  if (logs.count < next) throw unavailable('this node is rebuilding its log')
  let history = presentHistory(state)
  if (!cursor) return { backlog: [], next, received: { reached: executor.reached, history } }

  const reached = parseWatermark(cursor.reached)
  const origin = historyBits(manifest.clusterId)
  if (new ExecutedWatermark(0).includes(reached) && historyBits(cursor.history ?? manifest.clusterId) === origin) {
    // The subscriber starts at the beginning, so the whole log need not be listed first.
    if (journal.pruned > 0 || logs.first > 0 || mayLackPruned(state, reached)) throw new CursorGone('pruned')
    return { backlog: [], next: 0, received: { reached, history: origin } }
  }
  const outside = [...journal.executedOutside(reached)].map((batchId) => logs.positionOf(batchId) ?? next)
  const lacking = new Set([...outside, ...journal.ambiguousPositionsOutside(reached)].filter((at) => at < next))
  const backlog: number[] = []
  const addToBacklog = (position: number) => {
    if (position < journal.pruned) throw new CursorGone('pruned')
    backlog.push(position)
    history ^= historyBits(present(logs.idAt(position), 'a batch that is not pruned'))
  }
  for (const position of lacking) addToBacklog(position)
  if (cursor.history === undefined) {
    if (mayLackPruned(state, reached)) throw new CursorGone('pruned')
    if (isCaughtUp ? isAhead(reached, executor.reached) : !executor.reached.includes(reached)) return undefined
  } else {
    const difference = historyBits(cursor.history) ^ history
    const hidden = findHiddenPositions(journal, { reached, lacking, next, difference })
    if (!hidden && mayLackPruned(state, reached)) throw new CursorGone('pruned')
    // Enough ambiguous batches explain any history, even one with batches that this node lacks.
    if (!hidden || (hidden.length > 0 && !isCaughtUp && !executor.reached.includes(reached))) return undefined
    for (const position of hidden) addToBacklog(position)
  }
  return { backlog: backlog.sort((a, b) => a - b), next, received: { reached, history } }
}

/**
 * Whether the watermark may lack batches whose sequence numbers this node no longer knows: those
 * pruned before its last start, and those before a garbage-collection epoch.
 */
function mayLackPruned({ journal, executor }: NodeState, reached: ExecutedWatermark): boolean {
  if (journal.pruned > 0 && executor.restored && !reached.includes(executor.restored)) return true
  const renewal = journal.epochs.reconfigurations.find(({ batchId }) => journal.logs.horizonBatchIds.includes(batchId))
  return renewal !== undefined && reached.epoch < decodeReconfiguration(renewal.transaction).epoch
}
