/**
 * A contest: the Byzantine signers propose two conflicting batches, and split the honest signers
 * into one outsider and the insiders. They then try to decide each batch for each camp, in a random
 * sequence, so that the camps see opposite orders. Each contest enables a random subset of moves.
 */
import { toHex } from '../../../src/lib/base/bytes.js'
import type { Certificate, Order } from '../../../src/lib/protocol/model/certificate.js'
import type { Batch } from '../../../src/lib/protocol/model/transaction.js'
import { type Script, until } from '../core/cluster.js'
import type { Faults } from '../core/faults.js'
import { checkAgreement } from '../core/monitor.js'
import type { Scheduler } from '../core/scheduler.js'
import { DELTA_MS } from '../core/variation.js'
import type { Forger } from './forger.js'
import { type Aim, Rigger } from './rigger.js'

/** The share of the contests that enable each move. */
const MOVES = {
  /** Only some signers execute an earlier batch, so that the others cannot read their votes. */
  unevenLogs: 0.3,
  /** The outsider gets only the first batch. */
  hideBatch: 0.2,
  /** The outsider sees its certificates only at the end. */
  tellOutsiderLate: 0.3,
  /** The insiders see a certificate only just before their next decision. */
  tellInsidersLate: 0.4,
  /** The outsider is down or cut off while the insiders decide. */
  crashOutsider: 0.45,
  /** The receivers of an ORDER crash in turn while they wait, and get it again. */
  crashAcceptors: 0.4,
  /** A log claims that the pair and some invented batches are executed. */
  falseLog: 0.25,
  /** Signed votes that need not decide anything arrive as certificates during a wait. */
  decoys: 0.6,
  /** The attackers wait for recovery ballots. */
  recover: 0.6,
  /** A root signer sends a second ORDER, or one that does not follow from a quorum of votes. */
  cheat: 0.15,
}
/** The further moves of a run with a focus. */
const FOCUSED_MOVES = {
  ...{ hideBatch: 0.6, tellOutsiderLate: 0.1, crashOutsider: 0.9, crashAcceptors: 0.1, cheat: 0 },
  /** A signer that has got a certificate is asked for the votes that it has not signed yet. */
  proposeLate: 0.7,
  /** All decisions for the outsider come before those for the insiders. */
  outsiderFirst: 0.8,
  /** After the contest, the attackers never mention the pair again. */
  abandon: 0.6,
}
/** With a lock round, the share of the locks that stay hidden, and of those that one signer gets. */
const HIDDEN_LOCKS = 0.3
const LEAKED_LOCKS = 0.2

export class Contest {
  readonly #moves: ReadonlySet<string>
  readonly #earlier: Batch
  readonly #pair: [Batch, Batch]
  readonly #outsider: number
  readonly #insiders: number[]
  readonly #rigger: Rigger
  readonly #certificates: Certificate[] = []
  readonly #hiddenLocks: (() => void)[] = []
  /** The certificates that their camp has not seen yet. */
  readonly #withheld = new Map<Certificate, number[]>()

