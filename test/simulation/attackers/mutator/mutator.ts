/**
 * A Byzantine signer that runs an honest core and changes some of what it sends. It also repeats
 * the messages of others, and proposes copies of their batches. Each seed enables a few of these
 * moves, and a *habit* treats every message of one type in the same way for the whole run. A
 * *focused* attacker leaves most types alone, so that it stays in the protocol, and attacks the
 * others often.
 */
import type { Id } from '../../../../src/lib/base/bytes.js'
import { type Codec, toJson } from '../../../../src/lib/base/codec.js'
import { getOrAdd } from '../../../../src/lib/base/collections.js'
import type { Attacker } from '../../../../src/lib/protocol/attacks/byzantine-signer.js'
import { timestampAt } from '../../../../src/lib/protocol/model/batch-time.js'
import type { Certificate } from '../../../../src/lib/protocol/model/certificate.js'
import { isReconfiguration } from '../../../../src/lib/protocol/model/dependency-keys.js'
import {
  batchIdOf,
  decodeMessage,
  encodeMessage,
  type Message,
  messageCodec,
} from '../../../../src/lib/protocol/model/message.js'
import type { Batch } from '../../../../src/lib/protocol/model/transaction.js'
import type { Dice } from '../../dice.js'
import { codecOfJson } from './fields.js'
import { type Mutation, Mutations, rootOf, unlessRejected } from './mutation.js'
import { justificationFor, signAgain, signBatch } from './sign-again.js'

/** What the attacker needs of a simulation. Receivers are named by the numbers of its links. */
export interface Stage {
  /** The attacker's keys in its current epoch, or undefined while it is no running signer. */
  ownKeys(): Attacker | undefined
  keysOf(signer: number): Attacker
  links(): number[]
  send(to: number, message: Message): void
  after(delayMs: number, action: () => void): void
  unixMs(): number
  /** Is told about every mutation, for a trace. */
  onMutation?(mutation: Mutation): void
}

/** What happens to a message. */
interface Treatment {
  mutation: Mutation | undefined
  /** A bit for each link: whether it gets the message. The other links get `others`. */
  receivers: number
  others: 'the original' | 'nothing'
  delayMs: number
}

const ALL = -1
/** About this many of the first messages of each type are used, and later ones more rarely. */
const FIRST_MESSAGES = 3
const LEAST_SAMPLED_SHARE = 0.02
const ATTEMPTS = 4
/** A focused attacker offers this many mutations of a copied fence, because most are invalid. */
const VARIANTS_OF_FENCE = 8

export class Mutator {
  readonly mutations: Mutations
  readonly #codec: Codec<Message>
  readonly #shares: Record<'habit' | 'once' | 'repeat' | 'invent' | 'copy', number>
  readonly #habits = new Map<string, Treatment | undefined>()
  readonly #counts = new Map<string, number>()
  /** A broadcast is treated once, so that its receivers get the same mutation. */
  readonly #treated = new WeakMap<Message, [Treatment, Message | undefined] | undefined>()
  readonly #certificates = new Map<Id, Certificate>()
  readonly #batchIds = new Set<Id>()
  #latest: Message | undefined
  #next = { epoch: 0, sequence: 0 }
  /** The latest batch that is no reconfiguration. */
  #ordinary: Batch | undefined
  readonly #copiesLeft: { atFences: number; others: number }
  /** The shares of the types that are attacked, and of the copies that repeat a sequence number. */
  readonly #focus: Record<'attacked' | 'repeatedNumber', number> | undefined
  readonly #isAttacked = new Map<string, boolean>()

