/**
 * Verifies the local log after a restart (protocol/guard.md). While a signer was offline, the
 * others may have decided a different value for a batch that only this signer had finalized. With
 * the synchrony guard on, a restarted signer therefore signs nothing and reports nothing as final
 * until its log is confirmed.
 *
 * The log is confirmed if enough other signers have executed the same batches. A signer that lacks
 * some of these batches also counts, provided that their certificates still meet the conditions for
 * finality. Equal orders can come from different values, so the latest certificates are compared
 * too. `log-verdict.ts` judges the batches that other signers lack.
 */

import { type Id, toHex } from '../../../base/bytes.js'
import { getOrAdd } from '../../../base/collections.js'
import { MusigError } from '../../../base/errors.js'
import type { Steps } from '../../../base/interruptible-computation.js'
import { isReconfiguration } from '../../model/dependency-keys.js'
import { ExecutedWatermark } from '../../model/executed-batches-watermark.js'
import type { MessageOf } from '../../model/message.js'
import { LIMITS } from '../../model/protocol-limits.js'
import { THRESHOLDS } from '../../model/thresholds.js'
import { ConnectionMap, ConnectionSet } from '../connections.js'
import { evictedSigner, otherSignerCount, requiredConfirmations } from '../finality/other-signers.js'
import type { Rollback } from '../finality-interface.js'
import { canVouchForHandover } from '../journal/handover.js'
import type { PagedHeights } from '../ordering/read-key-logs-across-epochs.js'
import type { SignerContext } from '../shared-signer-state.js'
import { CertificateComparison } from './certificate-comparison.js'
import type { GuardParts } from './guard-parts.js'
import { inquireAboutCommitted } from './inquiries.js'
import { LogSummaries } from './log-summaries.js'
import { LogVerdict } from './log-verdict.js'
import { ResponseWait } from './response-wait.js'
import { countValidBatches } from './rollback-point.js'
import { ComputationQueue } from './time-sliced-task-queue.js'

/**
 * How much longer a signer may take to send the digest of its logs, per dependency key. This allows
 * for a busy signer, because the comparison key by key would make it much busier.
 */
const DIGEST_MS_PER_KEY = 0.2
/** The digest of this many keys needs no more time than any other response. */
const KEYS_WITHOUT_EXTRA_TIME = 10_000
/** An unanswered latency probe is repeated at doubling intervals, so an earlier run leaves only a few. */
const MAX_LATE_PROBES = 8

/** The progress of the log comparison with one other signer. */
interface ComparisonState {
  /**
   * The dependency keys whose logs are compared with the other signer's logs by their latest
   * hashes, one page of keys at a time. Absent while all logs are compared by a single digest.
   * `next` is the index of the first key of the next page.
   */
  keys?: PagedHeights
  next: number
  /** The number of empty HEADS messages that were taken for answers to latency probes. */
  ignoredResponses: number
  /** The batches that this signer has executed and the other signer has not. */
  missing: Set<Id>
  /** Present once the other signer has reported its log hashes for all requested keys. */
  certificates?: CertificateComparison
  /** The wait that began when the other signer was first asked about the batches that it lacks. */
  inquiry?: ResponseWait
  /** The latest complete result, which stands while the comparison is repeated. */
  result?: ComparisonResult
}

interface ComparisonResult {
  missing: ReadonlySet<Id>
  /** The wait for the other signer's response about the missing batches. */
  inquiry: ResponseWait
  isPartial: boolean
}

