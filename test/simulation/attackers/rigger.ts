/** Builds the certificates and ORDER messages with which the attackers get a chosen decision. */
import type { Id } from '../../../src/lib/base/bytes.js'
import {
  blankPromise,
  type DesiredDecision,
  RiggedBallot,
} from '../../../src/lib/protocol/attacks/ballot-manipulation-attack.js'
import type { ArrivalView } from '../../../src/lib/protocol/model/arrival-view.js'
import { type Certificate, type Order, signOrder } from '../../../src/lib/protocol/model/certificate.js'
import { batchIdOf, type Message, type MessageOf } from '../../../src/lib/protocol/model/message.js'
import { isFast } from '../../../src/lib/protocol/model/ordering-score.js'
import { timeoutDigest } from '../../../src/lib/protocol/model/signed-statement-digests.js'
import { coordinatorOf } from '../../../src/lib/protocol/model/signer-priority.js'
import type { Batch } from '../../../src/lib/protocol/model/transaction.js'
import { fastValue, omitsBatch, slowValue, tallyOf } from '../../../src/lib/protocol/model/vote-tally.js'
import { type Observer, type Script, until } from '../core/cluster.js'
import { DELTA_MS } from '../core/variation.js'
import type { Forger } from './forger.js'

export type Aim = DesiredDecision

/** How many random quorums of votes are tried for an aim. */
const QUORUMS_TRIED = 16

export class Rigger implements Observer {
  /** What honest signers have sent about the batches. */
  readonly #sent: { from: number; message: Message }[] = []
  /** The latest ballot that the attackers have used for each batch. */
  readonly #ballots = new Map<Id, number>()

  constructor(
    private readonly forger: Forger,
    private readonly batches: readonly Batch[],
  ) {}

  onSent(from: number, _to: number, message: Message): void {
    const batchId = batchIdOf(message)
    if (this.forger.honest.includes(from) && this.batches.some(({ id }) => id === batchId))
      this.#sent.push({ from, message })
  }

  hasOrdered({ id }: Batch): boolean {
    return this.#ballots.has(id)
  }

  coordinatorOf(batch: Batch, ballot: number): number {
    return this.forger.hostOf(coordinatorOf(this.forger.manifest, batch, ballot))
  }

  fastCertificate(aim: Aim): Certificate | undefined {
    const found = this.#findVotes(aim, true, this.forger.manifest.fastQuorum)
    return found && { type: 'fast', epoch: aim.batch.epoch, batchId: aim.batch.id, votes: found.votes }
  }

  /** Returns votes on both batches, of which only the attackers' ones need to support the aim. */
  decoysFor(aim: Aim): Certificate[] {
    const { forger } = this
    return [aim, { batch: aim.other, other: aim.batch, isBehind: !aim.isBehind }].flatMap(
      (one) => forger.fastCertificate(one.batch.id, forger.manifest.fastQuorum, (view) => viewFor(one, view)) ?? [],
    )
  }

  /** Returns an ORDER of ballot 0. Unless the attackers cheat, it is valid, and the only one. */
  firstOrder(aim: Aim, cheats: boolean): Order | undefined {
    if (this.hasOrdered(aim.batch) && !cheats) return undefined
    const found = this.#findVotes(aim, false) ?? (cheats && this.#falsifyVotes(aim))
    if (!found) return undefined
    this.#ballots.set(aim.batch.id, 0)
    const { crypto, manifest, linkSecretKey } = this.forger.keysOf(this.coordinatorOf(aim.batch, 0))
    const proof = { type: 'votes', votes: found.votes } as const
    return signOrder(crypto, manifest, linkSecretKey, { batchId: aim.batch.id, ballot: 0, value: found.value, proof })
  }

