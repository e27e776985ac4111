/** Serves `GET /api/batches`, which lists a range of this node's execution order. */

import { MusigError } from '../../../base/errors.js'
import type { ExecutedBatchesResponse } from '../../../protocol/contract/batches.js'
import { DEFAULT_RANGE_BATCHES, ORDER_FILE_LIMITS } from '../../../protocol/model/order-file.js'
import { findBatchId } from '../route-handlers.js'
import { wholeNumber } from '../url-parameters.js'
import { knownBatch, type NodeState } from './response-builders.js'

/** Lists the batches from `first` to `last`. Without one of them, `limit` gives the length. */
export function listExecutedBatches(state: NodeState, url: URL): ExecutedBatchesResponse {
  const { logs, pruned } = state.journal
  const [first, last] = ['first', 'last'].map((name) => positionOf(state, url.searchParams.get(name)))
  const limit = wholeNumber(url, 'limit', DEFAULT_RANGE_BATCHES, Number.POSITIVE_INFINITY)
  const length = first !== undefined && last !== undefined ? last - first + 1 : limit
  if (length < 1 && limit > 0)
    throw new MusigError('BAD_INPUT', 'the last batch was executed before the first one; swap them')
  if (length < 1 || length > ORDER_FILE_LIMITS.batches)
    throw new MusigError('BAD_INPUT', `a range has 1 to ${ORDER_FILE_LIMITS.batches} batches, not ${length}`)
  const start = first ?? (last ?? logs.count - 1) + 1 - length
  return { batchIds: logs.from(Math.max(start, pruned), start + length), isCutByPruning: Math.max(0, start) < pruned }
}

/** Returns the position of a batch, given a prefix of its id or of a transaction's id. */
function positionOf(state: NodeState, typed: string | null): number | undefined {
  if (typed === null) return undefined
  const { id } = knownBatch(state.journal, findBatchId(state, typed)).batch
  const position = state.journal.logs.positionOf(id)
  if (position === undefined) throw new MusigError('NOT_FOUND', `batch ${id} is not executed here yet`)
  return position
}
