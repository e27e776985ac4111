/**
 * Restores a signer or peer from a checkpoint at startup, and builds the content of a checkpoint: a
 * summary of each executed batch, and the state of the journal and of the state machine.
 */

import { equalBytes, type Id } from '../../../base/bytes.js'
import { MusigError, present } from '../../../base/errors.js'
import { stringifyReceipt } from '../../../base/receipt-text.js'
import { computeWatermark } from '../../../protocol/core/journal/compute-executed-watermark.js'
import {
  decodeEntry,
  decodeSummaries,
  entryOf,
  type HistoryEntry,
  type RestorableSummary,
  timeFieldsOf,
  toRestorableSummaries,
} from '../../../protocol/core/journal/execution-history-entries.js'
import type { Journal } from '../../../protocol/core/journal/journal.js'
import type { OrderedBatch } from '../../../protocol/core/ordered-batch.js'
import { InMemoryKeyedMachine } from '../../../protocol/machines/in-memory-keyed-machine.js'
import { isCheckpointable, type Receipt, type StateMachine } from '../../../protocol/machines/state-machine.js'
import type { Executor } from '../../execution/executor.js'
import type { Outcome } from '../../execution/transaction-outcomes.js'
import type { Checkpoint, CheckpointFiles, MachineState } from '../../storage/checkpoint-files.js'
import { captureValuePoint } from '../../storage/checkpoint-values.js'
import { restoreIndexes } from './saved-indexes.js'

/** Captures a node's committed state. `hasDigest` makes a restart check the restored state. */
export function captureCheckpointState({ machine, executedBatches }: Executor, hasDigest: boolean): MachineState {
  if (machine.values) return captureValuePoint(machine.values, executedBatches)
  return captureMachineState(machine, hasDigest ? machine.digest() : null)
}

/**
 * Captures the state for the newest checkpoint, or returns undefined if a user's state machine
 * fails to. A built-in one is saved without its digest, which would dominate the cost.
 */
export function tryCaptureState(executor: Executor): MachineState | undefined {
  const { machine } = executor
  if (machine.values || !machine.offer) return captureCheckpointState(executor, false)
  const snapshot = machine.offer()
  return snapshot && { digest: machine.digest(), isParted: false, parts: [snapshot] }
}

/**
 * Captures a state machine's current state. If the state comes in parts, each part is encoded only
 * when it is written.
 */
export function captureMachineState(machine: StateMachine, digest: Uint8Array | null = machine.digest()): MachineState {
  return {
    ...(machine instanceof InMemoryKeyedMachine && { kind: 'entries' }),
    digest,
    isParted: isCheckpointable(machine),
    parts: isCheckpointable(machine) ? machine.parts() : [new Uint8Array(machine.snapshot())],
  }
}

/** Builds the summary of an executed batch. `outcomes` excludes duplicate transactions. */
export function summarizeBatch(executedBatch: OrderedBatch, outcomes: readonly Outcome[]): HistoryEntry {
  const { batch, certificate } = executedBatch
  const { txIds, transactions } = batch
  const executed = outcomes.map(({ index, isKeyless = false, receipt }) => {
    const at = present(index, 'the index of an executed transaction')
    const { expiry } = present(transactions[at], 'an executed transaction')
    return { txId: txIds[at] as Id, index: at, isKeyless, expiry, receipt: receiptText(receipt) }
  })
  return entryOf(batch, certificate.type === 'fast', executed, timeFieldsOf(executedBatch))
}

/** Cache of the last receipt's JSON, because consecutive transactions often share a receipt. */
let last: { receipt: Receipt; text: string } | undefined

/**
 * Serializes a receipt without sorting its keys. Sorting takes five times as long, so it is done
 * only when the history is sent to other nodes.
 */
function receiptText(receipt: Receipt): string {
  if (last?.receipt !== receipt) last = { receipt, text: stringifyReceipt(receipt) }
  return last.text
}

/** Encoded batch summaries, which can be iterated in order or read by number. */
type SummaryReader = Iterable<Uint8Array> & { get(number: number): Uint8Array }

/** A signer or a peer. Both can start from a checkpoint. */
export interface RestorableNode {
  readonly journal: Journal
  restoreSnapshot(history: Iterable<RestorableSummary>, snapshot: Uint8Array): void
}

/**
 * Restores a node from a checkpoint; call this before replaying any record. `restored` is a
 * progress callback that is called once per batch. Throws `STORE_FAILED` if another version of
 * musig wrote the checkpoint or the restored state has the wrong digest.
 */
export function restoreCheckpoint(
  { summaries, journal, machine }: Pick<Checkpoint, 'journal' | 'machine'> & { summaries: SummaryReader },
  { node, executor, restored }: { node: RestorableNode; executor: Executor; restored: () => void },
): void {
  restoreMachine(machine, executor)
  const restoring = executor.beginRestore(undefined, entriesIn(summaries))
  // Decode summaries lazily: decoding all at once would multiply the peak memory use.
  function* history(): Iterable<RestorableSummary> {
    for (const entry of toRestorableSummaries(decodeSummaries(summaries))) {
      yield entry
      restoring.entry(entry)
      restored()
    }
  }
  try {
    node.restoreSnapshot(history(), journal)
  } catch (error) {
    if (!(error instanceof MusigError) || error.code !== 'BAD_ENCODING') throw error
    const reason = `the store was pruned by another version of musig, in a format that this version cannot read (${error.message})`
    throw new MusigError('STORE_FAILED', `${reason}; start the version that wrote it`, { cause: error })
  }
  restoring.end(node.journal.logs, computeWatermark(node.journal))
}

/** Restores a node from its newest checkpoint. If that throws, the next start uses the base. */
export function restoreNewest(
  { summaries, journal, machine }: Checkpoint,
  indexes: Parameters<typeof restoreIndexes>[0],
  { node, executor }: { node: RestorableNode; executor: Executor },
  files: CheckpointFiles,
): void {
  try {
    restoreMachine(machine, executor)
    restoreIndexes(indexes, { node, executor }, journal, entriesIn(summaries))
  } catch (error) {
    files.markDamaged()
    throw error
  }
}

/** The value store of a keyed state machine has the checkpoint's state already. */
function restoreMachine(machine: MachineState, executor: Executor): void {
  const [whole] = machine.isParted || executor.machine.values ? [] : machine.parts
  // Pass a copy, because the state machine may keep the buffer and modify it.
  if (whole) executor.machine.restore(whole.slice())
  else if (isCheckpointable(executor.machine)) executor.machine.restoreParts(machine.parts)
  if (machine.digest && !equalBytes(executor.machine.digest(), machine.digest))
    throw new MusigError(
      'STORE_FAILED',
      'the state machine’s digest after restoring the snapshot differs from the digest that was saved with it; start the version that wrote it',
    )
}

/**
 * Returns a function that reads a batch summary by number. This is a separate function because a
 * closure created in `restoreCheckpoint` would keep the whole checkpoint from being
 * garbage-collected.
 */
export function entriesIn(summaries: SummaryReader): (number: number) => HistoryEntry {
  return (number) => decodeEntry(summaries.get(number))
}
