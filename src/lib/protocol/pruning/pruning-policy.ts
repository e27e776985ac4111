/**
 * Decides which checkpoint becomes a node's base, the one that replaces the records before it
 * (protocol/snapshots.md). Under retention, that is the start of an epoch, one period later.
 * Otherwise it is a checkpoint whose batches all signers hold, or none at all.
 */
import type { Id } from '../../base/bytes.js'
import type { KnownBatch } from '../core/journal/batch-state.js'
import { findGcHorizon, type GcHorizon, hasOpenTransaction } from '../core/journal/garbage-collection.js'
import type { Journal } from '../core/journal/journal.js'
import { encodeSnapshot, type Snapshot } from '../core/journal/snapshot.js'

export const POLL_MS = 250
/** A node that has executed nothing for `QUIET_MS` takes a checkpoint after less work. */
export const QUIET_MS = 1000
export const IDLE_FRACTION = 0.1
/** With more keys, a base omits the heads of their logs, which would dominate its size. */
const MAX_SNAPSHOT_HEADS = 65_536
/** Very many batches can be due at once, so they are pruned in steps. */
const BATCHES_PER_STEP = 1000

export interface PrunableNode {
  readonly journal: Journal
  readonly hasLostRecords: boolean
  readonly isVerifyingLog: boolean
  /** Whether every other signer has reported that it holds the first `executed` batches. */
  isHeldByAll(executed: number): boolean
  /** The unexecuted batches that a signer has proposed, without its statements about them. */
  ownUnexecutedBatches?(): KnownBatch[]
}

/** A checkpoint that may become the base. */
export interface Candidate {
  records: number
  executed: number
  /** The encoded snapshot of the journal. */
  journal: Uint8Array
  /** The batches of its epoch that were not executed yet. */
  open: readonly Id[]
  /** Under retention: when its epoch began, in Unix seconds, and what may be garbage-collected. */
  epochStart?: { time: number; horizon: GcHorizon | null }
}

export interface PruningOptions {
  /** Without retention, the number of executed batches between two candidates; 0 means none. */
  every: number
  /** Returns the Unix time in seconds. Without it, the node ignores a retention period. */
  time?: (() => number) | undefined
  /** Whether the candidate's records and state are stored, and nothing local needs its batches. */
  isReady(candidate: Candidate): boolean
  /** Called while the journal is in the state of the new candidate. */
  onNominated?(candidate: Candidate): void
  onDropped?(candidate: Candidate): void
}

export class PruningPolicy {
  /**
   * Oldest first. Under retention there are at most two: the oldest, so that further epochs cannot
   * postpone pruning, and the newest.
   */
  readonly candidates: Candidate[] = []
  /** Without retention, the number of executed batches at which the next candidate is due. */
  #dueAt: number
  #lastPoll: { executed: number; epoch: number; quietFrom: number }
  #nextPollAt = 0

  /** Create the policy after a checkpoint is restored and before later records are replayed. */
  constructor(
    private readonly node: PrunableNode,
    private readonly options: PruningOptions,
  ) {
    this.#dueAt = node.journal.pruned + options.every
    this.#lastPoll = { executed: 0, epoch: node.journal.manifest.epoch, quietFrom: 0 }
  }

  /** When the node prunes. A cluster may adopt a retention period while it runs. */
  get mode(): 'never' | 'held-by-all' | 'retention' {
    if (this.options.time && this.node.journal.manifest.retentionSeconds !== undefined) return 'retention'
    return this.options.every > 0 ? 'held-by-all' : 'never'
  }

  /**
   * Call this directly after the journal has applied an `epoch` record, which `records` includes.
   * `isReplay` means that the epoch began earlier.
   */
  onEpochStarted(records: number, isReplay: boolean): void {
    const { journal, hasLostRecords } = this.node
    const now = this.options.time?.()
    if (now === undefined || this.mode !== 'retention') return
    for (const earlier of this.candidates.filter(({ epochStart }) => !epochStart)) this.drop(earlier)
    // Records that reveal a state loss must be kept.
    if (hasLostRecords || journal.isSuspended) return
    // After a rollback, the earlier records can hold statements of this epoch (PRUNE-13).
    if (journal.hasBatchFrom(journal.manifest.epoch)) return
    const reconfiguration = journal.get(journal.epochs.reconfigurations.at(-1)?.batchId ?? '')
    // A Byzantine root signer can date its batch freely, but not the approved cut-off time.
    const recordedAt = Math.max(journal.epochs.renewedAt, reconfiguration?.batch.time ?? 0)
    const time = isReplay ? Math.min(now, recordedAt) : now
    // A wrong clock or a postdated reconfiguration must not postpone pruning for ever.
    for (const { epochStart } of this.candidates) if (epochStart) epochStart.time = Math.min(epochStart.time, time)
    for (const earlier of this.candidates.slice(1)) this.drop(earlier)
    const epochStart = { time, horizon: findGcHorizon(journal, journal.logs.count) ?? null }
    // Of the batches that earlier epochs left unexecuted, a signer still needs those whose
    // transactions it must propose again, which can take more than a period (EPOCH-21).
    const open = this.node.ownUnexecutedBatches?.().filter((known) => hasOpenTransaction(journal, known)) ?? []
    this.#nominate({ ...journal.snapshot(), open, isIntact: true }, { records, epochStart })
  }

  /** Takes back the stored candidates, oldest first. The base covers `executedInBase` batches. */
  restore(candidates: readonly Candidate[], executedInBase: number): void {
    // The node stopped between pruning its journal and writing the base.
    if (this.node.journal.pruned > executedInBase) this.#dueAt = 0
    let latest = this.options.time?.() ?? 0
    for (const { epochStart } of [...candidates].reverse())
      if (epochStart) latest = epochStart.time = Math.min(latest, epochStart.time)
    this.candidates.push(...candidates)
    if (this.mode !== 'retention') for (const candidate of candidates) this.drop(candidate)
  }

