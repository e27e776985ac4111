/**
 * Simulates one machine. The host runs a signer on a virtual disk and clock, delivers one event at
 * a time, carries out the signer's effects once the disk releases them, and crashes and restarts
 * the signer. `fault-injector.ts` tracks which hosts are connected.
 */
import { fromHex, type Id } from '../base/bytes.js'
import {
  type Effect,
  type Event,
  type ExecutedBatch,
  hasOutcome,
  type Steppable,
} from '../protocol/core/events-and-effects.js'
import type { EntrySummary, RestorableSummary } from '../protocol/core/journal/execution-history-entries.js'
import {
  CompactedJournal,
  findGcHorizon,
  type GcHorizon,
  horizonEntryOf,
  keyEntriesAtHorizon,
} from '../protocol/core/journal/garbage-collection.js'
import type { Journal } from '../protocol/core/journal/journal.js'
import { encodeSnapshot, snapshotAfterStateSync, summarizeBatch } from '../protocol/core/journal/snapshot.js'
import type { JournalMemory } from '../protocol/core/journal/storage-interfaces.js'
import type { CarriedArrival } from '../protocol/core/shared-signer-state.js'
import { Signer } from '../protocol/core/signer.js'
import type { RecordReader } from '../protocol/indexes/archive.js'
import type { Manifest } from '../protocol/model/manifest.js'
import type { DurableRecord } from '../protocol/model/write-ahead-log-records.js'
import { type Candidate, PruningPolicy } from '../protocol/pruning/pruning-policy.js'
import type { SignerIndexes } from './map-machines-to-signer-indexes.js'
import { ceilToResolution, type Timeline } from './virtual-clock.js'
import { type DiskSnapshot, type TornWrite, VirtualDisk } from './virtual-disk.js'

/** The program that a host runs: a signer, a peer, or a wrapper that makes a signer Byzantine. */
export interface SimulatedSigner extends Steppable {
  /** The node's journal. Absent if the node does not support reconfiguration. */
  readonly journal?: Journal
  /** With fair order: the transactions that the next epoch's signer takes over. */
  readonly arrivals?: readonly CarriedArrival[]
  /** Replays the records before the `start` event, and returns the executed batches in order. */
  restore(records: Iterable<DurableRecord>): ExecutedBatch[]
}

/** What a new signer gets from the signer that ran before it on the same host. */
export interface StartingState {
  records: RecordReader
  hasLostRecords: boolean
  isFirstStore: boolean
  arrivals: readonly CarriedArrival[] | undefined
}

/** An event without its timestamp, which the host adds from its own clock. */
export type UntimedEvent = Event extends infer E ? (E extends Event ? Omit<E, 'now'> : never) : never

/** The operations that a host needs from the rest of the simulation. */
export interface HostPorts {
  timeline: Timeline
  /** The genesis manifest. */
  manifest: Manifest
  signerIndexes: SignerIndexes
  make(start: StartingState): SimulatedSigner
  /** Creates the in-memory data structures of a journal. */
  memory(): JournalMemory
  /** Samples the duration of a disk write. */
  writeMs(): number
  /** Samples the offset of the signer's clock, which applies until the next restart. */
  clockOffsetMs(): number
  /** Returns the Unix time in seconds on a clock that has jumped by this much. */
  wallClock(jumpedMs: number): number
  torn: TornWrite
  /** Returns the CPU time of a step that received and sent this many messages. */
  costMs(messages: number): number
  onEvent(event: Event): void
  /** Called with each step, before any of its effects is released. */
  onStep(event: Event, effects: readonly Effect[]): void
  /** Whether the next record becomes durable. If not, the signer crashes just before writing it. */
  keepsRecord(): boolean
  /**
   * Called when a record has become durable or another effect is released. Returns false if the
   * signer must crash at this point.
   */
  released(effect: Effect): boolean
  /** The number of executed batches between two snapshots. With 0, nothing is pruned. */
  snapshotEvery: number
  /**
   * Carries out an effect. `respond` delivers the result to the signer later, unless the signer has
   * restarted in the meantime.
   */
  carryOut(effect: Exclude<Effect, { type: 'persist' }>, respond: (untimedEvent: UntimedEvent) => void): void
  /** Called after every step for as long as the signer needs state sync. */
  onStateSyncNeeded(): void
  /** Encodes and decodes the records, as writing them and reading them after a restart would. */
  readBack(records: readonly DurableRecord[]): DurableRecord[]
}

