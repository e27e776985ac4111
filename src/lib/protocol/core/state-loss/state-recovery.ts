/**
 * Recovers from a loss of records within the epoch, if the operator has accepted the risk of that
 * (protocol/loss.md). Otherwise `epoch-check.ts` runs instead. The recovering signer asks every
 * other signer for copies of the statements that it signed before the loss. It signs nothing until
 * all other signers have responded and it has received every batch that they know of. This file
 * sends the requests and decides when the responses suffice. `record-rebuilder.ts` rebuilds the
 * records from the responses.
 */

import { fromHex, type Id } from '../../../base/bytes.js'
import { getOrAdd } from '../../../base/collections.js'
import { digestOf } from '../../../base/hash.js'
import type { MessageOf } from '../../model/message.js'
import { LIMITS } from '../../model/protocol-limits.js'
import type { NonExecutingRecord } from '../../model/write-ahead-log-records.js'
import { ConnectionMap } from '../connections.js'
import type { Certificates } from '../finality/handle-incoming-certificates.js'
import type { SignerContext } from '../shared-signer-state.js'
import type { LogSync } from '../sync/log-sync.js'
import type { BatchAdmission } from '../voting/batch-admission.js'
import { RecordRebuilder } from './record-rebuilder.js'

/** What a signer is still waiting for while it recovers from state loss. */
export interface StateRecoveryProgress {
  /**
   * The stage of the recovery:
   * - `epoch-check`: the signer catches up, and enough others must confirm the current epoch.
   * - `next-epoch`: the signer waits for the others to end the epoch.
   * - `statements`: the operator has accepted the risk of a fork, and every other signer must
   *   return this signer's earlier statements.
   */
  stage: 'epoch-check' | 'next-epoch' | 'statements'
  /** The signers whose response is still incomplete. Empty if only batches are missing. */
  awaits: number[]
  /** The number of additional signers with intact records that recovery requires. */
  lacks: number
}

/** The progress of one signer's response to RECALL. */
interface ResponseState {
  /**
   * The request that the response answers, or the first one until then; when it was last repeated;
   * and the batches that it asks about.
   */
  requestNumber: number
  requestedAt: number
  about: readonly Id[]
  /**
   * The batches that the messages of this response have covered so far. `count` is the number of
   * batches that the complete response will cover.
   */
  readonly batches: Set<Id>
  count: number
  /**
   * This signer must hold the first `needs` batches of the responder's log before it may sign
   * again.
   */
  needs: number
  hasRecords: boolean
}

/** The interval at which the signer checks whether the responses suffice, in milliseconds. */
export const POLL_INTERVAL_MS = 100
/**
 * Three durations, as multiples of `hopTimeoutMs`:
 * - the delay before the first request, which lets messages in flight arrive;
 * - the delay before a request is repeated;
 * - the longest wait for a batch that a response lists.
 */
const SETTLE_HOPS = 2
export const RETRY_HOPS = 4
const MAX_WAIT_HOPS = 32
/** A response that lists more batches is discarded, and requested again. */
export const MAX_LISTED_BATCHES = 65_536
/**
 * The size, in bytes, of the pseudo-random offset that a signer may add to its batch sequence
 * number after losing its records, to avoid reusing a number. Sequence numbers are large enough for
 * thousands of such jumps.
 */
const SKIP_BYTES = 5

export class StateRecovery {
  /** A signer that reconnects is asked again, which also tells it of the loss (RESTART-15). */
  readonly #responses: ConnectionMap<ResponseState>
  /** For each signer, the batches for which its statements have reached the rebuilder. */
  readonly #answered = new Map<number, Set<Id>>()
  #rebuilder: RecordRebuilder
  #requestCount = 0
  #lacking = 0
  #beganAt = 0
  /**
   * The batches about which this signer may have signed statements before the loss: its unexecuted
   * batches and those listed in a response. The set is fixed once all listed batches have arrived.
   * A batch that arrives later is treated as new.
   */
  #preLossBatches: Set<Id> | undefined

  /** The callback is invoked when recovery is complete and this signer may sign again. */
  constructor(
    private readonly ctx: SignerContext,
    private readonly certificates: Certificates,
    private readonly logSync: LogSync,
    private readonly admission: BatchAdmission,
    private readonly onStateRecovered: () => void,
  ) {
    this.#responses = new ConnectionMap(ctx.connections, 'latest')
    this.#rebuilder = new RecordRebuilder(ctx)
  }

  get isRunning(): boolean {
    return this.ctx.isRecoveringState && this.ctx.journal.acceptsForkRisk
  }

