/**
 * Handles incoming certificates (protocol/votes.md, *Certificates and orders*). Each certificate is
 * verified once, and is recorded as soon as this signer has the certified batch and has executed
 * the earlier batches that the certificate refers to. This file also responds to requests for
 * batches. `batch-fetcher.ts` fetches individual batches, and `log-sync.ts` compares whole logs.
 */

import { hasBit } from '../../../base/bitmap.js'
import type { Id } from '../../../base/bytes.js'
import { getOrAdd } from '../../../base/collections.js'
import { invariant } from '../../../base/errors.js'
import { findKeyAhead, type RequiredHeight, validateView } from '../../model/arrival-view.js'
import {
  type Certificate,
  certifiedValue,
  establishedValue,
  isCertificateTooLarge,
  validateCertificate,
} from '../../model/certificate.js'
import { isFence } from '../../model/dependency-keys.js'
import type { MessageOf } from '../../model/message.js'
import { LIMITS } from '../../model/protocol-limits.js'
import { THRESHOLDS } from '../../model/thresholds.js'
import type { ReceivedCertificate } from '../finality-interface.js'
import { HeldMessages } from '../held-messages.js'
import type { KnownBatch } from '../journal/batch-state.js'
import type { CertificateUpcalls, SignerContext } from '../shared-signer-state.js'
import { AwaitedBatches } from '../sync/awaited-batches.js'
import { BatchFetcher, RETRIES_PER_BATCH } from '../sync/batch-fetcher.js'
import { CertificateRelay } from '../sync/certificate-relay.js'
import type { CertificateAttestations } from '../sync/confirm-certificates-with-other-signers.js'
import type { LogSync } from '../sync/log-sync.js'
import { WithheldCertificates } from '../sync/withheld-certificates.js'
import type { BatchAdmission } from '../voting/batch-admission.js'
import type { ChainLimiter } from '../voting/chain-limiter.js'
import { requiredConfirmations } from './other-signers.js'

/** The maximum number of messages about one batch that wait, for each sender. */
const MESSAGES_PER_BATCH = 8

export class Certificates implements CertificateUpcalls {
  /** Fetches batches of which only the id is known, and runs the callbacks that wait for them. */
  readonly missing: BatchFetcher
  readonly awaited: AwaitedBatches
  readonly #withheld: WithheldCertificates
  readonly #relay: CertificateRelay
  readonly #certificateMessages = new WeakMap<Certificate, MessageOf<'certificate'>>()
  /** The callbacks that handle messages once their batch has arrived. */
  readonly #early = new HeldMessages(() => this.ctx.heldMemory, MESSAGES_PER_BATCH)
  /** The callbacks that record certificates once earlier batches have been executed. */
  readonly #unrecorded = new HeldMessages(() => this.ctx.heldMemory, MESSAGES_PER_BATCH)
  /**
   * Callbacks that wait until the log of a dependency key has grown to a required length (height),
   * grouped by the batch that they concern.
   */
  readonly #waitingForHistory = new Map<Id, { on: RequiredHeight; from: number; retry: () => void }[]>()
  /** The steps that wait for the running one to end. See `runInTurn`. */
  readonly #steps = new Map<unknown, () => void>()

