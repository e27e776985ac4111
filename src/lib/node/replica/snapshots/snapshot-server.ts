/**
 * Serves state sync (protocol/peers.md): signs statements about this signer's state, and
 * offers snapshots, whose parts `snapshot-cache.ts` sends.
 *
 * The work runs in time slices with pauses, and one statement serves all waiting peers. A statement
 * describes the committed batches, which are durable, so it can be made between any two of them.
 */

import type { Ed25519 } from '../../../base/bls/backend.js'
import { type Id, toHex } from '../../../base/bytes.js'
import { MusigError, unreachable } from '../../../base/errors.js'
import type { Steps } from '../../../base/interruptible-computation.js'
import type { KeyLogs } from '../../../protocol/core/ordering/dependency-key-logs.js'
import type { Signer } from '../../../protocol/core/signer.js'
import { captureSnapshotOf, slicedDigestOf } from '../../../protocol/machines/table.js'
import type { MessageOf, SnapshotRequest } from '../../../protocol/model/message.js'
import { LIMITS } from '../../../protocol/model/protocol-limits.js'
import { type StateStatement, stateDigest } from '../../../protocol/model/signed-statement-digests.js'
import type { TemporaryFile } from '../../../protocol/state-sync/frames.js'
import type { SnapshotHistory } from '../../../protocol/state-sync/snapshot-history.js'
import { SNAPSHOT_REFUSAL } from '../../../protocol/state-sync/snapshot-refusal.js'
import type { CancelTimer } from '../../../system/clock.js'
import type { Executor } from '../../execution/executor.js'
import { HistoryEncoder } from './history-encoder.js'
import { type ServedState, ServedValues } from './served-state.js'
import { IDLE_MS, SnapshotCache, type SnapshotCacheOptions } from './snapshot-cache.js'

export interface SnapshotServerOptions extends SnapshotCacheOptions {
  signer: Pick<Signer, 'journal' | 'hasLostRecords' | 'isVerifyingLog'>
  /** Whether the signer needs a snapshot itself, so that its own state is outdated. */
  isLeftBehind?: () => boolean
  /** Called for a request for a snapshot. Returns whether a renewal is to come first. */
  renewsFirst?: () => boolean
  executor: Executor
  ed25519: Ed25519
  linkSecretKey: Uint8Array
  newFile: () => TemporaryFile
  /** Returns a reader that yields the summaries of all applied batches one by one. */
  follow: () => () => Uint8Array | undefined
}

interface SignedStatement extends StateStatement {
  signature: Uint8Array
}

/** What a signer reports about its state. */
interface StateReport {
  statement: SignedStatement
  epochsDigest: Id
}

/** A response whose state is fixed, and whose digests are still being computed. */
interface PendingResponse {
  /** The key logs that the steps read. The response is void if the signer replaces them. */
  logs: KeyLogs
  steps: Steps<void>
  startedAt: number
  workMs: number
}

/** The length of one time slice of work, and of the pause after it. */
const SLICE_MS = 10
/** The delay before retrying when the signer cannot respond yet. */
const RETRY_MS = 100
/** How long a request for a snapshot waits for an obstacle that usually passes. */
const REFUSE_AFTER_MS = 3_000
/** Each response is followed by a pause of this many times its duration. */
const PAUSE_FACTOR = 9
const PAUSE_AFTER_FAILURE_MS = 60_000
const CLEANUP_MS = 1_000

export class SnapshotServer {
  readonly #cache: SnapshotCache
  /** The peers that wait for a statement, each with the position from which it wants batch ids. */
  readonly #stateRequests = new Map<number, number>()
  /** The peers that wait for a snapshot, each with the time and the epoch of its request. */
  readonly #snapshotRequests = new Map<number, { at: number; epoch: number }>()
  #encoder: HistoryEncoder | undefined
  /** The number of batches that the encoder covered when it last caught up. */
  #encodedBatches = 0
  /** Work that has begun goes on without a request, because a lagging encoder limits pruning. */
  #isResponding = false
  #latestReport: StateReport | undefined
  #response: PendingResponse | undefined
  /** The state that `#response` is going to offer. */
  #captured: ServedState | undefined
  #notBefore = 0
  #failedUntil = 0
  /** When the encoder was last used. It limits pruning, so other requests must not keep it. */
  #encoderUsedAt = 0
  #isStopped = false
  #cancelWork: CancelTimer | undefined
  #cancelCleanup: CancelTimer | undefined

