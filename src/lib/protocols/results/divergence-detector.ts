/**
 * Compares this node's results with result certificates, and finds the first transaction or key
 * that differs (protocol/results.md, *Divergence*).
 */
import { setBitsOf } from '../../base/bitmap.js'
import { compareText } from '../../base/bytes.js'
import { signedParts } from '../../bls/multi-signature.js'
import { publicKeysOf } from '../../core/model/manifest.js'
import type { ResultMessageOf, Subject, SubjectSummary } from '../../core/model/result-messages.js'
import { joinTrees, leafOf, leavesOf } from './fact-tree.js'
import type { LookupJob } from './lookup-queue.js'
import { resultsDigest, validateResultSigners } from './proof.js'
import type { CertifiedResults } from './result-certificate.js'
import { type ResultContext, standsByResults } from './result-context.js'
import type { Divergence } from './result-host.js'
import { certifiedTree, isSameSummary, requestId, type Subtree, subjectName, writesSubtree } from './subjects.js'

/** How often a diverged node asks the signers of the certificate for the leaves. */
const LEAVES_REQUESTS = 8

type Summaries = readonly (SubjectSummary | null)[]

/** Detects that this node has diverged. */
export class DivergenceDetector {
  /** While the certified leaves are missing: what they must hash to, and this node's subtree. */
  #search: { certified: SubjectSummary; own: Subtree; unanswered: Set<number> } | undefined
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
    const subtree = this.ctx.host.subtreeOf(subject)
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
    this.#search = { certified, own: subtree, unanswered: new Set() }
    this.#requestLeaves(divergence, LEAVES_REQUESTS)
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
    this.#cancelTimer?.()
  }

  #report(divergence: Divergence): void {
    this.ctx.divergence = divergence
    this.ctx.host.onDiverged(divergence)
  }

  #requestLeaves(divergence: Divergence, tries: number): void {
    const { host, manifest, self } = this.ctx
    for (const signer of divergence.signers) {
      if (signer === self || !host.isConnected(signer)) continue
      this.#search?.unanswered.add(signer)
      host.send(signer, { type: 'leaves-request', subject: divergence.subject })
    }
    if (tries > 1)
      this.#cancelTimer = host.setTimer(manifest.timing.hopTimeoutMs, () => this.#requestLeaves(divergence, tries - 1))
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