export class LogVerification {
  /** The length (height) of each dependency key's local log when verification started. */
  #heights: PagedHeights = pagedHeightsOf([])
  readonly #comparisons: ConnectionMap<ComparisonState>
  /** The send time of each outstanding request, by signer. Unsolicited responses are ignored. */
  readonly #requestTimes: ConnectionMap<number>
  /**
   * The signers whose logs conflict with the local log, each with a description of the conflict and
   * the local batches at which the logs diverge.
   */
  readonly #divergentSigners: ConnectionMap<{ where: string; from: Set<Id | undefined> }>
  /**
   * The signers that report having lost their records. They are left out of the comparison: a batch
   * that they lack is no sign that the local log is wrong, and they may be unable to catch up until
   * the local log is verified.
   */
  readonly #signersWithLostState: ConnectionSet
  /**
   * The signers that have not yet responded to a request for the digest of their logs, each with
   * the number of batches that this signer had executed when it sent the request.
   */
  readonly #pendingDigestRequests: ConnectionMap<number>
  readonly #summaries: LogSummaries
  readonly #verdict: LogVerdict
  readonly #digests: ComputationQueue
  #beganAt = 0
  #executedAtStart = 0
  /** How many results have arrived, including those that were replaced or have lapsed since. */
  #resultsSoFar = 0
  /** When each signer was last sent a digest of the local logs, which is expensive to compute. */
  readonly #digestSentAt = new Map<number, number>()

  constructor(
    private readonly ctx: SignerContext,
    private readonly parts: GuardParts,
    private readonly onLogVerified: () => void,
    private readonly rollBack: (rollback: Rollback) => void,
  ) {
    this.#comparisons = new ConnectionMap(ctx.connections, 'open')
    this.#requestTimes = new ConnectionMap(ctx.connections, 'open')
    this.#divergentSigners = new ConnectionMap(ctx.connections, 'open')
    this.#signersWithLostState = new ConnectionSet(ctx.connections, 'open')
    this.#pendingDigestRequests = new ConnectionMap(ctx.connections, 'open')
    this.#summaries = new LogSummaries(ctx)
    this.#verdict = new LogVerdict(ctx, parts)
    this.#digests = new ComputationQueue(ctx)
  }

  /** Starts verification if this signer has executed any batch. */
  begin(): void {
    const { journal, rules } = this.ctx
    if (!rules.headsCompared || otherSignerCount(this.ctx) === 0 || journal.logs.count === 0) return
    this.#heights = journal.logs.captureHeights()
    this.#beganAt = this.ctx.now
    this.#executedAtStart = journal.logs.count
    this.ctx.isVerifyingLog = true
    this.#scheduleEvaluation()
  }

  onConnected(signer: number): void {
    if (!this.ctx.isVerifyingLog) return
    this.#verdict.onConnected(signer)
    this.#sendRequest(signer)
  }

  onDisconnected(signer: number): void {
    for (const task of ['compare', 'respond']) this.#digests.cancel(`${task} ${signer}`)
  }

  /** Excludes a signer from the comparison because it reports having lost its records. */
  onStateLossReported(signer: number): void {
    this.#signersWithLostState.add(signer)
    this.#requestTimes.delete(signer)
    this.#pendingDigestRequests.delete(signer)
    this.#digests.cancel(`compare ${signer}`)
    this.#divergentSigners.delete(signer)
    this.#comparisons.delete(signer)
  }

  /**
   * The number of other signers that must confirm the local log. If fewer signers than the usual
   * threshold still have their records, all signers that have their records must confirm the log.
   */
  get #requiredConfirmations(): number {
    return Math.min(
      requiredConfirmations(this.ctx),
      Math.max(1, otherSignerCount(this.ctx) - this.#signersWithLostState.size),
    )
  }

  /**
   * The number of confirmations that suffice, given these completed comparisons. A running quorum
   * may have only f_s other signers with the log, while the rest wait for this signer to confirm a
   * snapshot. One of f_s is correct, because this signer counts as faulty itself (RESTART-17).
   */
  #sufficientConfirmations(completed: readonly ComparisonResult[]): number {
    const { crashBound, syncByzantineBound } = this.ctx.manifest
    const required = this.#requiredConfirmations
    const near = completed.filter(({ missing }) => missing.size < THRESHOLDS.manyMissingBatches)
    if (!this.#isOverdue || near.length >= required || this.#divergentSigners.size > crashBound) return required
    const level = [...this.#comparisons].flatMap(([signer, { result }]) =>
      result?.missing.size === 0 && completed.includes(result) ? signer : [],
    )
    const canVouch = level.length > 0 && canVouchForHandover(this.ctx.journal, [this.ctx.self, ...level])
    return Math.min(required, syncByzantineBound, canVouch ? level.length : required)
  }

