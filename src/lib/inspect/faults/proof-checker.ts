/**
 * Fetches and verifies one proof of each fault that the nodes list, within a limited time. The results
 * are kept, so that a later poll is cheap, and goes on with the proofs that are left.
 */

import type { Crypto } from '../../base/bls/backend.js'
import { getOrAdd } from '../../base/collections.js'
import { MusigError } from '../../base/errors.js'
import type { EvidenceKind } from '../../protocol/model/evidence.js'
import { disputedBatchOf, signedStatements } from '../verification/signed-statements.js'
import { type JudgedEvidence, judgeEvidence, judgeWithFolder } from '../verification/verify-evidence.js'
import type { Claim, FaultReportSource, Report } from './fault-sources.js'
import type { KnownEpochs } from './known-epochs.js'
import type { CheckedEvidence } from './merge-fault-reports.js'

/** With these times, and the second that a client adds to each timeout, `musig inspect faults` ends within 15 s. */
const TIMES = {
  /** For this long, each proof is requested from only one of its holders. */
  singleHolderMs: 500,
  /** The timeout for one proof, and the longest time without a new valid proof. */
  patienceMs: 3000,
  /** No proof is requested later than this after the start of a poll, unless the reports have left too little time. */
  pollMs: 9000,
  leastMs: 2000,
  /** A proof that arrives this long after the end of its pass is not verified, because a padded one takes a second. */
  graceMs: 1000,
}

/** In one poll, a node is asked for no more proofs once this many have proved nothing. */
const MAX_FAILURES = 16
/** Later times have another form in ISO 8601, and would not sort as text. */
const LATEST_TIME_MS = Date.UTC(9999, 0)

/** A proof that one node lists. */
interface Copy {
  readonly by: string
  readonly file: string
  readonly since: string
  /** The identifier of the fault that this copy claims to prove. */
  readonly claim: string
  /** The signers that it claims to prove faulty, as one text. */
  readonly accused: string
}

/** What has become of the proofs that the nodes list. */
export interface CheckedProofs {
  readonly checked: readonly CheckedEvidence[]
  /** The nodes that list a proof which no node has delivered, unless another one against its signers is valid. */
  readonly undelivered: readonly string[]
  /** How many proofs were not delivered against signers that another proof has convicted. */
  readonly furtherProofs: number
  /** The copies that cannot be judged without the manifest of their epoch. */
  readonly unchecked: readonly { by: string; epoch: number }[]
}

/** A valid proof, exactly as it was received, with what it was verified under. */
export interface ValidProof extends Pick<JudgedEvidence, 'evidence' | 'manifest'> {
  readonly document: unknown
}

type KeptProof = Pick<CheckedEvidence, 'file' | 'verdict'>

/** The state of one poll. */
interface Poll {
  readonly endAt: number
  /** When the latest valid proof arrived, or the latest pass began. */
  progressAt: number
  /** How often each claim has been requested. */
  readonly requests: Map<string, number>
  readonly failures: Map<string, number>
  /** The epoch of each copy that is unchecked. */
  readonly missingEpochs: Map<Copy, number>
}

export class ProofChecker {
  /** One valid proof of each fault, by epoch and claim. */
  readonly #proofsOfEpochs = new Map<string, KeptProof>()
  /** The proofs that stand for all copies of a claim, and those that stand for one listed copy, by `keyOf`. */
  readonly #proofsOfClaims = new Map<string, KeptProof>()
  readonly #proofsOfCopies = new Map<string, KeptProof>()
  /** The `accused` of all claims that have a valid proof. */
  readonly #convicted = new Set<string>()
  readonly #proofsByFile = new Map<string, ValidProof>()
  /** The copies that have failed verification and are still listed, by `keyOf`. */
  readonly #invalidCopies = new Map<string, CheckedEvidence>()

  constructor(
    private readonly crypto: Crypto,
    private readonly epochs: KnownEpochs,
    private readonly nodes: Pick<FaultReportSource<Report>, 'proof'>,
    private readonly now: () => number,
  ) {}

  /** The valid proofs, by the file names in the verdict. */
  get valid(): ReadonlyMap<string, ValidProof> {
    return this.#proofsByFile
  }

