/**
 * Obtains result certificates for the callers of one node. It combines their subjects into few
 * requests, and repeats a request until its deadline (protocol/results.md, *Requesting*).
 */
import { MAX_SUBJECTS, type ResultMessageOf, type Subject } from '../model/result-messages.js'
import type { DivergenceDetector } from './divergence-detector.js'
import { resultThreshold } from './proof.js'
import { type CertifiedResults, ResultCertificate } from './result-certificate.js'
import { RESULT_LIMITS, type ResultContext } from './result-context.js'
import type { Audience, CertifyCallback, CertifyFailure, LinkSigning } from './result-host.js'
import { addSalts, MAX_SALTED_SUBJECTS, needsSalts } from './salts.js'
import { ResultShareCollector, SignerPreference } from './share-collector.js'
import { isSameSummary, type Subtree, subjectName } from './subjects.js'
import { ValueCertificates } from './value-certificates.js'

/** A request looks for further signers this many times in each `hopTimeoutMs`. */
const TRIES_PER_HOP_TIMEOUT = 4

/** One caller's wish for a certificate. */
interface Call {
  /** The subjects by name. */
  subjects: Map<string, Subject>
  /** This node's subtrees by name, as far as it has them. */
  subtrees: Map<string, Subtree>
  audience: Audience
  deadline: number
  done: CertifyCallback
}

interface Request {
  calls: Call[]
  collector: ResultShareCollector
  /** The subtrees of the salts by name, if the request has salts. */
  salts: Map<string, Subtree> | undefined
  /** Whether the request has been repeated. It then holds up no other request. */
  isOverdue: boolean
}

const isReady = ({ subjects, subtrees }: Call) => subtrees.size === subjects.size

/** Turns calls into requests, and certificates into the outcomes of calls. */
export class CertificateRequester {
  readonly #preference: SignerPreference
  readonly #startedAt: number
  readonly #kept = new ValueCertificates()
  readonly #waiting = new Set<Call>()
  /** The requests in flight, with the functions that cancel their timers. */
  readonly #requests = new Map<Request, () => void>()
  #cancelExpiry: (() => void) | undefined

  /** With `link`, the requester asks for shares by link keys. */
  constructor(
    private readonly ctx: ResultContext,
    private readonly detector: DivergenceDetector,
    private readonly link?: LinkSigning,
  ) {
    this.#preference = new SignerPreference(ctx)
    this.#startedAt = ctx.host.now()
  }

