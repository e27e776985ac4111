/**
 * Detects equivocation (protocol/evidence.md): inspects messages, finds contradictory statements by
 * one signer, and turns them into evidence. `signed-statement-cache.ts` caches the statements.
 * Signatures are verified only when two statements disagree, so detection costs almost nothing
 * while all signers are honest.
 */
import { setBitsOf } from '../../../base/bitmap.js'
import type { Id } from '../../../base/bytes.js'
import { toCbor } from '../../../base/codec.js'
import { getOrAdd } from '../../../base/collections.js'
import type { ReportObserver } from '../../model/arrival-report.js'
import type { ArrivalView } from '../../model/arrival-view.js'
import { type Order, stripOrder } from '../../model/certificate.js'
import { areInCanonicalOrder, commonSigners, type Evidence, type EvidenceKind } from '../../model/evidence.js'
import { type SignedStatement, signedStatementCodec } from '../../model/evidence-gossip-messages.js'
import type { Message } from '../../model/message.js'
import { LIMITS } from '../../model/protocol-limits.js'
import type { Batch } from '../../model/transaction.js'
import type { EvidenceUpcalls, SignerContext } from '../shared-signer-state.js'
import type { EvidenceVerifier } from './evidence-verifier.js'
import { signedStatementsIn } from './extract-signed-statements.js'
import { findContradictions, findContradictoryVotes } from './find-contradictory-statements.js'
import { SeenReports } from './seen-reports.js'
import { isCovered, type Observation, ObservationCache } from './signed-statement-cache.js'
import { type Statement, statementsIn } from './statement-parsing.js'

/** The maximum number of signed statements examined per message. */
const MAX_STATEMENTS_PER_MESSAGE = 256
/** The number of each signer's latest arrival reports with which a new one is compared. */
const REPORTS_PER_SIGNER = 128
const DOUBLE_STATEMENTS: Partial<Record<Statement['type'], Evidence['type']>> = {
  vote: 'double-vote',
  endorse: 'double-endorsement',
  accept: 'double-accept',
}

export class EquivocationDetector implements EvidenceUpcalls {
  /** The cache of observed statements. Other components must not modify it. */
  readonly memory: ObservationCache
  readonly #reports = new SeenReports(REPORTS_PER_SIGNER)

  /** The callback receives the id of each batch about which a new statement was observed. */
  constructor(
    private readonly ctx: SignerContext,
    private readonly verifier: EvidenceVerifier,
    private readonly onNewStatement: (batchId: Id) => void,
  ) {
    this.memory = new ObservationCache(() => ctx.now)
  }

  /** Inspects a message for contradictions after the protocol has handled it. */
  observe(from: number, message: Message): void {
    // Skip messages from a signer that has sent too much invalid data. ORDER messages are the
    // exception: an ORDER carries its coordinator's signature, and this signer may hold the only
    // copy that proves an equivocation.
    if (!this.verifier.acceptsEvidenceFrom(from) && message.type !== 'order') return
    if (message.type === 'propose' || message.type === 'have') this.#observeBatch(from, message.batch)
    let left = MAX_STATEMENTS_PER_MESSAGE
    for (const part of signedStatementsIn(this.ctx.manifest, from, message)) {
      this.#observeSignedStatement(from, part)
      // Check after each statement whether the sender has now sent too many invalid statements,
      // because each of them costs a signature verification.
      if (--left === 0 || !this.verifier.acceptsEvidenceFrom(from)) return
    }
  }

  /**
   * Checks the votes on a batch that were observed before the batch itself arrived. The check needs
   * the batch's dependency keys, which are known only now.
   */
  onBatchArrived(batchId: Id): void {
    for (const { statement, held } of this.memory.get(batchId)?.statements.values() ?? [])
      if (statement.type === 'vote') for (const one of held) this.#compareVotes(batchId, statement.view, one)
  }

  /**
   * Handles an ORDER message whose proposed value does not follow from the votes or promises that
   * the message carries. The message is reported as evidence against its coordinator only if a
   * third party can verify the mismatch without the execution history.
   */
  onInvalidOrder(order: Order): void {
    const { journal } = this.ctx
    const batch = journal.get(order.batchId)?.batch
    if (!batch) return
    const coordinator = this.ctx.coordinatorOf(batch, order.ballot)
    if (!this.verifier.isAlreadyReported('false-order', [order.batchId], [coordinator]))
      this.verifier.verifyAndReport({ type: 'false-order', batch, order: stripOrder(order) })
  }

  readonly onReport: ReportObserver = (statement, signature) => {
    const evidence = this.#reports.add(statement, signature)
    if (evidence && !this.verifier.isAlreadyReported(evidence.type, [], [evidence.signer]))
      this.verifier.verifyAndReport(evidence)
  }

