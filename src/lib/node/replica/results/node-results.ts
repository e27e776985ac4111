/**
 * Runs the result protocol in a signer or peer (protocol/results.md): connects it to the links, the
 * signing thread and the executor, replaces it in each epoch, and keeps the node's divergence.
 */
import type { Logger } from 'pino'
import type { Bls } from '../../../base/bls/backend.js'
import type { Id } from '../../../base/bytes.js'
import { MusigError } from '../../../base/errors.js'
import type { Event } from '../../../protocol/core/events-and-effects.js'
import type { OrderedBatch } from '../../../protocol/core/ordered-batch.js'
import {
  isResultMessage,
  MAX_SUBJECTS,
  type ResultMessage,
  type Subject,
} from '../../../protocol/model/result-messages.js'
import type { Batch } from '../../../protocol/model/transaction.js'
import { PAGE_LIMITS } from '../../../protocol/results/receipt-pages.js'
import type { ResultCertificate } from '../../../protocol/results/result-certificate.js'
import type {
  Audience,
  CertifyFailure,
  LinkSigning,
  ResultHost,
  ShareKeys,
} from '../../../protocol/results/result-host.js'
import { ResultProtocol } from '../../../protocol/results/result-protocol.js'
import { subjectName } from '../../../protocol/results/subjects.js'
import type { Clock } from '../../../system/clock.js'
import type { Signing } from '../../storage/interfaces.js'
import type { DriverObserver } from '../driver.js'
import { awaitExecution } from './await-execution.js'
import { DivergenceState } from './divergence-state.js'
import type { ExecutedState } from './receipt-facts.js'
import { SubjectLookup } from './subject-lookup.js'
import type { ValuesByHeight } from './values-by-height.js'

/** What the result protocol needs from a signer or peer. */
export interface NodeResultsOptions {
  state: ExecutedState
  /** The node's store folder. */
  folder: string
  clock: Clock
  bls: Bls
  link?: LinkSigning
  /** The signer's index in the current epoch, or −1; its key; and its signing thread, if any. */
  signer?: { self: () => number; secretKey: Uint8Array; signing: Signing | undefined }
  /** Whether the node has verified its log, and as a signer, votes. */
  isLogVerified: () => boolean
  /** Whether a signer of the current epoch is connected. */
  isConnected: (signer: number) => boolean
  /** Sends a message on a link. Links from the number of signers on belong to peers. */
  send: (to: number, message: ResultMessage) => void
  log: Logger
  failed: (error: MusigError) => void
}

interface EarlyRequest {
  /** The name of the subject. */
  name: string
  keys: ShareKeys
  audience: Audience
  outcome: Promise<ResultCertificate | CertifyFailure>
  at: number
}

/** How long a proof waits for the next epoch after a reconfiguration, in milliseconds. */
const NEXT_EPOCH_MS = 2_000
/** A node audits the receipts of about this many transactions a second at most. */
const AUDIT_RATE = 1_000

const UNPROVED: Record<CertifyFailure, string> = {
  'not-retained': 'this node or too many signers no longer have these results',
  'too-few-signers': 'too few signers confirmed these results in time; some may be down',
  busy: 'too many proofs are being requested from this node',
  diverged: 'this node has diverged',
  closed: 'this node is stopping or changing epochs',
}

export class NodeResults implements DriverObserver {
  readonly divergence: DivergenceState
  /** Whether a lookup waits for a batch, whose execution the driver must then not delay. */
  isAwaited = false
  /** How often `certify` has succeeded and failed. */
  readonly counts = { proved: 0, unproved: 0 }
  readonly #subjects: SubjectLookup
  #current: { epoch: number; protocol: ResultProtocol } | undefined
  readonly #epochWaiters = new Set<() => void>()
  /** The time until which this node has used up its rate of audits. */
  #auditedUntil = 0
  /** The kind of proof that clients asked for since the last early request, if any. */
  #expectedKeys: ShareKeys | undefined
  #expectedAudience: Audience = 'unrestricted'
  /** Whether the last proof of a batch that could have been in pages was in pages. */
  #expectsPages = true
  /** The certificate that was requested last before its batch was executed. */
  #early: EarlyRequest | undefined
  #isStopped = false

