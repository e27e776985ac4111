/**
 * A ballot in which Byzantine signers get a value of their choice decided. Honest signers promise
 * and accept as in any other ballot, while the attackers add votes that suit them and hide what
 * they had accepted. `split-order-attack.ts` starts these ballots and uses their certificates.
 */
import { bitmapOf } from '../../base/bitmap.js'
import { jointSignature } from '../../base/bls/multi-signature.js'
import { type Id, toHex } from '../../base/bytes.js'
import { createIdleContext } from '../core/assemble-signer.js'
import { promiseSetOf } from '../core/recovery/aggregate-promises-into-proof.js'
import { VerifiedJustification, valueFromPromises } from '../core/voting/derive-value-from-votes.js'
import type { ArrivalView } from '../model/arrival-view.js'
import { type Certificate, type Order, signOrder } from '../model/certificate.js'
import type { MessageOf, SignedPromise } from '../model/message.js'
import {
  prepareDigest,
  promiseDigest,
  timeoutDigest,
  VALUE_DIGESTS,
  type ValuePhase,
  valueDigest,
  voteDigest,
} from '../model/signed-statement-digests.js'
import type { Batch } from '../model/transaction.js'
import { type Attacker, signedVote } from './byzantine-signer.js'

/**
 * The decision that the attackers want: `batch` ordered after `other`, or without it as a
 * predecessor.
 */
export interface DesiredDecision {
  batch: Batch
  other: Batch
  isBehind: boolean
}

/** Signatures by signer. */
type Shares = ReadonlyMap<number, Uint8Array>

export class RiggedBallot {
  readonly number: number
  readonly aim: DesiredDecision
  readonly #coordinator: Attacker
  readonly #attackers: readonly Attacker[]
  readonly #promises = new Map<number, SignedPromise>()
  readonly #shares = { endorse: new Map<number, Uint8Array>(), accept: new Map<number, Uint8Array>() }
  #order: Order | undefined

  /** `attackers` are all colluding signers, including the coordinator of this ballot. */
  constructor(aim: DesiredDecision, number: number, coordinator: Attacker, attackers: readonly Attacker[]) {
    this.aim = aim
    this.number = number
    this.#coordinator = coordinator
    this.#attackers = attackers
  }

  /** Builds the PREPARE message from the timeouts of honest signers and of all attackers. */
  prepare(timeouts: Shares): MessageOf<'prepare'> {
    const { manifest, crypto, linkSecretKey } = this.#coordinator
    const batchId = this.aim.batch.id
    const added = this.#addAttackerShares(timeouts, timeoutDigest(manifest, batchId, this.number))
    const signature = crypto.ed25519.sign(linkSecretKey, prepareDigest(manifest, batchId, this.number))
    return { type: 'prepare', batchId, ballot: this.number, timeouts: added, signature }
  }

  /**
   * Whether all honest signers have promised and the promises still do not yield the desired value.
   */
  get hasFailed(): boolean {
    return this.#order === undefined && this.#promises.size + this.#attackers.length >= this.#coordinator.manifest.n
  }

  /**
   * Handles an honest signer's promise. Returns the ORDER message once the promises yield the
   * desired value.
   */
  onPromise(from: number, promise: SignedPromise): MessageOf<'order'> | undefined {
    this.#promises.set(from, promise)
    const { manifest, crypto, linkSecretKey } = this.#coordinator
    const { batch, other, isBehind } = this.aim
    const suits = ({ view }: SignedPromise) => view.pending.includes(other.id) === isBehind
    const promises = new Map(
      [...this.#promises]
        .sort(([, a], [, b]) => Number(suits(b)) - Number(suits(a)))
        .slice(0, manifest.quorum - this.#attackers.length),
    )
    const against = [...promises.values()].filter((one) => !suits(one)).length
    const [first] = promises.values()
    if (
      this.#order ||
      !first ||
      promises.size + this.#attackers.length < manifest.quorum ||
      (!isBehind && against > manifest.inclusion)
    )
      return undefined
    const pending = first.view.pending.filter((named) => named !== other.id)
    const view = { ...first.view, pending: isBehind ? [...pending, other.id].sort() : pending }
    for (const attacker of this.#attackers)
      promises.set(attacker.self, blankPromise(attacker, batch.id, this.number, view))
    const ctx = createIdleContext({ ...this.#coordinator, check: () => undefined })
    // Honest signers refuse a value that leaves out the blockers that they have reported.
    const verified = [...promises.values()]
      .flatMap(({ backings }) => backings.map((justification) => VerifiedJustification.of(ctx, justification, batch)))
      .flatMap((evaluation) => (evaluation.type === 'read' ? evaluation.value : []))
    const set = promiseSetOf(ctx, batch.id, this.number, promises, null, verified)
    if (!set) return undefined
    const reading = valueFromPromises(ctx, batch, this.number, set)
    // With too few attackers, the promises reveal a value that was accepted earlier, and the
    // coordinator must propose that one.
    if (reading.type !== 'read' || reading.value.predecessors.includes(other.id) !== isBehind) return undefined
    const content = {
      batchId: batch.id,
      ballot: this.number,
      value: reading.value,
      proof: { type: 'promises' as const, promises: set },
    }
    this.#order = signOrder(crypto, manifest, linkSecretKey, content)
    return { type: 'order', order: this.#order }
  }

  /**
   * Handles an honest signer's accept. Returns the certificate once honest and Byzantine accepts
   * form a quorum.
   */
  onAccept(from: number, { type, accepts }: MessageOf<ValuePhase>): Extract<Certificate, { type: 'slow' }> | undefined {
    const { manifest } = this.#coordinator
    const order = this.#order
    if (!order || !accepts) return undefined
    const digest = valueDigest(manifest.clusterId, order.value)
    if (accepts.valueDigest !== digest) return undefined
    const shares = this.#shares[type].set(from, accepts.signature)
    if (shares.size + this.#attackers.length < manifest.quorum) return undefined
    const { epoch, batchId, ballot, value } = order
    return {
      type: 'slow',
      epoch,
      batchId,
      ballot,
      value,
      ...this.#addAttackerShares(shares, VALUE_DIGESTS[type](manifest, batchId, ballot, digest)),
    }
  }

  /** Aggregates these signature shares of a statement with those of all attackers. */
  #addAttackerShares(shares: Shares, message: Uint8Array): { signers: Uint8Array; signature: Uint8Array } {
    const { manifest, crypto } = this.#coordinator
    const all = new Map([
      ...shares,
      ...this.#attackers.map(({ self, blsSecretKey }) => [self, crypto.bls.sign(blsSecretKey, message)] as const),
    ])
    return (
      jointSignature(crypto.bls, manifest.n, message, all) ?? {
        signers: bitmapOf(manifest.n, all.keys()),
        signature: new Uint8Array(96),
      }
    )
  }
}

/** Signs a promise with this vote that reports no accept and no blocker. */
export function blankPromise(attacker: Attacker, batchId: Id, ballot: number, view: ArrivalView): SignedPromise {
  const { manifest, crypto, blsSecretKey } = attacker
  const statement = { voteDigest: toHex(voteDigest(manifest, batchId, view)), accepted: null, blockers: [] }
  const signature = crypto.bls.sign(blsSecretKey, promiseDigest(manifest, batchId, ballot, statement))
  return {
    ...statement,
    view,
    voteSignature: signedVote(attacker, batchId, view),
    value: null,
    backings: [],
    certificate: null,
    signature,
  }
}
