/**
 * Decides when a signer prunes its records in a cluster without a retention period
 * (protocol/snapshots.md). After a configured number of executed batches, the signer takes a
 * snapshot. Once nothing before the snapshot is needed, the snapshot replaces those records. A
 * batch is needed until every other signer has reported that it holds the batch. Everything
 * executed since an undecided batch arrived is needed too, because recovery may have to present it.
 * The node decides where records and snapshots are stored.
 */
import type { Id } from '../base/bytes.js'
import type { Journal } from '../core/journal/journal.js'
import { encodeSnapshot, type Snapshot } from '../core/journal/snapshot.js'
import type { GcHorizon } from '../core/journal/garbage-collection.js'

/** The part of a signer's state that pruning reads. */
export interface PrunableSigner {
  readonly journal: Journal
  readonly hasLostRecords: boolean
  readonly isVerifyingLog: boolean
  /**
   * Whether every other signer has reported that it holds the first `executed` batches of this
   * signer's log.
   */
  isHeldByAll(executed: number): boolean
}

/**
 * A snapshot that replaces the first `records` records. The node also keeps a summary of each
 * pruned batch.
 */
export interface Pruned<Machine> {
  records: number
  /** The snapshots of the journal and of the state machine, both after these records. */
  journal: Uint8Array
  machine: Machine
  /** How many more batches, in execution order, this snapshot prunes. */
  batches: number
  /** The point up to which the history may be garbage-collected in the same step, if known. */
  horizon?: GcHorizon | undefined
}

/**
 * How often pruning checks whether a snapshot is due or can replace its records, in milliseconds.
 */
export const PRUNING_POLL_MS = 250
/**
 * A signer that has executed nothing for `QUIET_MS` has time for a snapshot, so it takes one after
 * only a fraction of the configured number of batches.
 */
export const QUIET_MS = 1000
export const IDLE_SNAPSHOT_FRACTION = 0.1
/**
 * The maximum number of keys whose chain heads a snapshot includes. With more keys, the heads are
 * recomputed after a restart, because they would dominate the size of frequent snapshots.
 */
const MAX_SNAPSHOT_HEADS = 65_536
/**
 * The maximum number of batches pruned in one step. Very many can accumulate while another signer
 * is offline.
 */
export const BATCHES_PER_STEP = 1000

interface Candidate<Machine> extends Omit<Pruned<Machine>, 'machine' | 'batches'> {
  executed: number
  open: readonly Id[]
  /**
   * The state machine's snapshot, which is set once the state machine has applied the same batches.
   */
  machine?: Machine
}

export class Pruning<Machine = Uint8Array> {
  readonly #signer: PrunableSigner
  readonly #clusterId: Id
  readonly #every: number
  readonly #machine: () => Machine | undefined
  readonly #areConsumed: (executed: number) => boolean
  /** The number of executed batches at which the next snapshot is due. */
  #dueAt: number
  /**
   * The number of executed batches at the last poll, and the time from which the signer counts as
   * idle if it executes no more.
   */
  #seen = 0
  #quietFrom = 0
  /** The number of reconfigurations at the last poll. */
  #reconfigurationCount: number
  #nextPollAt = 0
  /** The number of batches that the state machine has applied. */
  #applied: number
  #candidate: Candidate<Machine> | undefined
  /** The number of batches covered by the last snapshot that was returned or restored. */
  #pruned: number

  /**
   * `every` is the number of executed batches between two snapshots, or 0 for none. `machine` takes
   * a snapshot of the state machine, or returns undefined if none may be taken of this state.
   * `areConsumed` reports whether local consumers, such as sinks, are done with the first
   * `executed` batches. Create this object after the last snapshot is restored and before later
   * records are replayed.
   */
  constructor(
    signer: PrunableSigner,
    clusterId: Id,
    every: number,
    machine: () => Machine | undefined,
    areConsumed: (executed: number) => boolean = () => true,
  ) {
    this.#signer = signer
    this.#clusterId = clusterId
    this.#every = every
    this.#machine = machine
    this.#areConsumed = areConsumed
    this.#applied = signer.journal.logs.count
    this.#pruned = signer.journal.pruned
    this.#dueAt = every === 0 ? Number.POSITIVE_INFINITY : this.#applied + every
    this.#reconfigurationCount = signer.journal.epochs.reconfigurations.length
  }

