/**
 * An attack that splits the order. With more Byzantine signers than the protocol tolerates, half of
 * the honest signers execute two conflicting batches in one order, and the other half in the
 * opposite order. The attackers share what they receive, and sign only with their own keys. They
 * need one batch of their own, and a conflicting batch soon after it.
 *
 * At first they show their own batch to only one half. When a conflicting batch arrives, they show
 * both to all signers, so that the halves have seen them in opposite orders. They suppress all
 * other protocol messages about the two, and run their own ballots
 * (`ballot-manipulation-attack.ts`). In these, the conflicting batch is decided once without their
 * batch and once after it, and their batch is decided without the conflicting one. Each half then
 * receives the certificates that agree with what it saw.
 */
import type { Id } from '../../base/bytes.js'
import type { Effect } from '../core/events-and-effects.js'
import type { Certificate } from '../model/certificate.js'
import { isReconfiguration, keysConflict } from '../model/dependency-keys.js'
import type { Manifest } from '../model/manifest.js'
import { batchIdOf, type Message, type MessageOf } from '../model/message.js'
import { coordinatorsOf } from '../model/signer-priority.js'
import type { Batch } from '../model/transaction.js'
import { type DesiredDecision, RiggedBallot } from './ballot-manipulation-attack.js'
import type { Attack, AttackContext } from './byzantine-signer.js'

/**
 * The number of recovery timeouts after which the attackers give up a pair of batches. They then
 * follow the protocol, and the pair is decided like any other.
 */
const GIVE_UP_AFTER_TIMEOUTS = 4

/** The attackers' progress on one pair of conflicting batches. */
interface SplitAttempt {
  /** The attacker that started this attempt, and the start time on its clock. */
  by: number
  since: number
  /** The decisions that the attackers need, in order. */
  aims: readonly DesiredDecision[]
  /** The certificates of the decisions reached so far. */
  certificates: Certificate[]
  /** The latest ballot for each batch. */
  ballots: Map<Id, RiggedBallot>
  /** The TIMEOUT messages of honest signers, by batch and signer. */
  wanted: Map<Id, Map<number, MessageOf<'timeout'>>>
}

export class Split {
  readonly #members = new Map<number, AttackContext>()
  /**
   * The attackers' own batches that they withhold. `since` is a time on the root signer's clock.
   */
  readonly #withheld = new Map<Id, { batch: Batch; since: number }>()
  #attempt: SplitAttempt | undefined
  /** The number of pairs for which the two halves received different certificates. */
  dealt = 0

