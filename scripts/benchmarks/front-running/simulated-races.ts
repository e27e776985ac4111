/**
 * Runs races between a victim's transaction and the rival of the attack `front-run` in the
 * simulator. The races follow each other in one cluster, each on a key of its own and in the
 * next turn of a root signer.
 */
import { type Id, utf8 } from '../../../src/lib/base/bytes.js'
import { SeededRandom } from '../../../src/lib/base/prng.js'
import { FRONT_RUN } from '../../../src/lib/protocol/attacks/front-run-attack.js'
import type { Effect } from '../../../src/lib/protocol/core/events-and-effects.js'
import { ownerOfTurn, turnLengthMs } from '../../../src/lib/protocol/core/fair/turns.js'
import { type Transaction, transactionId } from '../../../src/lib/protocol/model/transaction.js'
import type { Scenario } from '../../../src/lib/simulator/scenario.js'
import { type Run, startRun } from '../../../src/lib/simulator/set-up-simulation.js'
import { START_UNIX_SECONDS } from '../../../src/lib/simulator/simulated-cluster.js'
import type { SimulatedSigner } from '../../../src/lib/simulator/simulated-machine-running-a-signer.js'
import { newClusterScenario } from '../new-cluster-scenario.js'

/** The signers to which the victim sends its transaction. */
export type Receivers = 'all' | 'honest' | 'byzantine'

export interface RaceOptions {
  n: number
  attackers: number
  order: Scenario['order']
  receivers: Receivers
  races: number
  seed: number
  /** With fair order: whether the races take place only in the turns of the attackers. */
  isInAttackersTurns?: boolean
  /** The duration of every hop to or from an attacker. Default: the same as for all others. */
  attackerHopMs?: number
  /** Each clock is wrong by up to this much, and is set again for each race. Default: 0. */
  skewMs?: number
}

export interface RaceResults {
  races: number
  /** The races in which the rival was executed first. */
  rivalFirst: number
  /** The races in which an attacker was the root of the first batch. */
  attackerWasRoot: number
  /** The suspicions and evidence that honest signers reported. */
  reported: number
}

/** Every hop takes between these durations, also the hop from the victim. */
export const [MIN_HOP_MS, MAX_HOP_MS] = [5, 15]
export const TOLERANCE = '1/3'
const HOUR_MS = 3_600_000
const TIME_LIMIT_MS = 60_000

/** Throws if a victim or its rival is not executed. */
export function simulateRaces(options: RaceOptions): RaceResults {
  const cluster = new RacingCluster(options)
  for (let race = 0; race < options.races; race++) cluster.race(`book:${race}`)
  return cluster.results
}

class RacingCluster {
  readonly results: RaceResults = { races: 0, rivalFirst: 0, attackerWasRoot: 0, reported: 0 }
  readonly #run: Run
  readonly #random: SeededRandom
  readonly #attackers: readonly number[]
  readonly #honest: readonly number[]
  /** The transactions of the current race, in the order in which one honest signer executes them. */
  #executed: { txId: Id; root: number }[] = []

  constructor(private readonly options: RaceOptions) {
    const { n, attackers, order, seed } = options
    const delay = `${MIN_HOP_MS}-${MAX_HOP_MS}`
    this.#random = new SeededRandom(`races/${seed}`)
    this.#run = startRun(
      { ...newClusterScenario(n, TOLERANCE), order, seed, delay, liars: attackers, lie: FRONT_RUN },
      {
        countBytes: false,
        // Periodic log comparisons would dominate the run, and no message is lost.
        timing: { syncIntervalMs: HOUR_MS },
        viewer: { sent: () => {}, onEffect: (host, effect) => this.#observe(host, effect) },
        wrap: (signer, index) => this.#withAttackersNetwork(signer, index),
      },
    )
    this.#attackers = [...this.#run.byzantineSigners]
    this.#honest = [...Array(n).keys()].filter((signer) => !this.#attackers.includes(signer))
  }

  race(key: string): void {
    const { world, manifest } = this.#run
    const { timeline, hosts } = world
    const { skewMs = 0, isInAttackersTurns = false } = this.options
    do this.#waitForNextTurn()
    while (isInAttackersTurns && !this.#attackers.includes(ownerOfTurn(manifest, this.#clockMs)))
    for (const host of hosts) host.jumpedMs = skewMs * (2 * this.#random.fraction() - 1)
    const nonce = this.#random.bytes(16)
    const victim = { deps: [key], payload: utf8('buy'), client: null, nonce, expiry: null, signature: null }
    this.#executed = []
    this.#submit(victim)
    const limit = timeline.now + TIME_LIMIT_MS
    while (this.#executed.length < 2 && timeline.nextAt < limit) timeline.step()
    const [first, second] = this.#executed
    if (!first || !second) throw new Error(`the race on ${key} has not ended after ${TIME_LIMIT_MS} ms`)
    this.results.races++
    if (first.txId !== transactionId(manifest.clusterId, victim)) this.results.rivalFirst++
    if (this.#attackers.includes(first.root)) this.results.attackerWasRoot++
  }

  get #clockMs(): number {
    return 1000 * START_UNIX_SECONDS + this.#run.world.timeline.now
  }

  /** Runs the cluster until the middle of the next turn. */
  #waitForNextTurn(): void {
    const { timeline } = this.#run.world
    const turnMs = turnLengthMs(this.#run.manifest)
    const end = Math.round(timeline.now + 1.5 * turnMs - (this.#clockMs % turnMs))
    timeline.at(end, () => {})
    while (timeline.nextAt <= end) timeline.step()
  }

  #submit(transaction: Transaction): void {
    const { timeline, hosts } = this.#run.world
    const { receivers, attackerHopMs } = this.options
    const isSentToAll = receivers === 'all'
    const candidates = receivers === 'honest' ? this.#honest : this.#attackers
    for (const to of isSentToAll ? hosts.keys() : [this.#random.pick(candidates)]) {
      const usualMs = MIN_HOP_MS + (MAX_HOP_MS - MIN_HOP_MS) * this.#random.fraction()
      // The host replaces `time` with a reading of its own clock.
      timeline.after(this.#attackers.includes(to) ? (attackerHopMs ?? usualMs) : usualMs, () =>
        hosts[to]?.deliver({ type: 'submit', requests: [{ requestId: 0, transaction }], time: 0, isSentToAll }),
      )
    }
  }

  #observe(host: number, effect: Effect): void {
    if (effect.type === 'suspect' || effect.type === 'accuse') this.results.reported++
    if (effect.type !== 'execute' || host !== this.#honest[0]) return
    const { batch, skipped } = effect.executed
    for (const [i, txId] of batch.txIds.entries())
      if (!skipped.has(i)) this.#executed.push({ txId, root: batch.initiator })
  }

  /** Carries the messages to and from attackers past the simulated network, if they are faster. */
  #withAttackersNetwork(signer: SimulatedSigner, from: number): SimulatedSigner {
    const { attackerHopMs } = this.options
    if (attackerHopMs === undefined) return signer
    const step = signer.step.bind(signer)
    signer.step = (event) =>
      step(event).filter((effect) => {
        // A signer starts before the run exists, and the messages of its start are discarded.
        if (effect.type !== 'send' || event.type === 'start' || event.type === 'connected') return true
        const { to, message } = effect
        if (!this.#attackers.includes(from) && !this.#attackers.includes(to)) return true
        const { timeline, hosts } = this.#run.world
        timeline.after(attackerHopMs, () => hosts[to]?.deliver({ type: 'message', from, message }))
        return false
      })
    return signer
  }
}
