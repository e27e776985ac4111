/**
 * Gossip about contradictions (protocol/evidence.md). Tells others which statements it heard about
 * contested batches, answers with the signed statements that contradict what others heard, and
 * sends the first proof against a signer to all. `gossip-content.ts` chooses the statements,
 * `contradictions.ts` finds contradictions.
 */
import { bitmapOf, without } from '../../base/bitmap.js'
import type { Id } from '../../base/bytes.js'
import { toCbor } from '../../base/codec.js'
import { sha256Id } from '../../base/hash.js'
import type { Context } from '../context.js'
import { type Evidence, evidenceCodec } from '../model/evidence.js'
import { LIMITS } from '../model/limits.js'
import type { Message, MessageOf } from '../model/message.js'
import { type Heard, type HeardStatement, heardCodec, type SignedPart, signedPartCodec } from '../model/signed-parts.js'
import { contradicting, incoherentWith, rivalsOf } from './contradictions.js'
import { gossipContentOf } from './gossip-content.js'
import { Judge } from './judge.js'
import { heldUnder } from './observed.js'
import { Witness } from './witness.js'

/** How often something is told, in milliseconds. */
const TELL_MS = 250
/** To how many signers `shown` statements are told at most. */
const TOLD_OF_SHOWN = 4
/** Statements in one HEARD that are read. */
const STATEMENTS_READ = 1024
/** For one HEARD: keys of its batches, and conflicting batches, that are compared at most. */
const COMPARED = 16 * 1024
const NONE: ReadonlySet<Id> = new Set()

/** An item for HEARD, its bytes, and how many signers are still to be told. */
interface Told {
  item: Heard
  bytes: number
  left: number
}

/**
 * How many of n signers are told each time. With the square root neither the messages at once nor
 * the time until all are told grow as fast as n.
 */
function toldAtOnce(n: number): number {
  return Math.ceil(Math.sqrt(n))
}

export class Gossip {
  readonly #judge: Judge
  readonly witness: Witness
  /** Batches about which something new was observed that is not told yet. */
  readonly #changed = new Set<Id>()
  #tell: Told[] = []
  /** How many signers were told something so far, which gives the next one in turn. */
  #turn = 0
  /** The first proof against each guilty signer, unless it is too large to be sent. */
  readonly #proofs: Evidence[] = []
  readonly #seenProofs = new Set<Id>()
  readonly #proofsFrom = new Map<number, number>()

