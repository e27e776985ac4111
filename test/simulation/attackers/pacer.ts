/**
 * An attacker that plays with time, for the whole run. It keeps a stock of valid messages about each
 * undecided batch. Some honest signers are *hurried*: they get these messages again and again, with
 * requests for far ballots. The others are *held*: they get one just before their timers expire.
 */
import type { Id } from '../../../src/lib/base/bytes.js'
import { getOrAdd } from '../../../src/lib/base/collections.js'
import { RiggedBallot } from '../../../src/lib/protocol/attacks/ballot-manipulation-attack.js'
import { batchIdOf, type Message, type MessageOf } from '../../../src/lib/protocol/model/message.js'
import { MAX_BALLOT, timeoutDigest } from '../../../src/lib/protocol/model/signed-statement-digests.js'
import { coordinatorOf } from '../../../src/lib/protocol/model/signer-priority.js'
import type { Batch } from '../../../src/lib/protocol/model/transaction.js'
import { byzantineBoundOf } from '../../../src/lib/protocol/model/witnesses.js'
import type { DurableRecord } from '../../../src/lib/protocol/model/write-ahead-log-records.js'
import type { Cluster, Observer, Script } from '../core/cluster.js'
import type { Dice } from '../dice.js'
import type { Adversary } from './adversary.js'
import type { Forger } from './forger.js'
import { type Aim, Rigger } from './rigger.js'

/** The messages that can restart a timer. */
const PROGRESS_TYPES: readonly Message['type'][] = ['order', 'prepare', 'lock']
const STOCKED_TYPES: readonly Message['type'][] = [...PROGRESS_TYPES, 'refuse', 'notice']
/** These limits only save time. */
const MAX_PLAYS = 16
const REPEATED_MESSAGES = 3
const TICKS_PER_HOP = 4
const REACTION_MS = 5

interface Stocked {
  from: number
  message: Message
  /** The held signers that have had it. */
  shownTo: Set<number>
}

interface Tactic {
  hurried: number[]
  /** The messages that the hurried signers get. */
  types: Message['type'][]
  /** Whether they get only the oldest of these, because a newer one would make them ignore it. */
  isStale: boolean
  /** How far the attackers' requests are ahead of the highest honest one. */
  lead: number
}

/** What the attackers know about one undecided batch. */
class Play {
  /** By type and ballot, oldest first. */
  readonly stock = new Map<string, Stocked>()
  /** For each ballot of an attacker, the signatures of the honest signers that have requested it. */
  readonly requests = new Map<number, Map<number, Uint8Array>>()
  readonly ballots = new Map<number, RiggedBallot>()
  /** For each signer, when its timer has probably started, and how often it has expired. */
  readonly timers = new Map<number, { since: number; expiries: number }>()
  highestRequest = 0
  ticks = 0

  constructor(
    readonly forger: Forger,
    readonly batch: Batch,
    readonly tactic: Tactic,
  ) {}

  add(from: number, message: Message): void {
    const content = 'order' in message ? message.order : 'lock' in message ? message.lock : message
    const name = `${message.type} ${content && 'ballot' in content ? content.ballot : ''}`
    getOrAdd(this.stock, name, () => ({ from, message, shownTo: new Set<number>() }))
  }

  coordinatorOf(ballot: number): number {
    return this.forger.hostOf(coordinatorOf(this.forger.manifest, this.batch, ballot))
  }
}

export class Pacer implements Observer {
  readonly #plays = new Map<Id, Play>()

  constructor(
    private readonly cluster: Cluster,
    private readonly adversary: Adversary,
    private readonly dice: Dice,
  ) {}

