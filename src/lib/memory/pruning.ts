/**
 * When records are pruned (protocol/snapshots.md). After a number of executed batches the state is
 * set down in a snapshot. Once nothing before the snapshot is needed, it replaces the records up to
 * there. A batch is needed until every other signer has said that it holds it. Everything executed
 * since the arrival of an open batch is needed too, for recovery may have to show it. The node
 * decides where records and snapshots are stored.
 */
import type { Id } from '../base/bytes.js'
import type { Journal } from '../core/journal/journal.js'
import { encodeSnapshot } from '../core/journal/snapshot.js'

/** What pruning reads of a signer. */
export interface PrunableSigner {
  readonly journal: Journal
  readonly hasLostRecords: boolean
  readonly isComparing: boolean
  /** Whether every other signer has said that it holds the first `executed` batches of its log. */
  isHeldByAll(executed: number): boolean
}

/** What replaces the first `records` records. The node also keeps an outline of each batch. */
export interface Pruned<Machine> {
  records: number
  /** The snapshots of the journal and of the state machine, both after these records. */
  journal: Uint8Array
  machine: Machine
  /** How many batches are pruned with it: the next ones in the order of execution. */
  batches: number
}

/**
 * How often pruning checks whether a snapshot is due or can be used, in milliseconds. The other
 * signers take a moment to say what they hold.
 */
export const LOOK_MS = 250
/**
 * A signer that has executed nothing for QUIET_MS has time for a snapshot, so that one is due after
 * this share of the batches.
 */
export const QUIET_MS = 1000
export const SHARE_WHEN_QUIET = 0.1
/**
 * The most keys whose heads are in a snapshot. With more keys, heads are computed again after a
 * restart, because frequent snapshots would consist almost only of heads.
 */
const MOST_HEADS = 65_536
/**
 * Batches that the journal prunes in one step. While a signer was away there may have been very
 * many.
 */
const PORTION = 1000

interface Candidate<Machine> extends Omit<Pruned<Machine>, 'machine' | 'batches'> {
  executed: number
  open: readonly Id[]
  /** Known once the state machine has applied the same batches. */
  machine?: Machine
}

export class Pruning<Machine = Uint8Array> {
  readonly #signer: PrunableSigner
  readonly #clusterId: Id
  readonly #every: number
  readonly #machine: () => Machine
  readonly #areTaken: (executed: number) => boolean
  /** The number of executed batches at which the next snapshot is due. */
  #dueAt: number
  /**
   * Executed batches at the last check, and when the signer counts as quiet if there are no more.
   */
  #seen = 0
  #quietFrom = 0
  /** Changes of the signers at the last check. */
  #changes: number
  #lookAt = 0
  /** Batches that the state machine has applied. */
  #applied: number
  #candidate: Candidate<Machine> | undefined
  /** Batches before the last snapshot that was returned or restored. */
  #pruned: number

  /**
   * `every`: executed batches between two snapshots; 0: never. `machine`: sets down the present
   * state of the state machine. `areTaken`: whether nothing else here, such as a sink, needs the
   * first `executed` batches any more. Create this after the last snapshot is restored and before
   * the records after it are read.
   */
  constructor(
    signer: PrunableSigner,
    clusterId: Id,
    every: number,
    machine: () => Machine,
    areTaken: (executed: number) => boolean = () => true,
  ) {
    this.#signer = signer
    this.#clusterId = clusterId
    this.#every = every
    this.#machine = machine
    this.#areTaken = areTaken
    this.#applied = signer.journal.logs.count
    this.#pruned = signer.journal.pruned
    this.#dueAt = every === 0 ? Number.POSITIVE_INFINITY : this.#applied + every
    this.#changes = signer.journal.epochs.changes.length
  }

  /**
   * To be called after each step, also where nothing happened. Begins a snapshot when one is due
   * and none is under way. Once that can be used, the journal prunes its batches, over several
   * steps, and then it is returned. `records`: all records that the signer took in, pruned ones
   * included. `written`: those that reach the disk before anything written from now on.
   */
  look(now: number, records: number, written: number): Pruned<Machine> | undefined {
    const { journal } = this.#signer
    const executed = journal.logs.count
    if (now < this.#lookAt || !isAtRest(this.#signer)) return undefined
    this.#lookAt = now + LOOK_MS
    const ripe = this.#ripe(written)
    // What came before the new epoch may be forgotten, so a snapshot is due.
    if (this.#every > 0 && journal.epochs.changes.length > this.#changes) this.#dueAt = executed
    this.#changes = journal.epochs.changes.length
    if (executed !== this.#seen) this.#quietFrom = now + QUIET_MS
    this.#seen = executed
    const early = now < this.#quietFrom ? 0 : (1 - SHARE_WHEN_QUIET) * this.#every
    if (this.#candidate || executed < this.#dueAt - early) return ripe
    this.#dueAt = executed + this.#every
    const snapshot = journal.snapshot()
    const open = snapshot.open.flatMap(({ batch }) => (batch.epoch === journal.manifest.epoch ? [batch.id] : []))
    if (journal.logs.store.size <= MOST_HEADS) snapshot.heads = journal.logs.latestHeads()
    this.#candidate = { records, executed, open, journal: encodeSnapshot(this.#clusterId, snapshot) }
    // Mostly nothing is under way, and the state machine has applied all batches already.
    this.#setDownMachine()
    return ripe
  }

  /** The state machine has applied one more batch. */
  applied(): void {
    this.#applied++
    this.#setDownMachine()
  }

  #setDownMachine(): void {
    if (this.#candidate?.executed === this.#applied) this.#candidate.machine ??= this.#machine()
  }

  #ripe(written: number): Pruned<Machine> | undefined {
    const candidate = this.#candidate
    if (!candidate?.machine || written < candidate.records) return undefined
    const { journal } = this.#signer
    const { records, executed, open, machine } = candidate
    if (!this.#signer.isHeldByAll(executed) || !this.#areTaken(executed)) return undefined
    // Batches that an earlier epoch left open are not needed any more.
    if (open.some((batchId) => journal.undecided.has(batchId))) return undefined
    journal.prune(Math.min(executed, journal.pruned + PORTION))
    if (journal.pruned < executed) {
      // The other batches are pruned in the next steps.
      this.#lookAt = 0
      return undefined
    }
    journal.losesBefore(records, open)
    const batches = executed - this.#pruned
    this.#pruned = executed
    this.#candidate = undefined
    return { records, journal: candidate.journal, machine, batches }
  }
}

/** Whether a snapshot with the records after it says the same as all records. */
export function isAtRest({
  journal,
  hasLostRecords,
  isComparing,
}: Pick<PrunableSigner, 'journal' | 'hasLostRecords' | 'isComparing'>): boolean {
  // Records that show a loss must stay, and so must an order that may have to be taken back.
  if (hasLostRecords || isComparing) return false
  // A snapshot does not say which batches are `unvoted`.
  if (journal.unvoted.size > 0) return false
  // The order in which waiting batches are executed here depends on more than a snapshot contains,
  // and others count places in that order. The change that ends an epoch is needed in full until
  // the next epoch has begun.
  if (journal.waiting.size > 0 || journal.end !== undefined) return false
  // All other signers hold what a snapshot contains. If that ends with a change, they may still
  // wait to hear that it is final; if they hold more, they are in the next epoch.
  return journal.epochs.changes.length === 0 || journal.epochs.changes.at(-1)?.batchId !== journal.logs.executed.at(-1)
}
