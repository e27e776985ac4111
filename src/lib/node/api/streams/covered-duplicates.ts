/**
 * Finds the transactions without keys that a subscriber received in a batch which its cursor covers,
 * and that this node executed in another batch (protocol/reads.md, READ-26).
 */

import type { Id } from '../../../base/bytes.js'
import { OWN_WORK } from '../../../system/caller.js'
import { awaitTurn } from '../../../system/shared-turns.js'
import type { NodeState } from '../reads/response-builders.js'
import { repeatedIn } from './prove-batches-for-subscribers.js'
import type { ResumePoint } from './subscription-resume-point.js'

/** How many batches are read before the search waits for its next turn. */
const BATCHES_PER_TURN = 20

/** Such a covered batch follows one that the subscriber lacks. The search ends once `isOpen` is false. */
export async function findCoveredDuplicates(
  state: NodeState,
  { backlog, next }: ResumePoint,
  isOpen: () => boolean,
): Promise<Set<Id>> {
  const txIds = new Set<Id>()
  let count = 0
  for (const [i, lacking] of backlog.entries())
    for (let position = lacking + 1; position < (backlog[i + 1] ?? next) && isOpen(); position++) {
      const known = state.journal.get(state.journal.logs.idAt(position) ?? '')
      for (const { txId } of known ? repeatedIn(state, known) : []) txIds.add(txId)
      if (++count % BATCHES_PER_TURN === 0) await awaitTurn(OWN_WORK)
    }
  return txIds
}
