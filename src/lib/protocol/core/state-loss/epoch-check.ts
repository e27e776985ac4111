/**
 * Finds the last epoch in which a signer can have signed before it lost its records
 * (protocol/loss.md, *Returning in the next epoch*). The signer asks the others which batches they
 * hold. If enough of them hold no reconfiguration, no quorum has ended the current epoch, so the
 * signer has signed nothing in a later one.
 */

import type { Id } from '../../../base/bytes.js'
import { isReconfiguration } from '../../model/dependency-keys.js'
import type { MessageOf } from '../../model/message.js'
import type { Batch } from '../../model/transaction.js'
import { witnessesNeeded } from '../../model/witnesses.js'
import { ConnectionMap } from '../connections.js'
import type { Certificates } from '../finality/handle-incoming-certificates.js'
import type { SignerContext } from '../shared-signer-state.js'
import type { LogSync } from '../sync/log-sync.js'
import { MAX_LISTED_BATCHES, POLL_INTERVAL_MS, RETRY_HOPS, type StateRecoveryProgress } from './state-recovery.js'

/** A position beyond every log, so that a response lists only the ids of unexecuted batches. */
export const END_OF_LOG = 2 ** 48

/** One signer's response to RECALL, as far as it has arrived. */
interface Response {
  /** The request that it answers, or the first one. A response to a later one may replace it. */
  readonly requestNumber: number
  retryAt: number
  readonly unexecuted: Id[]
  /**
   * Set once all parts have arrived. `unchecked` has the listed batches, except the ordinary ones
   * that a signer has supplied since.
   */
  whole?: { executed: number; hasRecords: boolean; unchecked: Set<Id> }
}

export class EpochCheck {
  /** A signer that reconnects is asked again, which also tells it of the loss (RESTART-15). */
  readonly #responses: ConnectionMap<Response>
  #requestCount = 0

  /** The callback is invoked once the signer has recorded that it signs from the next epoch on. */
  constructor(
    private readonly ctx: SignerContext,
    private readonly certificates: Certificates,
    private readonly logSync: LogSync,
    private readonly onRecovered: () => void,
  ) {
    this.#responses = new ConnectionMap(ctx.connections, 'latest')
  }

  get isRunning(): boolean {
    return this.ctx.isRecoveringState && !this.ctx.journal.acceptsForkRisk
  }

  get state(): StateRecoveryProgress {
    return { stage: 'epoch-check', awaits: this.#others().filter((signer) => !this.#confirms(signer)), lacks: 0 }
  }

  /** A response to a request of an earlier run may still arrive, and must not count (LOSS-2). */
  get #lastRequestNumber(): number {
    return this.ctx.runId + this.#requestCount
  }

  begin(): void {
    const { timers, now, isInSignerSet } = this.ctx
    if (!this.isRunning || !isInSignerSet) return
    timers.set('epoch check', now + POLL_INTERVAL_MS, () => (this.#poll() ? this.#finish() : this.begin()))
  }

  onRecalled(from: number, { question, needs, batches, hasRecords, said }: MessageOf<'recalled'>): void {
    let response = this.#responses.get(from)
    if (!response || question > this.#lastRequestNumber || batches > MAX_LISTED_BATCHES) return
    if (question > response.requestNumber && !response.whole?.hasRecords) {
      response = { requestNumber: question, retryAt: response.retryAt, unexecuted: [] }
      this.#responses.set(from, response)
    }
    if (response.requestNumber !== question || response.whole) return
    response.unexecuted.push(...said.map(({ batchId }) => batchId))
    if (response.unexecuted.length < batches) return
    response.whole = { executed: needs, hasRecords, unchecked: new Set(response.unexecuted) }
    this.#fetch(from, response)
  }

  /** Notes a supplied batch, because this signer may have to turn it away (PROPOSE-14). */
  onBatchSeen({ id, keys }: Batch): void {
    if (!isReconfiguration(keys)) for (const { whole } of this.#responses.values()) whole?.unchecked.delete(id)
  }

  /** Repeats the requests that are due, and returns whether enough signers confirm the epoch. */
  #poll(): boolean {
    const { manifest, journal, connected, isVerifyingLog } = this.ctx
    if (isVerifyingLog || journal.closingReconfiguration !== undefined) return false
    for (const signer of connected) this.#retryIfDue(signer)
    // These signers and any quorum have an honest signer in common (LOSS-30). If this epoch is an
    // old one that tolerated no fault, its own bound would let one Byzantine signer confirm it.
    const witnesses = witnessesNeeded(manifest, journal.epochs.manifests, true)
    const needed = Math.min(manifest.crashBound + witnesses, manifest.quorum)
    const confirming = this.#others().filter((signer) => this.#confirms(signer))
    return confirming.length >= needed && this.logSync.unobtainableBatch === undefined
  }

  #retryIfDue(signer: number): void {
    const { now, manifest } = this.ctx
    const response = this.#responses.get(signer)
    if (response && now < response.retryAt) return
    const retryAt = now + RETRY_HOPS * manifest.timing.hopTimeoutMs
    if (response) response.retryAt = retryAt
    if (response?.whole?.hasRecords) return this.#fetch(signer, response)
    this.#requestCount++
    const requestNumber = this.#lastRequestNumber
    if (!response) this.#responses.set(signer, { requestNumber, retryAt, unexecuted: [] })
    const { epoch } = manifest
    this.ctx.send(signer, { type: 'recall', epoch, question: requestNumber, from: END_OF_LOG, about: [] })
  }

  #fetch(signer: number, { unexecuted, whole }: Response): void {
    const missing = unexecuted.filter((batchId) => !this.ctx.journal.hasArrived(batchId))
    if (missing.length > 0) this.certificates.missing.request(missing, [signer])
    if (whole && this.logSync.cursorOf(signer) < whole.executed) this.logSync.catchUpFrom(signer)
  }

  /**
   * Whether a signer with intact records held no reconfiguration of this epoch when it responded.
   * If it had executed one, it would have more batches than this signer can execute without that
   * reconfiguration.
   */
  #confirms(signer: number): boolean {
    const { journal } = this.ctx
    const response = this.#responses.get(signer)
    if (!response?.whole?.hasRecords) return false
    if (Math.min(journal.logs.count, this.logSync.cursorOf(signer)) < response.whole.executed) return false
    return [...response.whole.unchecked].every((batchId) => {
      const keys = journal.summaryOf(batchId)?.keys
      return keys !== undefined && !isReconfiguration(keys)
    })
  }

  #others(): number[] {
    return [...this.ctx.manifest.signers.keys()].filter((signer) => signer !== this.ctx.self)
  }

  #finish(): void {
    this.ctx.persist({ type: 'recovered' })
    this.onRecovered()
  }
}
