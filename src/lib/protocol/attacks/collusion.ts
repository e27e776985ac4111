/**
 * Colluding Byzantine signers that share everything they observe. In the simulator they observe
 * every recorded vote and every accept and promise that is sent; in real processes, whatever one of
 * them receives. They combine honest signers' statements with their own into valid certificates,
 * and send these to some signers at harmful moments. Each member also follows its own attack
 * strategy from `attack-strategies.ts`.
 */
import { bitmapOf, countBits, setBitsOf } from '../../base/bitmap.js'
import { jointSignature, mergeMultiSignatures, singleSignature } from '../../base/bls/multi-signature.js'
import { type Id, toHex } from '../../base/bytes.js'
import { dropOldest } from '../../base/collections.js'
import type { SeededRandom } from '../../base/prng.js'
import type { Effect } from '../core/events-and-effects.js'
import type { ArrivalView } from '../model/arrival-view.js'
import type { Certificate, Order } from '../model/certificate.js'
import type { Manifest } from '../model/manifest.js'
import type { Message } from '../model/message.js'
import { isFast } from '../model/ordering-score.js'
import { acceptDigest, valueDigest, voteDigest } from '../model/signed-statement-digests.js'
import { countedViews, voteSetOf } from '../model/vote-set.js'
import { tallyOf } from '../model/vote-tally.js'
import type { Attack, AttackContext } from './byzantine-signer.js'

/** The maximum number of certificates kept for later use, and of batches whose votes are kept. */
const MAX_KEPT = 64
/**
 * Up to this many colluding signers distribute certificates without a pause. A larger group would
 * be kept busy indefinitely by the responses, so its members together send one certificate per
 * millisecond.
 */
const MAX_UNTHROTTLED_MEMBERS = 8

export class Collusion {
  readonly #random: SeededRandom
  readonly #peers: number
  readonly #members = new Map<number, AttackContext>()
  readonly #votes = new Map<Id, Map<number, { view: ArrivalView; signature: Uint8Array }>>()
  readonly #accepts = new Map<string, { order: Order; shares: Map<number, Uint8Array> }>()
  readonly #certificates: Certificate[] = []
  /** How often the group has sent an assembled certificate to other signers. */
  dealt = 0

  /** `peers` is the number of peers, whose indexes start at n. */
  constructor(random: SeededRandom, peers = 0) {
    this.#random = random
    this.#peers = peers
  }

  /** Returns the colluding signers that are in the epoch of this manifest. */
  #membersIn({ epoch }: Manifest): AttackContext[] {
    return [...this.#members.values()].filter(({ manifest }) => manifest.epoch === epoch)
  }