  /** `startedAt` is the time at which the reports were requested. */
  async check(reports: readonly Report[], startedAt: number): Promise<CheckedProofs> {
    const lists = reports.map(({ name, proofs }) => proofs.map((claim) => copyOf(name, claim)))
    const listed = new Set(lists.flat().map(keyOf))
    for (const results of [this.#invalidCopies, this.#proofsOfCopies])
      for (const key of results.keys()) if (!listed.has(key)) results.delete(key)
    const endAt = Math.max(startedAt + TIMES.pollMs, this.now() + TIMES.leastMs)
    const poll: Poll = { endAt, progressAt: 0, requests: new Map(), failures: new Map(), missingEpochs: new Map() }
    // Each node delivers its own list, so a slow one delays no other. In the first pass, it can take a
    // proof that others hold too, and keep it back. In the second, all holders are therefore asked.
    const hasTimeForTwo = endAt - this.now() > 2 * TIMES.patienceMs
    for (const isFirstPass of hasTimeForTwo ? [true, false] : [false]) {
      poll.progressAt = this.now()
      await Promise.all(lists.map((copies) => this.#fetchFromNode(copies, poll, isFirstPass)))
    }
    return this.#resultsFor(lists.flat(), poll)
  }

  async #fetchFromNode(copies: readonly Copy[], poll: Poll, isFirstPass: boolean): Promise<void> {
    const passEndAt = isFirstPass ? this.now() + TIMES.singleHolderMs : poll.endAt
    const left = new Set(
      copies.filter((copy) => !this.#invalidCopies.has(keyOf(copy)) && !poll.missingEpochs.has(copy)),
    )
    for (;;) {
      const copy = this.#mostUseful(left, poll, isFirstPass)
      const timeoutMs = Math.min(passEndAt, poll.progressAt + TIMES.patienceMs) - this.now()
      if (!copy || timeoutMs <= 0 || (poll.failures.get(copy.by) ?? 0) >= MAX_FAILURES) return
      left.delete(copy)
      poll.requests.set(copy.claim, (poll.requests.get(copy.claim) ?? 0) + 1)
      const document = await this.nodes.proof(copy.by, copy.file, Math.ceil(timeoutMs))
      if (this.now() > passEndAt + TIMES.graceMs) return
      if (document !== undefined && !this.#proofFor(copy)) await this.#verify(copy, document, poll)
      if (!this.#proofFor(copy)) poll.failures.set(copy.by, (poll.failures.get(copy.by) ?? 0) + 1)
    }
  }

  /** Prefers a first proof against a signer, because time may run out, and then the one that was requested least. */
  #mostUseful(copies: ReadonlySet<Copy>, { requests }: Poll, isFirstPass: boolean): Copy | undefined {
    let best: { copy: Copy; rank: number } | undefined
    for (const copy of copies) {
      const requested = requests.get(copy.claim) ?? 0
      if (this.#proofFor(copy) || (isFirstPass && requested > 0)) continue
      const rank = requested + (this.#convicted.has(copy.accused) ? 2 ** 32 : 0)
      if (!best || rank < best.rank) best = { copy, rank }
    }
    return best?.copy
  }

  async #verify(copy: Copy, document: unknown, poll: Poll): Promise<void> {
    const { by, file, since } = copy
    const reject = (kind: EvidenceKind, reason: string): void => {
      const verdict = { valid: false, kind, signers: [], batchIds: [], reason }
      this.#invalidCopies.set(keyOf(copy), { by, file, since, verdict })
    }
    let judged: JudgedEvidence
    try {
      judged = await this.#judge(document, file)
    } catch (error) {
      if (!(error instanceof MusigError) || error.code === 'INTERNAL') throw error
      return reject('double-vote', error.message)
    }
    const { verdict, missingEpoch } = judged
    if (missingEpoch !== undefined) return void poll.missingEpochs.set(copy, missingEpoch)
    if (!verdict.valid) return reject(verdict.kind, verdict.reason)
    if (nameOf(verdict) !== copy.claim)
      return reject(verdict.kind, 'the evidence proves a different fault than the node that holds it claims')
    if (!this.#proofFor(copy)) this.#accept(copy, document, judged)
    poll.progressAt = this.now()
  }

  async #judge(document: unknown, file: string): Promise<JudgedEvidence> {
    const judged = judgeWithFolder(this.crypto, this.epochs.saved, document, file)
    const confirmed = judged.missingEpoch === undefined ? undefined : await this.epochs.confirm(judged.missingEpoch)
    return confirmed ? judgeEvidence(this.crypto, [confirmed], document, file) : judged
  }

  #proofFor(copy: Copy): KeptProof | undefined {
    return this.#proofsOfClaims.get(copy.claim) ?? this.#proofsOfCopies.get(keyOf(copy))
  }

  /**
   * A claim names no epoch, so a liar can deliver another proof that fits it: one against an evicted signer
   * that had the same index, or one from an epoch that never began, which a third party cannot verify.
   * Such a proof must not take the place of the copies that other nodes hold.
   */
  #accept(copy: Copy, document: unknown, judged: JudgedEvidence): void {
    const { epoch } = judged.manifest
    const proof = getOrAdd(this.#proofsOfEpochs, `${epoch} ${copy.claim}`, () => this.#keep(copy, document, judged))
    const { currentEpoch, evicted } = this.epochs
    const standsForAll = epoch <= currentEpoch && proof.verdict.signers.some((signer) => !evicted.includes(signer))
    if (standsForAll) this.#proofsOfClaims.set(copy.claim, proof)
    else this.#proofsOfCopies.set(keyOf(copy), proof)
    this.#convicted.add(copy.accused)
  }

  #keep(copy: Copy, document: unknown, { verdict, evidence, manifest }: JudgedEvidence): KeptProof {
    // A node chooses the name. In an export, it could otherwise replace the proof against it or a
    // manifest, or make the export fail.
    const name = /^(?!manifest)\w[\w-]{0,99}\.json$/.test(copy.file) ? copy.file : `${verdict.kind}.json`
    let file = name
    for (let i = 2; this.#proofsByFile.has(file); i++) file = `${i}-${name}`
    const signers = verdict.signers.map((index) => this.epochs.numberOf(manifest, index))
    const statements = verdict.signers.map((index) => signedStatements(evidence, index))
    const disputedBatchId = disputedBatchOf(evidence, verdict.signers)
    this.#proofsByFile.set(file, { document, evidence, manifest })
    return { file, verdict: { ...verdict, signers, statements, disputedBatchId } }
  }

  #resultsFor(copies: readonly Copy[], { missingEpochs }: Poll): CheckedProofs {
    const checked: CheckedEvidence[] = []
    const unchecked: { by: string; epoch: number }[] = []
    const open = new Map<string, Copy[]>()
    for (const copy of copies) {
      const { by, since } = copy
      const proof = this.#proofFor(copy)
      const result = this.#invalidCopies.get(keyOf(copy)) ?? (proof && { by, since, ...proof })
      const epoch = missingEpochs.get(copy)
      if (result) checked.push(result)
      else if (epoch !== undefined) unchecked.push({ by, epoch })
      else getOrAdd(open, copy.claim, () => []).push(copy)
    }
    const isFurther = ({ accused }: Copy) => this.#convicted.has(accused)
    const undelivered = [...open.values()].flat().flatMap((copy) => (isFurther(copy) ? [] : copy.by))
    const furtherProofs = [...open.values()].filter((ofClaim) => ofClaim.some(isFurther)).length
    return { checked, undelivered: [...new Set(undelivered)], furtherProofs, unchecked }
  }
}

function copyOf(by: string, claim: Claim): Copy {
  return { by, file: claim.file, since: isoOf(claim.since), claim: nameOf(claim), accused: String(claim.signers) }
}

/** Returns the identifier of a fault, which is the same for all proofs of that fault. */
function nameOf({ kind, signers, batchIds }: Pick<Claim, 'kind' | 'signers' | 'batchIds'>): string {
  return JSON.stringify([kind, signers, batchIds])
}

function keyOf({ by, file }: Copy): string {
  return `${by} ${file}`
}

/** Normalizes a time from a node to ISO 8601. An invalid time becomes the Unix epoch. */
function isoOf(since: string): string {
  const ms = Date.parse(since)
  return new Date(ms >= 0 && ms <= LATEST_TIME_MS ? ms : 0).toISOString()
}