  constructor(
    private readonly ctx: SignerContext,
    private readonly admission: BatchAdmission,
    private readonly limiter: ChainLimiter,
    private readonly attestations: CertificateAttestations,
    private readonly logSync: LogSync,
  ) {
    this.missing = new BatchFetcher(
      ctx,
      (batchId) => ctx.journal.hasArrived(batchId) || admission.isInvalid(batchId),
      (batchId) => {
        for (const retry of this.#early.take(batchId)) retry()
      },
      (batchId, signer) =>
        limiter.wouldRefuseAgain(batchId, signer) || admission.gate?.wouldHoldAgain(batchId, signer) === true,
    )
    this.awaited = new AwaitedBatches(ctx, (ids) => this.fetchNeeded(ids, []))
    this.#withheld = new WithheldCertificates(ctx, () => logSync.catchUpFromNext())
    this.#relay = new CertificateRelay(ctx, (id) => ctx.journal.waiting.has(id) || this.awaitsHistory(id))
  }

  /**
   * Whether this signer lacks so many batches that it obtains them by reading other signers' logs.
   */
  get isFarBehind(): boolean {
    // Once this signer has read an honest log, it no longer counts as far behind. Otherwise a
    // Byzantine signer could make it appear far behind by listing batches that do not exist.
    return this.logSync.isFarBehind && !this.hasCaughtUp
  }

  get hasCaughtUp(): boolean {
    return this.logSync.hasScannedLogs(requiredConfirmations(this.ctx))
  }

  /**
   * Returns a batch that a ballot or certificate refers to. If the batch was buffered because
   * earlier batches of the same proposer (root signer) are missing, the batch is admitted now
   * without waiting for them.
   */
  requireBatch(batchId: Id): KnownBatch | undefined {
    this.admission.admitOutOfSequence(batchId)
    return this.ctx.journal.get(batchId)
  }

  /** Fetches batches that a verified certificate or value names, even if their root signer is paused. */
  fetchNeeded(ids: readonly Id[], holders: readonly number[]): void {
    this.limiter.markNeeded(ids)
    this.missing.requestNeeded(ids, holders)
  }

  /**
   * Fetches the predecessors in a value that has no certificate yet, and runs `retry` as each one
   * arrives. With the guard, the Byzantine votes alone can put invented ids into any number of valid
   * values. Needs are never dropped, so beyond a limit these ids count only as mentions (SYNC-25).
   */
  fetchListed(ids: readonly Id[], holders: readonly number[], retry: () => void): void {
    if (this.missing.neededCount + ids.length <= THRESHOLDS.listedBatches) this.fetchNeeded(ids, holders)
    else this.limiter.markListed(ids)
    this.fetchForRound(ids, holders, retry)
  }

  /**
   * Fetches batches for which another batch's round waits, and runs `retry` as each one arrives. With
   * shares, an honest holder is asked within a round trip (DEBT-9). An attacker could otherwise name its
   * batch first and then withhold it for a hop timeout, at the expense of that round's root signer.
   */
  fetchForRound(ids: readonly Id[], holders: readonly number[], retry: () => void): void {
    const { options, timers, now, usualWaitMs, byzantineBound } = this.ctx
    this.missing.afterArrival(ids, holders, retry)
    if (!options.rootShares) return
    const [first, ...others] = [...new Set(holders)].slice(0, byzantineBound + 1)
    if (first !== undefined) this.missing.hurry(ids, first)
    if (others.length === 0) return
    timers.setIfEarlier(`hurry ${ids[0]}`, now + usualWaitMs / 4, () => {
      for (const holder of others) this.missing.hurry(ids, holder)
    })
  }

  /**
   * Fetches a batch from a signer that claims to hold it, and runs `retry` when it arrives.
   * Returns whether the batch is needed, so that it will not be turned away.
   */
  fetchFromHolder(batchId: Id, holder: number, retry?: () => void): boolean {
    this.limiter.addHolder(batchId, holder)
    if (retry) this.holdUntilArrival(holder, { batchId }, retry)
    else this.missing.request([batchId], [holder])
    return this.limiter.isNeeded(batchId)
  }

  /** Records a certificate that this signer assembled and has already verified. */
  decide(certificate: Certificate): void {
    this.#record(this.ctx.self, certificate)
  }

  /** Verifies and records a certificate received from another signer. */
  receive(from: number, certificate: Certificate): void {
    const { journal } = this.ctx
    const { provisional } = this.ctx.finality
    const known = journal.get(certificate.batchId)
    provisional?.considerReplacement(from, certificate)
    // An executed batch gets no new round. Otherwise a Byzantine signer could replay small
    // certificates, and each would bring a large batch back into memory.
    if (known?.committed)
      return this.ctx.upcalls.rounds.onBatchCommitted(
        known.committed.certificate,
        from,
        journal.isExecuted(certificate.batchId),
      )
    const better = known && provisional?.findBetter(known, certificate)
    if (better) return this.ctx.upcalls.rounds.onBatchCommitted(better, from)
    const again = () => this.receive(from, certificate)
    const isVouched = this.attestations.isAttested(from, certificate, again)
    const mayPostpone = () => !provisional?.isUrgent(certificate, known?.batch.keys ?? [])
    if (isVouched === undefined && mayPostpone()) return this.#boundAttestationWait(from)
    if (!isVouched) {
      // Save the cost of verifying the certificate now. This signer is catching up from other
      // signers' logs, and will accept the certificate once enough of those signers confirm that
      // they executed the batch with it.
      if (this.isFarBehind && mayPostpone()) return this.attestations.defer(from, certificate, again)
      if (!this.#isValid(from, certificate)) return
      if (provisional?.mayHaveMissedBallots) return this.#recordLate(from, certificate)
    }
    this.#record(from, certificate, isVouched)
  }

  /**
   * The signer whose log has caused a wait for attestations can also prolong it. The batch then
   * becomes overdue in the log of the certificate's sender, and is verified without them (SYNC-27).
   */
  #boundAttestationWait(sender: number): void {
    this.logSync.catchUpFrom(sender)
  }

  /** Records a certificate that may be old, once its batch has arrived. */
  #recordLate(from: number, certificate: Certificate): void {
    const { batchId } = certificate
    if (this.ctx.journal.prunedBatchOf(batchId)) return
    const known = this.requireBatch(batchId)
    if (!known) return this.#awaitBatch(from, certificate, () => this.#recordLate(from, certificate))
    if (!known.committed) this.ctx.finality.provisional?.onLate(certificate)
    this.#record(from, certificate)
  }

