/**
 * What goes into a checkpoint, and how a signer or peer is restored from one: an outline of each
 * executed batch, and the state of the journal and of the state machine.
 */
import { equalBytes, type Id } from '../../base/bytes.js'
import { MusigError } from '../../base/errors.js'
import {
  asLeft,
  decodeEntry,
  entryOf,
  type KeptBatch,
  type LeftOutline,
  outlinesIn,
  type PastEntry,
} from '../../core/journal/history-entries.js'
import type { Journal } from '../../core/journal/journal.js'
import { reachedIn } from '../../core/journal/reached-in.js'
import type { ExecutedBatch } from '../../core/steppable.js'
import { isParted, type Receipt, type StateMachine } from '../../machine/state-machine.js'
import type { Executor } from '../execution/executor.js'
import type { Outcome } from '../execution/outcomes.js'
import type { Checkpoint, MachineState } from './checkpoint-files.js'

/** The present state of a machine. If it comes in parts, each is encoded when it is written. */
export function stateOf(machine: StateMachine, digest: Uint8Array | null = machine.digest()): MachineState {
  return {
    digest,
    isParted: isParted(machine),
    parts: isParted(machine) ? machine.parts() : [new Uint8Array(machine.snapshot())],
  }
}

/** The outline of a batch. `outcomes`: those of the transactions that were executed first in it. */
export function outlineOf({ batch, certificate }: ExecutedBatch, outcomes: readonly Outcome[]): PastEntry {
  const { txIds, transactions } = batch
  const executed = outcomes.map(({ index, isKeyless = false, receipt }) => {
    const at = index ?? 0
    const expiry = transactions[at]?.expiry ?? null
    return { txId: txIds[at] as Id, index: at, isKeyless, expiry, receipt: receiptText(receipt) }
  })
  return entryOf(batch, certificate.type === 'fast', executed)
}

/** The last receipt and its text, for many transactions in a row have the same receipt. */
let last: { receipt: Receipt; text: string } | undefined

/** A receipt as JSON. Sorting its keys takes five times as long, so it is done only for others. */
function receiptText(receipt: Receipt): string {
  if (last?.receipt !== receipt) last = { receipt, text: JSON.stringify(receipt) }
  return last.text
}

/** Encoded outlines: all of them in order, or one by its number. */
type ReadOutlines = Iterable<Uint8Array> & { get(number: number): Uint8Array }

/** What the index says of a batch. */
export interface Indexed {
  keys: string[]
  kept: KeptBatch
}

/** A signer or a learner. Both can start from a checkpoint. */
export interface Follower {
  readonly journal: Journal
  restoreSnapshot(past: Iterable<LeftOutline>, snapshot: Uint8Array): void
}

/**
 * Restores a checkpoint, before any record is read. `restored`: called for each outline. `kept`:
 * what the index says of each batch, if there is one. Errors: `STORE_FAILED` if another version
 * wrote the checkpoint, or the restored state has another digest.
 */
export function restoreCheckpoint(
  { outlines, journal, machine }: Pick<Checkpoint, 'journal' | 'machine'> & { outlines: ReadOutlines },
  { follower, executor, restored }: { follower: Follower; executor: Executor; restored: () => void },
  kept?: Iterator<Indexed>,
): void {
  const [whole] = machine.isParted ? [] : machine.parts
  if (!whole && isParted(executor.machine)) executor.machine.restoreParts(machine.parts)
  // A machine may take the state's buffer for its own.
  const restoring = executor.restoring(whole?.slice(), entriesIn(outlines))
  // All outlines decoded at once would take several times the memory that stays.
  function* past(): Iterable<LeftOutline> {
    for (const entry of asLeft(outlinesIn(outlines, !kept))) {
      if (kept && entry.type === 'batch') Object.assign(entry, kept.next().value)
      yield entry
      restoring.entry(entry)
      restored()
    }
  }
  try {
    follower.restoreSnapshot(past(), journal)
  } catch (error) {
    if (!(error instanceof MusigError) || error.code !== 'BAD_ENCODING') throw error
    const reason = `the store was pruned by another version of musig, which kept it in a form that this one does not read (${error.message})`
    throw new MusigError('STORE_FAILED', `${reason}; start the version that wrote it`, { cause: error })
  }
  restoring.end(follower.journal.logs, reachedIn(follower.journal))
  if (machine.digest && !equalBytes(executor.machine.digest(), machine.digest))
    throw new MusigError(
      'STORE_FAILED',
      'the state machine has another state after the snapshot than before it; start the version that wrote it',
    )
}

/** Reads an outline by its number. A closure elsewhere would keep a whole checkpoint in memory. */
export function entriesIn(outlines: ReadOutlines): (number: number) => PastEntry {
  return (number) => decodeEntry(outlines.get(number))
}
