/** Describes why a node has stopped executing, and what its operators can do about it. */
import type { Id } from '../../base/bytes.js'
import { type ErrorCode, MusigError } from '../../base/errors.js'
import type { FatalTransaction, Halt } from '../../protocol/contract/machine-status.js'
import { LIMITS } from '../../protocol/model/protocol-limits.js'
import type { StartedBatch } from './started-batch.js'

/**
 * Returns the fatal transactions that the next repair should list. If there are too many, the choice
 * must not depend on the node's order, because a quorum has to name the same ones (UPGRADE-23).
 */
export function selectFatal(stuck: readonly StartedBatch[], needsRepair: (txId: Id) => boolean): FatalTransaction[] {
  const all = stuck
    .flatMap((batch) =>
      [...batch.fatal].sort(([a], [b]) => a - b).map(([index, one]) => ({ one, rank: rankOf(batch, index) })),
    )
    .filter(({ one }) => needsRepair(one.txId))
  if (all.length > LIMITS.transactionsPerRepair)
    all.sort((a, b) => a.rank - b.rank || (a.one.txId < b.one.txId ? -1 : 1))
  return all.slice(0, LIMITS.transactionsPerRepair).map(({ one }) => one)
}

/**
 * No repair takes effect unless it lists a failed step. Old batches come next, so that new ones do
 * not change the choice. Nodes may meet a transaction without keys in different batches.
 */
function rankOf({ reconfiguration, executed: { batch } }: StartedBatch, index: number): number {
  if (reconfiguration) return -1
  return batch.transactions[index]?.deps.length ? batch.time : Number.MAX_SAFE_INTEGER
}

/** Returns one clause that names the first fatal transaction and the way out. It is for operators. */
export function describeHalt({ fatal, blocked }: Halt): string {
  const [first] = fatal
  if (blocked !== null || !first) return `execution has stopped: ${blocked ?? 'the reason is unknown'}`
  const others = fatal.length > 1 ? ` and ${fatal.length - 1} more` : ''
  return `the state machine has halted at the fatal transaction ${first.txId} (${first.reason})${others}; to resume, fix the state machine and run: musig machine repair FILE`
}

/**
 * Returns the error for the `consequence` of a halt. Its cause names other customers' transactions
 * and keys, and the error of a failed migration can quote their values.
 */
export function haltError(code: ErrorCode, consequence: string, halt: Halt, { isMaybe = false } = {}): MusigError {
  const message = `${consequence}, because this node has halted`
  return new MusigError(code, message, { isMaybe, detail: 'halted', forOperators: describeHalt(halt) })
}
