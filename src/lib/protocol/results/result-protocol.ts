/**
 * The result protocol of one node in one epoch (protocol/results.md). It obtains result
 * certificates, gives shares, and detects divergence. It keeps nothing durable and takes no part in
 * consensus.
 */
import { hasBit } from '../../base/bitmap.js'
import { invariant, unreachable } from '../../base/errors.js'
import { isLargeCluster } from '../model/large-cluster.js'
import type { Manifest } from '../model/manifest.js'
import { MAX_SUBJECTS, type ResultMessage, type Subject } from '../model/result-messages.js'
import { CertificateRequester } from './certificate-requester.js'
import { DivergenceDetector } from './divergence-detector.js'
import { MAX_LINK_SHARES } from './link-proof.js'
import { type LookupJob, LookupQueue } from './lookup-queue.js'
import { resultThreshold } from './proof.js'
import type { CertifiedResults } from './result-certificate.js'
import { RESULT_LIMITS, type ResultContext } from './result-context.js'
import type {
  Audience,
  CertifyCallback,
  CertifyFailure,
  Divergence,
  NodeAddress,
  ResultHost,
  ShareKeys,
} from './result-host.js'
import { ALL_RESULT_RULES, type ResultRules } from './result-rules.js'
import { MAX_SALTED_SUBJECTS } from './salts.js'
import { leavesJob, shareJob } from './share-responder.js'

export interface ResultProtocolOptions {
  host: ResultHost
  manifest: Manifest
  /** This node's index among the signers, or undefined if it is not a signer. */
  self: number | undefined
  /** The divergence that the node found in an earlier epoch. */
  divergence?: Divergence | undefined
  /** For tests only: protocol rules to disable. */
  rules?: Partial<ResultRules> | undefined
}

/** The host closes and replaces this object when an epoch ends, and when it rolls back its log. */
export class ResultProtocol {
  readonly #ctx: ResultContext
  readonly #requesters: Record<ShareKeys, CertificateRequester>
  readonly #detector: DivergenceDetector
  readonly #signersJobs: LookupQueue
  readonly #peersJobs: LookupQueue
  #unaudited: Subject[] = []
  #cancelAudit: (() => void) | undefined