  constructor(private readonly options: SnapshotServerOptions) {
    this.#cache = new SnapshotCache(options, (history) => this.#closeIfUnused(history))
  }

  onRequest(peer: number, request: SnapshotRequest): void {
    if (this.#isStopped) return
    switch (request.type) {
      case 'lasting-state-request':
        if (this.#stateRequests.size < LIMITS.peers) this.#stateRequests.set(peer, request.from)
        return this.#scheduleWork()
      case 'lasting-snapshot-request':
        if (this.#isUnableToServe || this.options.renewsFirst?.()) return this.options.send(peer, SNAPSHOT_REFUSAL)
        this.#snapshotRequests.set(peer, { at: this.#now, epoch: this.#epoch })
        return this.#scheduleWork()
      case 'part-request':
      case 'blocks-request':
        return this.#cache.onRequest(peer, request)
      default:
        return unreachable(request)
    }
  }

  /** Each link has a new number, so the requests of closed ones could take every place. */
  onDisconnected(peer: number): void {
    this.#stateRequests.delete(peer)
    this.#snapshotRequests.delete(peer)
    this.#cache.onDisconnected(peer)
  }

  /**
   * The number of executed batches that may be pruned. Peers need all batches after the oldest
   * snapshot, and the encoder needs the summaries that it has not read.
   */
  get pruningLimit(): number {
    const { oldest } = this.#cache
    return this.#encoder?.epoch === this.#epoch ? Math.min(oldest, this.#encodedBatches) : oldest
  }

  stop(): void {
    this.#isStopped = true
    this.#cancelWork?.()
    this.#cancelCleanup?.()
    this.#dropEncoder()
    this.#cache.stop()
  }

  get #now(): number {
    return this.options.clock.now()
  }

  get #epoch(): number {
    return this.options.signer.journal.manifest.epoch
  }

  get #hasWork(): boolean {
    return this.#isResponding || this.#stateRequests.size + this.#snapshotRequests.size > 0
  }

  get #isUnableToServe(): boolean {
    const { signer, isLeftBehind } = this.options
    if (this.#snapshotRequests.size >= LIMITS.peers || this.#now < this.#failedUntil) return true
    return signer.hasLostRecords || isLeftBehind?.() === true
  }

  /** Refuses the requests for a snapshot that have waited this long, or are of an earlier epoch. */
  #refuse(waitedMs = Number.POSITIVE_INFINITY): void {
    for (const [peer, { at, epoch }] of this.#snapshotRequests) {
      if (this.#now - at < waitedMs && epoch === this.#epoch) continue
      this.#snapshotRequests.delete(peer)
      this.options.send(peer, SNAPSHOT_REFUSAL)
      this.#dropResponse()
    }
  }