  constructor(
    private readonly forger: Forger,
    private readonly faults: Faults,
    private readonly scheduler: Scheduler,
    private readonly hasFollowers: boolean,
    isFocused: boolean,
  ) {
    const { dice, honest } = forger
    const shares = { ...MOVES, ...(isFocused && FOCUSED_MOVES) }
    this.#moves = new Set(Object.entries(shares).flatMap(([move, share]) => (dice.chance(share) ? move : [])))
    const key = `contest:${toHex(dice.bytes(4))}`
    const batchOn = (...keys: string[]) => forger.batch(forger.transaction(keys))
    this.#earlier = batchOn(`${key}:earlier`)
    const contender = (share: number) => batchOn(key, ...(dice.chance(share) ? this.#earlier.keys : []))
    this.#pair = [contender(0.8), contender(0.2)]
    this.#outsider = dice.pick(honest)
    this.#insiders = honest.filter((host) => host !== this.#outsider)
    this.#rigger = new Rigger(forger, this.#pair)
  }

  /** The keys of the pair. */
  get keys(): string[] {
    return [...new Set(this.#pair.flatMap(({ keys }) => keys))].sort()
  }

  #uses(move: keyof typeof MOVES | keyof typeof FOCUSED_MOVES): boolean {
    return this.#moves.has(move)
  }

  *run(): Script {
    const { forger, scheduler } = this
    const { cluster, dice, honest } = forger
    scheduler.beginContest([this.#earlier, ...this.#pair].map(({ id }) => id))
    cluster.observers.add(this.#rigger)
    if (this.#uses('unevenLogs')) yield* this.#makeLogsUneven()
    this.#supplyPair()
    yield 5
    if (this.#uses('abandon')) for (const { id } of this.#pair) scheduler.abandoned.add(id)
    for (const [aim, camp] of this.#plan()) {
      const isInside = camp === this.#insiders
      if (isInside) {
        if (this.#uses('crashOutsider') && this.#certificates.length > 0) this.faults.remove(this.#outsider)
        if (this.#uses('falseLog')) this.#sendFalseLog(camp)
        this.#release(camp)
      }
      const certificate = yield* this.#decide(aim, camp)
      if (!certificate) continue
      this.#certificates.push(certificate)
      this.#withheld.set(certificate, camp)
      if (!this.#uses(isInside ? 'tellInsidersLate' : 'tellOutsiderLate')) this.#release(camp)
      yield dice.pick([3, 3, 3, 3, DELTA_MS, 3 * DELTA_MS])
      if (this.#uses('proposeLate')) {
        for (const batch of this.#pair)
          forger.propose(
            batch,
            camp.filter((host) => !forger.viewsOf(batch.id).has(host)),
          )
        yield 3
      }
      this.#supplyFollower(camp)
      checkAgreement(cluster, this.#pair)
    }
    this.#release(this.#insiders)
    this.faults.restart(this.#outsider)
    for (const reveal of this.#hiddenLocks) reveal()
    this.#release([this.#outsider])
    yield dice.pick([3, 3 * DELTA_MS, 3 * DELTA_MS])
    checkAgreement(cluster, this.#pair)
    for (const certificate of this.#certificates.toReversed()) this.#show(certificate, [...honest, ...forger.liars])
    cluster.observers.delete(this.#rigger)
    scheduler.endContest()
    yield 3 * DELTA_MS
    yield* until(() => cluster.isVoting(this.#outsider), 10 * DELTA_MS)
    this.#supplyFollower(honest)
    checkAgreement(cluster, this.#pair)
  }

  #supplyFollower(receivers: readonly number[]): void {
    const { forger } = this
    if (!this.hasFollowers || !forger.dice.chance(0.6)) return
    const follower = forger.batch(forger.transaction([...this.#pair[1].keys]))
    if (this.#uses('proposeLate')) forger.propose(follower, receivers)
    else forger.supply(follower, receivers)
  }

  /** Most signers get the batches in the same order, which can therefore take the fast path. */
  #supplyPair(): void {
    const { dice, honest, manifest } = this.forger
    const candidates = dice.shuffled(dice.chance(0.8) ? this.#insiders : honest)
    const count = manifest.hasLockRound
      ? dice.upTo(manifest.crashBound + 1)
      : manifest.crashBound + Number(dice.chance(0.1))
    const reversed = candidates.slice(0, count)
    for (const host of honest) {
      const pair = reversed.includes(host) ? this.#pair.toReversed() : this.#pair
      for (const batch of pair.slice(0, host === this.#outsider && this.#uses('hideBatch') ? 1 : 2))
        this.forger.supply(batch, [host])
    }
  }

  /** Returns the decisions to try, each with the camp that is to see it. */
  #plan(): [Aim, number[]][] {
    const { dice } = this.forger
    const ordering = (first: Batch, second: Batch, camp: number[]) =>
      dice.shuffled<[Aim, number[]]>([
        [{ batch: first, other: second, isBehind: false }, camp],
        [{ batch: second, other: first, isBehind: true }, camp],
      ])
    const [a, b] = this.#pair
    const [first, second] = dice.chance(0.85) ? [a, b] : [b, a]
    const [outside, inside] = [ordering(first, second, [this.#outsider]), ordering(second, first, this.#insiders)]
    if (this.#uses('outsiderFirst'))
      return [...outside.filter(([{ isBehind }]) => !isBehind || dice.chance(0.2)), ...inside]
    if (dice.chance(0.5)) return inside.toSpliced(dice.pick([0, 0, 1, 1, 2]), 0, ...outside.slice(dice.pick([0, 0, 1])))
    // One decision for each camp suffices, unless each puts its batch behind the other.
    return [dice.pick(outside), ...inside.filter(([{ isBehind }]) => !isBehind)]
  }

  *#makeLogsUneven(): Script {
    const { forger } = this
    forger.supply(this.#earlier, forger.honest)
    yield 5
    const certificate = forger.fastCertificate(this.#earlier.id)
    if (!certificate) return
    this.#certificates.push(certificate)
    this.#show(certificate, forger.dice.chance(0.7) ? [this.#outsider] : this.#insiders)
    yield DELTA_MS
  }

  #release(receivers: readonly number[]): void {
    for (const [certificate, camp] of this.#withheld) {
      if (!camp.some((host) => receivers.includes(host) && this.forger.cluster.journalOf(host))) continue
      this.#withheld.delete(certificate)
      this.#show(certificate, camp)
    }
  }

  #show(certificate: Certificate | undefined, receivers: readonly number[]): void {
    const { forger } = this
    // A certificate that comes from its root signer would be forwarded down the tree.
    const root = [this.#earlier, ...this.#pair].find(({ id }) => id === certificate?.batchId)?.initiator
    const sender = forger.liars.find((host) => forger.keysOf(host).self !== root)
    if (certificate) forger.send({ type: 'certificate', certificate }, receivers, sender)
  }

  #sendFalseLog(receivers: readonly number[]): void {
    const { dice, liars, cluster } = this.forger
    const liar = dice.pick(liars)
    const invented = Array.from({ length: dice.pick([1, 16, 16]) }, () => toHex(dice.bytes(32)))
    const ids = [
      ...new Set([...(cluster.journalOf(liar)?.logs.executed ?? []), ...this.#pair.map(({ id }) => id), ...invented]),
    ]
    this.forger.send({ type: 'sync', executed: ids.length, digest: this.#pair[0].id, from: 0 }, receivers, liar)
    this.forger.send({ type: 'page', from: 0, ids, executed: ids.length, pruned: 0 }, receivers, liar)
  }

  *#decide(aim: Aim, camp: readonly number[]): Script<Certificate | undefined> {
    const { forger } = this
    const isOrdered = this.#rigger.hasOrdered(aim.batch)
    const fast = forger.dice.chance(isOrdered ? 0.15 : 0.85) && this.#rigger.fastCertificate(aim)
    if (fast) return fast
    const needed = forger.manifest.quorum - forger.liars.length
    const candidates = [...new Set([...(forger.dice.chance(0.85) ? camp : []), ...forger.dice.shuffled(forger.honest)])]
    const acceptors = candidates.filter((host) => forger.cluster.journalOf(host)).slice(0, needed)
    const order =
      this.#rigger.firstOrder(aim, this.#uses('cheat')) ??
      (isOrdered && this.#uses('recover') && (yield* this.#rigger.laterOrder(aim)))
    if (!order) return undefined
    const coordinator = this.#rigger.coordinatorOf(aim.batch, order.ballot)
    if (forger.liars.includes(coordinator)) yield* this.#sendOrder(order, coordinator, acceptors)
    if (this.#uses('decoys')) {
      yield forger.dice.pick([DELTA_MS, 2 * DELTA_MS - 2, 2 * DELTA_MS - 2])
      for (const decoy of this.#rigger.decoysFor(aim)) this.#show(decoy, acceptors)
    }
    if (forger.manifest.hasLockRound && forger.liars.includes(coordinator))
      yield* this.#sendLock(order, coordinator, acceptors)
    yield* until(() => forger.slowCertificate(order), 5 * DELTA_MS)
    return forger.slowCertificate(order)
  }

  *#sendLock(order: Order, coordinator: number, acceptors: readonly number[]): Script {
    const { forger } = this
    const { dice, honest } = forger
    yield* until(() => forger.lock(order), 5 * DELTA_MS)
    const lock = forger.lock(order)
    if (!lock) return
    const message = { type: 'lock', batchId: order.batchId, lock } as const
    if (dice.chance(HIDDEN_LOCKS)) this.#hiddenLocks.push(() => forger.send(message, honest, coordinator))
    else forger.send(message, dice.chance(LEAKED_LOCKS) ? [dice.pick(honest)] : acceptors, coordinator)
  }

  *#sendOrder(order: Order, coordinator: number, acceptors: readonly number[]): Script {
    const { forger, faults } = this
    const { cluster, dice } = forger
    const crashAfterMs = dice.pick([DELTA_MS, DELTA_MS, DELTA_MS, 2 * DELTA_MS + 4])
    for (const host of acceptors) {
      forger.send({ type: 'order', order }, [host], coordinator)
      if (!this.#uses('crashAcceptors') || !faults.mayCrash(host)) continue
      yield* faults.restartBeforeResponse(host, crashAfterMs)
      const isBack = yield* until(() => cluster.isVoting(host), 8 * DELTA_MS)
      forger.send({ type: 'order', order }, [host], coordinator)
      if (isBack) yield* until(() => acceptors.every((next) => faults.mayCrash(next)), 2 * DELTA_MS)
    }
  }
}