/**
 * Returns the history that garbage collection retains from before its horizon, without the ids of
 * expired transactions.
 */
function retainedBeforeHorizon(
  journal: Journal,
  executed: readonly ExecutedBatch[],
  renewal: GcHorizon,
): RestorableSummary[] {
  const end = horizonEntryOf(journal.logs, renewal, 0)
  const transactions = executed.slice(0, end.executed).map((one): EntrySummary => {
    const { id, transactions, txIds } = one.batch
    const isKept = (index: number) =>
      hasOutcome(one.skipped.get(index)) && (transactions[index]?.expiry ?? renewal.time) >= renewal.time
    return { type: 'before', id, transactions: { txIds: fromHex(txIds.filter((_, index) => isKept(index)).join('')) } }
  })
  return [...keyEntriesAtHorizon(journal.logs, renewal), ...transactions.slice(0, -1), end, ...transactions.slice(-1)]
}

/**
 * The maximum number of ticks at one instant. More ticks indicate an endless loop in the signer.
 */
const MAX_TICKS_AT_ONCE = 1000

export class Host {
  readonly index: number
  readonly #ports: HostPorts
  readonly #disk: VirtualDisk
  #signer: SimulatedSigner | undefined
  #pruning: PruningPolicy | undefined
  /** The number of records that the signer has produced, including pruned and unwritten ones. */
  #recordCount = 0
  /** Durably executed batches, across all restarts. */
  #executed: ExecutedBatch[] = []
  #inbox: UntimedEvent[] = []
  #isBusy = false
  #isPaused = false
  /** Callbacks that are deferred until the paused process resumes. */
  #deferred: (() => void)[] = []
  #offsetMs = 0
  #tickAt = Number.POSITIVE_INFINITY
  #tickNumber = 0
  #ticksAtOnce = { at: -1, count: 0 }
  /** The number of times the signer has started. Events for an earlier incarnation are dropped. */
  incarnation = 0
  #manifest: Manifest
  /** Whether the signer has lost records and its operator has not yet accepted the loss. */
  #hasLostRecords = false
  #isFirstStore = true
  /** The arrivals of the epoch that has just ended, until the next epoch's signer has them. */
  #arrivals: readonly CarriedArrival[] | undefined
  /** The number of times that a snapshot replaced records. */
  prunings = 0
  /** The number of times that the signer garbage-collected its history. */
  discardedCount = 0
  /** The sum of all jumps of this host's clock, in milliseconds. */
  jumpedMs = 0
  /** Ids of the batches whose arrival this signer has durably recorded. */
  known = new Set<Id>()

