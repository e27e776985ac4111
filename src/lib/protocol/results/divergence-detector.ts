/**
 * Compares this node's results with result certificates, and finds the first transaction or key
 * that differs (protocol/results.md, *Divergence*).
 */
import { setBitsOf } from '../../base/bitmap.js'
import { signedParts } from '../../base/bls/multi-signature.js'
import { compareText } from '../../base/bytes.js'
import { publicKeysOf } from '../model/manifest.js'
import type { ResultMessageOf, Subject, SubjectSummary } from '../model/result-messages.js'
import { joinTrees, leafOf, leavesOf } from './fact-tree.js'
import type { LookupJob } from './lookup-queue.js'
import { resultsDigest, validateResultSigners } from './proof.js'
import type { CertifiedResults } from './result-certificate.js'
import { type ResultContext, standsByResults } from './result-context.js'
import type { Divergence } from './result-host.js'
import { ResultShareCollector, SignerPreference } from './share-collector.js'
import { certifiedTree, isSameSummary, requestId, type Subtree, subjectName, writesSubtree } from './subjects.js'

/** How often a diverged node asks the signers for the leaves, or for their shares. */
const LEAVES_REQUESTS = 8

type Summaries = readonly (SubjectSummary | null)[]

/** Detects that this node has diverged. */
export class DivergenceDetector {
  /** While the certified leaves are missing: what they must hash to, and this node's subtree. */
  #search: { certified: SubjectSummary; own: Subtree; unanswered: Set<number> } | undefined
  /** While a difference in pages awaits the certificate of the single receipts. */
  #collector: ResultShareCollector | undefined
  #cancelTimer: (() => void) | undefined

  constructor(
    private readonly ctx: ResultContext,
    private readonly onDiverged: () => void,
  ) {}

  /**
   * Returns the job that compares an announced certificate with this node's results, or undefined
   * if there is nothing to compare. The signature is verified only if a result differs.
   */
  comparisonJob(announced: ResultMessageOf<'result-certificate'>): LookupJob | undefined {
    const { host, manifest, rules } = this.ctx
    const { epoch, subjects, summaries, signers, signature } = announced
    if (epoch !== manifest.epoch || summaries.length !== subjects.length || !standsByResults(this.ctx)) return undefined
    if (rules.announcedSignersCounted && validateResultSigners(manifest, signers)) return undefined
    const finish = (own: Summaries) => {
      if (firstDifference(summaries, own) < 0) return
      if (!rules.announcementsVerified) return this.compare(announced, own)
      const entries = [{ message: resultsDigest(manifest, epoch, certifiedTree(subjects, summaries).hash), signers }]
      host.verify(signedParts(publicKeysOf(manifest), { entries, signature }), signature, (isValid) => {
        if (isValid) this.compare(announced, own)
      })
    }
    return { name: requestId(epoch, subjects), subjects, finish }
  }

  /** Compares a verified certificate with this node's summaries of its subjects. */
  compare({ epoch, subjects, summaries, signers }: CertifiedResults, own: Summaries): void {
    const at = firstDifference(summaries, own)
    const [subject, certified, summary] = [subjects[at], summaries[at], own[at]]
    if (!subject || !certified || !summary || !standsByResults(this.ctx)) return
    // The host may withhold its results once it knows that it has diverged.
    const searched: Subject = subject.type === 'pages' ? { ...subject, type: 'receipts' } : subject
    const subtree = this.ctx.host.subtreeOf(searched)
    const divergence: Divergence = {
      subject,
      ownDigest: summary.digest,
      certifiedDigest: certified.digest,
      epoch,
      signers: setBitsOf(signers),
      ...(subject.type === 'value' && { key: subject.key }),
    }
    this.#report(divergence)
    this.onDiverged()
    if (subject.type === 'value' || typeof subtree === 'string' || this.ctx.isClosed) return
    if (subject.type === 'pages') this.#certifyReceipts(searched, subtree)
    else this.#startSearch(divergence, certified, subtree)
  }

