/**
 * The protocol logic of a peer, which is a learner in Paxos terms (protocol/peers.md). A peer
 * follows several signers and signs nothing. It verifies every certificate, maintains the key logs,
 * and executes batches in the resulting order. Optionally it delivers a batch only after enough
 * signers report the same log (`log-confirmation.ts`). A signer that sends invalid data is
 * ignored for a while.
 */
import type { Id } from '../../base/bytes.js'
import { getOrAdd } from '../../base/collections.js'
import { unreachable } from '../../base/errors.js'
import type { Effect, Event, ExecutedBatch, Steppable } from '../core/events-and-effects.js'
import { memoryOf } from '../core/held-messages.js'
import type { RestorableSummary } from '../core/journal/execution-history-entries.js'
import type { Journal } from '../core/journal/journal.js'
import { decodeSnapshot } from '../core/journal/snapshot.js'
import { NodeContext, type NodeContextOptions } from '../core/node-context.js'
import { AwaitedBatches } from '../core/sync/awaited-batches.js'
import { BatchFetcher } from '../core/sync/batch-fetcher.js'
import { ClosingCertificates } from '../core/sync/exchange-epoch-closing-certificates.js'
import { LogSync } from '../core/sync/log-sync.js'
import { ReadBarrier } from '../core/sync/read-barrier.js'
import type { RequiredHeight } from '../model/arrival-view.js'
import { type Certificate, certificateId, certifiedValue, validateCertificate } from '../model/certificate.js'
import type { History } from '../model/dependency-key-log-interface.js'
import { isVersion1Reconfiguration } from '../model/dependency-keys.js'
import { isSameSet } from '../model/epoch-closing-certificate.js'
import type { Manifest } from '../model/manifest.js'
import type { Message, MessageOf } from '../model/message.js'
import { LIMITS } from '../model/protocol-limits.js'
import { type Batch, isSignedBatch } from '../model/transaction.js'
import { byzantineBoundOf } from '../model/witnesses.js'
import type { DurableRecord } from '../model/write-ahead-log-records.js'
import { type ConfirmationEvents, Confirmations } from './log-confirmation.js'

export interface LearnerOptions extends NodeContextOptions {
  /**
   * How many signers must report the same log before the peer delivers a batch. With 0, a
   * certificate is enough, and the peer tolerates f_a Byzantine signers (the asynchronous bound). A
   * value above f_s (the synchronous bound) makes the peer as safe as a signer with the synchrony
   * guard.
   */
  confirm?: number
  /** Whether a confirmed batch also waits for the earlier batches of the local log that share no key with it. */
  deliversInOrder?: boolean
  /** Returns the manifest of the signers that the peer follows. It may be of a later epoch (EPOCH-36). */
  sources?: (() => Manifest) | undefined
}

interface CertifiedBatch {
  from: number
  batch: Batch
  certificate: Certificate
}

/**
 * The maximum number of certified batches that wait for missing history. Further batches are
 * dropped and requested again later.
 */
const MAX_HELD = 4096

/** How long the peer ignores a signer that sent invalid data, in milliseconds. */
const DISTRUST_MS = 60_000

/** The longest first turn of a rebuild's source, and what each discarded batch adds (PEER-10). */
const TURN_MS = 60_000
const TURN_MS_PER_BATCH = 10

export class Learner implements Steppable {
  readonly #ctx: NodeContext
  readonly #confirm: number
  readonly #deliversInOrder: boolean
  readonly #sources: LearnerOptions['sources']
  readonly #confirmations: Confirmations
  #logSync: LogSync
  #missingBatches: BatchFetcher
  readonly #awaited: AwaitedBatches
  readonly #readBarrier: ReadBarrier
  readonly #closings: ClosingCertificates
  /**
   * Batches with a verified certificate that refers to log entries which the peer does not have
   * yet, each with the key whose log is behind.
   */
  readonly #held = new Map<Id, CertifiedBatch & { behindOn: RequiredHeight; bytes: number }>()
  /** Ids of the held batches, indexed by the key whose log they wait for. */
  readonly #heldOn = new Map<string, Set<Id>>()
  #heldBytes = 0
  /** Keys whose logs have grown in this step. */
  readonly #grown = new Set<string>()
  /**
   * Signers with a live connection, and signers that are temporarily ignored for sending invalid
   * data.
   */
  readonly #linked = new Set<number>()
  readonly #distrusted = new Set<number>()
  /** For each connected signer, the number of batches that it reports as executed. */
  readonly #reportedCounts = new Map<number, number>()
  /** While the peer rebuilds a contradicted log, the only signer whose certificates it accepts. */
  #resyncSource: number | undefined
  #resyncAttempts = 0
  /** For each signer that has been the source of a rebuild, the number of its latest attempt. */
  readonly #resyncTurns = new Map<number, number>()
  /** Batches that were ordered, but not delivered, before a restart. */
  readonly #restored = new Map<Id, ExecutedBatch>()
  /** Whether a batch was delivered since the peer started to rebuild its log. */
  #hasDeliveredSinceResync = false
  /**
   * Whether this instance has stopped because the epoch ended. A new instance handles the next
   * epoch.
   */
  #isFinished = false