  /**
   * Polls for pruning; the driver calls it after every step. It starts a snapshot when one is due
   * and none is pending. Once that snapshot can replace its records, the journal prunes its batches
   * over several steps, and then the snapshot is returned. `records` counts all of the signer's
   * records, including pruned ones; `written` counts those that reach the disk before any later
   * write.
   */
  poll(now: number, records: number, written: number): Pruned<Machine> | undefined {
    const { journal } = this.#signer
    const executed = journal.logs.count
    if (now < this.#nextPollAt || !canSnapshot(this.#signer)) return undefined
    this.#nextPollAt = now + PRUNING_POLL_MS
    const ready = this.#pruneIfReady(written)
    // A new epoch may allow garbage collection of earlier history, so a snapshot is due at once.
    if (this.#every > 0 && journal.epochs.reconfigurations.length > this.#reconfigurationCount) this.#dueAt = executed
    this.#reconfigurationCount = journal.epochs.reconfigurations.length
    if (executed !== this.#seen) this.#quietFrom = now + QUIET_MS
    this.#seen = executed
    const early = now < this.#quietFrom ? 0 : (1 - IDLE_SNAPSHOT_FRACTION) * this.#every
    if (this.#candidate || executed < this.#dueAt - early) return ready
    this.#dueAt = executed + this.#every
    const snapshot = intactSnapshotOf(journal)
    const open = snapshot.open.flatMap(({ batch }) => (batch.epoch === journal.manifest.epoch ? [batch.id] : []))
    if (journal.logs.store.size <= MAX_SNAPSHOT_HEADS) snapshot.heads = journal.logs.latestHeads()
    this.#candidate = { records, executed, open, journal: encodeSnapshot(this.#clusterId, snapshot) }
    // Usually the state machine has already applied all batches, so its snapshot can be taken now.
    this.#snapshotMachine()
    return ready
  }

  /** The number of batches that are due to be pruned, or undefined if none are. */
  get due(): number | undefined {
    return this.#candidate?.executed
  }

  /** Notes that the state machine has applied one more batch. */
  applied(): void {
    this.#applied++
    this.#snapshotMachine()
  }

  #snapshotMachine(): void {
    if (this.#candidate?.executed !== this.#applied) return
    const machine = this.#candidate.machine ?? this.#machine()
    this.#candidate = machine === undefined ? undefined : { ...this.#candidate, machine }
  }

  #pruneIfReady(written: number): Pruned<Machine> | undefined {
    const candidate = this.#candidate
    if (!candidate?.machine || written < candidate.records) return undefined
    const { journal } = this.#signer
    const { records, executed, open, machine } = candidate
    if (!this.#signer.isHeldByAll(executed) || !this.#areConsumed(executed)) return undefined
    // Wait for batches that were undecided at the snapshot. Those of an earlier epoch no longer
    // matter.
    if (open.some((batchId) => journal.undecided.has(batchId))) return undefined
    journal.prune(Math.min(executed, journal.pruned + BATCHES_PER_STEP))
    if (journal.pruned < executed) {
      // The remaining batches are pruned in the following steps.
      this.#nextPollAt = 0
      return undefined
    }
    journal.prepareRecordDeletion(records, open)
    const batches = executed - this.#pruned
    this.#pruned = executed
    this.#candidate = undefined
    return { records, journal: candidate.journal, machine, batches }
  }
}

/**
 * Takes a snapshot while `canSnapshot` holds. A history from state sync would look like a loss of
 * records after a restart, so the snapshot then states that the records are intact.
 */
export function intactSnapshotOf(journal: Journal): Snapshot {
  return { ...journal.snapshot(), ...(journal.stateSyncedCount > 0 && !journal.hasRejoined && { isIntact: true }) }
}

/**
 * Whether a snapshot taken now, plus the later records, would restore the same state as all
 * records.
 */
export function canSnapshot({
  journal,
  hasLostRecords,
  isVerifyingLog,
}: Pick<PrunableSigner, 'journal' | 'hasLostRecords' | 'isVerifyingLog'>): boolean {
  // Records that reveal a state loss must be kept, and so must a log that may still be rolled back.
  if (hasLostRecords || isVerifyingLog) return false
  // A snapshot does not record which batches the signer has yet to vote on.
  if (journal.unvoted.size > 0) return false
  // The local execution order of waiting batches depends on more than a snapshot holds, and other
  // signers refer to positions in that order. A reconfiguration is needed in full until the next
  // epoch has started.
  if (journal.waiting.size > 0 || journal.closingReconfiguration !== undefined) return false
  // Pruning waits until all other signers hold the snapshot's batches. If the last one is a
  // reconfiguration, they may still need to learn that it is final; only a later batch shows that
  // they are in the next epoch.
  return (
    journal.epochs.reconfigurations.length === 0 ||
    journal.epochs.reconfigurations.at(-1)?.batchId !== journal.logs.executed.at(-1)
  )
}