  #falsifyVotes(aim: Aim) {
    if (this.forger.dice.chance(0.5)) return this.#findVotes(aim, false, this.forger.manifest.quorum - 1)
    const opposite = this.#findVotes({ ...aim, isBehind: !aim.isBehind }, false)
    return opposite && { ...opposite, value: { ...opposite.value, predecessors: aim.isBehind ? [aim.other.id] : [] } }
  }

  #findVotes(aim: Aim, mustBeFast: boolean, count = this.forger.manifest.quorum) {
    const { manifest, cluster, honest } = this.forger
    const [logs] = honest.flatMap((host) => cluster.journalOf(host)?.logs ?? []).sort((a, b) => b.count - a.count)
    for (let tries = 0; logs && tries < QUORUMS_TRIED; tries++) {
      const views = this.forger.chooseViews(aim.batch.id, count, (view) => viewFor(aim, view))
      const tally =
        views &&
        tallyOf(
          aim.batch.keys,
          [...views.values()].map((view) => ({ view, count: 1 })),
          logs,
        )
      if (!views || !tally || 'behindOn' in tally || (mustBeFast && !isFast(tally, manifest))) continue
      const value = mustBeFast ? fastValue(tally, manifest) : slowValue(tally, manifest)
      if (omitsBatch(value, aim.other.id, logs) !== aim.isBehind)
        return { votes: this.forger.votes(aim.batch.id, views), value }
    }
    return undefined
  }

  /** Returns the latest message of a type that each honest signer has sent in a ballot. */
  #sentIn<T extends 'timeout' | 'prepare' | 'promise' | 'order'>({ id }: Batch, ballot: number, type: T) {
    const found = new Map<number, MessageOf<T>>()
    for (const { from, message } of this.#sent) {
      const content = 'order' in message ? message.order : message
      if (message.type === type && batchIdOf(message) === id && 'ballot' in content && content.ballot === ballot)
        found.set(this.forger.keysOf(from).self, message as MessageOf<T>)
    }
    return found
  }

  /** Waits for the next ballot. The attackers coordinate it, or send promises that deny accepts. */
  *laterOrder(aim: Aim): Script<Order | undefined> {
    const { forger } = this
    const { manifest, liars, honest, cluster } = forger
    const { batch } = aim
    const batchId = batch.id
    const journals = honest.flatMap((host) => cluster.journalOf(host) ?? [])
    if (journals.filter((journal) => journal.isDecided(batchId)).length > manifest.crashBound) return undefined
    const ballot = (this.#ballots.get(batchId) ?? 0) + 1
    this.#ballots.set(batchId, ballot)
    const isRequested = () => this.#sentIn(batch, ballot, 'timeout').size > 0
    if (!(yield* until(isRequested, 0.5 * manifest.timing.recoveryTimeoutMs, 20))) return undefined
    for (const liar of liars) {
      const { crypto, blsSecretKey } = forger.keysOf(liar)
      const signature = crypto.bls.sign(blsSecretKey, timeoutDigest(manifest, batchId, ballot))
      forger.send({ type: 'timeout', batchId, ballot, signature }, honest, liar)
    }
    const coordinator = this.coordinatorOf(batch, ballot)
    if (liars.includes(coordinator)) return yield* this.#coordinate(aim, ballot, coordinator)
    const [view] = forger.viewsOf(batchId).values()
    if (!view || !(yield* until(() => this.#sentIn(batch, ballot, 'prepare').size, 8 * DELTA_MS))) return undefined
    for (const liar of liars) {
      const promise = blankPromise(forger.keysOf(liar), batchId, ballot, viewFor(aim, view))
      forger.send({ type: 'promise', batchId, ballot, promise }, [coordinator], liar)
    }
    yield* until(() => this.#sentIn(batch, ballot, 'order').size, 8 * DELTA_MS)
    return [...this.#sentIn(batch, ballot, 'order').values()][0]?.order
  }

  *#coordinate(aim: Aim, ballot: number, coordinator: number): Script<Order | undefined> {
    const { forger } = this
    const attackers = forger.liars.map((host) => forger.keysOf(host))
    const rigged = new RiggedBallot(aim, ballot, forger.keysOf(coordinator), attackers)
    yield DELTA_MS
    const timeouts = [...this.#sentIn(aim.batch, ballot, 'timeout')]
    const prepare = rigged.prepare(new Map(timeouts.map(([signer, { signature }]) => [signer, signature])))
    forger.send(prepare, forger.honest, coordinator)
    yield 5
    for (const [signer, { promise }] of forger.dice.shuffled(this.#sentIn(aim.batch, ballot, 'promise'))) {
      const sent = rigged.onPromise(signer, promise)
      if (sent) return sent.order
    }
    return undefined
  }
}

function viewFor({ other, isBehind }: Aim, view: ArrivalView): ArrivalView {
  const pending = view.pending.filter((batchId) => batchId !== other.id)
  return { heights: view.heights, pending: isBehind ? [...pending, other.id].sort() : pending }
}