  #dropResponse(): void {
    void this.#captured?.close()
    this.#response = this.#captured = undefined
  }

  #dropEncoder(): void {
    const history = this.#encoder?.history
    this.#encoder = this.#latestReport = undefined
    this.#encodedBatches = 0
    this.#isResponding = false
    this.#dropResponse()
    if (history) this.#closeIfUnused(history)
  }

  #closeIfUnused(history: SnapshotHistory): void {
    if (history !== this.#encoder?.history && !this.#cache.uses(history)) history.close()
  }

  #scheduleWork(): void {
    const delayMs = Math.max(0, this.#notBefore - this.#now)
    this.#cancelWork ??= this.options.clock.setTimer(delayMs, () => this.#runWork(), true)
  }

  #scheduleWorkAfter(ms: number): void {
    this.#notBefore = this.#now + ms
    this.#scheduleWork()
  }

  /** Schedules the work for directly after the next commit, or for later if none comes. */
  #scheduleWorkAtCommit(): void {
    const run = (): void => {
      this.#cancelWork?.()
      this.#runWork()
    }
    const cancels = [this.options.executor.queue.onCommit(run), this.options.clock.setTimer(RETRY_MS, run, true)]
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
      this.#stateRequests.clear()
      this.#dropEncoder()
      this.#notBefore = this.#failedUntil = this.#now + PAUSE_AFTER_FAILURE_MS
      this.options.warn(`cannot create a snapshot for peers: ${error instanceof Error ? error.message : String(error)}`)
    }
  }

  #work(): void {
    const { signer, follow, newFile } = this.options
    this.#refuse()
    if (!this.#hasWork) return
    // Do not respond until this signer's log is verified. Also wait while an epoch is ending,
    // because its reconfiguration is reported with the next epoch.
    if (signer.hasLostRecords || signer.isVerifyingLog || signer.journal.closingReconfiguration !== undefined) {
      this.#refuse(REFUSE_AFTER_MS)
      return this.#scheduleWorkAfter(RETRY_MS)
    }
    if (this.#encoder?.epoch !== this.#epoch) this.#dropEncoder()
    if (this.#response?.logs !== signer.journal.logs) this.#dropResponse()
    if (!this.#response && !this.#canFixState()) return
    this.#encoder ??= new HistoryEncoder(signer.journal, follow(), newFile)
    this.#encoderUsedAt = this.#now
    this.#isResponding = true
    this.#scheduleCleanup()
    this.#respond(this.#encoder)
  }

  /** Whether a response may describe the committed state now. If not, schedules another try. */
  #canFixState(): boolean {
    const { signer, executor } = this.options
    const { queue, runtime, machine } = executor
    // A statement names the journal's epoch, so it must not describe a state of an earlier one.
    const isAllowed = executor.executedBatches >= signer.journal.epochStartPosition && runtime.canCapture !== false
    // A halted signer reaches no commit boundary, but a value store holds only committed values.
    const isCapturable = queue.isAtCommitBoundary || (queue.isHalted && machine.values !== undefined)
    if (queue.isHalted && !isCapturable) this.#refuse(0)
    if (!isAllowed) this.#refuse(REFUSE_AFTER_MS)
    if (isAllowed && (isCapturable || this.#snapshotRequests.size === 0)) return this.#hasWork
    this.#scheduleWorkAtCommit()
    return false
  }

  /** Works on the response to all pending requests for one time slice. */
  #respond(encoder: HistoryEncoder): void {
    const { signer, executor } = this.options
    const [{ logs }, startedAt] = [signer.journal, this.#now]
    const isSliceOver = (): boolean => this.#now - startedAt >= SLICE_MS
    if (!this.#response) {
      // Hash the key logs first, because the history contains their heads.
      const isHashed = logs.hash(isSliceOver) && (slicedDigestOf(executor.machine)?.hash(isSliceOver) ?? true)
      if (!isHashed || !encoder.advance(isSliceOver)) return this.#scheduleWorkAfter(SLICE_MS)
      this.#encodedBatches = executor.executedBatches
      this.#response = { logs, steps: this.#responseSteps(encoder), startedAt, workMs: 0 }
    }
    const response = this.#response
    let step = response.steps.next()
    for (const end = this.#now + SLICE_MS; !step.done && this.#now < end; ) step = response.steps.next()
    response.workMs += this.#now - startedAt
    if (!step.done) return this.#scheduleWorkAfter(SLICE_MS)
    this.#response = undefined
    this.#isResponding = false
    this.#notBefore = response.startedAt + (1 + PAUSE_FACTOR) * response.workMs
    if (this.#hasWork) this.#scheduleWork()
  }

  /**
   * Responds to the requests that wait at the first step. That step also fixes the state which the
   * response describes, so the signer may execute batches between the later ones.
   */
  *#responseSteps({ history, epoch }: HistoryEncoder): Steps<void> {
    const { executor, signer, send } = this.options
    const [states, snapshots] = [[...this.#stateRequests], [...this.#snapshotRequests.keys()]]
    let offer = snapshots.length > 0 ? this.#cache.reusableOffer(epoch, executor.executedBatches) : undefined
    const writing = snapshots.length > 0 && !offer ? this.#captureState() : undefined
    if (states.length > 0 || writing) {
      const { statement, epochsDigest } = yield* this.#report(history)
      for (const [peer, from] of states) {
        this.#stateRequests.delete(peer)
        send(peer, { type: 'state-epochs', epochsDigest })
        send(peer, this.#stateMessage(from, statement))
      }
      if (writing) yield* writing
      const state = this.#captured
      this.#captured = undefined
      if (state) {
        offer = { type: 'snapshot', ...statement, pastBytes: history.file.length, machineBytes: state.length }
        this.#cache.add(toHex(stateDigest(signer.journal.manifest, statement)), { offer, epoch, history, state })
      }
    }
    for (const peer of snapshots) send(peer, offer ?? SNAPSHOT_REFUSAL)
    for (const peer of snapshots) this.#snapshotRequests.delete(peer)
  }

  /** Describes this signer's state at the first step. */
  *#report(history: SnapshotHistory): Steps<StateReport> {
    const { signer, executor, ed25519, linkSecretKey } = this.options
    const { logs, manifest, epochs } = signer.journal
    const executed = executor.executedBatches
    if (this.#latestReport?.statement.executed === executed) return this.#latestReport
    const machineDigest = executor.reportedDigest
    if (machineDigest === undefined)
      throw new MusigError('MACHINE_FAILED', 'the state machine does not provide a digest of its state')
    const epochsSteps = history.captureEpochsDigest(epochs.chain)
    const pastDigest = yield* history.digest.capture()
    const epochsDigest = yield* epochsSteps
    const orderDigest = yield* logs.segmentAt(executed).orderDigestAfter(executed)
    const statement = { executed, orderDigest, machineDigest, pastDigest }
    const signature = ed25519.sign(linkSecretKey, stateDigest(manifest, statement))
    this.#latestReport = { statement: { ...statement, signature }, epochsDigest }
    return this.#latestReport
  }

  #stateMessage(from: number, statement: SignedStatement): MessageOf<'state'> {
    const { logs, epochStartPosition } = this.options.signer.journal
    // The batches before this epoch are the same on all nodes, and may be garbage-collected here.
    const first = Math.max(from, epochStartPosition)
    const ids = logs.from(first, Math.min(first + LIMITS.idsPerState, statement.executed))
    return { type: 'state', ...statement, from: first, ids }
  }

  /** Fixes the state of the state machine, and returns the steps after which it is `#captured`. */
  #captureState(): Iterable<undefined> | undefined {
    const { machine } = this.options.executor
    if (machine.values) {
      this.#captured = new ServedValues(machine.values)
      return []
    }
    const whole = captureSnapshotOf(machine) ?? (machine.offer ? machine.offer() : machine.snapshot())
    if (!whole) this.options.warn('a peer requested a snapshot, but the state machine does not create snapshots')
    return whole && this.#writeWholeState(whole)
  }

  *#writeWholeState(whole: Uint8Array | Steps<Uint8Array>): Steps<void> {
    const bytes = whole instanceof Uint8Array ? whole : yield* whole
    if (bytes.length > LIMITS.snapshotBytes)
      return this.options.warn(
        `a peer requested a snapshot, but the state has ${bytes.length} bytes and the limit is ${LIMITS.snapshotBytes}; a keyed state machine has no limit`,
      )
    const file = this.options.newFile()
    file.append(bytes)
    this.#captured = file
  }

  /** Schedules the periodic deletion of the snapshots and the history that peers do not use. */
  #scheduleCleanup(): void {
    const cleanUp = (): void => {
      this.#cancelCleanup = undefined
      this.#cache.expire(this.#epoch)
      const isEmpty = !Number.isFinite(this.#cache.oldest)
      const isIdle = isEmpty && !this.#hasWork && this.#now - this.#encoderUsedAt >= IDLE_MS
      if (isIdle || this.#encoder?.epoch !== this.#epoch) this.#dropEncoder()
      if (this.#encoder || !isEmpty) this.#scheduleCleanup()
    }
    this.#cancelCleanup ??= this.options.clock.setTimer(CLEANUP_MS, cleanUp, true)
  }
}