  constructor({ confirm = 0, deliversInOrder = false, sources, ...options }: LearnerOptions) {
    const ctx = new NodeContext(options)
    this.#ctx = ctx
    this.#confirm = confirm
    this.#deliversInOrder = deliversInOrder
    this.#sources = sources
    const events: ConfirmationEvents = {
      signers: () => [...this.#linked].filter((signer) => !this.#distrusted.has(signer)),
      byzantineBound: () => (sources ? byzantineBoundOf(sources()) : ctx.byzantineBound),
      confirmed: (executed) => this.#deliver(executed),
      contradicted: (signers) => this.#resynchronize(signers),
    }
    this.#confirmations = new Confirmations(ctx, confirm, events, deliversInOrder)
    this.#logSync = this.#newLogSync()
    this.#missingBatches = this.#newMissingBatches()
    this.#awaited = new AwaitedBatches(ctx, (ids) => this.#missingBatches.requestNeeded(ids, []))
    this.#closings = new ClosingCertificates(ctx)
    this.#readBarrier = new ReadBarrier(ctx, {
      isExecuted: (batchId) =>
        confirm > 0 ? this.#confirmations.isDelivered(batchId) : this.journal.isExecuted(batchId),
      heightOf: (key) =>
        confirm > 0 ? this.#confirmations.heightOf(key) : this.journal.logs.acrossRestarts.heightOf(key),
      isVotingSigner: () => false,
      onBehind: (signer) => this.#logSync.catchUpFrom(signer),
      fetchBatches: (ids, candidates) => this.#missingBatches.request(ids, candidates),
    })
  }

  /** Returns the learner of the next epoch. Call this after the journal has entered that epoch. */
  successor(): Learner {
    const { manifest, crypto, journal, rules } = this.#ctx
    const settings = { confirm: this.#confirm, deliversInOrder: this.#deliversInOrder, sources: this.#sources }
    const next = new Learner({ manifest, crypto, journal, rules, ...settings })
    next.#confirmations.takeOver(this.#confirmations)
    next.#resyncAttempts = this.#resyncAttempts
    next.#hasDeliveredSinceResync = this.#hasDeliveredSinceResync
    return next
  }

  /** The peer's journal of batches, certificates and key logs. Callers must not modify it. */
  get journal(): Journal {
    return this.#ctx.journal
  }

  /** The signers with a live connection. */
  get linked(): ReadonlySet<number> {
    return this.#linked
  }

  /** Signers that sent invalid data and are temporarily ignored. */
  get distrusted(): ReadonlySet<number> {
    return this.#distrusted
  }

  /** For each connected, trusted signer, the number of batches that it reports as executed. */
  get reportedCounts(): ReadonlyMap<number, number> {
    return this.#reportedCounts
  }

  /**
   * The highest number of executed batches that at least one honest signer has reached. If too few
   * signers are connected to be sure of that, it is the highest reported number. Undefined until
   * enough signers have reported.
   */
  get furthest(): number | undefined {
    const { byzantineBound: witnessBound } = this.#ctx
    const trusted = [...this.#linked].filter((signer) => !this.#distrusted.has(signer)).length
    const counts = [...this.#reportedCounts.values()].sort((a, b) => b - a)
    if (counts.length === 0 || counts.length < Math.min(witnessBound + 1, trusted)) return undefined
    return trusted > witnessBound ? counts[witnessBound] : counts[0]
  }

  /**
   * A batch that the peer needs but that the signers have pruned, if any. See `Signer.beyondReach`.
   */
  get beyondReach(): Id | undefined {
    // During a rebuild, only its source is asked, which may be Byzantine.
    return this.#resyncSource === undefined ? this.#logSync.unobtainableBatch : undefined
  }

  get wakeAt(): number | undefined {
    return this.#isFinished ? undefined : this.#ctx.timers.next
  }

  /**
   * Restores the snapshot from which the peer started. Call it before replaying any record. Throws
   * `BAD_ENCODING` for a malformed snapshot.
   */
  restoreSnapshot(history: Iterable<RestorableSummary>, snapshot: Uint8Array): void {
    const { journal, manifest } = this.#ctx
    journal.restore(history, decodeSnapshot(manifest.clusterId, snapshot))
  }

  /**
   * Replays the records written before a restart, oldest first, in one or more calls before
   * `start`. Returns the batches that had been delivered, in order, so that the state machine can
   * execute them again.
   */
  restore(records: Iterable<DurableRecord>): ExecutedBatch[] {
    const delivered: ExecutedBatch[] = []
    const derived = this.#restored
    for (const record of records) {
      if (record.type === 'forget') {
        this.#confirmations.beforeRebuild(derived.values())
        this.#ctx.journal = this.#ctx.journal.copyPrunedHistory()
        derived.clear()
        this.#resyncAttempts++
        this.#hasDeliveredSinceResync = false
      }
      for (const executed of this.#ctx.journal.apply(record)) derived.set(executed.batch.id, executed)
      if (record.type !== 'confirm') continue
      const executed = derived.get(record.batchId)
      derived.delete(record.batchId)
      if (!executed) continue
      this.#confirmations.markDelivered(executed)
      this.#hasDeliveredSinceResync = true
      delivered.push(executed)
    }
    if (this.#confirm > 0) return delivered
    delivered.push(...derived.values())
    derived.clear()
    return delivered
  }

  step(event: Event): Effect[] {
    if (this.#isFinished) return []
    const { manifest } = this.#ctx
    this.#ctx.now = Math.max(this.#ctx.now, event.now)
    this.#ctx.timers.run(this.#ctx.now)
    switch (event.type) {
      case 'start':
        this.#start()
        break
      case 'message':
        if (this.#linked.has(event.from) && !this.#distrusted.has(event.from)) this.#receive(event.from, event.message)
        break
      case 'connected':
        this.#linked.add(event.signer)
        this.#follow(event.signer)
        break
      case 'level':
        this.#readBarrier.wait(event)
        break
      case 'disconnected':
        this.#linked.delete(event.signer)
        this.#confirmations.onDisconnected(event.signer)
        this.#leave(event.signer)
        break
      case 'submit':
      case 'ignore':
      case 'non-voting':
      case 'withdraw':
      case 'signed':
      case 'verified':
      case 'sent':
      case 'group':
      case 'tick':
        // A peer ignores these events: only signers accept transactions, share a process, and sign or verify votes.
        break
      default:
        return unreachable(event)
    }
    this.#commitHeld()
    this.#onOrdered(this.#closings.record())
    const ends = this.#ctx.journal.closingReconfiguration !== undefined
    if (ends) this.#ctx.effect({ type: 'persist', record: { type: 'epoch' } })
    // The manifest also changes when the log is rolled back to before a reconfiguration.
    this.#isFinished = ends || this.#ctx.manifest !== manifest
    if (this.#isFinished) this.#ctx.effect({ type: 'next-epoch', transactions: [] })
    return this.#ctx.takeEffects()
  }

  #start(): void {
    const { journal } = this.#ctx
    this.#fetchPredecessors(journal.waiting.keys(), [])
    for (const executed of this.#restored.values()) this.#confirmations.onBatchOrdered(executed)
    this.#restored.clear()
    this.#confirmations.deliverConfirmed()
    this.#logSync.start()
    this.#fetchForReconfiguration()
    this.#resumeRebuild()
  }

  /**
   * A rebuild from an earlier epoch outlasts this instance. Without a single source, a Byzantine
   * signer could always be the first to supply the replaced certificate again (PEER-10).
   */
  #resumeRebuild(): void {
    if (this.#confirm === 0 || this.#resyncAttempts === 0 || this.#hasDeliveredSinceResync) return
    this.#resyncSource = (this.#resyncAttempts - 1) % (this.#sources?.() ?? this.#ctx.manifest).n
    this.#watchResyncSource(this.#ctx.now + this.#turnMs(this.#confirmations.discarded))
  }

  /**
   * A version 1 reconfiguration can need a batch that it leaves unexecuted, so that no log lists it.
   * A held certificate ends the fetch, although one false vote can make it wait for ever (PEER-6).
   */
  #fetchForReconfiguration(): void {
    const { journal, connected, timers, now, manifest } = this.#ctx
    timers.set('reconfiguration', now + manifest.timing.syncIntervalMs, () => this.#fetchForReconfiguration())
    for (const [batchId, awaited] of journal.waiting) {
      if (!('batchId' in awaited) || !isVersion1Reconfiguration(journal.get(batchId)?.batch.keys ?? [])) continue
      if (journal.isDecided(awaited.batchId) || this.#missingBatches.isFetching(awaited.batchId)) continue
      for (const signer of connected) this.#ctx.send(signer, { type: 'fetch', ids: [awaited.batchId] })
    }
  }

  #receive(from: number, message: Message): void {
    switch (message.type) {
      case 'have':
        return this.#onHave(from, message)
      case 'closed':
        return this.#onClosed(from, message)
      case 'page':
        this.#reportedCounts.set(from, message.executed)
        return this.#ctx.connected.has(from) ? this.#logSync.onPage(from, message) : undefined
      case 'heads':
        return this.#onHeads(from, message)
      case 'news':
        return this.#readBarrier.onResponse(from, message)
      default:
        return undefined
    }
  }

  #onHave(from: number, { batch, certificate }: MessageOf<'have'>): void {
    const { journal, connected, manifest, rules } = this.#ctx
    // Without a certificate, the sender has not seen the batch decided yet.
    if (!certificate || !connected.has(from)) return
    if (certificate.batchId !== batch.id)
      return this.#distrust(from, 'a batch with the certificate of another batch', batch.id)
    if (journal.isDecided(batch.id)) return
    // A signer also pushes each new batch of its own epoch. That must not interrupt the scan.
    if (batch.epoch !== manifest.epoch)
      return this.#logSync.hasRequested(batch.id) ? this.#logSync.abandonScan(from) : undefined
    // A different certificate for a held batch is worth checking: it may not need the missing
    // history.
    const held = this.#held.get(batch.id)
    if (held && certificateId(manifest, held.certificate) === certificateId(manifest, certificate)) return
    const problem = rules.learnerVerifies ? this.#validate(batch, certificate) : undefined
    if (problem !== undefined) return this.#distrust(from, problem, batch.id)
    this.#commit({ from, batch, certificate })
  }

  /**
   * Returns why a batch or certificate from a signer is invalid, or undefined if both are valid.
   */
  #validate(batch: Batch, certificate: Certificate): string | undefined {
    const { crypto, manifest } = this.#ctx
    // The batch id, and therefore the certificate, does not cover the root signer's signature.
    const linkKey = manifest.signers[batch.initiator]?.linkKey
    if (!linkKey || !isSignedBatch(crypto.ed25519, linkKey, batch)) return 'a batch that its root signer has not signed'
    const problem = validateCertificate(crypto, manifest, certificate)
    return problem === undefined ? undefined : `a certificate with ${problem}`
  }

  #onClosed(from: number, { closing }: MessageOf<'closed'>): void {
    const { journal } = this.#ctx
    const problem = this.#closings.receive(closing)
    if (problem !== undefined) return this.#distrust(from, `a closing certificate with ${problem}`, closing.batchId)
    const { held } = this.#closings
    if (held?.epoch !== journal.manifest.epoch) return
    this.#missingBatches.requestNeeded([held.batchId], [from])
    // A peer that has more batches than the epoch ends with has used a certificate that was
    // replaced.
    const isContradicted = journal.logs.count >= held.executed && !isSameSet(held, journal.executedSet)
    if (isContradicted && this.#confirm > 0) this.#resynchronize([...this.#linked])
  }

  #onHeads(from: number, message: MessageOf<'heads'>): void {
    if (this.#confirm === 0) return
    this.#confirmations.onHeads(from, message)
    // New batches on other keys can be confirmed before the source has supplied the contested one.
    if (this.#resyncSource === undefined || !this.#logSync.hasScannedLogs(1)) return
    if (this.#hasDeliveredSinceResync && this.#confirmations.waiting === 0) this.#trustAllAgain()
  }

  /**
   * Records a verified certificate, or holds it if the log entries that it refers to are missing.
   */
  #commit(certified: CertifiedBatch): void {
    const { journal, manifest } = this.#ctx
    const { from, batch, certificate } = certified
    if (journal.isDecided(batch.id)) return
    const value = certifiedValue(manifest, certificate, batch.keys, journal.logs)
    const isDecisive =
      value !== 'undecided' ||
      certifiedValue(manifest, certificate, batch.keys, uncollected(journal.logs)) !== 'undecided'
    if (!isDecisive) return this.#distrust(from, 'a fast certificate that is not decisive', batch.id)
    if (value !== 'undecided' && 'behindOn' in value) return this.#hold({ ...certified, behindOn: value.behindOn })
    this.#release(batch.id)
    if (!journal.get(batch.id)) this.#ctx.persist({ type: 'batch', batch })
    const executed = this.#ctx.persistAndExecute({ type: 'certificate', certificate })
    this.#missingBatches.onBatchArrived(batch.id)
    this.#logSync.onBatchCommitted(batch.id)
    this.#fetchPredecessors([batch.id], [from])
    if (!journal.isExecuted(batch.id))
      for (const [key, height] of journal.get(batch.id)?.committed?.value.base ?? [])
        if (journal.logs.heightOf(key) < height) this.#logSync.catchUpFrom(from)
    this.#onOrdered(executed)
  }

  #hold(certified: CertifiedBatch & { behindOn: RequiredHeight; bytes?: number }): void {
    const { batch, certificate } = certified
    this.#release(batch.id)
    this.#missingBatches.onBatchArrived(batch.id)
    // A Byzantine signer can add its own padded vote to the honest votes on any batch.
    const bytes = certified.bytes ?? memoryOf([batch.bytes, batch.keys, certificate])
    if (this.#held.size >= MAX_HELD || this.#heldBytes + bytes > LIMITS.heldBytes) return
    batch.rest()
    this.#heldBytes += bytes
    this.#held.set(batch.id, { ...certified, bytes })
    getOrAdd(this.#heldOn, certified.behindOn.key, () => new Set()).add(batch.id)
    this.#awaitHistory(certified)
  }

  #awaitHistory({ from, batch }: CertifiedBatch): void {
    this.#logSync.onBatchArrived(batch.id)
    this.#logSync.catchUpFrom(from)
  }

  #release(batchId: Id): void {
    const certified = this.#held.get(batchId)
    if (!certified) return
    this.#heldBytes -= certified.bytes
    this.#held.delete(batchId)
    const ids = this.#heldOn.get(certified.behindOn.key)
    ids?.delete(batchId)
    if (ids?.size === 0) this.#heldOn.delete(certified.behindOn.key)
  }

  #onOrdered(executed: readonly ExecutedBatch[]): void {
    if (executed.length === 0) return
    for (const batch of executed) {
      if (this.#confirm > 0) this.#confirmations.onBatchOrdered(batch)
      else this.#ctx.effect({ type: 'execute', executed: batch })
    }
    if (this.#confirm === 0) this.#readBarrier.onBatchesExecuted(executed.map(({ batch }) => batch.id))
    if (this.#confirm > 0) this.#confirmations.deliverConfirmed()
    for (const { batch } of executed) for (const key of batch.keys) this.#grown.add(key)
  }

  /**
   * Retries the held batches on keys whose logs have grown. It loops over keys instead of
   * recursing, because each key may release thousands of batches.
   */
  #commitHeld(): void {
    for (const key of this.#grown) {
      this.#grown.delete(key)
      // A log that grows during this loop is visited again.
      const height = this.journal.logs.heightOf(key)
      for (const batchId of [...(this.#heldOn.get(key) ?? [])]) {
        const certified = this.#held.get(batchId)
        if (!certified) continue
        // Reading or storing every certificate again after each batch would stall the catch-up.
        if (height < certified.behindOn.height) this.#awaitHistory(certified)
        else this.#commit(certified)
      }
    }
  }

  #fetchPredecessors(batchIds: Iterable<Id>, candidates: readonly number[]): void {
    const { journal } = this.#ctx
    for (const batchId of batchIds) {
      if (!journal.isExecuted(batchId))
        this.#missingBatches.requestNeeded(journal.get(batchId)?.committed?.value.predecessors ?? [], candidates)
    }
    this.#awaited.watch()
  }

  #deliver(executed: ExecutedBatch): void {
    this.#ctx.persist({ type: 'confirm', batchId: executed.batch.id })
    this.#ctx.effect({ type: 'execute', executed })
    this.#readBarrier.onBatchesExecuted([executed.batch.id])
    this.#hasDeliveredSinceResync = true
  }

  /** Suspects a signer that sent invalid data, and ignores it for `DISTRUST_MS`. */
  #distrust(signer: number, reason: string, batchId: Id): void {
    this.#ctx.suspect(signer, 'invalid-certificate', reason, batchId)
    this.#distrusted.add(signer)
    this.#leave(signer)
    this.#ctx.timers.set(`distrust ${signer}`, this.#ctx.now + DISTRUST_MS, () => {
      this.#distrusted.delete(signer)
      if (this.#linked.has(signer)) this.#follow(signer)
    })
  }

  #follow(signer: number): void {
    if (this.#distrusted.has(signer)) return
    if (this.#resyncSource === undefined || this.#resyncSource === signer) {
      if (!this.#ctx.connected.has(signer)) this.#ctx.onConnected(signer)
      this.#missingBatches.onConnected(signer)
      this.#readBarrier.onConnected(signer)
    }
    this.#logSync.compareWith(signer)
  }

  #leave(signer: number): void {
    this.#reportedCounts.delete(signer)
    this.#ctx.onDisconnected(signer)
    this.#logSync.onDisconnected(signer)
    if (this.#resyncSource === signer) this.#trustAllAgain()
    this.#logSync.compareWithNext()
  }

  /**
   * Rebuilds the local log. More signers than can be Byzantine report a different log, so the local
   * one was derived from a certificate that did not become final. The peer resynchronizes from the
   * one whose turn was longest ago. At least one is honest, but Byzantine signers influence the list.
   */
  #resynchronize(signers: readonly number[]): void {
    const turnOf = (signer: number) => this.#resyncTurns.get(signer) ?? 0
    this.#resyncSource = [...signers].sort((a, b) => turnOf(a) - turnOf(b) || a - b)[0]
    if (this.#resyncSource !== undefined) this.#resyncTurns.set(this.#resyncSource, ++this.#resyncAttempts)
    const { logs, pruned } = this.#ctx.journal
    const turnMs = this.#turnMs(logs.count - pruned)
    this.#hasDeliveredSinceResync = false
    this.#confirmations.beforeRebuild()
    // Replace the journal before the record is written. Applying the record to the old journal
    // would read back all derived state only to discard it.
    this.#ctx.journal = this.#ctx.journal.copyPrunedHistory()
    this.#ctx.persist({ type: 'forget', stands: 0 })
    this.#held.clear()
    this.#heldOn.clear()
    this.#heldBytes = 0
    this.#confirmations.reset()
    this.#missingBatches.stop()
    this.#missingBatches = this.#newMissingBatches()
    this.#logSync.stop()
    this.#logSync = this.#newLogSync()
    this.#logSync.start()
    this.#ctx.connected.clear()
    if (this.#resyncSource !== undefined) this.#follow(this.#resyncSource)
    this.#watchResyncSource(this.#ctx.now + turnMs)
  }

  /** Turns grow, because an honest source may need longer than the first one. */
  #turnMs(discarded: number): number {
    return this.#resyncAttempts * (TURN_MS + discarded * TURN_MS_PER_BATCH)
  }

  /** Returns to following all signers if the source supplies no batch in time, or its turn ends. */
  #watchResyncSource(endsAt: number): void {
    const { timers, now, manifest, journal } = this.#ctx
    const executed = journal.logs.count
    timers.set('guide', now + manifest.timing.recoveryTimeoutMs, () => {
      if (this.#resyncSource === undefined) return
      if (this.#ctx.journal.logs.count > executed && this.#ctx.now < endsAt) return this.#watchResyncSource(endsAt)
      this.#trustAllAgain()
    })
  }

  #trustAllAgain(): void {
    this.#resyncSource = undefined
    this.#ctx.timers.clear('guide')
    for (const signer of this.#linked) this.#follow(signer)
  }

  #newLogSync(): LogSync {
    return new LogSync(this.#ctx, -1, { stalled: () => this.#logSync.compareWithNext() })
  }

  #newMissingBatches(): BatchFetcher {
    return new BatchFetcher(this.#ctx, (batchId) => this.#ctx.journal.isDecided(batchId) || this.#held.has(batchId))
  }
}

/** The logs as releases up to 0.3.0 read them, whose stored certificates reach a peer by catch-up (CERT-8). */
function uncollected(logs: History): History {
  return {
    heightOf: (key) => logs.heightOf(key),
    batchAt: (key, height) => logs.batchAt(key, height),
    isBelow: (batchId, heights) => logs.isBelow(batchId, heights),
    isBeforeEpoch: (heights, keys) => logs.isBeforeEpoch(heights, keys),
  }
}
