/**
 * Recognizes the one stall that a Byzantine signer may cause (protocol/waiting.md, *A contested
 * batch*): too few honest signers can report a contested batch as final, and no ballot can succeed.
 */

import type { Replica } from '../../../src/lib/node/replica/replica.js'
import type { Voting } from '../../../src/lib/node/replica/voting/voting.js'
import { rankOf } from '../../../src/lib/protocol/model/certificate.js'
import type { Manifest } from '../../../src/lib/protocol/model/manifest.js'
import { guardOf } from '../../protocol/core/guard/parts.js'

/** How an honest signer stands towards a batch that another one holds as contested. */
export interface Standing {
  hasExecuted: boolean
  /** False after the batch's epoch, during state sync, and if only a snapshot holds the batch. */
  canPromise: boolean
}

/** Returns the standings of the running signers, for each contested batch. */
export function contestedBatches(replicas: readonly Replica<Voting>[]): Standing[][] {
  const contested = replicas.flatMap(({ journal, role }) =>
    [...journal.unexecutedBatches()].filter(({ batch, provisional, committed }) => {
      const notice = provisional && guardOf(role.signer.components.finality).notices.highestOf(batch.id)
      return provisional && !committed && notice && notice.ballot > rankOf(provisional.certificate)
    }),
  )
  return contested.map(({ batch }) =>
    replicas.map(({ journal, state }) => {
      const hasLeft = journal.manifest.epoch > batch.epoch
      const hasExecuted = hasLeft || journal.logs.positionOf(batch.id) !== undefined
      const isInSnapshot = hasExecuted && journal.get(batch.id) === undefined
      return { hasExecuted, canPromise: !hasLeft && !isInSnapshot && state !== 'state-sync' }
    }),
  )
}

export function needsWithheldReport(
  { deltaMs, quorum, syncByzantineBound }: Pick<Manifest, 'deltaMs' | 'quorum' | 'syncByzantineBound'>,
  standings: readonly Standing[],
): boolean {
  const reports = standings.filter(({ hasExecuted }) => hasExecuted).length
  const promises = standings.filter(({ canPromise }) => canPromise).length
  return deltaMs > 0 && reports > 0 && reports <= syncByzantineBound && promises < quorum
}
