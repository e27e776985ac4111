/**
 * Serves state sync to peers (protocol/peers.md, *State sync*): sends signed statements about this
 * signer's state, and snapshots in parts.
 *
 * The cost is bounded. The work runs in time slices with pauses, one statement serves all waiting
 * peers, and at most two snapshots are cached, in files and for a few minutes. A statement
 * describes the committed batches, which are durable, so it can be made between any two of them.
 */
import { type Id, toHex } from '../../base/bytes.js'
import { MusigError, unreachable } from '../../base/errors.js'
import type { Steps } from '../../base/interruptible-computation.js'
import type { Ed25519 } from '../../bls/backend.js'
import { fullHistoryEntries } from '../../core/journal/execution-history-entries.js'
import type { Manifest } from '../../core/model/manifest.js'
import type { Message, MessageOf, SnapshotRequest } from '../../core/model/message.js'
import { LIMITS } from '../../core/model/protocol-limits.js'
import { type StateStatement, stateDigest } from '../../core/model/signed-statement-digests.js'
import type { KeyLogs } from '../../core/ordering/dependency-key-logs.js'
import type { Signer } from '../../core/signer.js'
import type { Executor } from '../../execution/executor.js'
import { captureSnapshotOf, slicedDigestOf } from '../../machines/table.js'
import { SNAPSHOT_REFUSAL } from '../../protocols/state-sync/snapshot-refusal.js'
import type { AppendOnlyFile } from '../../storage/append-only-file.js'
import { StateSyncHistory } from '../checkpoints/history-encoding.js'
import { stateSyncEntryFilter } from '../checkpoints/retained-history.js'
import { KeyedSnapshotWriter } from './write-keyed-snapshot.js'

export interface SnapshotServerOptions {
  manifest: Pick<Manifest, 'clusterId' | 'epoch'>
  signer: Pick<Signer, 'journal' | 'hasLostRecords' | 'isVerifyingLog'>
  /** Whether the signer needs a snapshot itself, so that its own state is outdated. */
  isLeftBehind?: () => boolean
  executor: Executor
  ed25519: Ed25519
  linkSecretKey: Uint8Array
  send: (peer: number, message: Message) => void
  /** Logs a warning for the operator. */
  warn: (what: string) => void
  /** Creates a temporary file for an execution history or a state machine snapshot. */
  newFile: () => AppendOnlyFile
  /**
   * Returns a reader that yields the summaries of all applied batches one by one, or undefined
   * while they cannot be read.
   */
  follow: () => (() => Uint8Array | undefined) | undefined
  /** Calls `work` after `ms` milliseconds. Returns a function that cancels the call. */
  later?: (work: () => void, ms: number) => () => void
  /** Returns the time of a monotonic clock, in milliseconds. */
  now?: () => number
}

interface SignedStatement extends StateStatement {
  signature: Uint8Array
}

/** One form of the execution history (full or retained), and the pending requests for it. */
interface HistoryRequests {
  usesRetainedHistory: boolean
  /**
   * The peers that wait for a statement, each with the log position from which it wants batch ids.
   */
  states: Map<number, number>
  /** The peers that wait for a snapshot, each with the time of its request. */
  snapshots: Map<number, number>
  history?: StateSyncHistory | undefined
  signed?: SignedStatement | undefined
  response?: PendingResponse | undefined
  /** The snapshot of a keyed state machine that `response` waits for. */
  writer?: KeyedSnapshotWriter | undefined
}

/** The steps of a response. A step yields `wait` while background work is unfinished. */
type ResponseSteps<T = void> = Generator<'wait' | undefined, T, void>

/** A response whose state is fixed, and whose order digest is still being computed. */
interface PendingResponse {
  /** The key logs that the steps read. The response is void if the signer replaces them. */
  logs: KeyLogs
  executed: number
  steps: ResponseSteps
  startedAt: number
  workMs: number
}

interface CachedSnapshot {
  offer: MessageOf<'snapshot'>
  history: StateSyncHistory
  machine: AppendOnlyFile
  madeAt: number
  usedAt: number
}

/**
 * The length of one time slice of work, and of the pause after it, in milliseconds.
 */
const SLICE_MS = 10
/** The delay before retrying when the signer cannot respond yet, in milliseconds. */
const RETRY_MS = 100
/** How long a request for a snapshot waits for an obstacle that usually passes, in milliseconds. */
const REFUSE_AFTER_MS = 3_000
/**
 * Each response is followed by a pause of this many times its duration, so that peers get at most a
 * tenth of the signer's time.
 */