  constructor(
    clusterId: Id,
    private readonly stage: Stage,
    private readonly dice: Dice,
    /** Makes the attacker focused. It always attacks these types. */
    preferredTypes?: readonly Message['type'][],
  ) {
    this.#codec = messageCodec(clusterId)
    this.mutations = new Mutations(dice)
    this.#shares = {
      habit: dice.pick([0, 0.15, 0.3, 0.6]),
      once: dice.pick([0.02, 0.1, 0.4]),
      repeat: dice.pick([0, 0.3, 1]),
      invent: dice.pick([0, 0, 0.5]),
      copy: dice.pick([0, 0.3, 0.8]),
    }
    this.#copiesLeft = { atFences: 6, others: dice.pick([4, 4, 12, 30]) }
    if (!preferredTypes) return
    for (const type of preferredTypes) this.#isAttacked.set(type, true)
    this.#focus = { attacked: dice.pick([0.1, 0.3, 0.6]), repeatedNumber: dice.pick([0, 0.5, 1, 1]) }
    Object.assign(this.#shares, {
      habit: dice.pick([0.25, 0.7]),
      once: dice.pick([0.5, 0.9]),
      repeat: dice.pick([0, 0, 0.3]),
      invent: 0,
    })
    this.#copiesLeft = { atFences: 12, others: dice.pick([4, 12, 30]) }
  }

  /** Shows the attacker a message that any node sends. */
  observe(message: Message): void {
    if (message === this.#latest) return
    this.#latest = message
    const { dice, mutations } = this
    const batchId = batchIdOf(message)
    if (batchId) mutations.samples.addBatchId(batchId)
    if (message.type === 'certificate') this.#certificates.set(message.certificate.batchId, message.certificate)
    if (message.type === 'propose') this.#onBatch(message.batch)
    const rarity = this.#rarityOf(message.type)
    if (dice.chance(Math.max(rarity, LEAST_SAMPLED_SHARE)))
      mutations.samples.add(rootOf(this.#codec), toJson(this.#codec, message))
    if (dice.chance(rarity * this.#shares.repeat))
      this.#broadcastAfter(dice.pick([0, 0, 100, 3000]), () => message, dice.chance(0.8))
    if (dice.chance(rarity * this.#shares.invent)) this.#broadcastAfter(0, () => mutations.invent(this.#codec), true)
  }

  /** Returns whether the attacker takes over a message of its core, which is then not delivered. */
  intercept(to: number, message: Message): boolean {
    if (!this.#treated.has(message)) this.#treated.set(message, this.#treat(message))
    const [treatment, changed] = this.#treated.get(message) ?? []
    if (!treatment) return false
    if (!receives(treatment.receivers, to)) return treatment.others === 'nothing'
    this.stage.after(treatment.delayMs, () => this.stage.send(to, changed ?? message))
    return true
  }

  /** Returns what the attacker sends a client in place of a document, or undefined for nothing. */
  respond<T>(kind: string, document: T): T | undefined {
    const [{ mutations }, codec] = [this, codecOfJson(document)]
    mutations.samples.add(rootOf(codec), document)
    // No response takes the attacker out of the protocol. A habit covers all messages of a stream.
    const group = this.#focus ? kind.replace(/ .*/, '') : kind
    this.#isAttacked.set(group, true)
    const treatment = this.#treatmentFor(group, () =>
      this.#focus ? this.dice.pick(mutations.chooseField(codec, document)) : mutations.choose(codec, document),
    )
    if (!treatment?.mutation) return treatment ? undefined : document
    this.stage.onMutation?.({ ...treatment.mutation, path: [kind, ...treatment.mutation.path] })
    return mutations.applyToJson(codec, document, treatment.mutation) as T
  }

  /** Mutates a message and signs it again. Returns undefined if no decoder accepts the result. */
  mutate(message: Message, mutation: Mutation): Message | undefined {
    const { stage, dice } = this
    const [own, mutated] = [stage.ownKeys(), this.mutations.apply(this.#codec, message, mutation)]
    if (!own || !mutated) return undefined
    const signing = {
      own,
      keysOf: (signer: number) => stage.keysOf(signer),
      justify: (batchId: Id) => {
        const all = [...this.#certificates.values()]
        return all.length > 0 ? justificationFor(batchId, this.#certificates.get(batchId) ?? dice.pick(all)) : undefined
      },
    }
    const sent = unlessRejected(() =>
      decodeMessage(this.#codec, encodeMessage(this.#codec, signAgain(signing, message, mutated, mutation.path))),
    )
    if (sent) stage.onMutation?.(mutation)
    return sent
  }

  #treat(message: Message): [Treatment, Message | undefined] | undefined {
    const treatment = this.#treatmentFor(message.type, () => this.#chooseMutation(message))
    return treatment && [treatment, treatment.mutation && this.mutate(message, treatment.mutation)]
  }

  #treatmentFor(kind: string, choose: () => Mutation): Treatment | undefined {
    const { dice } = this
    const focus = this.#focus
    if (focus && !getOrAdd(this.#isAttacked, kind, () => dice.chance(focus.attacked))) return undefined
    const draw = (): Treatment => {
      const mutation = dice.chance(0.85) ? choose() : undefined
      return {
        mutation,
        receivers: mutation && dice.chance(0.7) ? ALL : this.#someReceivers(),
        others: mutation && dice.chance(0.7) ? 'the original' : 'nothing',
        delayMs: dice.pick([2, 2, 45, 45, mutation ? 2 : 3000]),
      }
    }
    if (!this.#habits.has(kind)) this.#habits.set(kind, dice.chance(this.#shares.habit) ? draw() : undefined)
    const share = Math.max(this.#shares.once, this.#rarityOf(`own ${kind}`) / FIRST_MESSAGES)
    return this.#habits.get(kind) ?? (dice.chance(share) ? draw() : undefined)
  }

  /** Prefers a mutation that changes this message. */
  #chooseMutation(message: Message): Mutation {
    const { mutations } = this
    for (let attempt = 1; ; attempt++) {
      const plain = toJson(this.#codec, message)
      const candidates = this.#focus
        ? mutations.chooseField(this.#codec, plain)
        : [mutations.choose(this.#codec, plain)]
      for (const mutation of candidates)
        if (attempt === ATTEMPTS || mutations.apply(this.#codec, message, mutation)) return mutation
    }
  }

  #someReceivers(): number {
    const { dice } = this
    const one = 1 << dice.upTo(5)
    return dice.pick([0, one, one, ~one, dice.uint32()])
  }

  #rarityOf(kind: string): number {
    const count = getOrAdd(this.#counts, kind, () => 0) + 1
    this.#counts.set(kind, count)
    return FIRST_MESSAGES / count
  }

  #broadcastAfter(delayMs: number, make: () => Message | undefined, isMutated: boolean): void {
    const { stage, dice } = this
    stage.after(delayMs, () => {
      const made = stage.ownKeys() && make()
      if (!made) return
      const message = (isMutated && this.mutate(made, this.#chooseMutation(made))) || made
      const receivers = dice.chance(0.5) ? ALL : this.#someReceivers()
      for (const to of stage.links()) if (receives(receivers, to)) stage.send(to, message)
    })
  }

  /** Competes with a batch, or races with a fence on the keys of the batch before it. */
  #onBatch(batch: Batch): void {
    const { dice, stage } = this
    if (this.#batchIds.has(batch.id)) return
    this.#batchIds.add(batch.id)
    if (batch.initiator === stage.ownKeys()?.self) this.#next = { epoch: batch.epoch, sequence: batch.sequence + 1 }
    const isFence = isReconfiguration(batch.keys)
    if (!isFence) this.#ordinary = batch
    if (this.#focus && isFence && this.#copiesLeft.atFences > 0 && dice.chance(0.7)) this.#overtake(batch)
    for (const model of new Set([batch, this.#ordinary ?? batch]))
      if (dice.chance(this.#shares.copy) && this.#copiesLeft[isFence ? 'atFences' : 'others']-- > 0)
        this.#broadcastAfter(dice.pick([0, 0, 0, 60, 3000]), () => this.#copy(model), false)
  }

  /** Offers mutated copies of a batch at once, so that a valid one may be ordered before it. */
  #overtake(batch: Batch): void {
    const { stage } = this
    this.#copiesLeft.atFences--
    stage.after(0, () => {
      const copy = this.#copy(batch, false)
      for (let i = 0; copy && i < VARIANTS_OF_FENCE; i++) {
        const variant = this.mutate(copy, this.#chooseMutation(copy))
        if (variant) for (const to of stage.links()) stage.send(to, variant)
      }
    })
  }

  /** Offers the transactions of a batch again, or new ones on the same keys. */
  #copy(batch: Batch, mayMutate = true): Message | undefined {
    const { dice, stage } = this
    const own = stage.ownKeys()
    if (!own) return undefined
    const [{ epoch, order }, isFence] = [own.manifest, isReconfiguration(batch.keys)]
    const isRepeated = isFence || dice.chance(0.2)
    const transactions = batch.transactions.map((one) => (isRepeated ? one : { ...one, nonce: dice.bytes(16) }))
    let message: Message = { type: 'relay', transactions }
    // With fair order, a batch is valid only with the arrival reports for its root signer.
    if (isFence || order !== 'fair') {
      if (this.#next.epoch !== epoch) this.#next = { epoch, sequence: 0 }
      const repeatsNumber = this.#focus && this.#next.sequence > 0 && dice.chance(this.#focus.repeatedNumber)
      // A mutation may have raised the number beyond what the dice can draw.
      const sequence = repeatsNumber ? dice.upTo(Math.min(this.#next.sequence, 2 ** 32) - 1) : this.#next.sequence++
      const header = { epoch, initiator: own.self, sequence }
      const signed = signBatch(own, batch, { ...header, ...timestampAt(own.manifest, stage.unixMs()), transactions })
      this.mutations.samples.addBatchId(signed.id)
      message = { type: 'have', batch: signed, certificate: null }
    }
    if (!mayMutate) return message
    const mutation = this.#treatmentFor(`copy ${isFence}`, () => this.#chooseMutation(message))?.mutation
    return (mutation && this.mutate(message, mutation)) ?? message
  }
}

function receives(receivers: number, link: number): boolean {
  return ((receivers >>> link) & 1) === 1
}