  constructor(index: number, ports: HostPorts) {
    this.index = index
    this.#ports = ports
    this.#manifest = ports.manifest
    this.#disk = new VirtualDisk(ports.manifest.clusterId, {
      afterWrite: (run) => this.#afterWrite(run),
      keepsRecord: () => {
        const isKept = this.#ports.keepsRecord()
        if (!isKept) this.crash(() => 0)
        return isKept
      },
      durable: (record) => this.#durable(record),
      release: (effect) => this.#release(effect),
    })
  }

  /** The wall clock for `start` and `tick` events. Only retention and a time bound need it. */
  get #time(): { time?: number } {
    const { retentionSeconds, timeBoundMs } = this.#manifest
    return retentionSeconds === undefined && timeBoundMs === undefined
      ? {}
      : { time: this.#ports.wallClock(this.jumpedMs) }
  }

  get isUp(): boolean {
    return this.#signer !== undefined
  }

  /**
   * Starts the signer for the first time, connected to `others`. Its initial messages are
   * discarded, because handshakes among a thousand signers would dominate the run.
   */
  boot(others: Iterable<number>): void {
    this.incarnation++
    this.#offsetMs = this.#ports.clockOffsetMs()
    const signer = this.#make()
    const { now } = this
    signer.restore([])
    signer.step({ type: 'start', now, ...this.#time })
    for (const other of others) signer.step({ type: 'connected', now, signer: other })
    this.#scheduleTick()
  }

  /** The manifest of the signer's current epoch, or of its last epoch if the signer is down. */
  get manifest(): Manifest {
    return this.#manifest
  }

  /** Makes the stopped signer lose records, and returns the records that remain. */
  lose(keptFraction: number): readonly DurableRecord[] {
    this.#disk.lose(keptFraction)
    this.#hasLostRecords = true
    this.#isFirstStore = false
    const { records } = this.#disk
    this.known = new Set(records.flatMap((record) => (record.type === 'batch' ? [record.batch.id] : [])))
    return records
  }

  /**
   * Starts the signer from its durable records, and returns the executed batches that the records
   * contain. `accepts` means that the operator accepts the loss of records, or also the risk of
   * resuming within the epoch.
   */
  start(accepts?: 'loss' | 'risk'): ExecutedBatch[] {
    if (accepts) this.#disk.records.push({ type: 'loss' })
    if (accepts === 'risk') this.#disk.records.push({ type: 'risk' })
    if (accepts) this.#hasLostRecords = false
    this.incarnation++
    this.#offsetMs = this.#ports.clockOffsetMs()
    const { base, records } = this.#disk
    const signer = this.#make(base)
    const discardedCount = base?.discardedCount ?? 0
    const before = this.#executed.slice(0, discardedCount + (base?.history.length ?? 0))
    if (before.slice(discardedCount).some(({ batch }, i) => batch.id !== base?.history[i]?.id))
      throw new Error(`the stored execution history of signer ${this.index} differs from the batches that it executed`)
    this.#executed = before
    const left = this.#ports.readBack(records.slice(this.#recordCount))
    for (const executed of signer.restore(left)) this.#executed.push(executed)
    this.#recordCount += left.length
    this.#manifest = signer.journal?.manifest ?? this.#ports.manifest
    this.deliver({ type: 'start', ...this.#time })
    return [...this.#executed]
  }

  /** The signer's monotonic clock. */
  get now(): number {
    return this.#ports.timeline.now + this.#offsetMs
  }

  #make(base?: DiskSnapshot): SimulatedSigner {
    const signer = this.#ports.make({
      records: this.#disk,
      hasLostRecords: this.#hasLostRecords,
      isFirstStore: this.#isFirstStore,
      arrivals: this.#arrivals,
    })
    this.#arrivals = undefined
    this.#signer = signer
    if (base && signer instanceof Signer)
      signer.restoreSnapshot([...(base.before ?? []), ...base.history], base.journal)
    const isReady = ({ records, executed }: Candidate) =>
      this.#disk.records.length >= records && this.#executed.length >= executed
    this.#pruning =
      signer instanceof Signer ? new PruningPolicy(signer, { every: this.#ports.snapshotEvery, isReady }) : undefined
    this.#recordCount = base?.records ?? 0
    return signer
  }

  /** Whether the signer has fallen so far behind that it needs state sync. */
  get needsStateSync(): boolean {
    return this.#signer instanceof Signer && this.#signer.needsSnapshot
  }

  /** A signer with intact records takes no snapshot of its own epoch (LOSS-25). */
  discardsSnapshotOf({ manifest }: Host): boolean {
    return this.#signer instanceof Signer && !this.#signer.hasLostRecords && manifest.epoch <= this.#manifest.epoch
  }

  /** Whether the signer would currently respond to a request to confirm a snapshot. */
  get canAttestState(): boolean {
    if (!(this.#signer instanceof Signer)) return false
    const { journal, hasLostRecords, isVerifyingLog } = this.#signer
    return !hasLostRecords && !isVerifyingLog && journal.closingReconfiguration === undefined
  }

  /** Whether the host runs an honest signer that may currently sign. */
  get isVoting(): boolean {
    const signer = this.#signer
    if (!(signer instanceof Signer)) return false
    return signer.isInSignerSet && !signer.hasLostRecords && !signer.journal.isSuspended && !signer.isVerifyingLog
  }

  /** The batches that this signer has durably executed. */
  get executed(): readonly ExecutedBatch[] {
    return this.#executed
  }

  /**
   * Simulates state sync: replaces all records of this stopped signer with a snapshot of another
   * host's state. An unresolved record of accepted state loss is kept.
   */
  copyStateFrom({ executed, manifest, journal }: Host): void {
    const { records } = this.#disk
    const lossRecord = records.findLast(({ type }) => ['loss', 'risk', 'return', 'recovered'].includes(type))
    const reconfigurations = journal?.epochs.chain ?? []
    const begun = { records: records.length, executed: executed.length, changes: reconfigurations }
    const renewal = journal?.epochs.isRenewed && {
      change: reconfigurations.at(-1)?.batchId ?? '',
      time: journal.epochs.renewedAt,
    }
    const before = renewal ? retainedBeforeHorizon(journal, executed, renewal) : []
    const discardedCount = renewal ? journal.epochStartPosition : 0
    const isIntact = this.#isFirstStore && this.#manifest.epoch < manifest.epoch
    this.#disk.base = {
      records: records.length,
      before: before.map((entry, i) => ({ ...entry, isFromStateSync: i === before.length - 1 })),
      discardedCount,
      history: executed.slice(discardedCount).map((one) => ({ ...summarizeBatch(one), isFast: null })),
      journal: encodeSnapshot(manifest.clusterId, { ...snapshotAfterStateSync(begun), ...(isIntact && { isIntact }) }),
    }
    if (lossRecord?.type === 'loss') records.push(lossRecord)
    if (lossRecord?.type === 'risk') records.push({ type: 'loss' }, lossRecord)
    this.#executed = [...executed]
  }

  /** The signer's journal, or undefined while the signer is down. */
  get journal(): Journal | undefined {
    return this.#signer?.journal
  }

  /** Counts the records that a step produced, then prunes and garbage-collects if that is due. */
  #pruneIfDue(records: number): void {
    this.#recordCount += records
    const pruned = this.#pruning?.poll(this.#ports.timeline.now, this.#recordCount)
    if (!pruned) return
    const { history = [], discardedCount = 0 } = this.#disk.base ?? {}
    const before = discardedCount + history.length
    this.#disk.prune({ ...pruned, history: this.#executed.slice(before, pruned.executed).map(summarizeBatch) })
    this.prunings++
    const renewal =
      this.#signer instanceof Signer ? findGcHorizon(this.#signer.journal, this.#signer.journal.pruned) : undefined
    if (renewal) this.#garbageCollect((this.#signer as Signer).journal, renewal)
  }

  /** Garbage-collects the history before the horizon, on disk and in memory. */
  #garbageCollect(journal: Journal, renewal: GcHorizon): void {
    journal.logs.hash(() => false)
    const before = retainedBeforeHorizon(journal, this.#executed, renewal)
    this.#disk.garbageCollect(journal.epochStartPosition, before)
    this.discardedCount++
    const renewed = new CompactedJournal(journal.manifest.clusterId, this.#ports.memory(), journal.epochs)
    for (const entry of [...before, ...(this.#disk.base?.history ?? [])]) renewed.addEntry(entry)
    while (renewed.logs.count < journal.logs.count) renewed.append(journal)
    journal.garbageCollect(renewed)
  }

  /** Crashes the signer immediately. Records that are not durable and unsent messages are lost. */
  crash(torn = this.#ports.torn): void {
    this.#signer = undefined
    this.#inbox = []
    this.#isBusy = false
    this.#isPaused = false
    this.#deferred = []
    this.#tickAt = Number.POSITIVE_INFINITY
    this.#tickNumber++
    this.#disk.crash(torn)
  }

  /** Stops the signer at the end of its epoch. Unlike a crash, this keeps its arrivals. */
  endEpoch(): void {
    this.#arrivals = this.#signer?.arrivals
    this.crash()
  }

  /** Suspends the process. Events are queued, and are handled in order after `resume`. */
  pause(): void {
    if (this.#signer) this.#isPaused = true
  }

  /** Resumes a suspended process. Does nothing if the process crashed in the meantime. */
  resume(): void {
    if (!this.#isPaused) return
    this.#isPaused = false
    const held = this.#deferred
    this.#deferred = []
    for (const proceed of held) proceed()
    if (this.#signer && !this.#isBusy) this.#processInbox()
  }

  /** Moves the clock of the running signer forwards or backwards. */
  jump(byMs: number): void {
    this.#offsetMs += byMs
    this.jumpedMs += byMs
    this.#tickAt = Number.POSITIVE_INFINITY
    if (!this.#isBusy) this.#scheduleTick()
  }

  /** Queues an event for the signer. The event is dropped if the signer is down. */
  deliver(untimedEvent: UntimedEvent): void {
    if (!this.#signer) return
    this.#inbox.push(untimedEvent)
    if (!this.#isBusy && !this.#isPaused) this.#processInbox()
  }

  #processInbox(): void {
    const { incarnation } = this
    // Guard against re-entry, which happens when the signer sends a message to itself.
    this.#isBusy = true
    for (
      let next = this.#inbox.shift();
      next && this.#signer && this.incarnation === incarnation;
      next = this.#inbox.shift()
    ) {
      // An event may have waited in the inbox, so a signer with a time bound reads its clock now.
      const time = this.#manifest.timeBoundMs !== undefined && this.#time
      const event = { ...next, now: this.now, ...time } as Event
      this.#ports.onEvent(event)
      const { signerIndexes } = this.#ports
      const effects = this.#signer
        .step(signerIndexes.toSignerIndexes(this.#manifest, event))
        .map((effect) => signerIndexes.toHostNumbers(this.#manifest, effect))
      this.#ports.onStep(event, effects)
      this.#pruneIfDue(effects.reduce((count, effect) => count + (effect.type === 'persist' ? 1 : 0), 0))
      if (this.needsStateSync) this.#ports.onStateSyncNeeded()
      const sends = effects.reduce((count, effect) => count + (effect.type === 'send' ? 1 : 0), 0)
      const costMs = this.#ports.costMs(sends + (event.type === 'message' ? 1 : 0))
      if (costMs > 0) {
        this.#later(costMs, () => {
          if (this.incarnation !== incarnation || !this.#signer) return
          this.#disk.enqueue(effects)
          if (this.#signer && this.incarnation === incarnation) this.#processInbox()
        })
        return
      }
      this.#disk.enqueue(effects)
    }
    if (this.incarnation !== incarnation || !this.#signer) return
    this.#isBusy = false
    // Schedule the tick only now, because a tick queued behind the current step would immediately
    // be due again.
    this.#scheduleTick()
  }

  #scheduleTick(): void {
    const { timeline } = this.#ports
    const wakeAt = this.#signer?.wakeAt
    if (wakeAt === undefined) return
    const at = Math.max(timeline.now, ceilToResolution(wakeAt - this.#offsetMs))
    if (at >= this.#tickAt) return
    this.#tickAt = at
    const number = ++this.#tickNumber
    timeline.at(at, () => {
      if (number !== this.#tickNumber) return
      this.#tickAt = Number.POSITIVE_INFINITY
      this.#countTick(timeline.now)
      this.deliver({ type: 'tick', ...this.#time })
    })
  }

  #countTick(at: number): void {
    const once = this.#ticksAtOnce
    this.#ticksAtOnce = { at, count: once.at === at ? once.count + 1 : 1 }
    if (this.#ticksAtOnce.count > MAX_TICKS_AT_ONCE)
      throw new Error(`signer ${this.index} requests ticks in an endless loop at ${at} ms`)
  }

  /** Runs the callback after `ms`, or when the process resumes if it is suspended at that time. */
  #later(ms: number, proceed: () => void): void {
    this.#ports.timeline.after(ms, () => this.whenResumed(proceed))
  }

  /** Runs the callback at once, or when the process resumes if it is suspended. */
  whenResumed(proceed: () => void): void {
    if (this.#isPaused) this.#deferred.push(proceed)
    else proceed()
  }

  #afterWrite(run: () => void): void {
    const ms = this.#ports.writeMs()
    if (ms > 0) this.#later(ms, run)
    else run()
  }

  #durable(record: DurableRecord): void {
    if (record.type === 'batch') this.known.add(record.batch.id)
    if (!this.#ports.released({ type: 'persist', record })) this.#crashDuringStep()
  }

  #release(effect: Exclude<Effect, { type: 'persist' }>): void {
    if (!this.#ports.released(effect)) return this.#crashDuringStep()
    if (effect.type === 'execute') this.#executed.push(effect.executed)
    const { incarnation } = this
    this.#ports.carryOut(effect, (untimedEvent) => {
      if (this.incarnation === incarnation) this.deliver(untimedEvent)
    })
  }

  /**
   * Crashes the signer in the middle of its own step. The simulation disconnects it after the step.
   */
  #crashDuringStep(): void {
    if (this.isUp) this.crash()
  }
}
