/**
 * Collects the shares for one request until enough of them match, and adds them up to a result
 * certificate (protocol/results.md, *Requesting*).
 */
import { bitmapOf } from '../../base/bitmap.js'
import { concatAll, type Id } from '../../base/bytes.js'
import { getOrAdd } from '../../base/collections.js'
import { publicKeysOf } from '../model/manifest.js'
import type { ResultMessageOf, Subject, SubjectSummary } from '../model/result-messages.js'
import { resultsDigest, resultThreshold } from './proof.js'
import type { CertifiedResults } from './result-certificate.js'
import { type ResultContext, standsByResults } from './result-context.js'
import type { LinkSigning } from './result-host.js'
import { certifiedTree, isSameSummary, requestId } from './subjects.js'

/** The order in which a requester asks the other signers. It outlives single requests. */
export class SignerPreference {
  readonly #signers = new Set<number>()

  /** Each signer starts with its successors, which spreads the work evenly. */
  constructor({ manifest: { n }, self }: ResultContext) {
    for (let i = 1; i <= n; i++) this.#signers.add(((self ?? 0) + i) % n)
    if (self !== undefined) this.#signers.delete(self)
  }

  get order(): number[] {
    return [...this.#signers]
  }

  /** Moves a signer to the end, because it was late or its response was useless. */
  demote(signer: number): void {
    if (this.#signers.delete(signer)) this.#signers.add(signer)
  }
}

/** The shares over one root. */
interface Group {
  summaries: (SubjectSummary | null)[]
  digest: Uint8Array
  signatures: Map<number, Uint8Array>
}

/** The shares of one request. */
export class ResultShareCollector {
  readonly id: Id
  /** The certificate, once its signature is verified. */
  certified: CertifiedResults | undefined
  readonly #groups = new Map<Id, Group>()
  readonly #asked = new Set<number>()
  /** The signers that may still be working on the request, and so get further copies only rarely. */
  readonly #awaited = new Set<number>()
  /** The signers whose share has arrived, including those whose share was invalid. */
  readonly #responded = new Set<number>()
  /** The signers whose shares need no verification of their own. */
  readonly #trusted = new Set<number>()
  /** The number of signatures and verifications for which the collector waits. */
  #pendingTasks = 0
  #hasAskedAll = false
  #isStopped = false

  /** `onChange` is called whenever a share or a verdict has arrived. */
  constructor(
    private readonly ctx: ResultContext,
    private readonly preference: SignerPreference,
    readonly subjects: Subject[],
    private readonly onChange: () => void,
    private readonly link?: LinkSigning,
  ) {
    this.id = requestId(ctx.manifest.epoch, subjects)
  }

  /**
   * Asks just enough signers, and f more with the tolerance 1/3 (RESULT-13). A faulty signer could
   * otherwise delay every certificate, by responding just before the request is repeated. Values
   * need no spare shares, because a reader that waits too long asks a majority instead.
   */
  start(): void {
    const { manifest } = this.ctx
    const isRead = this.subjects.every(({ type }) => type === 'value')
    const spare = manifest.hasLockRound && !isRead ? manifest.crashBound : 0
    const needed = resultThreshold(manifest) + spare - (this.lacksOwnShare ? 1 : 0)
    this.#ask(this.#missingSigners().slice(0, needed))
  }

  /**
   * Asks all signers that have given no share. Without `isRepeatDue`, it leaves out those that have
   * stayed connected and silent since they were asked.
   */
  retry(isRepeatDue = true): void {
    const { host, rules } = this.ctx
    if (!this.#hasAskedAll)
      for (const signer of this.#asked) if (!this.#responded.has(signer)) this.preference.demote(signer)
    this.#hasAskedAll = true
    for (const signer of this.#awaited) if (isRepeatDue || !host.isConnected(signer)) this.#awaited.delete(signer)
    const missing = this.#missingSigners().filter((signer) => !this.#awaited.has(signer))
    this.#ask(missing.filter((signer) => rules.asksAllForShares || this.#asked.has(signer)))
  }

  stop(): void {
    this.#isStopped = true
  }

  /** Whether this node may add a share of its own and has not done so. */
  get lacksOwnShare(): boolean {
    const { self } = this.ctx
    return self !== undefined && !this.#responded.has(self) && standsByResults(this.ctx)
  }

  signOwn(summaries: SubjectSummary[]): void {
    const { self, host } = this.ctx
    if (self === undefined) return
    this.#responded.add(self)
    this.#trusted.add(self)
    const group = this.#groupOf(summaries)
    this.#pendingTasks++
    const add = (signature: Uint8Array) => this.#finishTask(() => group.signatures.set(self, signature))
    if (this.link) add(this.link.sign(group.digest))
    else host.sign(group.digest, add)
  }

  onShare(from: number, { summaries, signature }: ResultMessageOf<'result-share' | 'link-result-share'>): void {
    if (!this.#asked.has(from) || this.#responded.has(from) || this.certified) return
    // A signer that declines has signed nothing, and may be ready a moment later, as after a restart.
    this.#awaited.delete(from)
    if (!signature || summaries.length !== this.subjects.length) return this.#replace(from)
    this.#responded.add(from)
    const group = this.#groupOf(summaries)
    if (this.#isInvalidLinkShare(from, group, signature)) this.#replace(from)
    else group.signatures.set(from, signature)
    if (this.#groups.size > 1) this.#askOthers()
    this.#aggregate()
    this.onChange()
  }

  /** Counts the shares that agree with a summary of the subject at this index. */
  supportOf(index: number, summary: SubjectSummary): number {
    let count = 0
    for (const { summaries, signatures } of this.#groups.values()) {
      const other = summaries[index]
      if (other && isSameSummary(other, summary)) count += signatures.size
    }
    return count
  }

  /** Whether a signer has responded that it cannot supply a subject. */
  get hasMissingSubject(): boolean {
    return [...this.#groups.values()].some(({ summaries }) => summaries.includes(null))
  }

  /** Whether enough shares may still arrive from this signer and from those that are reachable. */
  canSucceed(isReachable: (signer: number) => boolean): boolean {
    if (this.certified || this.#pendingTasks > 0) return true
    const { self, manifest } = this.ctx
    const others = this.preference.order.filter((signer) => !this.#responded.has(signer) && isReachable(signer))
    const own = self !== undefined && !this.#responded.has(self) ? 1 : 0
    const largest = Math.max(0, ...[...this.#groups.values()].map(({ signatures }) => signatures.size))
    return largest + others.length + own >= resultThreshold(manifest)
  }

  /** Shares by link keys cannot be added up, so each is verified when it arrives. */
  #isInvalidLinkShare(signer: number, { digest }: Group, signature: Uint8Array): boolean {
    const { manifest, rules } = this.ctx
    if (!this.link || !rules.resultSharesVerified) return false
    return !this.link.verify(manifest.signers[signer]?.linkKey as Uint8Array, digest, signature)
  }

  #missingSigners(): number[] {
    return this.preference.order.filter((signer) => !this.#responded.has(signer) && this.ctx.host.isConnected(signer))
  }

  #ask(signers: readonly number[]): void {
    if (this.certified || this.#isStopped) return
    const type = this.link ? 'link-result-request' : 'result-request'
    const request = { type, epoch: this.ctx.manifest.epoch, subjects: this.subjects } as const
    for (const signer of signers) {
      this.#asked.add(signer)
      this.#awaited.add(signer)
      this.ctx.host.send(signer, request)
    }
  }

  #askOthers(): void {
    this.#hasAskedAll = true
    if (this.ctx.rules.asksAllForShares) this.#ask(this.#missingSigners().filter((signer) => !this.#asked.has(signer)))
  }

  #replace(signer: number): void {
    this.preference.demote(signer)
    this.#askOthers()
  }

  #groupOf(summaries: (SubjectSummary | null)[]): Group {
    const { manifest } = this.ctx
    const root = certifiedTree(this.subjects, summaries).hash
    return getOrAdd(this.#groups, root, () => ({
      summaries,
      digest: resultsDigest(manifest, manifest.epoch, root),
      signatures: new Map(),
    }))
  }

  #finishTask(apply: () => void): void {
    this.#pendingTasks--
    if (this.#isStopped) return
    apply()
    this.#aggregate()
    this.onChange()
  }

  /** Verifies the sum of a group that is large enough, and its single shares if that fails. */
  #aggregate(): void {
    if (this.certified || this.#isStopped || this.#pendingTasks > 0) return
    const { host, manifest, rules } = this.ctx
    const group = [...this.#groups.values()].find(({ signatures }) => signatures.size >= resultThreshold(manifest))
    if (!group) return
    const signers = [...group.signatures.keys()]
    if (this.link) {
      const shares = [...group.signatures].sort(([a], [b]) => a - b).map(([, share]) => share)
      return this.#certify(group, signers, concatAll(shares))
    }
    const signature = host.bls.aggregate([...group.signatures.values()])
    if (!signature) return this.#removeInvalidShares(group)
    if (!rules.resultSharesVerified || signers.every((signer) => this.#trusted.has(signer)))
      return this.#certify(group, signers, signature)
    this.#pendingTasks++
    this.#verify(group, signers, signature, (isValid) =>
      isValid ? this.#certify(group, signers, signature) : this.#removeInvalidShares(group),
    )
  }

  #removeInvalidShares(group: Group): void {
    const unverified = [...group.signatures].filter(([signer]) => !this.#trusted.has(signer))
    this.#pendingTasks += unverified.length
    for (const [signer, signature] of unverified)
      this.#verify(group, [signer], signature, (isValid) => {
        if (isValid) return void this.#trusted.add(signer)
        group.signatures.delete(signer)
        this.#replace(signer)
      })
  }

  #verify({ digest }: Group, signers: number[], signature: Uint8Array, apply: (isValid: boolean) => void): void {
    const keys = publicKeysOf(this.ctx.manifest)
    const parts = [{ message: digest, publicKeys: signers.map((signer) => keys[signer] as Uint8Array) }]
    this.ctx.host.verify(parts, signature, (isValid) => this.#finishTask(() => apply(isValid)))
  }

  #certify(group: Group, signers: number[], signature: Uint8Array): void {
    const { epoch, n } = this.ctx.manifest
    const { summaries } = group
    this.certified = { epoch, subjects: this.subjects, summaries, signers: bitmapOf(n, signers), signature }
    if (this.link) this.certified.keys = 'link'
    for (const other of this.#groups.values())
      if (other !== group) for (const signer of other.signatures.keys()) this.preference.demote(signer)
  }
}
