/**
 * Carries TIMEOUT, PROMISE and ACCEPT messages up the ballot's tree, and adds up equal ones on the
 * way (protocol/recovery.md, *Large clusters*). Only the coordinator verifies a sum. A lost or
 * invalid sum is not traced to its source: the signers concerned then respond directly.
 */
import {
  type Bitmap,
  bitmapOf,
  countBits,
  emptyBitmap,
  includesAll,
  isBitmap,
  overlaps,
  unionOf,
} from '../../../base/bitmap.js'
import type { Id } from '../../../base/bytes.js'
import { getOrAdd } from '../../../base/collections.js'
import type { Certificate } from '../../model/certificate.js'
import type { MessageOf } from '../../model/message.js'
import { LIMITS } from '../../model/protocol-limits.js'
import { type ResponseSum, TREE_BALLOT } from '../../model/response-sums.js'
import type { Certificates } from '../finality/handle-incoming-certificates.js'
import type { KnownBatch } from '../journal/batch-state.js'
import type { SignerContext } from '../shared-signer-state.js'
import { addUp, isSmall, type Response, sumOf } from './add-up-responses.js'
import { BallotTree, takesTree } from './ballot-tree.js'

type Phase = ResponseSum['type']

/** The responses of one type that a signer has collected from its subtree. */
class Collection {
  /** The sums as they arrived, with disjoint signers. */
  readonly sums: ResponseSum[] = []
  /** The signers that have responded, with or without a sum. This signer can be one of them. */
  readonly senders = new Set<number>()
  /** How many of the sums have been passed on, or undefined before the first time. */
  passed: number | undefined
  /** Whether the coordinator's request came down the tree. */
  isRequested = false

  constructor(public signers: Bitmap) {}
}

/** A signer's part in the ballot of one batch. */
interface Ballot {
  readonly known: KnownBatch
  readonly tree: BallotTree
  readonly collections: Record<Phase, Collection>
  /** The promise that this signer sent up the tree, until the coordinator requests it directly. */
  promise?: Response | undefined
  /** Whether this signer has responded directly. Its later responses then bypass the tree too. */
  isDirect?: boolean
}

export class ResponseAggregator {
  readonly #ballots = new Map<Id, Ballot>()

  /** At the coordinator, `deliver` gets the sums that reach the top of the tree. */
  constructor(
    private readonly ctx: SignerContext,
    private readonly certificates: Certificates,
    private readonly deliver: (known: KnownBatch, sums: ResponseSum[]) => void,
  ) {}

  /** Starts to wait for the responses to a request that this signer has sent down the tree. */
  expect(known: KnownBatch, phase: Phase): void {
    const ballot = this.#ballotOf(known)
    ballot.collections[phase].isRequested = true
    this.#passOnWhenDue(ballot, phase)
  }

  /** Sends this signer's TIMEOUT up the tree. */
  sendTimeout(known: KnownBatch, { signature }: MessageOf<'timeout'>): void {
    const { manifest, self } = this.ctx
    const sum = { type: 'timeout', signers: bitmapOf(manifest.n, [self]), signature } as const
    this.#collect(this.#ballotOf(known), 'timeout', self, [sum])
  }

  /** Sends this signer's PROMISE or ACCEPT of any ballot, up the tree if possible. */
  respond(known: KnownBatch, coordinator: number, response: Response): void {
    const { manifest, self } = this.ctx
    if (!takesTree(this.ctx, response.ballot) || known.committed) return this.ctx.send(coordinator, response)
    const ballot = this.#ballotOf(known)
    const { isRequested, senders } = ballot.collections[response.type]
    const mayTakeTree = isRequested && !senders.has(self) && !ballot.isDirect && coordinator !== self
    const sum = mayTakeTree ? sumOf(response, bitmapOf(manifest.n, [self])) : undefined
    const sums = sum && isSmall(sum) ? [sum] : []
    if (sums.length === 0) this.#respondDirectly(ballot, response)
    else if (response.type === 'promise') ballot.promise = response
    this.#collect(ballot, response.type, self, sums)
  }

  /**
   * Notes that this signer does not accept the ORDER, so that its subtree's accepts need not wait.
   */
  abstain(known: KnownBatch, number: number, phase: Phase): void {
    const ballot = this.#ballots.get(known.batch.id)
    if (ballot && number === TREE_BALLOT) this.#collect(ballot, phase, this.ctx.self, [])
  }

  /** Sends the promise that took the tree once more, because the coordinator has not got it. */
  repeatPromise(requester: number, batchId: Id): void {
    const ballot = this.#ballots.get(batchId)
    if (!ballot?.promise || requester !== ballot.tree.tree.root) return
    this.#respondDirectly(ballot, ballot.promise)
    ballot.promise = undefined
  }