  onShare(from: number, share: ResultMessageOf<'result-share'>): void {
    if (this.#collector?.id === share.request) this.#collector.onShare(from, share)
  }

  onLeaves(from: number, message: ResultMessageOf<'leaves'>): void {
    const [search, { divergence }] = [this.#search, this.ctx]
    if (!search || !divergence || subjectName(message.subject) !== subjectName(divergence.subject)) return
    if (!search.unanswered.delete(from) || !isSameSummary(summaryOf(divergence.subject, message), search.certified))
      return
    this.stop()
    this.#report({ ...divergence, ...locateDifference(search.own, message) })
  }

  stop(): void {
    this.#search = undefined
    this.#collector?.stop()
    this.#collector = undefined
    this.#cancelTimer?.()
  }

  /**
   * The leaf of a page names no transaction, so the search goes on with a certificate for the
   * single receipts of the same batch (RESULT-30).
   */
  #certifyReceipts(subject: Subject, own: Subtree): void {
    const { ctx } = this
    const collector = new ResultShareCollector(ctx, new SignerPreference(ctx), [subject], () => {
      if (!collector.certified || this.#collector !== collector) return
      this.stop()
      const { epoch, summaries, signers } = collector.certified
      const [certified] = summaries
      if (!certified) return
      const digests = { ownDigest: own.digest, certifiedDigest: certified.digest }
      ctx.divergence = { subject, ...digests, epoch, signers: setBitsOf(signers) }
      this.#startSearch(ctx.divergence, certified, own)
    })
    this.#collector = collector
    this.#repeat(() => collector.retry())
  }

  #startSearch(divergence: Divergence, certified: SubjectSummary, own: Subtree): void {
    this.#search = { certified, own, unanswered: new Set() }
    this.#repeat(() => this.#requestLeaves(divergence))
  }

  /** Sends a request now, and again after each `hopTimeoutMs` until the search stops. */
  #repeat(request: () => void, tries = LEAVES_REQUESTS): void {
    const { host, manifest } = this.ctx
    if (tries > 1)
      this.#cancelTimer = host.setTimer(manifest.timing.hopTimeoutMs, () => this.#repeat(request, tries - 1))
    request()
  }

  #report(divergence: Divergence): void {
    this.ctx.divergence = divergence
    this.ctx.host.onDiverged(divergence)
  }

  #requestLeaves(divergence: Divergence): void {
    const { host, self } = this.ctx
    for (const signer of divergence.signers) {
      if (signer === self || !host.isConnected(signer)) continue
      this.#search?.unanswered.add(signer)
      host.send(signer, { type: 'leaves-request', subject: divergence.subject })
    }
  }
}

/** Returns the index of the first subject that has two different summaries, or −1. */
function firstDifference(certified: Summaries, own: Summaries): number {
  return certified.findIndex((summary, i) => {
    const other = own[i]
    return summary && other && !isSameSummary(summary, other)
  })
}

function summaryOf({ type }: Subject, { leaves, writes }: ResultMessageOf<'leaves'>): SubjectSummary {
  return type === 'values' ? writesSubtree(writes) : { size: leaves.length, digest: joinTrees(leaves.map(leafOf)).hash }
}

function locateDifference(
  own: Subtree,
  { leaves, writes }: ResultMessageOf<'leaves'>,
): Pick<Divergence, 'txId' | 'key'> {
  if (own.writes) {
    const hashes = [own.writes, writes].map((list) => new Map(list.map(({ key, valueHash }) => [key, valueHash])))
    const keys = [...own.writes, ...writes].map(({ key }) => key).sort(compareText)
    const key = keys.find((key) => hashes[0]?.get(key) !== hashes[1]?.get(key))
    return key === undefined ? {} : { key }
  }
  // The first leaf is the batch fact.
  const fact = own.facts[leavesOf(own.tree).findIndex((leaf, i) => i > 0 && leaf !== leaves[i])]
  return fact?.type === 'receipt' ? { txId: fact.txId } : {}
}
