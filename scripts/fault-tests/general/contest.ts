/**
 * A contest: the Byzantine signers propose two conflicting batches, and try to get contradictory
 * decisions by a random sequence of moves. One honest signer, the outsider, is often left out,
 * told alone, or crashed.
 */
import { type Id, toHex } from '../../../src/lib/base/bytes.js'
import { blankPromise, RiggedBallot } from '../../../src/lib/byzantine/ballot-manipulation-attack.js'
import type { ArrivalView } from '../../../src/lib/core/model/arrival-view.js'
import { type Certificate, type Order, signOrder } from '../../../src/lib/core/model/certificate.js'
import { batchIdOf, type Message } from '../../../src/lib/core/model/message.js'
import { isFast } from '../../../src/lib/core/model/ordering-score.js'
import { coordinatorOf } from '../../../src/lib/core/model/signer-priority.js'
import type { Batch } from '../../../src/lib/core/model/transaction.js'
import { countedViews } from '../../../src/lib/core/model/vote-set.js'
import { fastValue, omitsBatch, slowValue, tallyOf } from '../../../src/lib/core/model/vote-tally.js'
import { type Observer, type Script, until } from './cluster.js'
import type { Faults } from './faults.js'
import type { Forger } from './forger.js'
import { checkAgreement } from './monitor.js'
import type { Scheduler } from './scheduler.js'
import { DELTA_MS } from './variation.js'

/** The decision that a move tries to get: `batch` after `other`, or without it. */
interface Aim {
  batch: Batch
  other: Batch
  isBehind: boolean
}

/** How many random quorums of votes are tried for an aim. */
const QUORUMS_TRIED = 12

export class Contest implements Observer {
  readonly #pair: [Batch, Batch]
  readonly #outsider: number
  readonly #insiders: number[]
  readonly #certificates: Certificate[] = []
  /** What honest signers have sent about the pair. */
  readonly #sent: { from: number; message: Message }[] = []
  readonly #ordered = new Set<Id>()

  constructor(
    private readonly forger: Forger,
    private readonly faults: Faults,
  ) {
    const { dice, honest } = forger
    const key = `contest:${toHex(dice.bytes(4))}`
    this.#pair = [forger.batch(forger.transaction([key])), forger.batch(forger.transaction([key]))]
    this.#outsider = dice.pick(honest)
    this.#insiders = honest.filter((host) => host !== this.#outsider)
  }