  constructor({ host, manifest, self, divergence, rules }: ResultProtocolOptions) {
    this.#ctx = { host, manifest, self, divergence, rules: { ...ALL_RESULT_RULES, ...rules }, isClosed: false }
    this.#detector = new DivergenceDetector(this.#ctx, () => this.#failAll('diverged'))
    this.#requesters = {
      bls: new CertificateRequester(this.#ctx, this.#detector),
      link: new CertificateRequester(this.#ctx, this.#detector, host.link),
    }
    const [waitMs, { timeForSigners, timeForPeers, jobsOfPeers }] = [manifest.timing.recoveryTimeoutMs, RESULT_LIMITS]
    this.#signersJobs = new LookupQueue(host, { timeFraction: timeForSigners, jobs: Number.POSITIVE_INFINITY, waitMs })
    this.#peersJobs = new LookupQueue(host, { timeFraction: timeForPeers, jobs: jobsOfPeers, waitMs })
  }

  /** How this node's results differ from certified ones, or undefined if none are known to. */
  get divergence(): Divergence | undefined {
    return this.#ctx.divergence
  }

  /**
   * Obtains one certificate for 1 to `MAX_SUBJECTS` subjects, which need not be executed yet.
   * `done` is called exactly once, possibly before this method returns. A caller that prefers link
   * keys may still get a BLS certificate.
   */
  certify(
    subjects: readonly Subject[],
    done: CertifyCallback,
    preferred: ShareKeys = 'bls',
    audience: Audience = 'unrestricted',
  ): void {
    const limit = audience === 'users' ? MAX_SALTED_SUBJECTS : MAX_SUBJECTS
    invariant(subjects.length > 0 && subjects.length <= limit, 'the subjects fit into one request')
    if (this.#ctx.isClosed) done('closed')
    else if (this.#ctx.divergence) done('diverged')
    else
      this.#requesters[preferred === 'link' && this.#canUseLinkKeys() ? 'link' : 'bls'].certify(
        subjects,
        done,
        audience,
      )
  }

  /**
   * Has executed subjects certified in the background. A signer then announces the certificate, so
   * that every signer compares its results with it.
   */
  audit(subjects: readonly Subject[]): void {
    if (this.#ctx.isClosed || this.#unaudited.length + subjects.length > RESULT_LIMITS.subjectsPerAudit) return
    this.#unaudited.push(...subjects)
    this.#cancelAudit ??= this.#ctx.host.setTimer(RESULT_LIMITS.auditIntervalMs, () => this.#startAudit())
  }

  receive(from: NodeAddress, message: ResultMessage): void {
    const ctx = this.#ctx
    if (ctx.isClosed) return
    if (message.type === 'result-request' || message.type === 'leaves-request') {
      if (ctx.self === undefined) return
      const job = message.type === 'result-request' ? shareJob(ctx, from, message) : leavesJob(ctx, from, message)
      return this.#enqueue(from, message, job)
    }
    if (typeof from !== 'number') return
    switch (message.type) {
      case 'result-share':
        this.#detector.onShare(from, message)
        return this.#requesters.bls.onShare(from, message)
      case 'link-result-request':
        return ctx.self === undefined ? undefined : this.#enqueue(from, message, shareJob(ctx, from, message))
      case 'link-result-share':
        return this.#requesters.link.onShare(from, message)
      case 'result-certificate':
        return this.#enqueue(from, message, this.#detector.comparisonJob(message))
      case 'leaves':
        return this.#detector.onLeaves(from, message)
      default:
        return unreachable(message)
    }
  }

  /** Called when a subject for which the host returned `later` may have become available. */
  onProgress(): void {
    this.#requesters.bls.onProgress()
    this.#requesters.link.onProgress()
    this.#signersJobs.run()
    this.#peersJobs.run()
  }

  /** Cancels all timers, and ends the waiting calls with `closed`. */
  close(): void {
    this.#ctx.isClosed = true
    this.#cancelAudit?.()
    this.#signersJobs.clear()
    this.#peersJobs.clear()
    this.#detector.stop()
    this.#failAll('closed')
  }

  #failAll(failure: CertifyFailure): void {
    this.#requesters.bls.failAll(failure)
    this.#requesters.link.failAll(failure)
  }

  /** Whether enough signers are connected for a proof by link keys. */
  #canUseLinkKeys(): boolean {
    const { host, manifest } = this.#ctx
    const threshold = resultThreshold(manifest)
    if (!host.link || threshold > MAX_LINK_SHARES) return false
    const others = [...manifest.signers.keys()].filter(
      (signer) => signer !== this.#ctx.self && host.isConnected(signer),
    )
    return others.length + 1 >= threshold
  }

  #enqueue(from: NodeAddress, { type }: ResultMessage, job: LookupJob | undefined): void {
    const queue = typeof from === 'number' ? this.#signersJobs : this.#peersJobs
    if (job) queue.add(`${type} ${from}`, job)
  }

  #startAudit(): void {
    const { host, manifest } = this.#ctx
    const subjects = this.#unaudited.filter((subject) => typeof host.subtreeOf(subject) !== 'string')
    this.#unaudited = []
    // A large cluster keeps the longer interval until one has passed without a batch.
    this.#cancelAudit =
      isLargeCluster(manifest) && subjects.length > 0
        ? host.setTimer(RESULT_LIMITS.largeAuditIntervalMs, () => this.#startAudit())
        : undefined
    for (let start = 0; start < subjects.length; start += MAX_SUBJECTS)
      this.certify(subjects.slice(start, start + MAX_SUBJECTS), (outcome) => {
        if (typeof outcome !== 'string') this.#announce(outcome.content)
      })
  }

  /** Sends a certificate to the signers that did not sign it. */
  #announce(certified: CertifiedResults): void {
    const { host, manifest, self } = this.#ctx
    if (self === undefined) return
    const message = { type: 'result-certificate', ...certified } as const
    for (let signer = 0; signer < manifest.n; signer++)
      if (signer !== self && !hasBit(certified.signers, signer) && host.isConnected(signer)) host.send(signer, message)
  }
}