  onDurable(host: number, record: DurableRecord): void {
    const { forger } = this.adversary
    if (!forger?.honest.includes(host)) return
    if (record.type === 'promise') this.#onTimerStarted(record.batchId, host)
    if (record.type === 'accept' || record.type === 'endorse') {
      const { order } = record
      this.#onTimerStarted(order.batchId, host)
      // Another attack may have sent this ORDER, and a second one would expose its coordinator.
      const play = this.#plays.get(order.batchId)
      const from = play?.coordinatorOf(order.ballot)
      if (from !== undefined && forger.liars.includes(from)) play?.add(from, { type: 'order', order })
    }
    if (record.type !== 'batch' || record.batch.epoch !== forger.manifest.epoch) return
    if (this.#plays.size < MAX_PLAYS) getOrAdd(this.#plays, record.batch.id, () => this.#newPlay(forger, record.batch))
    this.#onTimerStarted(record.batch.id, host)
  }

  onSent(from: number, to: number, message: Message): void {
    const play = this.#plays.get(batchIdOf(message) ?? '')
    if (!play) return
    const { liars, honest } = play.forger
    const liar = [from, to].find((host) => liars.includes(host))
    if (liar !== undefined && STOCKED_TYPES.includes(message.type)) play.add(liar, message)
    if (!honest.includes(from)) return
    if (message.type === 'timeout' && to === liars[0]) this.#onRequest(play, from, message)
    if (message.type !== 'promise') return
    const order = play.ballots.get(message.ballot)?.onPromise(play.forger.keysOf(from).self, message.promise)
    if (order) play.add(play.coordinatorOf(message.ballot), order)
  }

  *run(): Script {
    const { cluster } = this
    const tickMs = cluster.manifest.timing.hopTimeoutMs / TICKS_PER_HOP
    for (; ; yield tickMs)
      for (const [batchId, play] of this.#plays) {
        const { honest, liars } = play.forger
        const waiting = honest.filter((host) => cluster.journalOf(host)?.undecided.has(batchId))
        if (waiting.length === 0 || !liars.every((host) => cluster.journalOf(host))) {
          this.#plays.delete(batchId)
          continue
        }
        if (play.ticks++ < TICKS_PER_HOP) this.#stockFirstOrder(play)
        for (const host of waiting)
          if (play.tactic.hurried.includes(host)) this.#hurry(play, host)
          else this.#hold(play, host, tickMs)
      }
  }

  /** Conflicting batches share a tactic, because a refusal shortens the timers of both. */
  #newPlay(forger: Forger, batch: Batch): Play {
    const { dice } = this
    const tactic = this.#rivalsOf(batch)[0]?.tactic ?? {
      hurried: dice.shuffled(forger.honest).slice(0, dice.pick([1, 1, 1, 2])),
      types: dice.chance(0.5) ? ['order'] : STOCKED_TYPES.filter(() => dice.chance(0.5)),
      isStale: dice.chance(0.7),
      lead: dice.pick([dice.upTo(1), 10, 1000, MAX_BALLOT]),
    }
    return new Play(forger, batch, tactic)
  }

  #rivalsOf({ id, keys }: Batch): Play[] {
    return [...this.#plays.values()].filter(
      ({ batch }) => batch.id !== id && batch.keys.some((key) => keys.includes(key)),
    )
  }

  #onTimerStarted(batchId: Id, host: number, hasExpired = false): void {
    const timers = this.#plays.get(batchId)?.timers
    const expiries = (timers?.get(host)?.expiries ?? 0) + Number(hasExpired)
    timers?.set(host, { since: this.cluster.timeline.now, expiries })
  }

  /** Stocks the PREPARE of an attacker's ballot as soon as enough signers have requested it. */
  #onRequest(play: Play, from: number, { batchId, ballot, signature }: MessageOf<'timeout'>): void {
    const { forger } = play
    this.#onTimerStarted(batchId, from, true)
    play.highestRequest = Math.max(play.highestRequest, ballot)
    if (play.tactic.hurried.includes(from)) this.cluster.timeline.after(REACTION_MS, () => this.#hurry(play, from))
    const coordinator = play.coordinatorOf(ballot)
    if (!forger.liars.includes(coordinator) || play.ballots.has(ballot)) return
    const requests = getOrAdd(play.requests, ballot, () => new Map()).set(forger.keysOf(from).self, signature)
    if (requests.size + forger.liars.length <= byzantineBoundOf(forger.manifest)) return
    const attackers = forger.liars.map((host) => forger.keysOf(host))
    const rigged = new RiggedBallot(this.#randomAim(play), ballot, forger.keysOf(coordinator), attackers)
    play.ballots.set(ballot, rigged)
    play.add(coordinator, rigged.prepare(requests))
  }

  #stockFirstOrder(play: Play): void {
    const root = play.coordinatorOf(0)
    if (!play.forger.liars.includes(root) || play.stock.has('order 0')) return
    const order = new Rigger(play.forger, []).firstOrder(this.#randomAim(play), false)
    if (order) play.add(root, { type: 'order', order })
  }

  #randomAim({ batch }: Play): Aim {
    const rivals = this.#rivalsOf(batch)
    if (rivals.length === 0) return { batch, other: batch, isBehind: false }
    return { batch, other: this.dice.pick(rivals).batch, isBehind: this.dice.chance(0.2) }
  }

  #hurry({ forger, batch, stock, highestRequest, tactic }: Play, host: number): void {
    const chosen = [...stock.values()].filter(({ message }) => tactic.types.includes(message.type))
    const repeated = tactic.isStale ? chosen.slice(0, 1) : this.dice.shuffled(chosen).slice(0, REPEATED_MESSAGES)
    for (const { from, message } of repeated) forger.send(message, [host], from)
    const ballot = Math.min(highestRequest + tactic.lead, MAX_BALLOT)
    for (const liar of forger.liars) {
      const { crypto, blsSecretKey } = forger.keysOf(liar)
      const signature = crypto.bls.sign(blsSecretKey, timeoutDigest(forger.manifest, batch.id, ballot))
      forger.send({ type: 'timeout', batchId: batch.id, ballot, signature }, [host], liar)
    }
  }

  /** Tries the messages that the signer has not had, newest first, until one makes it sign. */
  #hold({ forger, stock, timers }: Play, host: number, tickMs: number): void {
    const { now } = this.cluster.timeline
    const { since = now, expiries = 0 } = timers.get(host) ?? {}
    if (now + 2 * tickMs < since + forger.manifest.timing.recoveryTimeoutMs * 2 ** Math.min(expiries, 4)) return
    const all = [...stock.values()].filter(({ message }) => PROGRESS_TYPES.includes(message.type))
    const next = all.findLast(({ shownTo }) => !shownTo.has(host)) ?? all.at(-1)
    if (!next) return
    next.shownTo.add(host)
    forger.send(next.message, [host], next.from)
  }
}