  #respondDirectly(ballot: Ballot, response: Response): void {
    ballot.isDirect = true
    this.ctx.send(ballot.tree.tree.root, response)
  }

  onSums(from: number, message: MessageOf<'sums'>): void {
    const { journal, manifest, self } = this.ctx
    const { batchId, phase, sums } = message
    if (!takesTree(this.ctx, TREE_BALLOT)) return
    const known = journal.get(batchId)
    if (!known) return this.certificates.holdUntilArrival(from, message, () => this.onSums(from, message))
    if (known.committed) {
      // A signer that still times out has missed the certificate.
      if (phase === 'timeout') this.ctx.send(from, { type: 'certificate', certificate: known.committed.certificate })
      return
    }
    const ballot = this.#ballotOf(known)
    const { tree } = ballot.tree
    const subtree = bitmapOf(manifest.n, tree.subtreeOf(from))
    const fits = (sum: ResponseSum) =>
      sum.type === phase &&
      isBitmap(sum.signers, manifest.n) &&
      countBits(sum.signers) > 0 &&
      includesAll(subtree, sum.signers) &&
      isSmall(sum)
    if (!tree.isAncestor(self, from) || !sums.every(fits))
      return this.ctx.suspect(from, 'invalid-share', 'sums that are malformed or not from its subtree', batchId)
    this.#collect(ballot, phase, from, sums)
  }

  #collect(ballot: Ballot, phase: Phase, from: number, sums: readonly ResponseSum[]): void {
    const collection = ballot.collections[phase]
    collection.senders.add(from)
    for (const sum of sums) {
      if (overlaps(collection.signers, sum.signers)) continue
      collection.signers = unionOf(collection.signers, sum.signers)
      collection.sums.push(sum)
    }
    this.#passOnWhenDue(ballot, phase)
  }

  /**
   * Passes on the first sums once everybody has responded or the time for the levels below is over.
   * Later sums wait for the time of one level, so that they do not travel one by one.
   */
  #passOnWhenDue(ballot: Ballot, phase: Phase): void {
    const { self, timers, byzantineBound } = this.ctx
    const { tree, known } = ballot
    const { sums, senders, signers, passed } = ballot.collections[phase]
    if (passed === sums.length) return
    if (phase === 'timeout' && tree.parent === undefined) {
      if (passed === undefined && countBits(signers) > byzantineBound) this.#passOn(ballot, phase)
      return
    }
    // A signer does not wait for its own TIMEOUT, because the ballot needs only a part of them.
    const awaited = tree.recipientsBelow().filter((signer) => !tree.isBypassed(signer))
    if (phase !== 'timeout') awaited.push(self)
    if (passed === undefined && awaited.every((signer) => senders.has(signer))) return this.#passOn(ballot, phase)
    const name = timerOf(known.batch.id, phase)
    const levels = passed === undefined ? tree.tree.depthBelow(self) + 1 : 1
    if (!timers.has(name)) this.ctx.setAdaptiveTimer(name, tree.waitMs(levels), () => this.#passOn(ballot, phase))
  }

  #passOn({ known, tree: { parent }, collections }: Ballot, phase: Phase): void {
    const collection = collections[phase]
    const batchId = known.batch.id
    const sums = addUp(this.ctx.crypto.bls, collection.sums.slice(collection.passed)).slice(0, LIMITS.sumsPerMessage)
    collection.passed = collection.sums.length
    this.ctx.timers.clear(timerOf(batchId, phase))
    if (parent === undefined) this.deliver(known, sums)
    else if (phase !== 'timeout' || known.promised < TREE_BALLOT)
      this.ctx.send(parent, { type: 'sums', batchId, phase, sums })
  }

  /** Returns the sums that this signer has received for a batch. They are not verified. */
  sumsOf(batchId: Id): ResponseSum[] {
    return Object.values(this.#ballots.get(batchId)?.collections ?? {}).flatMap(({ sums }) => sums)
  }

  /**
   * Ends the ballot. Unless the certificate is on its way down the tree, it goes to the signers
   * below that took part in the ballot.
   */
  onBatchCommitted(certificate: Certificate, isForwarded: boolean): void {
    const { batchId } = certificate
    const collections = Object.entries(this.#ballots.get(batchId)?.collections ?? {})
    this.#ballots.delete(batchId)
    for (const [phase] of collections) this.ctx.timers.clear(timerOf(batchId, phase))
    if (isForwarded) return
    for (const signer of new Set(collections.flatMap(([, { senders }]) => [...senders])))
      if (signer !== this.ctx.self) this.ctx.send(signer, { type: 'certificate', certificate })
  }

  #ballotOf(known: KnownBatch): Ballot {
    const empty = () => new Collection(emptyBitmap(this.ctx.manifest.n))
    return getOrAdd(this.#ballots, known.batch.id, () => ({
      known,
      tree: new BallotTree(this.ctx, known.batch),
      collections: { timeout: empty(), promise: empty(), endorse: empty(), accept: empty() },
    }))
  }
}

function timerOf(batchId: Id, phase: string): string {
  return `sums ${phase} ${batchId}`
}