  certify(subjects: readonly Subject[], done: CertifyCallback, audience: Audience): void {
    if (this.#waiting.size >= RESULT_LIMITS.waitingCalls) return done('busy')
    const call: Call = {
      subjects: new Map(subjects.map((subject) => [subjectName(subject), subject])),
      subtrees: new Map(),
      audience,
      deadline: this.ctx.host.now() + this.ctx.manifest.timing.recoveryTimeoutMs,
      done,
    }
    if (!this.#lookUp(call)) return done('not-retained')
    const kept = isReady(call) && this.#kept.find(call.subtrees)
    if (kept) return done(kept)
    this.#waiting.add(call)
    this.#startRequests()
    this.#scheduleExpiry()
  }

  onShare(from: number, share: ResultMessageOf<'result-share' | 'link-result-share'>): void {
    for (const { collector } of [...this.#requests.keys()])
      if (collector.id === share.request) collector.onShare(from, share)
  }

  /** Looks again for the subjects that this node had not executed. */
  onProgress(): void {
    for (const call of this.#waiting) if (!this.#lookUp(call) && this.#waiting.delete(call)) call.done('not-retained')
    for (const request of [...this.#requests.keys()]) {
      if (request.calls.every(isReady)) continue
      if (request.calls.every((call) => this.#lookUp(call))) this.#advance(request)
      else this.#fail(request, 'not-retained')
    }
    this.#startRequests()
  }

  failAll(failure: CertifyFailure): void {
    const waiting = [...this.#waiting]
    this.#waiting.clear()
    this.#cancelExpiry?.()
    for (const request of [...this.#requests.keys()]) this.#fail(request, failure)
    for (const { done } of waiting) done(failure)
  }

  /** Fetches the subtrees that a call lacks. Returns false if this node will never have one. */
  #lookUp(call: Call): boolean {
    if (isReady(call)) return true
    for (const [name, subject] of call.subjects) {
      const subtree = call.subtrees.get(name) ?? this.ctx.host.subtreeOf(subject)
      if (typeof subtree === 'string') return subtree === 'later'
      call.subtrees.set(name, subtree)
    }
    return true
  }

  /**
   * Starts a request for the calls that are ready, unless one is in flight. An idle requester also
   * asks for a call that is not ready. That call goes alone, because it may wait for long.
   */
  #startRequests(): void {
    if (this.#waiting.size === 0 || this.#requests.size >= RESULT_LIMITS.requestsInFlight) return
    const timely = [...this.#requests.keys()].filter(({ isOverdue }) => !isOverdue)
    if (timely.some(({ calls }) => calls.every(isReady))) return
    const calls = this.#readyCalls()
    const [first] = this.#waiting
    const hasRoom = timely.length === 0 && this.#requests.size < RESULT_LIMITS.requestsInFlight / 2
    if (calls.length === 0 && first && hasRoom) calls.push(first)
    for (const call of calls) this.#waiting.delete(call)
    if (calls.length > 0) this.#start(calls)
  }

  /** Returns the oldest ready calls whose subjects fit into one request. */
  #readyCalls(): Call[] {
    const [calls, names] = [[] as Call[], new Set<string>()]
    let limit: number = MAX_SUBJECTS
    for (const call of this.#waiting) {
      if (!isReady(call)) continue
      for (const name of call.subjects.keys()) names.add(name)
      if (call.audience !== 'unrestricted') limit = MAX_SALTED_SUBJECTS
      if (calls.length > 0 && names.size > limit) break
      calls.push(call)
    }
    return calls
  }

  #start(calls: Call[]): void {
    const wanted = [...new Map(calls.flatMap((call) => [...call.subjects])).values()]
    const salted = needsSalts(calls) ? addSalts(this.ctx.host, wanted) : undefined
    const subjects = salted?.subjects ?? wanted
    const collector = new ResultShareCollector(
      this.ctx,
      this.#preference,
      subjects,
      () => this.#advance(request),
      this.link,
    )
    const request = { calls, collector, salts: salted?.salts, isOverdue: false }
    this.#scheduleRetry(request)
    if (collector.canSucceed(this.#isReachable)) collector.start()
    this.#advance(request)
  }

  /** Links may still be opening at the start of an epoch, so every signer counts for a moment. */
  readonly #isReachable = (signer: number): boolean =>
    this.ctx.host.isConnected(signer) || this.ctx.host.now() < this.#startedAt + this.ctx.manifest.timing.hopTimeoutMs

  #scheduleRetry(request: Request, tries = 1): void {
    const { host, manifest } = this.ctx
    const cancel = host.setTimer(manifest.timing.hopTimeoutMs / TRIES_PER_HOP_TIMEOUT, () => {
      if (request.calls.every(({ deadline }) => host.now() >= deadline)) return this.#fail(request, 'too-few-signers')
      if (this.#split(request) || (tries >= TRIES_PER_HOP_TIMEOUT && this.#halve(request))) return
      request.isOverdue = true
      this.#scheduleRetry(request, tries + 1)
      // A connected signer is probably just slow, and each copy of the request costs it a signature.
      request.collector.retry(Number.isInteger(Math.log2(tries)))
      this.#advance(request)
      this.#startRequests()
    })
    this.#requests.set(request, cancel)
  }

  /** Fails the calls that reach their deadline before they are part of a request. */
  #scheduleExpiry(): void {
    const [oldest] = this.#waiting
    if (!oldest || this.#cancelExpiry) return
    const { host } = this.ctx
    this.#cancelExpiry = host.setTimer(Math.max(1, oldest.deadline - host.now()), () => {
      this.#cancelExpiry = undefined
      for (const call of this.#waiting)
        if (host.now() >= call.deadline && this.#waiting.delete(call)) call.done('too-few-signers')
      this.#scheduleExpiry()
    })
  }

  #advance(request: Request): void {
    const { calls, collector } = request
    if (!this.#requests.has(request)) return
    if (!collector.canSucceed(this.#isReachable)) {
      if (!this.#split(request)) this.#fail(request, collector.hasMissingSubject ? 'not-retained' : 'too-few-signers')
      return
    }
    if (!calls.every(isReady)) return
    if (collector.certified) return this.#deliver(request, collector.certified)
    if (collector.lacksOwnShare) collector.signOwn(ownSubtrees(request).map(({ size, digest }) => ({ size, digest })))
  }

  /**
   * If enough signers agree on the subjects of only some calls, requests those separately from the
   * others. Returns whether it did.
   */
  #split(request: Request): boolean {
    const { calls, collector } = request
    if (calls.length < 2 || collector.certified) return false
    const [own, threshold] = [ownSubtrees(request), resultThreshold(this.ctx.manifest)]
    const disputed = new Set(
      collector.subjects.filter((_, i) => collector.supportOf(i, own[i] as Subtree) < threshold).map(subjectName),
    )
    const isDisputed = ({ subjects }: Call) => [...subjects.keys()].some((name) => disputed.has(name))
    const parts = [calls.filter((call) => !isDisputed(call)), calls.filter(isDisputed)]
    return this.#replace(request, parts)
  }

  /**
   * Requests the two halves of the calls separately, if there is room. A signer gives no share
   * while it lacks one subject, which would otherwise hold up all others. Returns whether it did.
   */
  #halve(request: Request): boolean {
    const { calls } = request
    if (request.collector.certified || this.#requests.size >= RESULT_LIMITS.requestsInFlight / 2) return false
    return this.#replace(request, [calls.slice(0, calls.length >> 1), calls.slice(calls.length >> 1)])
  }

  #replace(request: Request, parts: readonly Call[][]): boolean {
    if (parts.some((part) => part.length === 0)) return false
    this.#end(request)
    for (const part of parts) this.#start(part)
    return true
  }

  #deliver(request: Request, certified: CertifiedResults): void {
    const own = ownSubtrees(request)
    this.#end(request)
    this.detector.compare(certified, own)
    const matching = own.map((subtree, i) => {
      const summary = certified.summaries[i]
      return summary && isSameSummary(summary, subtree) ? subtree : undefined
    })
    const certificate = new ResultCertificate(certified, matching)
    this.#startRequests()
    // A salt that the signers could not supply has a digest of zeros, which hides nothing.
    const isSalted = request.salts !== undefined && matching.every((subtree, i) => i % 2 === 0 || subtree)
    if (this.link) this.#kept.add(certificate, isSalted)
    const revealsOthers = !isSalted && needsSalts(request.calls)
    for (const { subjects, audience, done } of request.calls) {
      if (this.ctx.divergence) done('diverged')
      else if (revealsOthers && audience !== 'unrestricted') done('not-retained')
      else done([...subjects.values()].every((subject) => certificate.factsOf(subject)) ? certificate : 'not-retained')
    }
  }

  #fail(request: Request, failure: CertifyFailure): void {
    if (!this.#requests.has(request)) return
    this.#end(request)
    this.#startRequests()
    for (const { done } of request.calls) done(failure)
  }

  #end(request: Request): void {
    this.#requests.get(request)?.()
    this.#requests.delete(request)
    request.collector.stop()
  }
}

/** Returns this node's subtree of each subject of a request whose calls are all ready. */
function ownSubtrees({ calls, collector, salts = new Map() }: Request): Subtree[] {
  const subtrees = new Map([...salts, ...calls.flatMap((call) => [...call.subtrees])])
  return collector.subjects.map((subject) => subtrees.get(subjectName(subject)) as Subtree)
}