  drop(candidate: Candidate): void {
    if (!this.candidates.includes(candidate)) return
    this.candidates.splice(this.candidates.indexOf(candidate), 1)
    this.options.onDropped?.(candidate)
  }

  /** The candidate whose batches are due to be pruned, if any. */
  get due(): Candidate | undefined {
    const [oldest] = this.candidates
    if (!oldest?.epochStart) return oldest
    const { manifest, logs } = this.node.journal
    // Only a later batch shows that a quorum has entered the epoch. Until then, other signers may
    // need this one to finish the old epoch, and too few could confirm a snapshot.
    if (logs.count <= oldest.executed || manifest.retentionSeconds === undefined) return undefined
    return this.options.time && oldest.epochStart.time + manifest.retentionSeconds <= this.options.time()
      ? oldest
      : undefined
  }

  /**
   * Call this after every step, with the number of all records so far. Once a candidate may become
   * the base, the journal prunes its batches over several calls, and the candidate is returned.
   */
  poll(now: number, records: number): Candidate | undefined {
    const { node, mode } = this
    if (now < this.#nextPollAt || mode === 'never' || node.hasLostRecords || node.isVerifyingLog) return undefined
    if (mode === 'held-by-all' && (!canSnapshot(node) || endsInReconfiguration(node.journal))) return undefined
    this.#nextPollAt = now + POLL_MS
    const base = this.#pruneIfReady()
    if (mode === 'held-by-all') this.#nominateIfDue(now, records)
    return base
  }

  #nominateIfDue(now: number, records: number): void {
    const { journal } = this.node
    const { logs, manifest } = journal
    const [{ every }, last] = [this.options, this.#lastPoll]
    // A new epoch may allow garbage collection of earlier history.
    if (manifest.epoch > last.epoch) this.#dueAt = logs.count
    const quietFrom = logs.count === last.executed ? last.quietFrom : now + QUIET_MS
    this.#lastPoll = { executed: logs.count, epoch: manifest.epoch, quietFrom }
    const early = now < quietFrom ? 0 : (1 - IDLE_FRACTION) * every
    if (this.candidates.length > 0 || logs.count < this.#dueAt - early) return
    this.#dueAt = logs.count + every
    const heads = logs.store.size <= MAX_SNAPSHOT_HEADS ? logs.latestHeads() : undefined
    const snapshot = intactSnapshotOf(journal)
    // The transactions of abandoned batches may not have been proposed again yet (EPOCH-21).
    const abandoned = journal.abandonedBatches().filter((known) => hasOpenTransaction(journal, known))
    this.#nominate({ ...snapshot, open: [...new Set([...abandoned, ...snapshot.open])], heads }, { records })
  }

  #nominate(snapshot: Snapshot, fields: Pick<Candidate, 'records' | 'epochStart'>): void {
    const { clusterId, epoch } = this.node.journal.manifest
    const open = snapshot.open.flatMap(({ batch }) => (batch.epoch === epoch ? [batch.id] : []))
    const candidate = { ...fields, executed: snapshot.executed, open, journal: encodeSnapshot(clusterId, snapshot) }
    this.candidates.push(candidate)
    this.options.onNominated?.(candidate)
  }

  #pruneIfReady(): Candidate | undefined {
    const { due, node } = this
    const { journal } = node
    if (!due || !this.options.isReady(due) || !(due.epochStart || node.isHeldByAll(due.executed))) return undefined
    // The recovery of a batch may have to present everything that was executed since it arrived.
    if (due.open.some((batchId) => journal.undecided.has(batchId))) return undefined
    journal.prune(Math.min(due.executed, journal.pruned + BATCHES_PER_STEP))
    if (journal.pruned < due.executed) {
      this.#nextPollAt = 0
      return undefined
    }
    journal.prepareRecordDeletion(due.records, due.open)
    return this.candidates.shift()
  }
}

/**
 * Takes a snapshot while `canSnapshot` holds. A history from state sync would look like a loss of
 * records after a restart, so the snapshot then states that the records are intact.
 */
export function intactSnapshotOf(journal: Journal): Snapshot {
  return { ...journal.snapshot(), ...(journal.stateSyncedCount > 0 && !journal.hasRejoined && { isIntact: true }) }
}

/** Whether a snapshot taken now, plus the later records, restores the same state as all records. */
export function canSnapshot({ journal, hasLostRecords, isVerifyingLog }: PrunableNode): boolean {
  // Records that reveal a state loss must be kept, and so must a log that may still be rolled back.
  if (hasLostRecords || journal.isSuspended || isVerifyingLog) return false
  // A snapshot does not record which batches the signer has yet to vote on.
  if (journal.unvoted.size > 0) return false
  // The local execution order of waiting batches depends on more than a snapshot holds, and other
  // signers refer to positions in that order. A reconfiguration is needed in full until the next
  // epoch has started.
  if (journal.waiting.size > 0 || journal.closingReconfiguration !== undefined) return false
  // A snapshot would drop the statements of an epoch that a rollback has left.
  return !journal.hasBatchFrom(journal.manifest.epoch + 1)
}

/**
 * Signers that hold a reconfiguration may still need to learn that it is final. Only a later batch
 * shows that they are in the next epoch.
 */
function endsInReconfiguration({ epochs, logs }: Journal): boolean {
  const last = epochs.reconfigurations.at(-1)
  return last !== undefined && logs.positionOf(last.batchId) === logs.count - 1
}