const PAUSE_FACTOR = 9
const MAX_CACHED_SNAPSHOTS = 2
/** A snapshot younger than this is reused for other peers. */
const FRESH_MS = 60_000
/**
 * A cached snapshot is deleted when no peer has requested a part for `IDLE_MS`, and at the latest
 * after `MAX_AGE_MS`. The history files are deleted with the last snapshot.
 */
const IDLE_MS = 300_000
const MAX_AGE_MS = 900_000

export class SnapshotServer {
  readonly #options: SnapshotServerOptions
  readonly #later: (work: () => void, ms: number) => () => void
  readonly #now: () => number
  readonly #fullHistory: HistoryRequests = { usesRetainedHistory: false, states: new Map(), snapshots: new Map() }
  readonly #retainedHistory: HistoryRequests = { usesRetainedHistory: true, states: new Map(), snapshots: new Map() }
  readonly #snapshots = new Map<Id, CachedSnapshot>()
  /** The epoch to which all cached snapshots and histories belong. */
  #epoch = 0
  #notBefore = 0
  /** The end of the pause that follows a failure. */
  #failedUntil = 0
  #lastRequestAt = 0
  #cancelWork: (() => void) | undefined
  #cancelCleanup: (() => void) | undefined

  constructor(options: SnapshotServerOptions) {
    this.#options = options
    this.#later = options.later ?? scheduleTimer
    this.#now = options.now ?? (() => performance.now())
  }

