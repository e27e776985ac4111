/**
 * Gossips signed statements, such as votes and accepts, so that equivocation is detected
 * (protocol/evidence.md). Each signer sends digests of the statements that it has observed about
 * batches on which signers disagreed. A receiver that holds a contradicting signed statement sends
 * that statement back.
 *
 * `select-statements-to-gossip.ts` selects the statements, `find-contradictory-statements.ts` finds
 * contradictions, and `distribute-evidence.ts` brings the resulting evidence to all signers.
 */
import { bitmapOf, without } from '../../../base/bitmap.js'
import type { Id } from '../../../base/bytes.js'
import { toCbor } from '../../../base/codec.js'
import { sha256Id } from '../../../base/hash.js'
import { type Evidence, evidenceCodec } from '../../model/evidence.js'
import {
  type SignedStatement,
  type StatementDigest,
  type StatementDigests,
  signedStatementCodec,
  statementDigestsCodec,
} from '../../model/evidence-gossip-messages.js'
import { isLargeCluster } from '../../model/large-cluster.js'
import type { Message, MessageOf } from '../../model/message.js'
import { LIMITS } from '../../model/protocol-limits.js'
import type { SignerContext } from '../shared-signer-state.js'
import { EvidenceDistributor } from './distribute-evidence.js'
import { EquivocationDetector } from './equivocation-detector.js'
import { EvidenceVerifier } from './evidence-verifier.js'
import { conflictingBatchesOf, findContradictions, findContradictoryVotes } from './find-contradictory-statements.js'
import { gossipContentOf } from './select-statements-to-gossip.js'
import { observationsSignedBy } from './signed-statement-cache.js'

/** The interval between gossip rounds, in milliseconds. */
const GOSSIP_INTERVAL_MS = 250
/**
 * A statement that its author already broadcast to all signers is gossiped to at most this many
 * signers.
 */
const MAX_RECIPIENTS_OF_BROADCAST_STATEMENTS = 4
/** The maximum number of statements processed from one gossip (HEARD) message. */
const MAX_STATEMENTS_PER_MESSAGE = 1024
/**
 * Limits the work of checking one gossip (HEARD) message for contradictory votes: at most this many
 * dependency keys and conflicting batches are examined in total.
 */
const MAX_COMPARISONS = 16 * 1024
/**
 * Limits the encoded size of the queued gossip. Its votes take ten times as much memory, and stay
 * after the cache of statements has evicted them.
 */
const MAX_OUTBOX_BYTES = 2 * 1024 * 1024
const NONE: ReadonlySet<Id> = new Set()

/**
 * An item queued for gossip, with its encoded size and the number of signers to which it must still
 * be sent.
 */
interface GossipItem {
  item: StatementDigests
  bytes: number
  left: number
}

/**
 * Returns the number of signers contacted per gossip round. With √n, both the messages per round
 * and the number of rounds needed to reach everyone grow more slowly than n.
 */
function gossipFanout(n: number): number {
  return Math.ceil(Math.sqrt(n))
}

export class Gossip {
  readonly #verifier: EvidenceVerifier
  readonly #distributor: EvidenceDistributor
  readonly detector: EquivocationDetector
  /** The batches with newly observed statements that have not been gossiped yet. */
  readonly #changed = new Set<Id>()
  #outbox: GossipItem[] = []
  /**
   * The number of gossip partners chosen so far. This counter selects the next partner in
   * round-robin order.
   */
  #turn = 0
  readonly #seenProofs = new Set<Id>()
  readonly #proofsFrom = new Map<number, number>()

  constructor(private readonly ctx: SignerContext) {
    this.#distributor = new EvidenceDistributor(ctx)
    this.#verifier = new EvidenceVerifier(ctx, (evidence, accused, isForwarded) =>
      this.#onFirstEvidence(evidence, accused, isForwarded),
    )
    this.detector = new EquivocationDetector(ctx, this.#verifier, (batchId) => this.#onNewStatement(batchId))
  }

