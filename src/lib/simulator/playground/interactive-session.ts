/**
 * An interactive run of the simulator, which the user advances step by step and changes with
 * actions. The same settings and actions give the same run, so rewinding is implemented by
 * replaying from the start.
 */
import { compareText, type Id, utf8 } from '../../base/bytes.js'
import { SeededRandom } from '../../base/prng.js'
import { signersText } from '../../inspect/drawing/signer-numbers.js'
import {
  type AttackName,
  type AttackOptions,
  COLLUDE,
  makeByzantine,
  RANDOM_ATTACKS,
  SPLIT,
} from '../../protocol/attacks/attack-catalog.js'
import { Collusion } from '../../protocol/attacks/collusion.js'
import { Split } from '../../protocol/attacks/split-order-attack.js'
import { Signer, type SignerOptions } from '../../protocol/core/signer.js'
import { type Transaction, transactionId } from '../../protocol/model/transaction.js'
import { MeshSigner } from '../all-to-all-comparison-protocol.js'
import { chooseByzantineSigners } from '../choose-byzantine-signers.js'
import type { Scenario } from '../scenario.js'
import { type Run, startRun } from '../set-up-simulation.js'
import { Watcher } from './simulation-observer.js'
import { ACTION_RESOLUTION_MS, type TimedAction, type UserAction } from './user-actions.js'

/**
 * How far `skip` advances in search of the next message: `LOOKAHEAD_MS` while work is pending, and
 * `IDLE_MS` otherwise.
 */
const LOOKAHEAD_MS = 60_000
const IDLE_MS = 3000

export class Session {
  readonly scenario: Scenario
  readonly run: Run
  readonly watcher: Watcher
  /** The running signers, without the wrappers that make some of them Byzantine. */
  readonly signers = new Map<number, Signer>()
  /** The user's actions in time order, including those that a rewound run has yet to repeat. */
  readonly acts: TimedAction[]
  /** The transactions that the actions have submitted so far. */
  readonly submissions: { txId: Id; signer: number; text: string }[] = []
  /** The message of an error that a signer threw, which indicates a bug. */
  bug: string | undefined
  #now = 0
  #done = 0
  readonly #attacks = new Map<number, AttackName>()
  readonly #byzantineSigners: Set<number>
  readonly #options = new Map<number, SignerOptions>()
  readonly #split = new Split()
  readonly #collusion: Collusion