  onSent(from: number, _to: number, message: Message): void {
    if (this.forger.honest.includes(from) && this.#pair.some(({ id }) => id === batchIdOf(message)))
      this.#sent.push({ from, message })
  }

  *run(scheduler: Scheduler): Script {
    const { cluster, dice, honest } = this.forger
    scheduler.reshuffle()
    scheduler.areAttackersSilent = dice.chance(0.7)
    cluster.observers.add(this)
    for (const { id } of this.#pair) scheduler.muted.add(id)
    const reversed = dice.shuffled(honest).slice(0, dice.chance(0.85) ? 1 : 2)
    for (const host of honest) {
      const pair = reversed.includes(host) ? this.#pair.toReversed() : this.#pair
      for (const batch of pair.slice(0, host === this.#outsider && dice.chance(0.3) ? 1 : 2))
        this.forger.supply(batch, [host])
    }
    yield 5
    const [first, second] = this.#pair
    let aim: Aim = dice.chance(0.5)
      ? { batch: first, other: second, isBehind: false }
      : { batch: second, other: first, isBehind: true }
    for (let move = 0, moves = 2 + dice.upTo(2); move < moves; move++) {
      const certificate = yield* this.#decide(aim, dice.chance(move === 0 ? 0.85 : 0.15))
      if (!certificate) break
      this.#certificates.push(certificate)
      this.#show(
        certificate,
        dice.pick(
          move === 0
            ? [[], [this.#outsider], [this.#outsider]]
            : [[], [this.#outsider], this.#insiders, this.#insiders],
        ),
      )
      yield dice.pick([3, 3, 3, DELTA_MS, 3 * DELTA_MS])
      checkAgreement(cluster, this.#pair)
      this.#disturb()
      // The next aim contradicts this one, or turns to the other batch.
      aim = dice.chance(0.6)
        ? { ...aim, isBehind: !aim.isBehind }
        : { batch: aim.other, other: aim.batch, isBehind: false }
    }
    this.faults.restart(this.#outsider)
    this.#show(this.#certificates[0], [this.#outsider])
    yield dice.pick([0, 3 * DELTA_MS])
    for (const certificate of this.#certificates.toReversed()) this.#show(certificate, honest)
    for (const { id } of this.#pair) scheduler.muted.delete(id)
    cluster.observers.delete(this)
    scheduler.areAttackersSilent = false
    yield 6 * DELTA_MS
    checkAgreement(cluster, this.#pair)
  }

  #show(certificate: Certificate | undefined, receivers: readonly number[]): void {
    const { forger } = this
    // A certificate that comes from its root signer would be forwarded down the tree.
    const root = this.#pair.find(({ id }) => id === certificate?.batchId)?.initiator
    const sender = forger.liars.find((host) => forger.keysOf(host).self !== root)
    if (certificate) forger.send({ type: 'certificate', certificate }, receivers, sender)
  }

  #disturb(): void {
    const { dice, liars, cluster } = this.forger
    if (dice.chance(0.35)) this.faults.crash(this.#outsider)
    if (dice.chance(0.1)) this.#show(dice.pick(this.#certificates), this.#insiders)
    if (!dice.chance(0.25)) return
    // A false log claims that the pair and some invented batches are executed.
    const liar = dice.pick(liars)
    const invented = Array.from({ length: dice.pick([1, 16, 16]) }, () => toHex(dice.bytes(32)))
    const ids = [
      ...new Set([...(cluster.journalOf(liar)?.logs.executed ?? []), ...this.#pair.map(({ id }) => id), ...invented]),
    ]
    this.forger.send({ type: 'sync', executed: ids.length, digest: this.#pair[0].id, from: 0 }, this.#insiders, liar)
    this.forger.send({ type: 'page', from: 0, ids, executed: ids.length, pruned: 0 }, this.#insiders, liar)
  }

  *#decide(aim: Aim, prefersFast: boolean): Script<Certificate | undefined> {
    const { forger } = this
    const { id: batchId, epoch, initiator } = aim.batch
    const fast = prefersFast && this.#findVotes(aim, true)
    if (fast) return { type: 'fast', epoch, batchId, votes: fast.votes }
    if (this.#ordered.has(batchId)) return yield* this.#recover(aim)
    const slow = this.#findVotes(aim, false)
    if (!slow) return undefined
    this.#ordered.add(batchId)
    const { crypto, manifest, linkSecretKey } = forger.keysOf(forger.hostOf(initiator))
    const content = { batchId, ballot: 0, value: slow.value, proof: { type: 'votes', votes: slow.votes } } as const
    return yield* this.#collectAccepts(signOrder(crypto, manifest, linkSecretKey, content), forger.hostOf(initiator))
  }

  #findVotes(aim: Aim, mustBeFast: boolean) {
    const { manifest, cluster, dice, honest } = this.forger
    for (let tries = 0; tries < QUORUMS_TRIED; tries++) {
      const votes = this.forger.votes(aim.batch.id, manifest.quorum, (view) => viewFor(aim, view))
      const logs = cluster.journalOf(dice.pick(honest))?.logs
      const tally = votes && logs && tallyOf(aim.batch.keys, countedViews(votes), logs)
      if (!votes || !logs || !tally || 'behindOn' in tally || (mustBeFast && !isFast(tally, manifest))) continue
      const value = mustBeFast ? fastValue(tally, manifest) : slowValue(tally, manifest)
      if (omitsBatch(value, aim.other.id, logs) !== aim.isBehind) return { votes, value }
    }
    return undefined
  }

  /** Sends an ORDER. Sometimes each receiver in turn crashes while it waits, and gets it again. */
  *#collectAccepts(order: Order, coordinator: number): Script<Certificate | undefined> {
    const { forger, faults } = this
    const receivers = forger.dice.chance(0.8) ? this.#insiders : forger.dice.shuffled(forger.honest).slice(1)
    const hasCrashes = forger.dice.chance(0.3)
    for (const host of receivers) {
      forger.send({ type: 'order', order }, [host], coordinator)
      if (!hasCrashes || !faults.mayCrash(host)) continue
      yield DELTA_MS
      if (faults.crash(host)) faults.restart(host)
      yield* until(() => forger.cluster.isVoting(host), 8 * DELTA_MS)
      forger.send({ type: 'order', order }, [host], coordinator)
      yield 2 * DELTA_MS + 5
    }
    yield* until(() => forger.slowCertificate(order), 5 * DELTA_MS)
    return forger.slowCertificate(order)
  }

  #sentAbout(batchId: Id, since: number): { from: number; message: Message }[] {
    return this.#sent.slice(since).filter(({ message }) => batchIdOf(message) === batchId)
  }

  /** Waits for the next ballot. The attackers coordinate it, or send promises that deny accepts. */
  *#recover(aim: Aim): Script<Certificate | undefined> {
    const { forger } = this
    const { manifest, liars, cluster } = forger
    const [batchId, since] = [aim.batch.id, this.#sent.length]
    if (this.#insiders.some((host) => cluster.journalOf(host)?.isDecided(batchId))) return undefined
    const find = (type: Message['type']) =>
      this.#sentAbout(batchId, since).find(({ message }) => message.type === type)?.message
    yield* until(() => find('timeout'), 0.5 * manifest.timing.recoveryTimeoutMs)
    const timeout = find('timeout')
    if (timeout?.type !== 'timeout') return undefined
    const { ballot } = timeout
    const coordinator = forger.hostOf(coordinatorOf(manifest, aim.batch, ballot))
    if (liars.includes(coordinator)) return yield* this.#coordinate(aim, ballot, coordinator)
    const [view] = forger.viewsOf(batchId).values()
    if (!view || !(yield* until(() => find('prepare'), manifest.timing.hopTimeoutMs))) return undefined
    for (const liar of liars) {
      const promise = blankPromise(forger.keysOf(liar), batchId, ballot, viewFor(aim, view))
      forger.send({ type: 'promise', batchId, ballot, promise }, [coordinator], liar)
    }
    const certified = () => {
      const sent = find('order')
      return sent?.type === 'order' ? forger.slowCertificate(sent.order) : undefined
    }
    yield* until(certified, manifest.timing.hopTimeoutMs)
    return certified()
  }

  *#coordinate(aim: Aim, ballot: number, coordinator: number): Script<Certificate | undefined> {
    const { forger } = this
    const rigged = new RiggedBallot(
      aim,
      ballot,
      forger.keysOf(coordinator),
      forger.liars.map((host) => forger.keysOf(host)),
    )
    yield 2 * DELTA_MS
    const timeouts = this.#sentAbout(aim.batch.id, 0).flatMap(({ from, message }) =>
      message.type === 'timeout' && message.ballot === ballot
        ? [[forger.keysOf(from).self, message.signature] as const]
        : [],
    )
    forger.send(rigged.prepare(new Map(timeouts)), forger.honest, coordinator)
    yield 5
    for (const { from, message } of this.#sentAbout(aim.batch.id, 0)) {
      const sent =
        message.type === 'promise' &&
        message.ballot === ballot &&
        rigged.onPromise(forger.keysOf(from).self, message.promise)
      if (sent) return yield* this.#collectAccepts(sent.order, coordinator)
    }
    return undefined
  }
}

function viewFor({ other, isBehind }: Aim, view: ArrivalView): ArrivalView {
  const pending = view.pending.filter((batchId) => batchId !== other.id)
  return { heights: new Map(), pending: isBehind ? [...pending, other.id].sort() : pending }
}