  #observeBatch(from: number, batch: Batch): void {
    const { journal } = this.ctx
    const other = journal.get(journal.bySequence(batch.initiator, batch.sequence) ?? '')?.batch
    if (!other || other.id === batch.id) return
    const [first, second] = other.id < batch.id ? [other, batch] : [batch, other]
    if (this.verifier.isAlreadyReported('double-batch', [first.id, second.id], [batch.initiator])) return
    if (!this.verifier.verifyAndReport({ type: 'double-batch', first, second })) this.verifier.countInvalid(from)
  }

  #observeSignedStatement(from: number, part: SignedStatement): void {
    const { journal, manifest } = this.ctx
    // The NOTICE of every signer repeats the same ORDER.
    if (part.type === 'order' && this.memory.hasOrder(part)) return
    // Skip batches of earlier epochs, in which signer indexes and signed digests were different.
    if ((journal.get(part.batchId)?.batch.epoch ?? manifest.epoch) !== manifest.epoch) return
    for (const statement of statementsIn(this.ctx, part)) this.#observeStatement(from, part, statement)
  }

  #observeStatement(from: number, part: SignedStatement, statement: Statement): void {
    const { batchId } = part
    const { type, signers } = statement
    // Skip this statement if all its signers are already proven to have signed two different ones of
    // its type for this batch, because it would prove nothing new.
    const kind = DOUBLE_STATEMENTS[type]
    const isProved = kind !== undefined && this.verifier.isAlreadyReported(kind, [batchId], setBitsOf(signers))
    const observed = this.memory.getOrCreate(batchId)
    // An ORDER with another signature is no duplicate. The signatures have not been verified yet,
    // so a forged copy that arrived first could otherwise hide the genuine message.
    if (isProved || (type !== 'order' && isCovered(observed, statement))) return
    const held: Observation = { from, signers, part }
    for (const other of findContradictions(observed, statement, signers)) {
      const violation = other.part.type === part.type ? (kind ?? 'double-order') : 'false-promise'
      if (this.#isNewViolation(violation, [batchId], other, held)) this.#report(evidenceOf(other.part, part, signers))
    }
    if (this.ctx.journal.hasArrived(batchId)) this.memory.markArrived(batchId)
    if (this.memory.keep(batchId, statement, held)) this.onNewStatement(batchId)
    if (type === 'vote') this.#compareVotes(batchId, statement.view, held)
  }

  /** Compares a vote on a batch with the same signers' votes on conflicting batches. */
  #compareVotes(batchId: Id, view: ArrivalView, held: Observation): void {
    const { journal } = this.ctx
    const batch = journal.get(batchId)?.batch
    if (!batch) return
    this.memory.markArrived(batchId)
    for (const { other, held: one } of findContradictoryVotes(
      { memory: this.memory, journal },
      batch,
      view,
      held.signers,
    )) {
      const batchBytes = batch.bytes.length + other.bytes.length
      if (this.#isNewViolation('incoherent-votes', [batch.id, other.id].sort(), held, one, batchBytes))
        this.#report(contradictoryVotesEvidence(batch, held.part, other, one.part))
    }
  }

  /**
   * Whether two contradictory statements have valid signatures and prove a violation that has not
   * been reported. This does not build the evidence, because one padded statement can contradict
   * any number of small ones.
   */
  #isNewViolation(kind: EvidenceKind, batchIds: Id[], one: Observation, other: Observation, batchBytes = 0): boolean {
    const signers = commonSigners(one, other)
    if (this.verifier.isAlreadyReported(kind, batchIds, signers)) return false
    // The evidence is slightly smaller than the sum of its parts.
    const isLarge = () => sizeOf(one.part) + sizeOf(other.part) + batchBytes > LIMITS.proofBytes
    if (this.verifier.isAlreadyReported(`large ${kind}`, batchIds, signers) && isLarge()) return false
    return this.verifier.hasValidSignatures(one) && this.verifier.hasValidSignatures(other)
  }

  #report(evidence: Evidence | undefined): void {
    if (evidence) this.verifier.verifyAndReport(evidence)
  }
}

const sizes = new WeakMap<SignedStatement, number>()

function sizeOf(part: SignedStatement): number {
  return getOrAdd(sizes, part, () => toCbor(signedStatementCodec, part).length)
}

/** Builds the evidence from two contradictory signed statements about one batch. */
function evidenceOf(one: SignedStatement, other: SignedStatement, signers: Uint8Array): Evidence | undefined {
  const { batchId } = one
  if (one.type === 'votes' && other.type === 'votes') {
    const [first, second] = areInCanonicalOrder(one.votes, other.votes)
      ? [one.votes, other.votes]
      : [other.votes, one.votes]
    return { type: 'double-vote', batchId, first, second }
  }
  if (one.type === 'endorsements' && other.type === 'endorsements') {
    const [first, second] = sortByValueDigest(one.endorsements, other.endorsements)
    return { type: 'double-endorsement', batchId, ballot: one.ballot, first, second }
  }
  if (one.type === 'accepts' && other.type === 'accepts') {
    const [first, second] = sortByValueDigest(one.accepts, other.accepts)
    return { type: 'double-accept', batchId, ballot: one.ballot, first, second }
  }
  if (one.type === 'order' && other.type === 'order') {
    const [first, second] = sortByValueDigest(one.order, other.order)
    return { type: 'double-order', batchId, ballot: one.ballot, signer: setBitsOf(signers)[0] ?? 0, first, second }
  }
  if (one.type === 'accepts' && other.type === 'promises')
    return { type: 'false-promise', batchId, ballot: one.ballot, accepts: one.accepts, promises: other.promises }
  return one.type === 'promises' && other.type === 'accepts' ? evidenceOf(other, one, signers) : undefined
}

function contradictoryVotesEvidence(
  batch: Batch,
  part: SignedStatement,
  other: Batch,
  otherPart: SignedStatement,
): Evidence | undefined {
  if (part.type !== 'votes' || otherPart.type !== 'votes') return undefined
  const [mine, theirs] = [
    { batch, votes: part.votes },
    { batch: other, votes: otherPart.votes },
  ]
  const [first, second] = batch.id < other.id ? [mine, theirs] : [theirs, mine]
  return { type: 'incoherent-votes', first, second }
}

/** Sorts two statements by value digest, which is their canonical order in evidence. */
function sortByValueDigest<T extends { valueDigest: Id }>(one: T, other: T): [T, T] {
  return one.valueDigest < other.valueDigest ? [one, other] : [other, one]
}
