/**
 * Decides when a node prunes in a cluster with a retention period (protocol/snapshots.md, *Pruning
 * under retention*). The node takes a snapshot exactly when an epoch begins. One retention period
 * later, that snapshot replaces the records before it, whether or not the other signers hold them.
 * A restart takes the same snapshots again while it replays the records, so it delays nothing.
 */
import { encodeSnapshot } from '../core/journal/snapshot.js'
import { findGcHorizon } from '../core/journal/garbage-collection.js'
import { BATCHES_PER_STEP, PRUNING_POLL_MS, type PrunableSigner, type Pruned } from './record-pruning.js'

export interface RetentionPruningOptions<Machine> {
  node: Pick<PrunableSigner, 'journal' | 'hasLostRecords' | 'isVerifyingLog'>
  /**
   * Takes a snapshot of the state machine. Returns undefined if none may be taken of this state.
   */
  captureMachine: () => Machine | undefined
  /** Called with a snapshot of the state machine that will never be used. */
  releaseMachine: (machine: Machine) => void
  /** Whether local consumers, such as sinks, are done with the first `executed` batches. */
  areConsumed: (executed: number) => boolean
  /** Returns the Unix time in seconds. */
  clock: () => number
}

/** The state of the node at the start of an epoch. */
interface EpochSnapshot<Machine> extends Pick<Pruned<Machine>, 'records' | 'journal' | 'horizon'> {
  executed: number
  /** The Unix time, in seconds, at which the epoch began. */
  startedAt: number
  /** Set once the state machine has applied the same batches. */
  machine?: Machine
}

export class RetentionPruning<Machine> {
  /**
   * At most two snapshots: the oldest, which is never dropped, so that further epochs cannot
   * postpone pruning; and the newest.
   */
  readonly #snapshots: EpochSnapshot<Machine>[] = []
  /** The number of batches that the state machine has applied. */
  #applied: number
  /** The number of batches covered by the last snapshot that was returned or restored. */
  #pruned: number
  #nextPollAt = 0

  /** Create this object after the last snapshot is restored and before records are replayed. */
  constructor(private readonly options: RetentionPruningOptions<Machine>) {
    this.#applied = options.node.journal.logs.count
    this.#pruned = options.node.journal.pruned
  }

  /**
   * Takes a snapshot. Call it directly after the journal has applied an `epoch` record. `records`
   * counts all records up to and including that one. `isReplay` means that the epoch began earlier.
   */
  onEpochStarted(records: number, isReplay: boolean): void {
    const { node, releaseMachine, clock } = this.options
    const { journal } = node
    const executed = journal.logs.count
    // Records that reveal a state loss must be kept. A peer that rebuilds its log has applied more.
    if (node.hasLostRecords || this.#applied > executed) return
    const reconfiguration = journal.get(journal.epochs.reconfigurations.at(-1)?.batchId ?? '')
    // A Byzantine root signer can date its batch freely, but not the approved cut-off time.
    const recordedAt = Math.max(journal.epochs.renewedAt, reconfiguration?.batch.time ?? 0)
    const startedAt = isReplay ? Math.min(clock(), recordedAt) : clock()
    // A wrong clock or a postdated reconfiguration must not postpone pruning for ever.
    for (const earlier of this.#snapshots) earlier.startedAt = Math.min(earlier.startedAt, startedAt)
    // Batches that earlier epochs left unexecuted are useless once those epochs are pruned.
    const snapshot = encodeSnapshot(journal.manifest.clusterId, { ...journal.snapshot(), open: [], isIntact: true })
    for (const { machine } of this.#snapshots.splice(1)) if (machine) releaseMachine(machine)
    this.#snapshots.push({
      records,
      executed,
      journal: snapshot,
      horizon: findGcHorizon(journal, executed),
      startedAt,
    })
    this.#captureMachine()
  }

  /** Notes that the state machine has applied one more batch. */
  applied(): void {
    this.#applied++
    this.#captureMachine()
  }

  #captureMachine(): void {
    const snapshot = this.#snapshots.find(({ executed, machine }) => executed === this.#applied && !machine)
    if (!snapshot) return
    const machine = this.options.captureMachine()
    if (machine === undefined) this.#snapshots.splice(this.#snapshots.indexOf(snapshot), 1)
    else snapshot.machine = machine
  }

  /** The number of batches that are due to be pruned, or undefined if none are. */
  get due(): number | undefined {
    const [oldest] = this.#snapshots
    const { node, clock } = this.options
    const { manifest, logs } = node.journal
    // Only a later batch shows that a quorum has entered the epoch. Until then, other signers may
    // need this one to finish the old epoch, and too few could confirm a snapshot.
    if (!oldest || logs.count <= oldest.executed) return undefined
    return oldest.startedAt + (manifest.retentionSeconds ?? 0) <= clock() ? oldest.executed : undefined
  }

  /**
   * Polls for pruning. Once the oldest snapshot can replace its records, the journal prunes its
   * batches over several calls, and then the snapshot is returned with the horizon up to which the
   * history may be garbage-collected. `written` counts the records that reach the disk before any
   * later write.
   */
  poll(now: number, written: number): Pruned<Machine> | undefined {
    if (now < this.#nextPollAt) return undefined
    this.#nextPollAt = now + PRUNING_POLL_MS
    const { node, areConsumed } = this.options
    const [oldest] = this.#snapshots
    if (!oldest?.machine || this.due === undefined || written < oldest.records) return undefined
    const { records, executed, horizon, machine } = oldest
    // A log that is not verified yet may still be rolled back.
    if (node.hasLostRecords || node.isVerifyingLog || !areConsumed(executed)) return undefined
    const { journal } = node
    journal.prune(Math.min(executed, journal.pruned + BATCHES_PER_STEP))
    if (journal.pruned < executed) {
      this.#nextPollAt = 0
      return undefined
    }
    journal.prepareRecordDeletion(records, [])
    const batches = executed - this.#pruned
    this.#pruned = executed
    this.#snapshots.shift()
    return { records, journal: oldest.journal, machine, batches, horizon }
  }

  /** Releases the snapshots that were not used. */
  close(): void {
    for (const { machine } of this.#snapshots.splice(0)) if (machine) this.options.releaseMachine(machine)
  }
}
