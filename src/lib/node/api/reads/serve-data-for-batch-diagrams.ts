/**
 * Builds the API responses from which diagrams are drawn: the description of a batch, the group of
 * batches in one diagram, and the timeline of a batch. `diagnostics/` computes the descriptions.
 */

import type { Id } from '../../../base/bytes.js'
import type { DescriptionResponse, GroupResponse, TimelineResponse } from '../../../protocol/contract/batches.js'
import type { KnownBatch } from '../../../protocol/core/journal/batch-state.js'
import {
  describeBatch,
  directPredecessorsOf,
  neighboursOf,
  statusOf,
} from '../../../protocol/diagnostics/batch-description.js'
import { phase3MsOf } from '../../../protocol/diagnostics/batch-timeline.js'
import { knownBatch, manifestOf, type NodeState } from './response-builders.js'

/** Builds the description of one batch. Throws `NOT_FOUND` if the batch is unknown or pruned. */
export function descriptionResponse(state: NodeState, batchId: Id): DescriptionResponse {
  return describe(state, knownBatch(state.journal, batchId))
}

/**
 * Describes a batch and its neighbours in the order, including how the votes on each batch rank the
 * others. Batches of other epochs are omitted, because a different signer set voted on them. Throws
 * `NOT_FOUND` if a batch is unknown or pruned.
 */
export function groupResponse(state: NodeState, batchId: Id): GroupResponse {
  const { journal, timeline } = state
  const known = knownBatch(journal, batchId)
  const neighbours = neighboursOf(journal, known).map((id) => knownBatch(journal, id))
  const group = neighbours.filter(({ batch }) => batch.epoch === known.batch.epoch)
  const ids = group.map(({ batch }) => batch.id)
  return {
    batches: group.map((one) => {
      const { id, txIds } = one.batch
      const transactions = { first: txIds[0] ?? null, count: txIds.length }
      return { ...describe(state, one, ids), phase3Ms: phase3MsOf(timeline.of(id)), transactions }
    }),
    directPredecessors: directPredecessorsOf(journal, batchId),
  }
}

function describe(state: NodeState, known: KnownBatch, group?: readonly Id[]): DescriptionResponse {
  const { journal, rounds } = state
  const { id, epoch } = known.batch
  return { epoch, ...describeBatch(manifestOf(state, known), journal, known, rounds.get(id), group) }
}

/**
 * If the wall clock differs from the process's monotonic clock by more than this many milliseconds,
 * the wall clock is assumed to have been adjusted.
 */
const DRIFT_MS = 2

/** Builds the timeline of a batch. Throws `NOT_FOUND` if the batch is unknown or pruned. */
export function timelineResponse({ journal, timeline }: NodeState, batchId: Id): TimelineResponse {
  const known = knownBatch(journal, batchId)
  // Prefer `timeOrigin`, on which processes agree to a fraction of a millisecond. `Date.now()` has
  // only whole milliseconds.
  const drift = Date.now() - (performance.timeOrigin + performance.now())
  const origin = performance.timeOrigin + (Math.abs(drift) > DRIFT_MS ? drift : 0)
  const times = timeline.of(batchId)?.map((event) => ({ ...event, at: Math.round((origin + event.at) * 1000) / 1000 }))
  const { epoch, initiator, bytes } = known.batch
  const size = journal.manifest.treeBytes !== undefined && { batchBytes: bytes.length }
  return { batchId, epoch, initiator, ...size, status: statusOf(journal, known), moments: times ?? null }
}
