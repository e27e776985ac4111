/**
 * Wraps an honest signer so that it behaves in a Byzantine way, by changing what it sends.
 * `attack-strategies.ts` defines the attack strategies, and `collusion.ts` the attacks of several signers
 * together. A Byzantine signer signs only with its own keys, because anything else would mean that
 * BLS is broken.
 */

import type { Crypto } from '../../base/bls/backend.js'
import { type Id, toHex } from '../../base/bytes.js'
import type { SeededRandom } from '../../base/prng.js'
import type { Effect, Event, ExecutedBatch, Steppable } from '../core/events-and-effects.js'
import type { Journal } from '../core/journal/journal.js'
import type { ArrivalView } from '../model/arrival-view.js'
import type { Manifest } from '../model/manifest.js'
import type { Message, MessageOf } from '../model/message.js'
import { promiseDigest, voteDigest } from '../model/signed-statement-digests.js'
import type { Batch, Transaction } from '../model/transaction.js'
import type { VoteSet } from '../model/vote-set.js'
import type { DurableRecord } from '../model/write-ahead-log-records.js'

/**
 * A signer that an attack can wrap: it exposes its journal and can be restored from its records.
 */
export interface CorruptibleSigner extends Steppable {
  readonly journal: Journal
  /** The other signers with a live connection. */
  readonly connected: ReadonlySet<number>
  restore(records: Iterable<DurableRecord>): ExecutedBatch[]
}

/** The keys and state of a Byzantine signer that an attack strategy can use. */
export interface AttackContext {
  self: number
  manifest: Manifest
  crypto: Crypto
  /** The signer's BLS secret key, 32 bytes. */
  blsSecretKey: Uint8Array
  /** The signer's Ed25519 seed, 32 bytes. */
  linkSecretKey: Uint8Array
  /** The source of all random choices. */
  random: SeededRandom
  /** Messages that the signer has sent, kept for replay attacks. */
  sentMessages: Message[]
  /** The journal of the wrapped honest signer. */
  journal: Journal
  floodSize: FloodSize
  /** The state machine's validity check. Returns the reason if the transaction is invalid. */
  check(transaction: Transaction): string | undefined
  /** Returns the votes that the wrapped signer has collected for a batch, as they arrived. */
  votesOf(batchId: Id): readonly VoteSet[]
  /** Makes the wrapped signer act as the root signer of a batch, and returns the effects. */
  propose(batch: Batch, now: number): Effect[]
}

/** What it takes to sign as a Byzantine signer. */
export type Attacker = Pick<AttackContext, 'self' | 'manifest' | 'crypto' | 'blsSecretKey' | 'linkSecretKey'>

/** The number of batches of each kind that the flood attack proposes in an epoch. */
export interface FloodSize {
  newKeys: number
  keyless: number
  conflicting: number
  /** The number of keys in each batch with new keys. */
  keysPerBatch: number
  /** The number of further batches, of random kinds, once a reconfiguration is in sight. */
  whileClosing: number
}

/**
 * An attack rewrites the effects of one step of the wrapped honest signer, and returns the effects
 * to perform instead.
 */
export type Attack = (event: Event, effects: Effect[]) => Effect[]

export class ByzantineSigner implements CorruptibleSigner {
  readonly #signer: CorruptibleSigner
  readonly #attack: Attack
  readonly #rewriteEvent: (event: Event) => Event

  /** `rewriteEvent` changes what the wrapped signer sees, and `attack` what it does. */
  constructor(signer: CorruptibleSigner, attack: Attack, rewriteEvent = (event: Event) => event) {
    this.#rewriteEvent = rewriteEvent
    this.#signer = signer
    this.#attack = attack
  }

  get journal(): Journal {
    return this.#signer.journal
  }

  get connected(): ReadonlySet<number> {
    return this.#signer.connected
  }

  get wakeAt(): number | undefined {
    return this.#signer.wakeAt
  }

  restore(records: Iterable<DurableRecord>): ExecutedBatch[] {
    return this.#signer.restore(records)
  }

  step(event: Event): Effect[] {
    return this.#attack(event, withoutAccusations(this.#signer.step(this.#rewriteEvent(event))))
  }
}

/** Removes the effects that report faults, because a Byzantine signer reports none. */
export function withoutAccusations(effects: readonly Effect[]): Effect[] {
  return effects
    .filter(({ type }) => type !== 'accuse' && type !== 'suspect')
    .filter((effect) => effect.type !== 'send' || !isEvidenceMessage(effect.message))
}

/** Signs a vote for an arbitrary arrival view with the Byzantine signer's key. */
export function signedVote({ manifest, crypto, blsSecretKey }: Attacker, batchId: Id, view: ArrivalView): Uint8Array {
  return crypto.bls.sign(blsSecretKey, voteDigest(manifest, batchId, view))
}

/** Returns the Byzantine signer's promise with some fields changed, and signed again. */
export function changedPromise(
  tools: AttackContext,
  { batchId, ballot, promise }: MessageOf<'promise'>,
  overrides: Partial<MessageOf<'promise'>['promise']>,
): MessageOf<'promise'> {
  const changed = { ...promise, ...overrides }
  const view = changed.view
  const content = {
    ...changed,
    voteDigest: toHex(voteDigest(tools.manifest, batchId, view)),
    voteSignature: view === promise.view ? changed.voteSignature : signedVote(tools, batchId, view),
  }
  const signature = tools.crypto.bls.sign(tools.blsSecretKey, promiseDigest(tools.manifest, batchId, ballot, content))
  return { type: 'promise', batchId, ballot, promise: { ...content, signature } }
}

/**
 * Builds an attack that rewrites each outgoing message. A message for which `rewrite` returns
 * undefined is dropped.
 */
export function rewriteMessages(rewrite: (message: Message, to: number) => Message | undefined): Attack {
  return (_event, effects) =>
    effects.flatMap((effect): Effect[] => {
      if (effect.type !== 'send') return [effect]
      const message = rewrite(effect.message, effect.to)
      return message === undefined ? [] : [{ ...effect, message }]
    })
}

/** Returns a copy of the signature with one bit flipped. */
export function corruptSignature(signature: Uint8Array): Uint8Array {
  const changed = signature.slice()
  changed[0] = (changed[0] ?? 0) ^ 1
  return changed
}

/** Whether a message belongs to the exchange of evidence rather than to the ordering of a batch. */
function isEvidenceMessage({ type }: Message): boolean {
  return ['heard', 'halves', 'proof', 'proof-offer', 'proof-request'].includes(type)
}
