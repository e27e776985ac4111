/** Extracts what a signer needs if its base is damaged (protocol/damage.md, DAMAGE-2). */
import { setImmediate as yieldToEventLoop } from 'node:timers/promises'
import { bytesOfIds, type Id } from '../../../base/bytes.js'
import { decodeSummary } from '../../../protocol/core/journal/execution-history-entries.js'
import { decodeSnapshot, encodeSnapshot, type Snapshot } from '../../../protocol/core/journal/snapshot.js'
import { decodeReconfiguration } from '../../../protocol/model/reconfiguration.js'
import type { BaseStatements, NewBaseStatements } from '../../storage/base-statements.js'
import type { Checkpoint } from '../../storage/checkpoint-files.js'

const SUMMARIES_PER_TURN = 256

/** `previous` are the statements of the base that this one extends, if there is one. */
export async function extractStatements(
  clusterId: Id,
  { journal, summaries, summaryCount }: Pick<Checkpoint, 'journal' | 'summaries' | 'summaryCount'>,
  previous?: BaseStatements,
): Promise<NewBaseStatements> {
  const snapshot = decodeSnapshot(clusterId, journal)
  const start = snapshot.changes.at(-1)?.batchId
  const isSameEpoch = previous && decodeSnapshot(clusterId, previous.journal).changes.at(-1)?.batchId === start
  const wanted = snapshot.executed - (isSameEpoch ? previous.executed : 0)
  const ids: Id[] = []
  let isFromStateSync: boolean | undefined
  for (let number = summaryCount - 1; number >= 0; number--) {
    const entry = decodeSummary(summaries.get(number), false)
    if (entry.type !== 'batch') continue
    isFromStateSync ??= entry.isFast === null
    if (entry.id === start || ids.length === wanted) break
    if (ids.push(entry.id) % SUMMARIES_PER_TURN === 0) await yieldToEventLoop()
  }
  return statementsOf(clusterId, isFromStateSync ? snapshot : { ...snapshot, isIntact: true }, ids, {
    kept: isSameEpoch ? previous.batches : 0,
  })
}

/**
 * Does without the summaries, which is possible for the base at the start of an epoch that the node
 * has entered by itself. Returns undefined for any other base.
 */
export function extractStatementsAtEpochStart(clusterId: Id, journal: Uint8Array): NewBaseStatements | undefined {
  const snapshot = decodeSnapshot(clusterId, journal)
  const { changes, sequences, isIntact } = snapshot
  const last = changes.at(-1)
  if (!last || !isIntact || sequences.length === 0) return undefined
  const { epoch } = decodeReconfiguration(last.transaction)
  const hasBatch = sequences.some(({ place }) => Number.parseInt(place, 10) >= epoch)
  return hasBatch ? undefined : statementsOf(clusterId, snapshot, [])
}

/** Unlike in a base, `isIntact` is set whenever the snapshot has all of the signer's statements. */
export function statementsOf(
  clusterId: Id,
  snapshot: Snapshot,
  batchIds: readonly Id[],
  { kept } = { kept: 0 },
): NewBaseStatements {
  const journal = encodeSnapshot(clusterId, { ...snapshot, heads: undefined })
  return { executed: snapshot.executed, journal, batchIds: bytesOfIds(batchIds), kept }
}