  /**
   * Adds a Byzantine signer to the group, and returns the attack that it runs in addition to its
   * own strategy.
   */
  join(tools: AttackContext): Attack {
    this.#members.set(tools.self, tools)
    let quietUntil = 0
    return (event, effects) => {
      if (event.now < quietUntil || this.#random.upTo(5) > 0) return effects
      if (this.#members.size > MAX_UNTHROTTLED_MEMBERS) quietUntil = event.now + this.#members.size
      this.#assemble(tools)
      return [...effects, ...this.#distribute(tools)]
    }
  }

  /**
   * Returns a hook through which a member shares the messages it receives with the group.
   * Signatures are not verified, because an invalid certificate is harmless.
   */
  listen(): Attack {
    return (event, effects) => {
      if (event.type === 'message') this.#observe(event.from, event.message)
      for (const effect of effects)
        if (effect.type === 'send' && effect.message.type === 'order') this.#observe(-1, effect.message)
      return effects
    }
  }

  #observe(from: number, message: Message): void {
    // A real process keeps receiving certificates, so the oldest one, which is the least harmful,
    // is dropped.
    if (message.type === 'certificate' && this.#certificates.length >= MAX_KEPT) this.#certificates.shift()
    const [oldest] = this.#accepts.keys()
    if (oldest !== undefined && this.#accepts.size > MAX_KEPT) this.#accepts.delete(oldest)
    this.sawMessage(from, message)
    if (message.type === 'promise')
      this.sawVote(from, message.batchId, message.promise.view, message.promise.voteSignature)
    if (message.type !== 'vote' || !message.votes) return
    const [entry, ...others] = message.votes.entries
    const [signer, ...besides] = entry ? setBitsOf(entry.signers) : []
    if (entry && signer !== undefined && others.length + besides.length === 0)
      this.sawVote(signer, message.batchId, entry.view, message.votes.signature)
  }

  /** Called with each vote that a signer recorded. */
  sawVote(signer: number, batchId: Id, view: ArrivalView, signature: Uint8Array): void {
    const votes = this.#votes.get(batchId) ?? new Map()
    votes.set(signer, { view, signature })
    this.#votes.set(batchId, votes)
    dropOldest(this.#votes, MAX_KEPT)
  }

  /** Called with each message that a signer sent. */
  sawMessage(from: number, sent: Message): void {
    const message = sent.type === 'forwarded' ? sent.message : sent
    if (message.type === 'certificate' && this.#certificates.length < MAX_KEPT)
      this.#certificates.push(message.certificate)
    if (message.type === 'order') {
      const { order } = message
      const name = `${order.batchId}/${order.ballot}`
      if (!this.#accepts.has(name)) this.#accepts.set(name, { order, shares: new Map() })
    }
    if (message.type !== 'accept' || !message.accepts || countBits(message.accepts.signers) !== 1) return
    this.#accepts.get(`${message.batchId}/${message.ballot}`)?.shares.set(from, message.accepts.signature)
  }

  /**
   * Assembles a fast certificate from honest votes plus matching Byzantine votes, or a slow
   * certificate from honest and Byzantine accepts.
   */
  #assemble(tools: AttackContext): void {
    const certificate = this.#random.upTo(1) === 0 ? this.#fast(tools) : this.#slow(tools)
    if (!certificate || this.#certificates.length >= MAX_KEPT) return
    this.#certificates.push(certificate)
  }

  #fast({ manifest, crypto, journal }: AttackContext): Certificate | undefined {
    if (this.#votes.size === 0) return undefined
    const [batchId, all] = this.#random.pick([...this.#votes])
    const known = journal.get(batchId)
    if (known?.batch.epoch !== manifest.epoch) return undefined
    const honest = [...all].filter(([signer]) => !this.#members.has(signer) && this.#random.upTo(5) > 0)
    if (honest.length === 0) return undefined
    // All Byzantine signers vote for the arrival view of one honest signer, or for a random subset
    // of it.
    const [, { view: wanted }] = this.#random.pick(honest)
    const view =
      this.#random.upTo(2) > 0
        ? wanted
        : { heights: wanted.heights, pending: wanted.pending.filter(() => this.#random.upTo(1) === 0) }
    const own = this.#membersIn(manifest).map((member) => {
      const signature = member.crypto.bls.sign(member.blsSecretKey, voteDigest(manifest, batchId, view))
      return [member.self, { view, signature }] as const
    })
    const votes = [...honest, ...own]
    if (votes.length < manifest.quorum) return undefined
    const merged = mergeMultiSignatures(
      crypto.bls,
      votes.map(([signer, vote]) =>
        singleSignature(manifest.n, signer, voteDigest(manifest, batchId, vote.view), vote.signature),
      ),
    )
    if (!merged) return undefined
    const views = new Map(
      votes.map(([, vote]) => [toHex(voteDigest(manifest, batchId, vote.view)), vote.view] as const),
    )
    const set = voteSetOf(merged, views)
    const tally = tallyOf(known.batch.keys, countedViews(set), journal.logs)
    return !tally || 'behindOn' in tally || !isFast(tally, manifest)
      ? undefined
      : { type: 'fast', epoch: manifest.epoch, batchId, votes: set }
  }

  #slow({ manifest, crypto }: AttackContext): Certificate | undefined {
    if (this.#accepts.size === 0) return undefined
    const { order, shares } = this.#random.pick([...this.#accepts.values()])
    if (order.epoch !== manifest.epoch) return undefined
    const digest = valueDigest(manifest.clusterId, order.value)
    const message = acceptDigest(manifest, order.batchId, order.ballot, digest)
    const all = new Map(shares)
    for (const member of this.#membersIn(manifest))
      all.set(member.self, member.crypto.bls.sign(member.blsSecretKey, message))
    if (all.size < manifest.quorum) return undefined
    const joint = jointSignature(crypto.bls, manifest.n, message, all)
    const { epoch, batchId, ballot, value } = order
    return joint && { type: 'slow', epoch, batchId, ballot, value, ...joint }
  }

  /** Sends a random assembled certificate to a random subset of the signers and peers. */
  #distribute({ self, manifest, journal }: AttackContext): Effect[] {
    if (this.#certificates.length === 0) return []
    const certificate = this.#random.pick(this.#certificates)
    const some = setBitsOf(this.#random.bytes(bitmapOf(manifest.n, []).length)).filter(
      (to) => to < manifest.n && to !== self,
    )
    if (some.length > 0) this.dealt++
    const { batch } = journal.get(certificate.batchId) ?? {}
    const peers = Array.from({ length: batch ? this.#peers : 0 }, (_, i) => manifest.n + i).filter(
      () => this.#random.upTo(1) === 0,
    )
    return [
      ...some.map((to): Effect => ({ type: 'send', to, message: { type: 'certificate', certificate } })),
      ...peers.flatMap((to): Effect[] =>
        batch ? [{ type: 'send', to, message: { type: 'have', batch, certificate } }] : [],
      ),
    ]
  }
}