  /** Handles a peer's request. Parts are sent immediately; statements and offers are scheduled. */
  onRequest(peer: number, request: SnapshotRequest): void {
    this.#lastRequestAt = this.#now()
    const { states, snapshots } = request.type.startsWith('lasting') ? this.#retainedHistory : this.#fullHistory
    switch (request.type) {
      case 'state-request':
      case 'lasting-state-request':
        if (states.size < LIMITS.peers) states.set(peer, request.from)
        return this.#scheduleWork()
      case 'snapshot-request':
      case 'lasting-snapshot-request':
        if (snapshots.size >= LIMITS.peers || this.#isUnableToServe) return this.#options.send(peer, SNAPSHOT_REFUSAL)
        snapshots.set(peer, this.#now())
        return this.#scheduleWork()
      case 'part-request':
        return this.#sendPart(peer, request)
      default:
        return unreachable(request)
    }
  }

  get #isUnableToServe(): boolean {
    const { signer, isLeftBehind } = this.#options
    return signer.hasLostRecords || isLeftBehind?.() === true || this.#now() < this.#failedUntil
  }

  /** Refuses the requests for a snapshot that have waited for at least `waitedMs`. */
  #refuse(waitedMs: number, forms = [this.#fullHistory, this.#retainedHistory]): void {
    for (const requests of forms) {
      for (const [peer, requestedAt] of requests.snapshots) {
        if (this.#now() - requestedAt < waitedMs) continue
        requests.snapshots.delete(peer)
        this.#options.send(peer, SNAPSHOT_REFUSAL)
        dropResponse(requests)
      }
    }
  }

  /**
   * The number of executed batches that may be pruned. Peers may still need all batches after the
   * oldest cached snapshot, and the retained history still needs the batches that it has not yet
   * recorded. There is no limit once the epoch of the cached data has ended.
   */
  get pruningLimit(): number {
    if (this.#epoch !== this.#options.manifest.epoch) return Number.POSITIVE_INFINITY
    const retainedBatches = this.#retainedHistory.history?.batches ?? Number.POSITIVE_INFINITY
    const pending = this.#fullHistory.response?.executed ?? Number.POSITIVE_INFINITY
    return Math.min(retainedBatches, pending, ...[...this.#snapshots.values()].map(({ offer }) => offer.executed))
  }

  stop(): void {
    this.#cancelWork?.()
    this.#cancelCleanup?.()
    this.#discardAll()
  }

  #discardAll(): void {
    this.#discardSnapshots()
    for (const requests of [this.#fullHistory, this.#retainedHistory]) {
      requests.history?.file.close().catch(() => {})
      requests.history = requests.signed = undefined
      dropResponse(requests)
    }
  }

  #discardSnapshots(isExpired: (cached: CachedSnapshot) => boolean = () => true): void {
    for (const [snapshot, cached] of this.#snapshots) {
      if (!isExpired(cached)) continue
      this.#snapshots.delete(snapshot)
      cached.machine.close().catch(() => {})
    }
  }

  #scheduleWork(): void {
    if (this.#cancelWork) return
    this.#cancelWork = this.#later(() => this.#runWork(), Math.max(0, this.#notBefore - this.#now()))
  }

  /** Schedules the work for directly after the next commit, or for later if none comes. */
  #scheduleWorkAtCommit(): void {
    const run = () => {
      this.#cancelWork?.()
      this.#runWork()
    }
    const cancels = [this.#options.executor.queue.onCommit(run), this.#later(run, RETRY_MS)]
    this.#cancelWork = () => {
      for (const cancel of cancels) cancel()
    }
  }

  #runWork(): void {
    this.#cancelWork = undefined
    try {
      this.#work()
    } catch (error) {
      // A state machine that fails here must not stop the signer, because anyone can connect as a
      // peer and send this request.
      this.#refuse(0)
      for (const requests of [this.#fullHistory, this.#retainedHistory]) clearRequests(requests)
      // A history file may be only partly written.
      this.#discardAll()
      this.#notBefore = this.#failedUntil = this.#now() + FRESH_MS
      this.#options.warn(
        `cannot create a snapshot for peers: ${error instanceof Error ? error.message : String(error)}`,
      )
    }
  }

  #scheduleWorkAfter(ms: number): void {
    this.#notBefore = this.#now() + ms
    this.#scheduleWork()
  }

  #work(): void {
    const { signer, manifest, warn } = this.#options
    if (this.#fullHistory.states.size + this.#fullHistory.snapshots.size > 0 && signer.journal.logs.first > 0) {
      warn(
        'cannot serve a snapshot to a peer of an older version: it needs history that this signer has garbage-collected (cluster renew); upgrade the peer',
      )
      this.#refuse(0, [this.#fullHistory])
      clearRequests(this.#fullHistory)
    }
    for (const requests of [this.#retainedHistory, this.#fullHistory]) {
      if (requests.states.size + requests.snapshots.size === 0) continue
      // Do not respond until this signer's log is verified. Also wait while an epoch is ending,
      // because its reconfiguration is reported with the next epoch.
      if (signer.hasLostRecords || signer.isVerifyingLog || signer.journal.closingReconfiguration !== undefined) {
        this.#refuse(REFUSE_AFTER_MS)
        return this.#scheduleWorkAfter(RETRY_MS)
      }
      if (this.#epoch !== manifest.epoch) this.#discardAll()
      this.#epoch = manifest.epoch
      if (requests.response?.logs !== signer.journal.logs && !this.#canFixState(requests)) return
      requests.history ??= this.#newHistory(requests)
      if (!requests.history) return this.#scheduleWorkAfter(RETRY_MS)
      if (!this.#respond(requests, requests.history)) return
    }
  }

  /** Whether a response may describe the committed state now. If not, schedules another try. */
  #canFixState(requests: HistoryRequests): boolean {
    const { states, snapshots } = requests
    const { signer, executor } = this.#options
    const { queue, runtime } = executor
    // A statement names the journal's epoch, so it must not describe a state of an earlier one.
    const isAllowed = executor.executedBatches >= signer.journal.epochStartPosition && runtime.canCapture !== false
    // A halted signer reaches no commit boundary, but its statements are still useful.
    if (queue.isHalted && !queue.isAtCommitBoundary) this.#refuse(0, [requests])
    if (!isAllowed) this.#refuse(REFUSE_AFTER_MS, [requests])
    if (states.size + snapshots.size === 0) this.#scheduleWorkAfter(RETRY_MS)
    // A busy whole-state machine can be captured only directly after a commit.
    else if (!isAllowed || (snapshots.size > 0 && !queue.isAtCommitBoundary)) this.#scheduleWorkAtCommit()
    else return true
    return false
  }

  /** Creates the history file to share with peers. Returns undefined if it cannot be read yet. */
  #newHistory({ usesRetainedHistory }: HistoryRequests): StateSyncHistory | undefined {
    const { signer, manifest, newFile, follow } = this.#options
    const next = follow()
    // Only peers of older versions request the full history.
    return (
      next &&
      new StateSyncHistory(
        manifest.clusterId,
        newFile(),
        next,
        usesRetainedHistory ? stateSyncEntryFilter(signer.journal) : fullHistoryEntries,
      )
    )
  }

  /**
   * Responds to all pending requests for one form of the history. Returns false if the time slice
   * ended first.
   */
  #respond(requests: HistoryRequests, history: StateSyncHistory): boolean {
    this.#scheduleCleanup()
    const startedAt = this.#now()
    const isSliceOver = () => this.#now() - startedAt >= SLICE_MS
    const { signer, executor } = this.#options
    const { logs } = signer.journal
    if (requests.response?.logs !== logs) {
      dropResponse(requests)
      // Hash the key logs first, because the retained history contains their head hashes.
      const isHashed = logs.hash(isSliceOver) && (slicedDigestOf(executor.machine)?.hash(isSliceOver) ?? true)
      if (isHashed && history.advance(executor, isSliceOver)) {
        const steps = this.#responseSteps(requests, history)
        requests.response = { logs, executed: executor.executedBatches, steps, startedAt, workMs: 0 }
      }
    }
    const { response } = requests
    const isSent = response !== undefined && this.#runSlice(response.steps)
    if (response) response.workMs += this.#now() - startedAt
    if (!isSent) {
      this.#scheduleWorkAfter(SLICE_MS)
      return false
    }
    requests.response = undefined
    this.#notBefore = response.startedAt + (1 + PAUSE_FACTOR) * response.workMs
    if (requests.states.size + requests.snapshots.size > 0) this.#scheduleWork()
    return true
  }

  /** Runs one step, which may be long, and then one time slice. Returns whether the steps ended. */
  #runSlice(steps: ResponseSteps): boolean {
    let step = steps.next()
    for (const end = this.#now() + SLICE_MS; !step.done && !step.value && this.#now() < end; ) step = steps.next()
    return step.done === true
  }

  /**
   * Responds to the requests that wait at the first step. That step also fixes the state which the
   * response describes, so the signer may execute batches between the later ones.
   */
  *#responseSteps(requests: HistoryRequests, history: StateSyncHistory): ResponseSteps {
    const [states, snapshots] = [[...requests.states], [...requests.snapshots.keys()]]
    let offer = snapshots.length > 0 ? this.#reusableOffer(history) : undefined
    const captured = snapshots.length > 0 && !offer ? this.#captureSnapshot(requests, history) : undefined
    if (states.length > 0 || captured) {
      const statement = yield* this.#statement(requests, history)
      for (const [peer, from] of states) this.#sendState(peer, from, statement)
      const file = captured && (yield* captured)
      if (file) offer = this.#cacheSnapshot(statement, history, file)
    }
    for (const peer of snapshots) this.#options.send(peer, offer ?? SNAPSHOT_REFUSAL)
    for (const [peer] of states) requests.states.delete(peer)
    for (const peer of snapshots) requests.snapshots.delete(peer)
  }

  /** Returns this signer's signed statement about its state at the first step. */
  *#statement(requests: HistoryRequests, history: StateSyncHistory): Steps<SignedStatement> {
    const { signer, executor, manifest, ed25519, linkSecretKey } = this.#options
    const executed = executor.executedBatches
    if (requests.signed?.executed === executed) return requests.signed
    const machineDigest = executor.reportedDigest
    if (machineDigest === undefined)
      throw new MusigError('MACHINE_FAILED', 'the state machine does not provide a digest of its state')
    const pastDigest = history.digest.digest()
    const orderDigest = yield* signer.journal.logs.segmentAt(executed).orderDigestAfter(executed)
    const statement = { executed, orderDigest, machineDigest, pastDigest }
    requests.signed = { ...statement, signature: ed25519.sign(linkSecretKey, stateDigest(manifest, statement)) }
    return requests.signed
  }