  get #isOverdue(): boolean {
    return this.ctx.heardUntil >= this.#beganAt + this.ctx.manifest.timing.recoveryTimeoutMs
  }

  /** The number of missing batches at which the comparison with a signer is abandoned for now. */
  get #missingLimit(): number {
    return this.#isOverdue ? THRESHOLDS.maxMissingBatches : THRESHOLDS.manyMissingBatches
  }

  /** Responds to another signer's request for the digest of the local logs. */
  onLogsRequest(from: number, { reached }: MessageOf<'logs-request'>): void {
    const { journal, now, hasLostRecords, manifest } = this.ctx
    if (hasLostRecords) return
    const own = this.#summaries.request()?.reached
    const isDue = now >= (this.#digestSentAt.get(from) ?? Number.NEGATIVE_INFINITY) + manifest.timing.recoveryTimeoutMs
    const later = own && isDue ? this.#summaries.executedOutside(reached, journal.logs.count) : undefined
    if (!own || !later) return this.ctx.send(from, { type: 'logs', whole: null })
    this.#digestSentAt.set(from, now)
    const steps = andThen(journal.logs.without(later), (both) =>
      this.ctx.send(from, both ? this.#summaries.response(own, both.digest) : { type: 'logs', whole: null }),
    )
    this.#digests.start(`respond ${from}`, steps)
  }

  /**
   * Handles the digest of another signer's logs. If the digest matches the local logs, the two
   * signers agree on the batches that both have executed. Only the dependency keys of the batches
   * that the other signer lacks then need comparing. If the digest differs, the logs of all keys
   * are compared.
   */
  onLogs(from: number, { whole }: MessageOf<'logs'>): void {
    // Only a signer with records responds, so this one has recovered (RESTART-14).
    this.#signersWithLostState.delete(from)
    const count = this.#pendingDigestRequests.get(from)
    if (!this.ctx.isVerifyingLog || count === undefined) return
    this.#pendingDigestRequests.delete(from)
    this.#requestTimes.delete(from)
    // The other signer's digest leaves out the batches that were executed here after the request.
    const later = whole && this.#summaries.executedOutside(whole.reached, count)
    if (!later) return this.#compareKeys(from, this.#heights)
    const { logs } = this.ctx.journal
    const steps = andThen(logs.without(later, count), (both) => {
      this.#digests.cancel(`compare ${from}`)
      if (!this.ctx.isVerifyingLog) return
      if (both?.digest !== whole.digest) return this.#compareKeys(from, this.#heights)
      const keys = [...both.heights.keys()]
      this.#compareKeys(from, pagedHeightsOf(keys.map((key) => [key, logs.acrossRestarts.heightOf(key)])))
    })
    this.#digests.start(`compare ${from}`, steps)
  }

  #compareKeys(signer: number, keys: PagedHeights): void {
    const comparison: ComparisonState = { keys, next: 0, ignoredResponses: 0, missing: new Set() }
    this.#comparisons.set(signer, comparison)
    this.#continueComparison(signer, comparison)
  }

  /**
   * Compares another signer's log hashes for one page of dependency keys with the hashes of the
   * local logs.
   */
  onHeads(from: number, { heads }: MessageOf<'heads'>): void {
    if (!this.ctx.isVerifyingLog || !this.#requestTimes.has(from)) return
    const comparison = this.#comparisonWith(from)
    // Before any keys are requested, this answers a latency probe of an earlier run (LINK-15).
    if (!comparison.keys || comparison.certificates) return
    // After the fallback to keys, such an answer would seem to deny every batch. It always precedes
    // LOGS. But LOGS may never come, so only the first few empty responses are ignored.
    const mayAnswerProbe = heads.size === 0 && this.#pendingDigestRequests.has(from)
    if (mayAnswerProbe && comparison.ignoredResponses++ < MAX_LATE_PROBES) return
    const page = this.#page(comparison)
    // A response with keys outside the current page is a duplicate response to an earlier request.
    const requestedKeys = new Set(page.map(([key]) => key))
    if ([...heads.keys()].some((key) => !requestedKeys.has(key))) return
    this.#requestTimes.delete(from)
    const logs = this.ctx.journal.logs.acrossRestarts
    for (const [key, height] of page) {
      const reported = heads.get(key)
      // Treat a log height above the requested height as 0, because an honest signer never reports
      // such a height. Do the same with a height whose head is no longer known here.
      const isComparable = reported && reported.height <= height && !logs.isHeadDiscarded(key, reported.height)
      const reached = isComparable ? reported.height : 0
      if (reached > 0 && reported?.head !== toHex(logs.headOf(key, reached)))
        this.#recordDivergence(from, `key ${key} up to height ${reached}`, this.#firstOn(key))
      this.#collectMissing(key, reached, height, comparison.missing)
    }
    // The other signer is far behind. Compare again later, when it has caught up further.
    if (comparison.missing.size >= this.#missingLimit) return this.#restartComparison(comparison)
    comparison.next += LIMITS.keysPerBatch
    this.#continueComparison(from, comparison)
  }

  #continueComparison(signer: number, comparison: ComparisonState): void {
    if (comparison.next < (comparison.keys?.size ?? 0)) return this.#sendRequest(signer)
    comparison.inquiry ??= new ResponseWait(this.ctx).begin()
    if (!comparison.certificates) {
      inquireAboutCommitted(this.ctx, signer, comparison.missing)
      comparison.certificates = new CertificateComparison(this.ctx, this.parts.digests, this.#uncompared(comparison))
    }
    const { missing, certificates, result, inquiry } = comparison
    if (!certificates.isDone) return this.#sendRequest(signer)
    comparison.result = { missing, inquiry, isPartial: certificates.isPartial || result?.isPartial === true }
    // Counting the confirmations takes n steps, and n signers would do that for each of n results.
    if (++this.#resultsSoFar < this.#requiredConfirmations) return
    const confirming = this.#results.filter((one) => one.missing.size === 0)
    // A NOTICE may still be on its way over a new link, unless that signer has responded too.
    const hasHeardAll =
      this.#results.length >= this.ctx.connected.size || this.ctx.heardUntil >= this.parts.waits.finalityResumesAt
    if (hasHeardAll && this.#areEnough(confirming, this.#requiredConfirmations)) this.#reportVerified()
  }

  /** Yields the unsettled batches that a signer has executed since its last result, if any. */
  *#uncompared({ missing, result }: ComparisonState): Generator<Id> {
    const { journal, rules } = this.ctx
    if (!rules.certificatesCompared) return
    for (let position = journal.settled; position < this.#executedAtStart; position++) {
      const batchId = journal.logs.idAt(position)
      if (batchId && !missing.has(batchId) && (!result || result.missing.has(batchId))) yield batchId
    }
  }

  onCertified(from: number, message: MessageOf<'certified'>): void {
    const comparison = this.#comparisons.get(from)
    if (!this.ctx.isVerifyingLog || !comparison?.certificates?.onCertified(message)) return
    this.#requestTimes.delete(from)
    this.#continueComparison(from, comparison)
  }

  /**
   * Resets the log comparison with a signer that had not executed all local batches, so that its
   * log hashes are requested again.
   */
  #restartComparison(comparison: ComparisonState): void {
    comparison.next = 0
    comparison.missing = new Set()
    delete comparison.certificates
  }

  /** Records a divergence if another signer reports a different value for a reconfiguration. */
  onFinals(from: number, { items }: MessageOf<'finals'>): void {
    if (!this.ctx.isVerifyingLog || this.#isExcluded(from)) return
    for (const { batchId, valueDigest: digest } of items) {
      const own = isReconfiguration(this.ctx.journal.summaryOf(batchId)?.keys ?? []) && this.ctx.finalOf(batchId)
      if (own && own.valueDigest !== digest) this.#recordDivergence(from, `batch ${batchId}`, batchId)
    }
  }

  #recordDivergence(signer: number, where: string, from: Id | undefined): void {
    getOrAdd(this.#divergentSigners, signer, () => ({ where, from: new Set<Id | undefined>() })).from.add(from)
  }

  /** Returns the first batch in a key's local log that has not been pruned. */
  #firstOn(key: string): Id | undefined {
    const { journal } = this.ctx
    return [...journal.logs.acrossRestarts.above([key], new Map())].find((batchId) => !journal.prunedBatchOf(batchId))
  }

  #comparisonWith(signer: number): ComparisonState {
    return getOrAdd(this.#comparisons, signer, () => ({ next: 0, ignoredResponses: 0, missing: new Set() }))
  }

  #page({ keys, next }: ComparisonState): [key: string, height: number][] {
    return keys?.page(next, next + LIMITS.keysPerBatch) ?? []
  }

  /** The results of the signers that do not contradict the local log. */
  get #results(): ComparisonResult[] {
    return [...this.#comparisons].flatMap(
      ([signer, { result }]) => (!this.#divergentSigners.has(signer) && result) || [],
    )
  }

  /**
   * A signer that has pruned a certificate cannot show that it replaced the local one. If such
   * signers responded first, the verification would end before a signer with the replacement is
   * heard. They therefore count only once the others have had time to respond (RESTART-20).
   */
  #areEnough(results: readonly ComparisonResult[], required: number): boolean {
    const isAwaited = (signer: number) => !this.#isExcluded(signer) && !this.#comparisons.get(signer)?.result
    const isWaiting = !this.#isOverdue && [...this.ctx.connected].some(isAwaited)
    return results.filter(({ isPartial }) => !isPartial || !isWaiting).length >= required
  }

  #isExcluded(signer: number): boolean {
    return signer === evictedSigner(this.ctx) || this.#signersWithLostState.has(signer)
  }

  /**
   * Adds to `ids` the batches in a dependency key's local log that the other signer lacks: those
   * after position `from`, up to position `to`.
   */
  #collectMissing(key: string, from: number, to: number, ids: Set<Id>): void {
    if (from >= to) return
    for (const { batchId, height } of this.ctx.journal.logs.acrossRestarts.downFrom(key, to)) {
      if (height <= from || ids.size >= this.#missingLimit) return
      ids.add(batchId)
    }
  }

  #sendRequest(signer: number): void {
    const comparison = this.#comparisonWith(signer)
    const isBusy = this.#requestTimes.has(signer) || this.#digests.has(`compare ${signer}`)
    if (comparison.certificates?.isDone || isBusy || this.#isExcluded(signer)) return
    this.#requestTimes.set(signer, this.ctx.now)
    if (comparison.certificates) return comparison.certificates.request(signer)
    const request = comparison.keys ? undefined : this.#summaries.request()
    if (request) {
      const { logs } = this.ctx.journal
      this.#pendingDigestRequests.set(signer, logs.count)
      this.ctx.send(signer, request)
      // The other signer usually has all local batches, so prepare that digest while it works.
      if (!this.#digests.has('prepare'))
        this.#digests.start(
          'prepare',
          andThen(logs.without([]), () => {}),
        )
      return
    }
    comparison.keys ??= this.#heights
    this.ctx.send(signer, { type: 'heads-request', heights: new Map(this.#page(comparison)) })
  }

  /**
   * Schedules the evaluation of the responses after 4Δ, where Δ is the message delay bound. That
   * allows one round trip to fetch the other signers' log hashes, and one to ask about the batches
   * that they lack.
   */
  #scheduleEvaluation(): void {
    const { waits, now, manifest } = this.ctx
    waits.set('compare', now + 4 * manifest.deltaMs, () => {
      this.#evaluate()
      if (!this.ctx.isVerifyingLog) return
      // Repeat the requests, because lagging signers may have caught up and responses may be lost.
      for (const comparison of this.#comparisons.values())
        if (comparison.certificates?.isDone && comparison.missing.size > 0) this.#restartComparison(comparison)
      // Do not retry before a response could have arrived, because that only adds load to a slow
      // signer. In a wide process, each response waits behind up to n² others.
      const timeoutMs = this.ctx.slowdown * Math.max(4 * manifest.deltaMs, manifest.timing.hopTimeoutMs)
      for (const [signer, at] of this.#requestTimes) {
        const digestMs = this.#pendingDigestRequests.has(signer)
          ? Math.floor(DIGEST_MS_PER_KEY * Math.max(0, this.#heights.size - KEYS_WITHOUT_EXTRA_TIME))
          : 0
        if (at > this.ctx.now - timeoutMs - digestMs) continue
        this.#requestTimes.delete(signer)
        // Fall back to comparing the logs key by key, because a slow or Byzantine signer may never
        // respond to LOGS-REQUEST.
        this.#comparisonWith(signer).keys ??= this.#heights
      }
      for (const signer of this.ctx.connected) this.#sendRequest(signer)
      if (this.#isOverdue) this.#askLostSigners()
      this.#scheduleEvaluation()
    })
  }

  /** The signers that lost their records may have recovered since, and the log may need them. */
  #askLostSigners(): void {
    const reached = new ExecutedWatermark(this.ctx.manifest.epoch)
    for (const signer of this.#signersWithLostState.keys()) this.ctx.send(signer, { type: 'logs-request', reached })
  }

  #evaluate(): void {
    const { waits, heardUntil } = this.ctx
    const contradicting = this.#divergentSigners.size
    if (contradicting >= this.#requiredConfirmations) return this.#rollBackContradicted()
    const completed = this.#results.filter(({ missing, inquiry }) => missing.size === 0 || inquiry.isOver)
    const sufficient = this.#sufficientConfirmations(completed)
    if (!this.#areEnough(completed, sufficient)) return
    // No certificate is final during a pause. The evaluation follows right at its end, because a
    // Byzantine signer could reconnect, and so begin another pause, before each regular one.
    const { finalityResumesAt } = this.parts.waits
    if (heardUntil < finalityResumesAt)
      return waits.set('compare after pause', finalityResumesAt, () => this.#evaluate())
    const missingBySigner = completed.map(({ missing }) => missing)
    const verdict = this.#verdict.judge({ missingBySigner, sufficient, contradicting, isOverdue: this.#isOverdue })
    if (verdict === 'verified') this.#reportVerified()
    else if (verdict !== 'pending') this.rollBack(verdict)
  }

  #rollBackContradicted(): void {
    const { journal } = this.ctx
    const signers = this.#divergentSigners
      .keys()
      .sort((a, b) => a - b)
      .join(', ')
    const others = this.#divergentSigners.values()
    const reason = `signers ${signers} have another log (${others[0]?.where})`
    if (this.#executedAtStart === journal.pruned)
      throw new MusigError(
        'STORE_FAILED',
        `${reason}, but this signer holds only pruned batches, which cannot be rolled back: the cluster has more Byzantine signers than it tolerates; start this signer with an empty store and a new key`,
      )
    // A hash does not say where two logs part. The settled batches stay at first, because the
    // others may have pruned them. If they differ too, the verification after the rollback finds
    // it.
    const kept = journal.settled < this.#executedAtStart ? journal.settled : 0
    const differing = others.flatMap(({ from }) => [...from])
    this.rollBack({ reason, validBatches: countValidBatches(journal, differing, kept) })
  }

  #reportVerified(): void {
    // The others count a verified signer as correct, and rely on its objections. It can neither
    // hear a NOTICE nor object over a link that is still opening.
    if (this.parts.waits.awaitsAnyLink) return
    this.ctx.isVerifyingLog = false
    for (const timer of ['compare', 'compare after pause']) this.ctx.waits.clear(timer)
    this.parts.digests.onLogVerified()
    this.parts.replaced.onLogVerified()
    this.onLogVerified()
  }
}

function* andThen<T>(steps: Steps<T>, use: (result: T) => void): Steps<void> {
  use(yield* steps)
}

function pagedHeightsOf(heights: [key: string, height: number][]): PagedHeights {
  return { size: heights.length, page: (from, to) => heights.slice(from, to) }
}
