/** Crashes honest signers at the transitions of their life cycle, and cuts links. */
import type { Id } from '../../../src/lib/base/bytes.js'
import type { Message } from '../../../src/lib/protocol/model/message.js'
import type { DurableRecord } from '../../../src/lib/protocol/model/write-ahead-log-records.js'
import { Dice } from '../dice.js'
import { type Cluster, honestHosts, type Observer, type Script, spawn, until } from './cluster.js'
import { DELTA_MS, type Variation } from './variation.js'

/** The records and messages that mark a transition. */
const TRANSITIONS: readonly (DurableRecord | Message)['type'][] = [
  ...(['batch', 'vote', 'promise', 'accept', 'lock', 'certificate'] as const),
  ...(['executed', 'closed', 'finals', 'epoch', 'logs-request', 'renewal-approval'] as const),
]

const LOCK_TRANSITIONS: typeof TRANSITIONS = [...TRANSITIONS, 'endorse', 'endorse', 'accept-lock', 'accept-lock']

/** The time that a signer gets after a cut, to learn of certificates that replace its own. */
const CATCH_UP_MS = 10 * DELTA_MS

export class Faults {
  /** For each crashed signer, the earliest time at which it counts as correct again. */
  readonly #faultyUntil = new Map<number, number>()
  readonly #cutOff = new Set<number>()
  readonly #cutDice: Dice
  #isOver = false

  constructor(
    private readonly cluster: Cluster,
    private readonly variation: Variation,
    private readonly dice: Dice,
  ) {
    this.#cutDice = new Dice(`cuts/${variation.scenario.seed}`)
  }

  /** Like `crash`, but the signer may instead be cut off from the honest ones, and keep running. */
  remove(host: number): void {
    const { cluster, variation } = this
    const isCut = variation.isSynchronous && this.#cutDice.chance(variation.moves.cutShare)
    if (!isCut) return void this.crash(host)
    if (this.#isOver || !cluster.isVoting(host) || !this.mayCrash(host)) return
    cluster.absent.add(host)
    this.#cutOff.add(host)
    this.#cutLinks()
  }

  /** A signer that was cut off counts as faulty until it has executed what the others have. */
  *#awaitCatchUp(host: number): Script {
    const { cluster } = this
    const hasCaughtUp = (): boolean => {
      const own = cluster.journalOf(host)
      const others = honestHosts(cluster).flatMap(
        (other) => (cluster.isVoting(other) && cluster.journalOf(other)) || [],
      )
      const lacks = (batchId: Id) => own?.logs.positionOf(batchId) === undefined
      return (
        !own || others.every(({ logs }) => !logs.from(Math.max(logs.first, own.logs.first), logs.count).some(lacks))
      )
    }
    yield CATCH_UP_MS
    yield* until(hasCaughtUp, Number.POSITIVE_INFINITY, DELTA_MS)
    cluster.absent.delete(host)
  }

  #cutLinks(): void {
    const honest = honestHosts(this.cluster)
    this.cluster.cut(
      [...this.#cutOff].flatMap((a) => honest.flatMap((b): [number, number][] => (a === b ? [] : [[a, b]]))),
    )
  }

  /** Crashes a signer if the bound on faults allows it, and returns whether it did. */
  crash(host: number): boolean {
    if (this.#isOver || !this.cluster.journalOf(host) || !this.mayCrash(host)) return false
    this.#faultyUntil.set(host, Number.POSITIVE_INFINITY)
    this.cluster.kill(host)
    return true
  }

  mayCrash(host: number): boolean {
    const { cluster } = this
    const isFaulty = (other: number) =>
      !cluster.isVoting(other) || cluster.timeline.now < (this.#faultyUntil.get(other) ?? 0)
    const suspects = this.variation.isSynchronous ? honestHosts(cluster) : [...this.#faultyUntil.keys()]
    return suspects.filter((other) => other !== host && isFaulty(other)).length < this.variation.maxDown
  }

  /** Brings back a signer that has crashed or is cut off. */
  restart(host: number): void {
    if (this.#cutOff.delete(host)) {
      this.#cutLinks()
      spawn(this.cluster, this.#awaitCatchUp(host))
    }
    if (this.#isOver || this.cluster.journalOf(host)) return
    this.#faultyUntil.set(host, this.cluster.timeline.now + 2 * DELTA_MS)
    this.cluster.start(host)
  }

  /** Restarts a signer when a certificate is on its way to it, or else after `limitMs`. */
  *restartBeforeResponse(host: number, limitMs: number): Script {
    const { observers, timeline, byzantine } = this.cluster
    const strike = (): void => {
      if (observers.delete(observer) && this.crash(host)) this.restart(host)
    }
    const observer: Observer = {
      onSent(from, to, { type }) {
        if (to === host && type === 'certificate' && !byzantine.has(from)) timeline.after(0, strike)
      },
    }
    observers.add(observer)
    yield* until(() => !observers.has(observer), limitMs)
    strike()
  }

  /** Waits for a transition, and crashes the signer that makes it, sometimes with all others. */
  *crashAtTransition(): Script {
    const { cluster, dice, variation } = this
    yield dice.upTo(variation.faultsMs) * dice.fraction()
    const aim = dice.pick(this.cluster.manifest.hasLockRound ? LOCK_TRANSITIONS : TRANSITIONS)
    let victims: number[] = []
    const notice = (host: number, { type }: { type: string }): void => {
      if (type !== aim || !honestHosts(cluster).includes(host) || dice.chance(0.5)) return
      cluster.observers.delete(observer)
      cluster.timeline.after(0, () => {
        victims = [host, ...(dice.chance(0.2) ? honestHosts(cluster) : [])].filter((one) => this.crash(one))
      })
    }
    const observer: Observer = { onDurable: notice, onSent: (from, _, message) => notice(from, message) }
    cluster.observers.add(observer)
    yield* until(() => victims.length > 0 || this.#isOver, Number.POSITIVE_INFINITY)
    cluster.observers.delete(observer)
    for (const host of victims)
      cluster.timeline.after(dice.pick([1, 200, 2000, variation.faultsMs]), () => this.restart(host))
  }

  /** Makes signers replay the records that remain after each of their garbage collections. */
  *restartAfterCollections(): Script {
    const horizons = new Map<number, number>()
    for (; !this.#isOver; yield 100)
      for (const host of honestHosts(this.cluster)) {
        const horizon = this.cluster.journalOf(host)?.logs.first ?? 0
        if (horizon <= (horizons.get(host) ?? 0) || !this.crash(host)) continue
        horizons.set(host, horizon)
        this.restart(host)
      }
  }

  *partition(): Script {
    const { cluster, dice, variation } = this
    yield dice.upTo(variation.faultsMs - 1)
    const hosts = dice.shuffled(cluster.hostsOf(cluster.manifest))
    const side = hosts.splice(0, 1 + dice.upTo(2))
    cluster.cut(side.flatMap((a) => hosts.map((b): [number, number] => [a, b])))
    yield dice.upTo(variation.faultsMs / 2)
    cluster.cut([])
  }

  /** Heals only a quorum, and returns the other honest signers, which are dead from now on. */
  end(): number[] {
    const { cluster, dice, variation } = this
    const dead = dice.shuffled(honestHosts(cluster)).slice(0, variation.dead)
    cluster.cut([])
    for (const host of [...this.#faultyUntil.keys(), ...this.#cutOff]) if (!dead.includes(host)) this.restart(host)
    for (const host of dead) cluster.kill(host)
    this.#isOver = true
    return dead
  }
}