  constructor(private readonly ctx: Context) {
    this.#judge = new Judge(ctx, (evidence, isTold) => this.#proved(evidence, isTold))
    this.witness = new Witness(ctx, this.#judge, (batchId) => this.#heard(batchId))
  }

  /** Observed parts with statements of a signer about a batch. */
  *heldOf(signer: number, batchId: Id): Generator<SignedPart> {
    const observed = this.witness.memory.get(batchId)
    if (!observed || !this.ctx.journal.get(batchId)) return
    const signers = bitmapOf(this.ctx.manifest.n, [signer])
    for (const { part } of heldUnder(observed, signers, (held) => this.#judge.isSound(held))) yield part
  }

  /** Observes a message after it was handled. */
  receive(from: number, message: Message): void {
    switch (message.type) {
      case 'heard':
        return this.#onHeard(from, message)
      case 'proof':
        return this.#onProof(from, message)
      default:
        return this.witness.observe(from, message)
    }
  }

  /** A signer connected: sends it the proofs, which it may not have. */
  connected(signer: number): void {
    for (const evidence of this.#proofs) this.ctx.send(signer, { type: 'proof', evidence })
  }

  #heard(batchId: Id): void {
    if (!this.ctx.rules.gossip) return
    this.#changed.add(batchId)
    this.#wake()
  }

  #wake(): void {
    const { timers, now } = this.ctx
    if (!timers.has('heard')) timers.set('heard', now + TELL_MS, () => this.#next())
  }

  /** Tells the next signers in turn. */
  #next(): void {
    this.#gather()
    const { self, manifest, connected } = this.ctx
    const atOnce = toldAtOnce(manifest.n)
    for (let i = 0; i < atOnce && this.#tell.length > 0; i++) {
      const partner = (self + 1 + (this.#turn++ % (manifest.n - 1))) % manifest.n
      let room = LIMITS.heardBytes
      const taken = this.#tell.filter(({ bytes }) => {
        if (room < bytes) return false
        room -= bytes
        return true
      })
      for (const told of taken) told.left--
      this.#tell = this.#tell.filter(({ left }) => left > 0)
      if (connected.has(partner)) this.ctx.send(partner, { type: 'heard', items: taken.map(({ item }) => item) })
    }
    if (this.#tell.length > 0 || this.#changed.size > 0) this.#wake()
  }

  /**
   * Collects what to tell of batches that are decided, or were observed long enough ago. Before
   * that, shares are still on their way to where all see them.
   */
  #gather(): void {
    const { journal, manifest, now, witnessBound } = this.ctx
    for (const batchId of this.#changed) {
      const observed = this.witness.memory.get(batchId)
      if (observed && !journal.isDecided(batchId) && now - observed.since < manifest.timing.hopTimeoutMs) continue
      this.#changed.delete(batchId)
      if (!observed) continue
      const { few, shown } = gossipContentOf(this.ctx, batchId, observed)
      this.#add(batchId, few, manifest.n - 1)
      this.#add(batchId, shown, Math.min(manifest.n - 1, witnessBound + 1, TOLD_OF_SHOWN))
    }
  }

  #add(batchId: Id, said: readonly HeardStatement[], left: number): void {
    if (said.length === 0) return
    const item = { batchId, said: said.slice(0, LIMITS.heardStatements) }
    const bytes = toCbor(heardCodec, item).length
    if (bytes > LIMITS.heardBytes) return
    this.#tell.push({ item, bytes, left })
    if (this.#tell.length > LIMITS.heardBatches) this.#tell.shift()
  }

  #onHeard(from: number, { items }: MessageOf<'heard'>): void {
    if (!this.ctx.rules.gossip || !this.#judge.isHeeded(from) || !this.ctx.grants('heard', from, TELL_MS / 2)) return
    const answer = this.#answerTo(items)
    if (answer.length > 0) this.ctx.send(from, { type: 'halves', items: answer })
  }

  #answerTo(items: readonly Heard[]): SignedPart[] {
    const answer: SignedPart[] = []
    const parts = new Set<SignedPart>()
    let room = LIMITS.halvesBytes
    let read = 0
    let compared = 0
    for (const { batchId, said } of items) {
      const batch = this.ctx.journal.get(batchId)?.batch
      for (const statement of said) {
        const view = statement.type === 'vote' ? statement.view : undefined
        if (view && batch) compared += batch.keys.length
        if (read++ >= STATEMENTS_READ || compared > COMPARED) return answer
        const rivals = view && batch ? rivalsOf(this.ctx.journal, batch, view) : NONE
        compared += rivals.size
        for (const part of this.#against(batchId, statement, rivals)) {
          // Each part is encoded once, also if there is no room for it.
          if (parts.has(part)) continue
          parts.add(part)
          const bytes = toCbor(signedPartCodec, part).length
          if (bytes > room) continue
          room -= bytes
          answer.push(part)
          if (answer.length >= LIMITS.halvesPerAnswer) return answer
        }
      }
    }
    return answer
  }

  /**
   * Verified parts that contradict what another signer heard, without those of signers with a
   * proved fault.
   */
  *#against(batchId: Id, statement: HeardStatement, rivals: ReadonlySet<Id>): Generator<SignedPart> {
    const { manifest, guilty, journal } = this.ctx
    const { memory } = this.witness
    const observed = memory.get(batchId)
    if (!observed) return
    const signers = without(
      'signers' in statement ? statement.signers : bitmapOf(manifest.n, manifest.signers.keys()),
      bitmapOf(manifest.n, guilty),
    )
    const held = [...contradicting(observed, statement, signers)]
    const batch = journal.get(batchId)?.batch
    if (statement.type === 'vote' && statement.view && batch)
      for (const other of incoherentWith({ memory, journal }, batch, statement.view, signers, rivals))
        held.push(other.held)
    for (const one of held) if (this.#judge.isSound(one)) yield one.part
  }

  /** Takes in a proof from another signer. An unsound one is held against the sender. */
  #onProof(from: number, { evidence }: MessageOf<'proof'>): void {
    const count = this.#proofsFrom.get(from) ?? 0
    if (!this.#judge.isHeeded(from) || count >= this.ctx.manifest.n + LIMITS.unsoundParts) return
    const digest = sha256Id(this.#encoded(evidence))
    if (this.#seenProofs.has(digest)) return
    this.#proofsFrom.set(from, count + 1)
    if (this.#judge.accuse(evidence, true)) this.#seenProofs.add(digest)
    else this.#judge.blame(from)
  }

  /**
   * Who finds the first proof against a signer sends it to all. Who is told passes it on to a few,
   * for the finder may have ended meanwhile. Those that are not connected get it when they are.
   */
  #proved(evidence: Evidence, isTold: boolean): void {
    if (!this.ctx.rules.gossip) return
    const bytes = this.#encoded(evidence)
    if (bytes.length > LIMITS.proofBytes) return
    this.#seenProofs.add(sha256Id(bytes))
    this.#proofs.push(evidence)
    const { self, connected, manifest } = this.ctx
    for (let i = 1; i <= (isTold ? toldAtOnce(manifest.n) : manifest.n); i++) {
      const signer = (self + i) % manifest.n
      if (connected.has(signer)) this.ctx.send(signer, { type: 'proof', evidence })
    }
  }

  #encoded(evidence: Evidence): Uint8Array {
    return toCbor(evidenceCodec(this.ctx.manifest.clusterId), evidence)
  }
}