  /** A response to a request of an earlier run may still arrive, and must not count (LOSS-2). */
  get #lastRequestNumber(): number {
    return this.ctx.runId + this.#requestCount
  }

  begin(): void {
    if (!this.isRunning || !this.ctx.isInSignerSet) return
    this.#beganAt = this.ctx.now
    this.#schedulePoll()
  }

  /**
   * Tells a signer that verifies its log not to wait for this node (RESTART-15). A node that is
   * between epochs, or verifies its own log, sends no other RECALL and may need that signer.
   */
  announceLoss(signer: number): void {
    const { isRecoveringState, manifest } = this.ctx
    if (isRecoveringState)
      this.ctx.send(signer, { type: 'recall', epoch: manifest.epoch, question: 0, from: 0, about: [] })
  }

  /** What the recovery is still waiting for. */
  get state(): StateRecoveryProgress {
    return { stage: 'statements', awaits: this.#awaited(), lacks: this.#lacking }
  }

  /** Returns the signers whose response is still incomplete. */
  #awaited(): number[] {
    const { manifest, self } = this.ctx
    return manifest.signers.flatMap((_, signer) => (signer === self || this.#hasResponded(signer) ? [] : [signer]))
  }

  #hasResponded(signer: number): boolean {
    const response = this.#responses.get(signer)
    return response !== undefined && response.batches.size >= response.count
  }

  #schedulePoll(): void {
    const { timers, now } = this.ctx
    timers.set('recall', now + POLL_INTERVAL_MS, () => {
      const { lossRecalled } = this.ctx.rules
      const records = !lossRecalled || this.#pollResponses() ? this.#rebuildRecords() : undefined
      if (records) return this.#finish(records)
      this.#schedulePoll()
    })
  }

  #pollResponses(): boolean {
    const { journal, manifest, isVerifyingLog, now, rules } = this.ctx
    if (
      isVerifyingLog ||
      journal.closingReconfiguration !== undefined ||
      now < this.#beganAt + SETTLE_HOPS * manifest.timing.hopTimeoutMs
    )
      return false
    const awaited = this.#awaited()
    for (const signer of awaited) this.#sendRequest(signer)
    // If the other signers have pruned batches that this signer lacks, this signer must download a
    // snapshot (state sync) before recovery can continue. The RECALL requests are sent even in that
    // case, because they tell the other signers about the loss. A restarted signer that did not
    // know of the loss would keep waiting for this signer to confirm its log, and would serve no
    // snapshot meanwhile.
    if (awaited.length > 0 || this.logSync.unobtainableBatch !== undefined) return false
    // Require n − quorum + 1 signers with intact records. A set of that size intersects every
    // quorum, so at least one of these signers knows of each earlier decision.
    this.#lacking = Math.max(
      0,
      manifest.n - manifest.quorum + 1 - this.#responses.values().filter(({ hasRecords }) => hasRecords).length,
    )
    if (this.#lacking > 0 && rules.decisionsKnown) {
      this.#restartLater()
      return false
    }
    if ([...this.#responses].some(([signer, response]) => !this.#holdsReportedBatches(signer, response))) return false
    this.#preLossBatches ??= new Set([
      ...journal.unexecutedBatches().map(({ batch }) => batch.id),
      ...this.#responses.values().flatMap(({ batches }) => [...batches]),
    ])
    const old = [...this.#preLossBatches].filter(
      (batchId) => journal.hasArrived(batchId) && !journal.prunedBatchOf(batchId),
    )
    const unrequested = this.#responses.keys().flatMap((signer) => {
      const about = old.filter((batchId) => !this.#answered.get(signer)?.has(batchId))
      return about.length > 0 ? [{ signer, about }] : []
    })
    for (const { signer, about } of unrequested) this.#sendRequest(signer, about)
    return unrequested.length === 0
  }

  /**
   * Sends a RECALL request for the statements that this signer signed about the batches in `about`.
   * If `about` is omitted, repeats the last request.
   */
  #sendRequest(signer: number, about?: readonly Id[]): void {
    const { now, manifest, connected } = this.ctx
    const response = this.#responses.get(signer)
    const isRepeated = response !== undefined && !this.#hasResponded(signer)
    const isWaiting = isRepeated && now < response.requestedAt + RETRY_HOPS * manifest.timing.hopTimeoutMs
    if (!connected.has(signer) || isWaiting) return
    this.#requestCount++
    const requestNumber = this.#lastRequestNumber
    const requestedIds = (about ?? response?.about ?? []).slice(0, LIMITS.idsPerPage)
    if (isRepeated) response.requestedAt = now
    else
      this.#responses.set(signer, {
        requestNumber,
        requestedAt: now,
        about: requestedIds,
        batches: new Set(),
        count: Number.POSITIVE_INFINITY,
        needs: 0,
        hasRecords: false,
      })
    const endorsed = this.#rebuilder.lackingOrders.slice(0, LIMITS.idsPerPage)
    this.ctx.send(signer, {
      type: 'recall',
      epoch: manifest.epoch,
      question: requestNumber,
      from: this.logSync.cursorOf(signer),
      about: [...requestedIds],
      ...(endorsed.length > 0 && { endorsed }),
    })
  }

  onRecalled(
    from: number,
    { question: requestNumber, needs, batches, hasRecords, said: statements }: MessageOf<'recalled'>,
  ): void {
    const response = this.#responses.get(from)
    if (!response || requestNumber < response.requestNumber || requestNumber > this.#lastRequestNumber) return
    if (!this.isRunning || batches > MAX_LISTED_BATCHES || this.#hasResponded(from)) return
    // The parts of different responses must not add up to one.
    if (requestNumber > response.requestNumber) response.batches.clear()
    const listed = statements.map(({ batchId }) => batchId)
    this.certificates.missing.request(listed, [from])
    for (const one of statements) {
      if (response.batches.has(one.batchId)) continue
      response.batches.add(one.batchId)
      this.#addStatements(from, one)
    }
    Object.assign(response, { requestNumber, count: batches, needs, hasRecords })
    if (!this.#hasResponded(from)) return
    // The response is complete. If it does not mention a requested batch, record that the responder
    // holds none of this signer's statements about that batch.
    for (const batchId of response.about) getOrAdd(this.#answered, from, () => new Set()).add(batchId)
  }

  /**
   * Keeps what is valid in a signer's statements about a batch, once the batch has arrived. If they
   * are dropped before that, the signer is asked about the batch again (LOSS-10).
   */
  #addStatements(from: number, statements: MessageOf<'recalled'>['said'][number]): void {
    if (!this.isRunning) return
    const known = this.ctx.journal.get(statements.batchId)
    if (!known) return this.certificates.holdUntilArrival(from, statements, () => this.#addStatements(from, statements))
    this.#rebuilder.addResponse(known, statements)
    getOrAdd(this.#answered, from, () => new Set()).add(statements.batchId)
  }

  /**
   * Whether all batches that a signer reported have arrived. A batch that does not arrive in time
   * is assumed not to exist.
   */
  #holdsReportedBatches(signer: number, { batches, requestedAt, needs }: ResponseState): boolean {
    const { journal, now, manifest } = this.ctx
    if (this.logSync.cursorOf(signer) < needs) {
      // The responder left some executed batches out of its response because this signer is too far
      // behind. Catch up on the responder's log first, then ask again.
      this.logSync.catchUpFrom(signer)
      return false
    }
    const isLate = now > requestedAt + MAX_WAIT_HOPS * manifest.timing.hopTimeoutMs
    return isLate || [...batches].every((batchId) => journal.hasArrived(batchId) || this.admission.isInvalid(batchId))
  }

  /**
   * Rebuilds the records of this signer's earlier statements. Returns undefined if a record for an
   * unexecuted batch cannot be rebuilt.
   */
  #rebuildRecords(): NonExecutingRecord[] | undefined {
    const { journal, rules } = this.ctx
    if (!rules.saidAgain) return []
    const rebuilder = this.#rebuilder
    const records = journal.unexecutedBatches().map((known) => rebuilder.recordsOf(known))
    // Other signers may also need this signer's statements about executed batches. Those records
    // are rebuilt where possible, but do not block recovery.
    const executed = [...(this.#preLossBatches ?? [])].flatMap((batchId) =>
      journal.isExecuted(batchId) ? (journal.get(batchId) ?? []) : [],
    )
    if (records.every((ofBatch) => ofBatch !== undefined))
      return [...records, ...executed.map((known) => rebuilder.recordsOf(known) ?? [])].flat()
    // Retry later. By then the others may have decided the batch, or no longer hold the statement
    // that could not be rebuilt.
    this.#restartLater()
    return undefined
  }

  /** Discards the responses, which were insufficient, and asks all signers again after a delay. */
  #restartLater(): void {
    const { now, manifest } = this.ctx
    this.#beganAt = now + MAX_WAIT_HOPS * manifest.timing.hopTimeoutMs
    this.#discardResponses()
    this.#rebuilder.restart()
  }

  #discardResponses(): void {
    this.#responses.clear()
    this.#answered.clear()
    this.#preLossBatches = undefined
  }

  #finish(records: readonly NonExecutingRecord[]): void {
    const { journal, manifest, self } = this.ctx
    for (const record of records) this.ctx.persist(record)
    // Advance this signer's batch sequence number by the maximum number of batches in flight.
    // Before the loss, this signer may have used those sequence numbers for batches that no other
    // signer has received.
    const next = journal.nextSequence(self) + manifest.window + this.#extraSequenceSkip()
    this.ctx.persist({ type: 'return', initiator: self, next })
    this.#discardResponses()
    this.#rebuilder = new RecordRebuilder(this.ctx)
    this.onStateRecovered()
  }

  /**
   * Returns how many extra batch sequence numbers to skip. Skipping is needed if the other signers
   * have pruned this signer's earlier batches, because the last number that it used is then
   * unknown. The count is pseudo-random and drawn from a very wide range, so the next sequence
   * number is almost certainly unused, even after repeated losses. The count is derived from this
   * signer's secret key, so Byzantine signers cannot influence it.
   */
  #extraSequenceSkip(): number {
    const { journal, rules, options } = this.ctx
    if (journal.stateSyncedCount <= journal.epochStartPosition || !rules.numbersSkipped) return 0
    const drawn = digestOf(options.linkSecretKey, fromHex(journal.logs.executedDigest))
    return drawn.subarray(0, SKIP_BYTES).reduce((number, byte) => 256 * number + byte, 1)
  }
}