  #sendState(peer: number, from: number, statement: SignedStatement): void {
    const { logs, epochStartPosition: beforeEpoch } = this.#options.signer.journal
    // Skip the batches before this epoch: they are the same on all nodes, and may have been
    // garbage-collected here.
    const first = Math.max(from, beforeEpoch)
    const ids = logs.from(first, Math.min(first + LIMITS.idsPerState, statement.executed))
    this.#options.send(peer, { type: 'state', ...statement, from: first, ids })
  }

  /**
   * Returns the offer of the newest snapshot if that is recent or current, or the cache is full.
   */
  #reusableOffer(history: StateSyncHistory): MessageOf<'snapshot'> | undefined {
    const newest = [...this.#snapshots.values()].findLast((cached) => cached.history === history)
    const now = this.#now()
    if (!newest) return undefined
    const isCurrent = now - newest.madeAt < FRESH_MS || newest.offer.executed === this.#options.executor.executedBatches
    if (!isCurrent && this.#snapshots.size < MAX_CACHED_SNAPSHOTS) return undefined
    newest.usedAt = now
    return newest.offer
  }

  /** Fixes the state machine's snapshot, and returns the steps that write it to a file. */
  #captureSnapshot(
    requests: HistoryRequests,
    history: StateSyncHistory,
  ): ResponseSteps<AppendOnlyFile | undefined> | undefined {
    const { executor, warn, newFile } = this.#options
    const { machine } = executor
    if (machine.values) {
      if (!this.#fitsLimit(history, machine.values.snapshotBytes)) return undefined
      requests.writer = new KeyedSnapshotWriter(machine.values, newFile())
      return awaitWriter(requests)
    }
    const captured = captureSnapshotOf(machine) ?? (machine.offer ? machine.offer() : machine.snapshot())
    if (!captured) warn('a peer requested a snapshot, but the state machine does not create snapshots')
    return captured && this.#writeSnapshot(history, captured)
  }

  *#writeSnapshot(
    history: StateSyncHistory,
    captured: Uint8Array | Steps<Uint8Array>,
  ): Steps<AppendOnlyFile | undefined> {
    const state = captured instanceof Uint8Array ? captured : yield* captured
    if (!this.#fitsLimit(history, state.length)) return undefined
    const file = this.#options.newFile()
    file.append(state)
    return file
  }

  #fitsLimit(history: StateSyncHistory, machineBytes: number): boolean {
    const bytes = history.file.length + machineBytes
    if (bytes <= LIMITS.snapshotBytes) return true
    this.#options.warn(
      `a peer requested a snapshot, but it would have ${bytes} bytes and the limit is ${LIMITS.snapshotBytes}`,
    )
    return false
  }

  /** Keeps a snapshot for peers to fetch, and returns its offer. */
  #cacheSnapshot(
    statement: SignedStatement,
    history: StateSyncHistory,
    machine: AppendOnlyFile,
  ): MessageOf<'snapshot'> {
    const { manifest } = this.#options
    const offer = {
      type: 'snapshot' as const,
      ...statement,
      pastBytes: history.file.length,
      machineBytes: machine.length,
    }
    const now = this.#now()
    this.#snapshots.set(toHex(stateDigest(manifest, statement)), { offer, history, machine, madeAt: now, usedAt: now })
    return offer
  }

  #sendPart(peer: number, { snapshot, at }: MessageOf<'part-request'>): void {
    const cached = this.#snapshots.get(snapshot)
    if (!cached) return this.#options.send(peer, { type: 'part', snapshot, at, bytes: new Uint8Array() })
    const { offer, history, machine } = cached
    cached.usedAt = this.#now()
    const end = Math.min(at + LIMITS.partBytes, offer.pastBytes + offer.machineBytes)
    if (at >= end) return
    const bytes = new Uint8Array(end - at)
    const historyEnd = Math.min(end, offer.pastBytes)
    if (at < historyEnd) bytes.set(history.file.slice(at, historyEnd))
    if (end > offer.pastBytes)
      bytes.set(machine.slice(Math.max(0, at - offer.pastBytes), end - offer.pastBytes), Math.max(0, historyEnd - at))
    this.#options.send(peer, { type: 'part', snapshot, at, bytes })
  }

  /** Schedules the periodic deletion of snapshots and histories that peers no longer use. */
  #scheduleCleanup(): void {
    this.#cancelCleanup ??= this.#later(() => {
      this.#cancelCleanup = undefined
      const now = this.#now()
      this.#discardSnapshots(({ madeAt, usedAt }) => now - usedAt >= IDLE_MS || now - madeAt >= MAX_AGE_MS)
      if (this.#snapshots.size > 0 || now - this.#lastRequestAt < IDLE_MS) return this.#scheduleCleanup()
      this.#discardAll()
    }, FRESH_MS)
  }
}

function clearRequests(requests: HistoryRequests): void {
  requests.states.clear()
  requests.snapshots.clear()
  dropResponse(requests)
}

function dropResponse(requests: HistoryRequests): void {
  requests.writer?.cancel()
  requests.response = requests.writer = undefined
}

function* awaitWriter(requests: HistoryRequests): ResponseSteps<AppendOnlyFile> {
  for (; ; yield 'wait') {
    const file = requests.writer?.take()
    if (!file) continue
    requests.writer = undefined
    return file
  }
}

function scheduleTimer(work: () => void, ms: number): () => void {
  const timer = setTimeout(work, ms).unref()
  return () => clearTimeout(timer)
}