  /** Adds a Byzantine signer to the attackers, and returns its attack. */
  join(tools: AttackContext): Attack {
    this.#members.set(tools.self, tools)
    return (event, effects) => {
      this.#expire(tools, event.now)
      const arrived = effects.flatMap((effect) =>
        effect.type === 'persist' && effect.record.type === 'batch' ? [effect.record.batch] : [],
      )
      const arrivalEffects = arrived.flatMap((batch) => this.#onBatchArrived(tools, batch, event.now))
      const kept = effects.filter((effect) => !this.#isSuppressed(tools.manifest, effect))
      return [
        ...kept,
        ...arrivalEffects,
        ...(event.type === 'message' ? this.#onMessage(tools, event.from, event.message) : []),
      ]
    }
  }

  #attackersIn({ epoch }: Manifest): AttackContext[] {
    return [...this.#members.values()].filter(({ manifest }) => manifest.epoch === epoch)
  }

  /** The two halves of the honest signers. */
  #halvesOf(manifest: Manifest): [number[], number[]] {
    const attackers = new Set(this.#attackersIn(manifest).map(({ self }) => self))
    const honest = [...manifest.signers.keys()].filter((signer) => !attackers.has(signer))
    const middle = Math.floor(honest.length / 2)
    return [honest.slice(0, middle), honest.slice(middle)]
  }

  /**
   * Gives up withheld batches that met no conflict, and pairs that cannot be split. Recovery then
   * decides them.
   */
  #expire({ self, manifest: { epoch, timing } }: AttackContext, now: number): void {
    for (const [batchId, { batch, since }] of this.#withheld)
      if (batch.epoch !== epoch || (batch.initiator === self && now >= since + timing.recoveryTimeoutMs))
        this.#withheld.delete(batchId)
    const attempt = this.#attempt
    if (
      attempt &&
      (attempt.aims[0]?.batch.epoch !== epoch ||
        (attempt.by === self && now >= attempt.since + GIVE_UP_AFTER_TIMEOUTS * timing.recoveryTimeoutMs))
    )
      this.#attempt = undefined
  }

  #isTargeted(batchId: Id): boolean {
    return this.#attempt?.aims.some(({ batch }) => batch.id === batchId) ?? false
  }

  /**
   * Whether an effect is a protocol message to an honest signer about a withheld or targeted batch.
   * The attackers do not send such messages.
   */
  #isSuppressed({ n }: Manifest, effect: Effect): boolean {
    if (effect.type !== 'send' || effect.to >= n || this.#members.has(effect.to) || effect.message.type === 'have')
      return false
    const batchId = batchIdOf(effect.message)
    return batchId !== undefined && (this.#withheld.has(batchId) || this.#isTargeted(batchId))
  }

  /**
   * Handles a batch that is new to this attacker. If it conflicts with a withheld batch, an attempt
   * starts; if it is the attacker's own, it is withheld.
   */
  #onBatchArrived(tools: AttackContext, batch: Batch, now: number): Effect[] {
    const { manifest, journal, self } = tools
    if (this.#isTargeted(batch.id) || isReconfiguration(batch.keys) || journal.isDecided(batch.id)) return []
    const [first, second] = this.#halvesOf(manifest)
    const own = [...this.#withheld.values()].find(
      (kept) => kept.batch.initiator !== batch.initiator && keysConflict(kept.batch.keys, batch.keys),
    )?.batch
    if (own && !this.#attempt) {
      this.#withheld.delete(own.id)
      const aims = [
        { batch, other: own, isBehind: false },
        { batch, other: own, isBehind: true },
        { batch: own, other: batch, isBehind: false },
      ]
      this.#attempt = { by: self, since: now, aims, certificates: [], ballots: new Map(), wanted: new Map() }
      return [
        ...sendBatches([own, batch], first),
        ...sendBatches([batch, own], second),
        ...this.#prepare(tools, this.#attempt),
      ]
    }
    if (batch.initiator !== self) return []
    this.#withheld.set(batch.id, { batch, since: now })
    return sendBatches([batch], first)
  }

  #onMessage(tools: AttackContext, from: number, message: Message): Effect[] {
    const attempt = this.#attempt
    const batchId = batchIdOf(message)
    if (!attempt || batchId === undefined || !this.#isTargeted(batchId) || this.#members.has(from)) return []
    if (message.type === 'timeout') {
      const wanted = attempt.wanted.get(batchId) ?? new Map<number, MessageOf<'timeout'>>()
      attempt.wanted.set(batchId, wanted.set(from, message))
      return this.#prepare(tools, attempt)
    }
    const ballot = attempt.ballots.get(batchId)
    if (
      !ballot ||
      ballot.aim !== attempt.aims[attempt.certificates.length] ||
      !('ballot' in message) ||
      message.ballot !== ballot.number
    )
      return []
    if (message.type === 'promise') {
      const order = ballot.onPromise(from, message.promise)
      if (ballot.hasFailed) this.#attempt = undefined
      return order ? this.#toHonest(tools.manifest, order) : []
    }
    const certificate =
      message.type === 'accept' || message.type === 'endorse' ? ballot.onAccept(from, message) : undefined
    if (!certificate) return []
    if (message.type === 'endorse') {
      const { value, signers, signature } = certificate
      const lock = { ballot: ballot.number, value, endorsements: { signers, signature } }
      return this.#toHonest(tools.manifest, { type: 'lock', batchId, lock })
    }
    attempt.certificates.push(certificate)
    return attempt.certificates.length < attempt.aims.length
      ? this.#prepare(tools, attempt)
      : this.#distribute(tools.manifest, attempt)
  }

  /**
   * Starts a ballot for the next desired decision, if this attacker coordinates a ballot for which
   * enough signers have timed out. If the attackers are enough on their own, any ballot of this
   * attacker will do.
   */
  #prepare(tools: AttackContext, { aims, certificates, ballots, wanted }: SplitAttempt): Effect[] {
    const { manifest, self } = tools
    const { n, deltaMs, syncByzantineBound, asyncByzantineBound } = manifest
    const aim = aims[certificates.length]
    if (!aim) return []
    const { id } = aim.batch
    const coordinators = coordinatorsOf(manifest, aim.batch)
    const attackers = this.#attackersIn(manifest)
    const missing = (deltaMs > 0 ? syncByzantineBound : asyncByzantineBound) + 1 - attackers.length
    const latest = ballots.get(id)
    const last = latest?.number ?? 0
    const own = latest?.aim === aim ? [] : [(Math.floor(last / n) + 1) * n + coordinators.indexOf(self)]
    const timeouts = [...(wanted.get(id) ?? [])]
    const possible =
      missing > 0 ? timeouts.map(([, { ballot }]) => ballot).filter((ballot) => coordinators[ballot % n] === self) : own
    const number = Math.max(0, ...possible)
    const shares = new Map(
      timeouts.filter(([, { ballot }]) => ballot === number).map(([signer, { signature }]) => [signer, signature]),
    )
    if (number <= last || shares.size < missing) return []
    const ballot = new RiggedBallot(aim, number, tools, attackers)
    ballots.set(id, ballot)
    return this.#toHonest(manifest, ballot.prepare(shares))
  }

  /**
   * Sends each half of the honest signers the certificates that agree with the order in which it
   * saw the two batches.
   */
  #distribute(manifest: Manifest, { certificates }: SplitAttempt): Effect[] {
    const [alone, behind, own] = certificates
    const [first, second] = this.#halvesOf(manifest)
    this.#attempt = undefined
    this.dealt++
    return [...sendCertificates([behind, own], first), ...sendCertificates([alone, own], second)]
  }

  #toHonest(manifest: Manifest, message: Message): Effect[] {
    return this.#halvesOf(manifest)
      .flat()
      .map((to) => ({ type: 'send', to, message }))
  }
}

/** Sends these batches to each of these signers, in this order. */
function sendBatches(batches: readonly Batch[], signers: readonly number[]): Effect[] {
  return signers.flatMap((to) =>
    batches.map((batch): Effect => ({ type: 'send', to, message: { type: 'have', batch, certificate: null } })),
  )
}

function sendCertificates(certificates: readonly (Certificate | undefined)[], signers: readonly number[]): Effect[] {
  return signers.flatMap((to) =>
    certificates.flatMap((certificate): Effect[] =>
      certificate ? [{ type: 'send', to, message: { type: 'certificate', certificate } }] : [],
    ),
  )
}