  /** Throws `STORE_FAILED`. */
  constructor(private readonly options: NodeResultsOptions) {
    const { state, folder, log } = options
    this.#subjects = new SubjectLookup(state)
    this.divergence = new DivergenceState(folder, state, log)
    state.executor.queue.onCommit((executed, _, isReplay) => isReplay || this.#audit(executed))
    state.executor.queue.onProgress(() => {
      this.isAwaited = false
      this.#current?.protocol.onProgress()
    })
  }

  get values(): ValuesByHeight {
    return this.#subjects.values
  }

  /**
   * Whether this node proves a batch in pages to clients that allow them (RESULT-29). The answer
   * is the same for all requests, so that the signers hash the batch only once.
   */
  isPaged(batchId: Id): boolean {
    const batch = this.options.state.journal.get(batchId)?.batch
    return this.options.signer !== undefined && batch !== undefined && batch.txIds.length >= PAGE_LIMITS.rows
  }

  /**
   * Resolves with a certificate for subjects that this node has started to execute, or with the
   * reason why it has none. If pages are too long, the certificate covers the `receipts` of their
   * batch instead (RESULT-29).
   */
  async certify(
    subjects: readonly Subject[],
    preferred: ShareKeys = 'bls',
    audience: Audience = 'unrestricted',
  ): Promise<ResultCertificate | string> {
    let outcome = await this.#certify(subjects, preferred, audience)
    if (outcome === UNPROVED['not-retained'] && subjects.some(({ type }) => type === 'pages')) {
      const singly = subjects.map((one): Subject => (one.type === 'pages' ? { ...one, type: 'receipts' } : one))
      outcome = await this.#certify(singly, preferred, audience)
    }
    this.counts[typeof outcome === 'string' ? 'unproved' : 'proved']++
    return outcome
  }

  async #certify(
    subjects: readonly Subject[],
    preferred: ShareKeys,
    audience: Audience,
  ): Promise<ResultCertificate | string> {
    const { state } = this.options
    if (subjects.length > MAX_SUBJECTS) return `one proof covers at most ${MAX_SUBJECTS} batches`
    const isExecuted = () => subjects.every((subject) => this.#subjects.subtreeOf(subject) !== 'later')
    const countUnfinished = () => subjects.reduce((sum, subject) => sum + this.#subjects.unfinishedIn(subject), 0)
    if (!isExecuted() && !(await awaitExecution(state.executor.queue, isExecuted, countUnfinished)))
      return 'another transaction of the batch is slow or held'
    for (let isRetry = false; ; isRetry = true) {
      if (this.#isStopped || this.divergence.report) return UNPROVED[this.#isStopped ? 'closed' : 'diverged']
      const protocol = this.#protocol
      const outcome = await (this.#takeEarly(subjects, preferred, audience) ??
        this.#request(subjects, preferred, audience))
      if (typeof outcome !== 'string') return outcome
      if (!isRetry && this.options.signer && state.journal.closingReconfiguration) await this.#nextEpoch()
      if (isRetry || protocol === this.#current?.protocol) return UNPROVED[outcome]
    }
  }

  #request(
    subjects: readonly Subject[],
    keys: ShareKeys,
    audience: Audience,
  ): Promise<ResultCertificate | CertifyFailure> {
    return new Promise((done) => this.#protocol.certify(subjects, done, keys, audience))
  }

  /**
   * Asks for the shares of its own batch once that is decided or about to be (RESULT-15), so that the
   * signers execute it at the same time and not one after the other.
   */
  willExecute(batch: Batch): void {
    const { signer, state } = this.options
    const keys = this.#expectedKeys
    if (this.#isStopped || !keys || batch.initiator !== signer?.self() || state.executor.queue.lag > 0) return
    const subject = this.#expectedSubject(batch.id)
    if (this.#early?.name === subjectName(subject)) return
    this.#expectedKeys = undefined
    const audience = this.#expectedAudience
    const outcome = this.#request([subject], keys, audience)
    const early = { name: subjectName(subject), keys, audience, outcome, at: this.options.clock.now() }
    this.#early = early
    // The waiting clients take the outcome in the turn in which the batch is executed.
    const forget = () => {
      if (this.#early === early) this.#early = undefined
    }
    outcome.then(() => this.options.clock.nextTurn()).then(forget, forget)
  }

  /** Returns the subject in which clients will probably want the receipts of a batch. */
  #expectedSubject(batchId: Id): Subject {
    return { type: this.#expectsPages && this.isPaged(batchId) ? 'pages' : 'receipts', batchId }
  }

  #takeEarly(
    [subject, ...others]: readonly Subject[],
    keys: ShareKeys,
    audience: Audience,
  ): Promise<ResultCertificate | CertifyFailure> | undefined {
    if ((subject?.type !== 'receipts' && subject?.type !== 'pages') || others.length > 0) return undefined
    this.#expectedKeys = keys
    this.#expectedAudience = audience
    if (this.isPaged(subject.batchId)) this.#expectsPages = subject.type === 'pages'
    if (audience !== 'unrestricted' && audience !== this.#early?.audience) return undefined
    const early = this.#early
    if (early?.name !== subjectName(subject) || early.keys !== keys) return undefined
    // If the decision took long, the request may be about to reach its deadline.
    const { recoveryTimeoutMs } = this.options.state.journal.manifest.timing
    return this.options.clock.now() - early.at < recoveryTimeoutMs / 2 ? early.outcome : undefined
  }

  recordStep(event: Event): void {
    if (this.#isStopped) return
    this.#guard(() => {
      if (event.type === 'start') this.#enterEpoch()
      if (event.type !== 'message' || !isResultMessage(event.message)) return
      const isPeer = this.options.signer && event.from >= this.options.state.journal.manifest.n
      this.#protocol.receive(isPeer ? String(event.from) : event.from, event.message)
    })
  }

  recordQuietMessage(event: Event): void {
    this.recordStep(event)
  }

  /** Ends all requests. Resolves when a divergence that was found is stored. */
  async stop(): Promise<void> {
    this.#isStopped = true
    this.#current?.protocol.close()
    for (const wake of this.#epochWaiters) wake()
    await this.divergence.flushed()
  }

  get #protocol(): ResultProtocol {
    return this.#enterEpoch()
  }

  /** Returns the protocol of the journal's epoch, and closes that of an earlier one. */
  #enterEpoch(): ResultProtocol {
    const { manifest } = this.options.state.journal
    const previous = this.#current
    if (previous?.epoch === manifest.epoch) return previous.protocol
    const self = this.options.signer?.self() ?? -1
    const protocol = new ResultProtocol({ host: this.#newHost(), manifest, self: self < 0 ? undefined : self })
    this.#current = { epoch: manifest.epoch, protocol }
    this.#early = undefined
    previous?.protocol.close()
    for (const wake of this.#epochWaiters) wake()
    return protocol
  }

  #nextEpoch(): Promise<void> {
    return new Promise((resolve) => {
      const wake = () => {
        cancel()
        this.#epochWaiters.delete(wake)
        resolve()
      }
      const cancel = this.options.clock.setTimer(this.#isStopped ? 0 : NEXT_EPOCH_MS, wake)
      this.#epochWaiters.add(wake)
    })
  }

  /**
   * A signer audits the values of all its own batches. Receipts cost every signer two hashes each,
   * so their rate is limited. A peer audits any batch, but only within that rate.
   */
  #audit({ batch }: OrderedBatch): void {
    const { signer } = this.options
    if (this.#isStopped || this.divergence.report || (signer && batch.initiator !== signer.self())) return
    const now = this.options.clock.now()
    const isWithinRate = this.#auditedUntil <= now + 1000
    if (isWithinRate) {
      this.#auditedUntil = Math.max(now, this.#auditedUntil) + (1000 * batch.txIds.length) / AUDIT_RATE
      const subject = this.#expectedSubject(batch.id)
      const hasPages = subject.type === 'pages' && this.#subjects.subtreeOf(subject) !== 'never'
      this.#protocol.audit([{ type: hasPages ? 'pages' : 'receipts', batchId: batch.id }])
    }
    if (isWithinRate || signer) this.#protocol.audit([{ type: 'values', batchId: batch.id }])
  }

  #newHost(): ResultHost {
    const { bls, link, signer, isLogVerified, isConnected, send } = this.options
    return {
      bls,
      link,
      subtreeOf: (subject) => this.#noteAwaited(this.#subjects.subtreeOf(subject)),
      summaryOf: (subject) => this.#noteAwaited(this.#subjects.summaryOf(subject)),
      newSalts: (count) => this.values.randomAbsentKeys(count),
      isLogVerified: () => !this.divergence.report && isLogVerified(),
      isConnected,
      sign: (digest, done) => {
        if (signer?.signing) signer.signing.sign(digest, (signature) => this.#guard(() => done(signature)))
        else if (signer) done(bls.sign(signer.secretKey, digest))
      },
      verify: (parts, signature, done) => {
        if (signer?.signing) signer.signing.verify(parts, signature, (isValid) => this.#guard(() => done(isValid)))
        else done(bls.verify(parts, signature))
      },
      send: (to, message) => send(Number(to), message),
      now: () => this.options.clock.now(),
      setTimer: (delayMs, ring) => this.options.clock.setTimer(delayMs, () => this.#guard(ring)),
      onDiverged: (divergence) => this.divergence.record(divergence),
    }
  }

  #noteAwaited<T>(found: T): T {
    if (found === 'later') this.isAwaited = true
    return found
  }

  /** A lookup reads from the store, so it may fail. The node then stops as after a failed step. */
  #guard(work: () => void): void {
    try {
      work()
    } catch (cause) {
      this.options.failed(cause instanceof MusigError ? cause : new MusigError('INTERNAL', String(cause), { cause }))
    }
  }
}