  /** Yields the observed statements that a signer has signed about a batch. */
  *statementsSignedBy(signer: number, batchId: Id): Generator<SignedStatement> {
    const observed = this.detector.memory.get(batchId)
    if (!observed || !this.ctx.journal.get(batchId)) return
    const signers = bitmapOf(this.ctx.manifest.n, [signer])
    for (const { part } of observationsSignedBy(observed, signers, (held) => this.#verifier.hasValidSignatures(held)))
      yield part
  }

  /** Inspects a message for evidence after the protocol has handled it. */
  receive(from: number, message: Message): void {
    switch (message.type) {
      case 'heard':
        return this.#onGossip(from, message)
      case 'proof':
        return this.#onProof(from, message)
      case 'proof-offer':
        return this.#distributor.onOffer(from, message)
      case 'proof-request':
        return this.#distributor.onRequest(from, message)
      default:
        return this.detector.observe(from, message)
    }
  }

  /** Sends all collected evidence to a newly connected signer, which may not have it. */
  onConnected(signer: number): void {
    this.#distributor.onConnected(signer)
  }

  #onNewStatement(batchId: Id): void {
    if (!this.ctx.rules.gossip) return
    this.#changed.add(batchId)
    this.#scheduleRound()
  }

  #scheduleRound(): void {
    const { timers, now, manifest } = this.ctx
    // The rounds of a large cluster slow down with its timeouts, or they would starve its batches.
    const intervalMs = Math.max(GOSSIP_INTERVAL_MS, isLargeCluster(manifest) ? manifest.timing.hopTimeoutMs / 4 : 0)
    if (!timers.has('heard')) timers.set('heard', now + intervalMs, () => this.#runRound())
  }

  /** Runs one gossip round: sends the queued items to the next signers in round-robin order. */
  #runRound(): void {
    this.#fillOutbox()
    const { self, manifest, connected } = this.ctx
    const fanout = gossipFanout(manifest.n)
    let message: MessageOf<'heard'> | undefined
    for (let i = 0; i < fanout && this.#outbox.length > 0; i++) {
      const partner = (self + 1 + (this.#turn++ % (manifest.n - 1))) % manifest.n
      let room = LIMITS.heardBytes
      const taken = this.#outbox.filter(({ bytes }) => {
        if (room < bytes) return false
        room -= bytes
        return true
      })
      for (const gossipItem of taken) gossipItem.left--
      this.#outbox = this.#outbox.filter(({ left }) => left > 0)
      // Partners that get the same items get the same object, which is encoded only once.
      const items = taken.map(({ item }) => item)
      if (message?.items.length !== items.length || message.items.some((item, at) => item !== items[at]))
        message = { type: 'heard', items }
      if (connected.has(partner)) this.ctx.send(partner, message)
    }
    if (this.#outbox.length > 0 || this.#changed.size > 0) this.#scheduleRound()
  }

  /**
   * Queues gossip about each batch that is decided, or that was first observed at least
   * `hopTimeoutMs` ago. Gossip about a newer, undecided batch is postponed, because the observed
   * signatures may still reach all signers as part of the batch's certificate.
   */
  #fillOutbox(): void {
    const { journal, manifest, now, byzantineBound: witnessBound } = this.ctx
    for (const batchId of this.#changed) {
      const observed = this.detector.memory.get(batchId)
      if (observed && !journal.isDecided(batchId) && now - observed.since < manifest.timing.hopTimeoutMs) continue
      this.#changed.delete(batchId)
      if (!observed) continue
      const { seenByFew: few, seenByAll: shown } = gossipContentOf(this.ctx, batchId, observed)
      this.#add(batchId, few, manifest.n - 1)
      this.#add(batchId, shown, Math.min(manifest.n - 1, witnessBound + 1, MAX_RECIPIENTS_OF_BROADCAST_STATEMENTS))
    }
  }

  #add(batchId: Id, digests: readonly StatementDigest[], left: number): void {
    if (digests.length === 0) return
    const item = { batchId, said: digests.slice(0, LIMITS.heardStatements) }
    const bytes = toCbor(statementDigestsCodec, item).length
    if (bytes > LIMITS.heardBytes) return
    this.#outbox.push({ item, bytes, left })
    let total = this.#outbox.reduce((sum, queued) => sum + queued.bytes, 0)
    while (this.#outbox.length > LIMITS.heardBatches || total > MAX_OUTBOX_BYTES)
      total -= this.#outbox.shift()?.bytes ?? 0
  }