  #isValid(from: number, certificate: Certificate): boolean {
    const problem = validateCertificate(this.ctx.crypto, this.ctx.manifest, certificate)
    if (problem !== undefined)
      this.ctx.suspect(from, 'invalid-certificate', `a certificate with ${problem}`, certificate.batchId)
    return problem === undefined
  }

  /**
   * Records a valid certificate once this signer has the certified batch and has executed the
   * earlier batches that the certificate refers to. `isVouched` means that enough other signers
   * have executed the batch with this certificate.
   */
  #record(from: number, certificate: Certificate, isVouched = false): void {
    const { journal, manifest, finality } = this.ctx
    const { batchId } = certificate
    if (journal.prunedBatchOf(batchId)) return
    const overShare = this.admission.gate?.get(batchId)
    if (overShare) this.admission.recordArrival(overShare)
    const known = this.requireBatch(batchId)
    const again = () => this.#record(from, certificate, isVouched)
    if (!known)
      return this.#awaitBatch(from, certificate, isVouched ? again : () => this.#recordLate(from, certificate))
    // Check every certificate, final or not, for signs of state loss. If the certificate contains a
    // signature by this signer that is missing from this signer's records, the records are
    // incomplete.
    this.ctx.events.onCertificateSeen(certificate)
    const received = { certificate, from, isVouched, retry: again }
    if (finality.provisional?.admit(known, received) === false || known.committed) return
    if (!isVouched && isCertificateTooLarge(certificate))
      return this.ctx.suspect(
        from,
        'invalid-certificate',
        `a certificate of more than ${LIMITS.messageBytes} bytes`,
        batchId,
      )
    const value = (isVouched ? establishedValue : certifiedValue)(manifest, certificate, known.batch.keys, journal.logs)
    if (value === 'undecided') {
      if (!isVouched && journal.epochs.isRenewed)
        this.attestations.askAbout(from, certificate, () => this.#record(from, certificate, true))
      return this.ctx.suspect(from, 'invalid-certificate', 'a fast certificate that is not decisive', batchId)
    }
    if (!('behindOn' in value)) return finality.onCertified(known, received, value)
    finality.provisional?.onUnevaluable(received, value.behindOn)
    this.awaitHistory(received, value.behindOn)
  }

  /** Whether something about a batch, such as a certificate, waits for earlier batches. */
  awaitsHistory(batchId: Id): boolean {
    return this.#waitingForHistory.has(batchId)
  }

  /** Sends the certificate that this signer holds for a batch, if any. */
  sendCertificate(to: number, known: KnownBatch): void {
    const held = known.committed ?? known.provisional
    if (!held || to === this.ctx.self) return
    this.ctx.send(to, this.messageWith(held.certificate))
    this.ctx.finality.provisional?.onSent(to, known)
  }

  /** Every late signer gets the same message object, so that it is encoded only once. */
  messageWith(certificate: Certificate): MessageOf<'certificate'> {
    const message = this.#certificateMessages.get(certificate) ?? { type: 'certificate', certificate }
    this.#certificateMessages.set(certificate, message)
    return message
  }

  /**
   * Runs a step that may commit a batch, but never inside another one. Each commit can allow the
   * next, and nested calls would overflow the stack at a signer that is thousands of batches behind.
   */
  runInTurn(name: unknown, step: () => void): void {
    const isRunning = this.#steps.size > 0
    this.#steps.set(name, step)
    if (isRunning) return
    for (const [next, run] of this.#steps) {
      run()
      this.#steps.delete(next)
    }
  }

  /** Records a final certificate, and executes what it allows. Only `Finality` calls this. */
  commit(known: KnownBatch, certificate: Certificate, from: number, isVouched = false): void {
    const { journal } = this.ctx
    invariant(certificate.batchId === known.batch.id, 'a batch is committed with its own certificate')
    invariant(!journal.isDecided(known.batch.id), 'a commit never overwrites a decision')
    if (!isVouched) this.#suspectPaddedVotes(known, certificate)
    const wasInRecovery = known.promised > 0
    this.ctx.persistAndExecute({ type: 'certificate', certificate })
    this.#relay.onCommitted(this.messageWith(certificate), from, wasInRecovery)
    this.ctx.events.onBatchCommitted(known.batch, certificate, from, isVouched)
    const value = journal.get(certificate.batchId)?.committed?.value
    if (!value || journal.isExecuted(certificate.batchId)) return
    this.#awaitPredecessors(value.predecessors, [from])
    this.#withheld.onWaiting(certificate.batchId)
    this.#relay.onWaiting(certificate.batchId)
    if (findKeyAhead(value.base, journal.logs) !== undefined) this.logSync.catchUpFrom(from)
  }

  /**
   * The certificate stays valid, because an honest signer may have such a certificate in its store, and
   * would then answer only with that certificate (SHARE-8).
   */
  #suspectPaddedVotes({ batch: { id, keys } }: KnownBatch, certificate: Certificate): void {
    if (certificate.type !== 'fast') return
    for (const { view, signers } of certificate.votes.entries) {
      // Only a vote with more keys than its batch is validated again, which spares ordinary votes.
      if (
        view.heights.size <= keys.length ||
        validateView({ heights: view.heights, pending: [] }, id, keys) === undefined
      )
        continue
      for (const signer of this.ctx.manifest.signers.keys())
        if (hasBit(signers, signer))
          this.ctx.suspect(signer, 'invalid-vote', 'a vote padded with keys that its batch does not have', id)
    }
  }

  #awaitPredecessors(ids: readonly Id[], holders: readonly number[]): void {
    this.fetchNeeded(ids, holders)
    this.awaited.watch()
    for (const batchId of ids) this.ctx.upcalls.ballots.onBlocking(batchId, true)
  }

  /** After a restart, requests the missing predecessors of committed batches again. */
  resumeFetching(): void {
    const { journal } = this.ctx
    this.limiter.start()
    for (const batchId of journal.waiting.keys())
      this.#awaitPredecessors(journal.get(batchId)?.committed?.value.predecessors ?? [], [])
  }

  /**
   * Holds a message whose batch has not arrived, and requests the batch from the message's sender.
   */
  holdUntilArrival(from: number, message: { readonly batchId: Id }, retry: () => void): void {
    const { batchId } = message
    this.missing.request([batchId], [from])
    if (this.missing.isFetching(batchId)) this.#early.holdIfSmall(from, batchId, message, retry)
  }

  #awaitBatch(from: number, certificate: Certificate, retry: () => void): void {
    const { batchId } = certificate
    // A fetch that only begins now asks this sender anyway.
    if (this.#relay.shouldAskHolder(batchId, from) && this.missing.isFetching(batchId))
      this.ctx.sendImmediately(from, { type: 'fetch', ids: [batchId] })
    this.fetchNeeded([batchId], [from])
    this.holdUntilArrival(from, certificate, retry)
  }

  /** Handles a certificate again once a log has reached this height. */
  awaitHistory({ from, certificate, retry }: ReceivedCertificate, on: RequiredHeight): void {
    const { batchId } = certificate
    this.afterExecution(batchId, on, from, this.#unrecorded.holdRetry(from, batchId, certificate, retry))
  }

  /**
   * Runs `retry` once the log of the dependency key `on.key` has `on.height` entries, or once the
   * given batch has been executed. To catch up, this signer requests the log of signer `from`.
   */
  afterExecution(batchId: Id, on: RequiredHeight, from: number, retry: () => void): void {
    const retries = getOrAdd(this.#waitingForHistory, batchId, () => [])
    const ofSender = retries.filter((one) => one.from === from)
    if (ofSender[0] && ofSender.length >= RETRIES_PER_BATCH) retries.splice(retries.indexOf(ofSender[0]), 1)
    retries.push({ on, from, retry })
    this.#relay.onWaiting(batchId)
    this.logSync.catchUpFrom(from)
  }

  onFetch(from: number, { ids }: MessageOf<'fetch'>): void {
    if (ids.length === 0) return this.#relay.onRequest(from)
    let bytes = 0
    for (const batchId of this.withFirstFence(ids)) {
      const known = this.ctx.journal.get(batchId)
      const batch = known?.batch ?? this.admission.outOfSequenceBatch(batchId)
      // A fence that is not admitted yet could use up the exemption of the first one (PROPOSE-15).
      // With shares, no unadmitted batch is supplied at all. This signer's copy could make the
      // batch needed at the requester, which would then admit it whatever its share (SHARE-5).
      if (!batch || (!known && (isFence(batch.keys) || this.admission.gate))) continue
      // The requester will ask again for the batches that do not fit into this response.
      bytes += batch.bytes.length
      if (bytes > LIMITS.messageBytes) return
      this.ctx.send(from, { type: 'have', batch, certificate: known?.committed?.certificate ?? null })
      if (known?.closing) this.ctx.send(from, { type: 'closed', closing: known.closing })
    }
  }

  /** Puts this signer's first fence ahead of its other undecided ones (PROPOSE-15). */
  withFirstFence(ids: readonly Id[]): Iterable<Id> {
    const { fences, undecided } = this.ctx.journal
    const isNeeded = fences.some((fenceId) => undecided.has(fenceId) && ids.includes(fenceId))
    // A repeated id would multiply a padded certificate, which the limit of a response does not count.
    return new Set(isNeeded ? [...fences.slice(0, 1), ...ids] : ids)
  }

  onFetchSequence(from: number, { initiator, from: first, to }: MessageOf<'fetch-sequence'>): void {
    const ids = []
    for (let sequence = first; sequence < Math.min(to, first + LIMITS.undecidedPerInitiator); sequence++) {
      ids.push(this.ctx.journal.bySequence(initiator, sequence))
    }
    const held = ids.filter((batchId) => batchId !== undefined)
    if (held.length > 0) this.onFetch(from, { type: 'fetch', ids: held })
  }

  onHave(from: number, { batch, certificate }: MessageOf<'have'>): void {
    const { provisional, announcements } = this.ctx.finality
    if (!this.ctx.journal.hasArrived(batch.id)) this.limiter.addHolder(batch.id, from)
    // A node outside the signer set can learn a batch's outcome only from the batch's certificate.
    // Such a node therefore ignores a response without a certificate, and keeps requesting the
    // batch.
    if (certificate?.batchId !== batch.id) {
      if (this.ctx.isInSignerSet) this.admission.admit(batch, from, from !== batch.initiator)
      if (announcements?.awaitsBatch(batch.id)) this.admission.admitOutOfSequence(batch.id)
      return
    }
    if (this.ctx.journal.isDecided(batch.id)) return provisional?.considerReplacement(from, certificate)
    const again = () => this.onHave(from, { type: 'have', batch, certificate })
    const isVouched = this.attestations.isAttested(from, certificate, again, batch)
    const mayWait = () => !provisional?.isUrgent(certificate, batch.keys) && !this.logSync.isOverdue(batch.id)
    if (isVouched === undefined && mayWait()) return this.#boundAttestationWait(from)
    if (!isVouched && !this.#isValid(from, certificate)) return
    if (!this.admission.admitCommitted(batch, from)) return
    if (!isVouched) provisional?.onLate(certificate)
    this.#record(from, certificate, isVouched)
  }

  /**
   * Runs the callbacks whose required batches have now been executed. Callbacks that still have to
   * wait are not run, because a signer that is far behind may have thousands of them.
   */
  onBatchesExecuted(): void {
    const { journal } = this.ctx
    const isReached = ({ on }: { on: RequiredHeight }) => journal.logs.heightOf(on.key) >= on.height
    const ready = [...this.#waitingForHistory].filter(
      ([batchId, waiting]) => journal.isExecuted(batchId) || waiting.some(isReached),
    )
    for (const [batchId] of ready) this.#waitingForHistory.delete(batchId)
    for (const [, waiting] of ready) for (const { retry } of waiting) this.runInTurn(retry, retry)
    this.ctx.finality.provisional?.evaluateAgain()
  }
}