  /** Starts the run. Throws `BAD_INPUT` if the scenario is invalid. */
  constructor(scenario: Scenario, acts: readonly TimedAction[] = []) {
    this.scenario = scenario
    this.acts = [...acts]
    this.#byzantineSigners = new Set(chooseByzantineSigners(scenario).byzantineSigners)
    this.#collusion = new Collusion(new SeededRandom(`played conspiracy/${scenario.seed}`), scenario.peers)
    this.watcher = new Watcher()
    this.run = startRun(scenario, {
      countBytes: false,
      byzantineSigners: this.#byzantineSigners,
      viewer: this.watcher,
      make: (options) => {
        this.#options.set(options.self, options)
        if (scenario.topology === 'mesh') return new MeshSigner(options)
        const signer = new Signer(options)
        this.signers.set(options.self, signer)
        return signer
      },
      wrap: (signer, index) => {
        const strategy = this.#attacks.get(index)
        const options = this.#options.get(index)
        return strategy && options && signer instanceof Signer
          ? makeByzantine(signer, options, this.#attackOptions(strategy, index))
          : signer
      },
    })
    this.watcher.watch(this.run)
    this.advance(0)
  }

  /** Virtual milliseconds since the run began. */
  get now(): number {
    return this.#now
  }

  /** The signers that are Byzantine in this run. */
  get byzantineSigners(): ReadonlySet<number> {
    return this.#byzantineSigners
  }

  /** The attack strategy that the user or the scenario has given to a signer; undefined if it is honest. */
  strategyOf(signer: number): string | undefined {
    return this.#attacks.get(signer) ?? (this.#byzantineSigners.has(signer) ? this.scenario.lie : undefined)
  }

  /**
   * Whether all actions and faults are over and every running node has executed all transactions.
   */
  get isDone(): boolean {
    return this.#done === this.acts.length && this.run.world.remainingFaults === 0 && this.run.world.isDone
  }

  /**
   * Advances the run to `toMs`, applying all events and user actions until then. Stops early if
   * `shouldStop`, which is called after each instant, returns true.
   */
  advance(toMs: number, shouldStop?: () => boolean): void {
    for (let next = this.#nextInstant; next <= toMs; next = this.#nextInstant) {
      this.#runUntil(next)
      this.#now = Math.max(this.#now, next)
      const act = this.acts[this.#done]
      if (act && act.atMs <= next) {
        this.#done++
        this.run.world.timeline.at(next, () => this.#applyAction(act))
        this.#runUntil(next)
      }
      if (shouldStop?.()) return
    }
    this.#now = Math.max(this.#now, toMs)
  }

  /** The time of the next simulator event or user action. */
  get #nextInstant(): number {
    if (this.bug !== undefined) return Number.POSITIVE_INFINITY
    return Math.min(this.run.world.timeline.nextAt, this.acts[this.#done]?.atMs ?? Number.POSITIVE_INFINITY)
  }

  /**
   * The time of the next message arrival or repeated action, or undefined if no message is in
   * flight.
   */
  get nextAt(): number | undefined {
    const arrivesAt = this.watcher.nextArrivalAt(this.#now)
    return arrivesAt === undefined ? undefined : Math.min(arrivesAt, this.acts[this.#done]?.atMs ?? arrivesAt)
  }

  /**
   * Advances until the next message arrives or, if none is in flight, until one is sent. Returns
   * false if the cluster is idle.
   */
  step(): boolean {
    const next = this.nextAt
    if (next === undefined) return this.skip()
    this.advance(next)
    return true
  }

  /**
   * Advances until a message is in flight or `shouldStop` returns true. Returns false if no message
   * was sent within the lookahead period.
   */
  skip(shouldStop?: () => boolean): boolean {
    const since = this.#now
    let isOver = false
    while (this.nextAt === undefined && !isOver) {
      const until = since + (this.isDone ? IDLE_MS : LOOKAHEAD_MS)
      const next = this.#nextInstant
      if (next > until) {
        this.advance(until)
        return false
      }
      this.advance(next)
      isOver = shouldStop?.() ?? false
    }
    return true
  }

  /**
   * Applies an action at the current time. If the run was rewound, all later actions are discarded.
   */
  do(action: UserAction): void {
    const atMs = Math.ceil(this.#now / ACTION_RESOLUTION_MS) * ACTION_RESOLUTION_MS
    this.acts.length = this.#done
    this.acts.push({ ...action, atMs })
    this.advance(atMs)
  }

  /** Runs all simulator events that are due up to and including `untilMs`. */
  #runUntil(untilMs: number): void {
    const { timeline } = this.run.world
    if (this.bug !== undefined) return
    try {
      while (timeline.nextAt <= untilMs) timeline.step()
    } catch (error) {
      this.bug = error instanceof Error ? error.message : String(error)
    }
    this.watcher.logNewFaults(timeline.now)
  }

  /** Applies a user action, after all simulator events that were due at the same time. */
  #applyAction(act: TimedAction): void {
    const { faultInjector: outages, hosts } = this.run.world
    switch (act.type) {
      case 'submit':
        return this.#submit(act)
      case 'kill':
        return outages.kill(act.signer)
      case 'start':
        return outages.revive(act.signer)
      case 'part': {
        const group = new Set(act.group)
        const others = hosts.map(({ index }) => index).filter((index) => !group.has(index))
        this.watcher.log(act.atMs, `Network partition: ${signersText(act.group)} cannot reach the others.`)
        outages.sever([...group].flatMap((a) => others.map((b) => [a, b] as const)))
        return
      }
      case 'heal':
        this.watcher.log(act.atMs, 'All links are restored.')
        return outages.heal()
      case 'lie':
        // Restart the signer with its attack strategy, as in a real cluster.
        this.#attacks.set(act.signer, act.lie)
        this.#byzantineSigners.add(act.signer)
        this.watcher.logAttack(act.signer, act.lie, act.atMs)
        if (hosts[act.signer]?.isUp) outages.restart(act.signer)
        return
    }
  }

  #submit({ atMs, signer, keys, text }: TimedAction & { type: 'submit' }): void {
    const { world, manifest } = this.run
    const transaction: Transaction = {
      deps: [...keys].sort(compareText),
      payload: utf8(text),
      client: null,
      nonce: new SeededRandom(`nonce/${this.scenario.seed}/${this.#done}`).bytes(16),
      expiry: null,
      signature: null,
    }
    const txId = transactionId(manifest.clusterId, transaction)
    this.submissions.push({ txId, signer, text })
    world.clients.add({ transaction, txId, atMs, after: null, signer })
  }

  #attackOptions(strategy: AttackName, index: number): AttackOptions {
    const random = new SeededRandom(`played lie/${this.scenario.seed}/${index}`)
    const misleadsPeers = this.scenario.peers > 0
    if (strategy === SPLIT) return { strategy: this.#split, random, misleadsPeers }
    if (strategy === COLLUDE)
      return {
        strategy: random.pick(RANDOM_ATTACKS),
        random,
        misleadsPeers,
        conspiracy: this.#collusion,
        listens: true,
      }
    return { strategy, random, misleadsPeers }
  }
}