  #onGossip(from: number, { items }: MessageOf<'heard'>): void {
    if (
      !this.ctx.rules.gossip ||
      !this.#verifier.acceptsEvidenceFrom(from) ||
      !this.ctx.passesRateLimit('heard', from, GOSSIP_INTERVAL_MS / 2)
    )
      return
    const response = this.#buildResponse(items)
    if (response.length > 0) this.ctx.send(from, { type: 'halves', items: response })
  }

  #buildResponse(items: readonly StatementDigests[]): SignedStatement[] {
    const response: SignedStatement[] = []
    const parts = new Set<SignedStatement>()
    let room = LIMITS.halvesBytes
    let read = 0
    let compared = 0
    for (const { batchId, said: digests } of items) {
      const batch = this.ctx.journal.get(batchId)?.batch
      for (const statement of digests) {
        const view = statement.type === 'vote' ? statement.view : undefined
        if (view && batch) compared += batch.keys.length
        if (read++ >= MAX_STATEMENTS_PER_MESSAGE || compared > MAX_COMPARISONS) return response
        const conflicting = view && batch ? conflictingBatchesOf(this.ctx.journal, batch, view) : NONE
        compared += conflicting.size
        for (const part of this.#findContradictions(batchId, statement, conflicting)) {
          // Mark each statement as handled even if it is too large to send, so that it is encoded
          // only once.
          if (parts.has(part)) continue
          parts.add(part)
          const bytes = toCbor(signedStatementCodec, part).length
          if (bytes > room) continue
          room -= bytes
          response.push(part)
          if (response.length >= LIMITS.halvesPerAnswer) return response
        }
      }
    }
    return response
  }

  /**
   * Yields the verified statements that contradict a gossiped statement, excluding those of signers
   * that are already provably faulty.
   */
  *#findContradictions(
    batchId: Id,
    statement: StatementDigest,
    conflicting: ReadonlySet<Id>,
  ): Generator<SignedStatement> {
    const { manifest, faultySigners, journal } = this.ctx
    const { memory } = this.detector
    const observed = memory.get(batchId)
    if (!observed) return
    const signers = without(
      'signers' in statement ? statement.signers : bitmapOf(manifest.n, manifest.signers.keys()),
      bitmapOf(manifest.n, faultySigners),
    )
    const held = [...findContradictions(observed, statement, signers)]
    const batch = journal.get(batchId)?.batch
    if (statement.type === 'vote' && statement.view && batch)
      for (const other of findContradictoryVotes({ memory, journal }, batch, statement.view, signers, conflicting))
        held.push(other.held)
    for (const one of held) if (this.#verifier.hasValidSignatures(one)) yield one.part
  }

  /**
   * Verifies evidence received from another signer. Invalid evidence increments the sender's count
   * of invalid data; a sender whose count reaches the limit is ignored.
   */
  #onProof(from: number, { evidence }: MessageOf<'proof'>): void {
    const count = this.#proofsFrom.get(from) ?? 0
    if (!this.#verifier.acceptsEvidenceFrom(from) || count >= this.ctx.manifest.n + LIMITS.unsoundParts) return
    const digest = sha256Id(this.#encoded(evidence))
    if (this.#seenProofs.has(digest)) return
    this.#proofsFrom.set(from, count + 1)
    if (this.#verifier.verifyAndReport(evidence, true)) this.#seenProofs.add(digest)
    else this.#verifier.countInvalid(from)
  }

  /** Distributes the first evidence against a faulty signer. */
  #onFirstEvidence(evidence: Evidence, accused: readonly number[], isForwarded: boolean): void {
    if (!this.ctx.rules.gossip) return
    this.#seenProofs.add(sha256Id(this.#encoded(evidence)))
    this.#distributor.distribute(evidence, accused, isForwarded)
  }

  #encoded(evidence: Evidence): Uint8Array {
    return toCbor(evidenceCodec(this.ctx.manifest.clusterId), evidence)
  }
}
