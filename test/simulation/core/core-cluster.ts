/** Runs the general sweep on the simulator's hosts, which run the core of a signer or peer. */

import { isDeepStrictEqual } from 'node:util'
import type { Id } from '../../../src/lib/base/bytes.js'
import type { Codec } from '../../../src/lib/base/codec.js'
import { getOrAdd } from '../../../src/lib/base/collections.js'
import { present } from '../../../src/lib/base/errors.js'
import type { Attacker } from '../../../src/lib/protocol/attacks/byzantine-signer.js'
import type { Journal } from '../../../src/lib/protocol/core/journal/journal.js'
import { END_EPOCH_AFTER_LOSS } from '../../../src/lib/protocol/core/membership/renewal-after-loss.js'
import { RootShares } from '../../../src/lib/protocol/core/shares/root-shares.js'
import { Signer } from '../../../src/lib/protocol/core/signer.js'
import { compactMemory } from '../../../src/lib/protocol/indexes/indexes.js'
import { rankOf } from '../../../src/lib/protocol/model/certificate.js'
import type { Manifest } from '../../../src/lib/protocol/model/manifest.js'
import { decodeMessage, encodeMessage, type Message, messageCodec } from '../../../src/lib/protocol/model/message.js'
import { type Transaction, transactionId } from '../../../src/lib/protocol/model/transaction.js'
import { chooseByzantineSigners } from '../../../src/lib/simulator/choose-byzantine-signers.js'
import type { Execution, History, Violation } from '../../../src/lib/simulator/history-of-simulated-run.js'
import { findViolations } from '../../../src/lib/simulator/invariant-checkers.js'
import { shortId } from '../../../src/lib/simulator/queries-on-simulation-history.js'
import type { Scenario } from '../../../src/lib/simulator/scenario.js'
import {
  collectAccusations,
  historyOf,
  type Run,
  type RunOptions,
  startRun,
} from '../../../src/lib/simulator/set-up-simulation.js'
import type { RunResult } from '../../../src/lib/simulator/simulate.js'
import { START_UNIX_SECONDS, type World } from '../../../src/lib/simulator/simulated-cluster.js'
import type { Timeline } from '../../../src/lib/simulator/virtual-clock.js'
import { unlessRejected } from '../attackers/mutator/mutation.js'
import { addMutators } from '../attackers/mutators.js'
import { Dice } from '../dice.js'
import { type Cluster, honestHosts, type Observer, type Script, spawn } from './cluster.js'
import { course } from './course.js'
import { Scheduler } from './scheduler.js'
import { type StayingPlan, stayingCourse, stayingVariationOf } from './staying-course.js'
import { type Variation, withThresholds } from './variation.js'

export type SweptRun = Pick<RunResult, 'verdict' | 'violations' | 'unknown' | 'faults'>

class CoreCluster implements Cluster {
  readonly observers = new Set<Observer>()
  readonly absent = new Set<number>()
  readonly lostStores = new Set<number>()
  readonly violations: Violation[] = []
  readonly byzantine: ReadonlySet<number>
  readonly timeline: Timeline
  readonly world: World
  readonly scheduler: Scheduler
  readonly #run: Run
  readonly #dice: Dice
  /** The hosts that have ever crashed or been cut off. */
  readonly #disturbed = new Set<number>()
  /** The latest core of each honest signer. */
  readonly #signers = new Map<number, Signer>()
  readonly #shares = new Map<number, RootShares>()
  #nextHost: number
  #codec: Codec<Message> | undefined

  constructor(
    private readonly variation: Variation,
    options: RunOptions,
  ) {
    const { scenario, timing } = variation
    this.byzantine = chooseByzantineSigners(scenario).byzantineSigners
    this.scheduler = new Scheduler(variation, this.byzantine)
    this.#dice = new Dice(`transactions/${scenario.seed}`)
    this.#nextHost = scenario.n
    this.#run = startRun(scenario, {
      ...options,
      timing,
      // Liveness must not depend on early recovery, which an attacker can delay with full batches.
      ...(variation.focus?.isPaced && { rules: { ...options.rules, shortWaits: false } }),
      // Signers that forward along a tree would spoil the attacker's timing.
      ...(variation.focus?.isPaced && { treeBytes: undefined }),
      ...(variation.hasIndexes && { memory: compactMemory }),
      ...(variation.hasShares && { make: (one) => new Signer({ ...one, rootShares: this.#openShares(one.self) }) }),
      reconfigurations: [],
      delayMs: (from, to, message) => {
        const delayMs = this.scheduler.delayMs(from, to, message)
        // A response may repeat a mutated number that its own codec rejects. A link would drop it.
        if (scenario.bytes && this.byzantine.has(to) && !this.#isDecodable(message)) return undefined
        if (delayMs === undefined || !this.byzantine.has(from)) return delayMs
        return [...this.observers].some((observer) => observer.intercept?.(from, to, message)) ? undefined : delayMs
      },
      wrap: (signer, host) => {
        // Otherwise a Byzantine signer would take the forged signatures for a loss of its records.
        if (this.byzantine.has(host)) signer.journal?.apply({ type: 'rejoin' })
        if (signer instanceof Signer) this.#signers.set(host, signer)
        if (signer instanceof Signer && !this.byzantine.has(host)) this.#observeSteps(host, signer)
        return signer
      },
      viewer: {
        sent: () => undefined,
        onEffect: (host, effect) => {
          if (effect.type === 'start-over') this.#checkRollback(host)
          for (const observer of this.observers)
            if (effect.type === 'persist') observer.onDurable?.(host, effect.record)
            else if (effect.type === 'execute') observer.onExecuted?.(host, effect.executed)
            else if (effect.type === 'send') observer.onSent?.(host, effect.to, effect.message)
        },
      },
    })
    this.world = this.#run.world
    this.timeline = this.world.timeline
  }

  /** The core is changed in place, because the simulator prunes only instances of `Signer`. */
  #observeSteps(host: number, core: Signer): void {
    const step = core.step.bind(core)
    core.step = (event) => {
      const effects = step(event)
      for (const observer of this.observers) observer.onStep?.(host, core, event, effects)
      return effects
    }
  }

  #openShares(signer: number): RootShares | undefined {
    if (signer < 0 || this.byzantine.has(signer)) return undefined
    return getOrAdd(this.#shares, signer, () => new RootShares())
  }

  /** A rollback erases a fork from the history, so a signer that was never faulty must not need one. */
  #checkRollback(host: number): void {
    const wasCorrect = !this.byzantine.has(host) && !this.#disturbed.has(host)
    if (this.variation.isSynchronous && this.manifest.epoch === 0 && host < this.variation.scenario.n && wasCorrect)
      this.report({ id: 'A1', text: `signer ${host} rolls back although it was never faulty` })
  }

  #isDecodable(message: Message): boolean {
    this.#codec ??= messageCodec(this.manifest.clusterId)
    const codec = this.#codec
    return unlessRejected(() => decodeMessage(codec, encodeMessage(codec, message))) !== undefined
  }

  get manifest(): Manifest {
    return this.world.latest()
  }

  get unixMs(): number {
    return 1000 * START_UNIX_SECONDS + Math.floor(this.timeline.now)
  }

  hostsOf(manifest: Manifest): number[] {
    return manifest.signers.map((_, signer) => this.world.signerIndexes.hostOf(manifest, signer))
  }

  keysOf(host: number, manifest: Manifest): Attacker {
    const { bls, link } = present(this.#run.keys[host], 'the key of a host')
    const self = this.world.signerIndexes.indexIn(manifest, host)
    return { self, manifest, crypto: this.#run.crypto, blsSecretKey: bls, linkSecretKey: link }
  }

  journalOf(host: number): Journal | undefined {
    return this.world.hosts[host]?.journal
  }

  isVoting(host: number): boolean {
    return this.world.hosts[host]?.isVoting === true && !this.absent.has(host)
  }

  viewOf(host: number): { heard: number[]; suspects: number[] } {
    const core = this.#signers.get(host)
    if (!core) return { heard: [], suspects: [] }
    const hostOf = (signer: number) => this.world.signerIndexes.hostOf(core.journal.manifest, signer)
    return {
      heard: [...core.connected].map(hostOf),
      suspects: core.backstop.suspects.map(({ signer }) => hostOf(signer)),
    }
  }

  ignoreAttackers(host: number, durationMs: number): void {
    for (const signer of this.byzantine) this.world.hosts[host]?.deliver({ type: 'ignore', signer, durationMs })
  }

  sharesOf(host: number): RootShares | undefined {
    return this.#shares.get(host)
  }

  clockOf(host: number): number {
    return present(this.world.hosts[host], 'a host').now
  }

  kill(host: number): void {
    this.#disturbed.add(host)
    this.world.faultInjector.kill(host)
  }

  start(host: number): void {
    this.world.faultInjector.revive(host)
  }

  loseStore(signer: number): void {
    this.#disturbed.add(signer)
    this.lostStores.add(signer)
    const loss = { signer, atMs: this.timeline.now, backAfterMs: 1, kept: 0, acceptedAfterMs: 0 }
    this.world.faultInjector.plan([{ type: 'loss', ...loss }])
  }

  cut(links: readonly [number, number][]): void {
    for (const [host] of links) this.#disturbed.add(host)
    this.world.faultInjector.heal()
    this.world.faultInjector.sever(links)
  }

  inject(from: number, to: number, message: Message): void {
    const { clients, hosts, recorder } = this.world
    // Nobody can check a claimed loss, so honest signers may start an epoch for it (LOSS-33).
    if (message.type === 'renewal-request' && message.time >= END_EPOCH_AFTER_LOSS)
      recorder.signersWithStateLoss.add(from)
    if ('batch' in message)
      for (const txId of message.batch.txIds)
        if (!clients.transactions.has(txId)) clients.track(txId, message.batch.keys)
    for (const transaction of 'transactions' in message ? message.transactions : []) {
      const txId = transactionId(this.manifest.clusterId, transaction)
      if (!clients.transactions.has(txId)) clients.track(txId, transaction.deps)
    }
    if (from !== to) hosts[to]?.deliver({ type: 'message', from, message })
  }

  #newTransaction(deps: string[], payloadBytes = 24): Transaction {
    const payload = new Uint8Array(payloadBytes)
    payload.set(this.#dice.bytes(24))
    const nonce = this.#dice.bytes(16)
    return { deps, payload, client: null, nonce, expiry: null, signature: null }
  }

  submit(signer: number, deps: string[], payloadBytes?: number): Id {
    const transaction = this.#newTransaction(deps, payloadBytes)
    const txId = transactionId(this.manifest.clusterId, transaction)
    this.world.clients.add({ transaction, txId, atMs: this.timeline.now, after: null, signer })
    return txId
  }

  submitOwn(host: number, deps: string[], count: number): void {
    const { clients, hosts } = this.world
    const requests = Array.from({ length: count }, () => ({ requestId: 0, transaction: this.#newTransaction(deps) }))
    for (const { transaction } of requests) clients.track(transactionId(this.manifest.clusterId, transaction), deps)
    hosts[host]?.deliver({ type: 'submit', requests, time: this.unixMs / 1000 })
  }

  avoidByzantineSigners(): void {
    for (const host of this.byzantine) this.world.clients.avoided.add(host)
  }

  reconfigure(type: Parameters<Cluster['reconfigure']>[0], leaving: number): void {
    const joins = (type === 'admit' || type === 'replace') && { newHost: this.#nextHost++ }
    const host = joins && type === 'admit' ? joins.newHost : leaving
    this.world.operators.add({ type, host, ...joins, atMs: this.timeline.now })
  }

  pending(): string[] {
    const { clients, recorder, operators, hosts } = this.world
    const open = [
      ...operators.outstanding.map((step) => `the operators cannot ${step}`),
      ...clients.unsettled.map(({ txId }) => `transaction ${shortId(txId)} has no response`),
    ]
    if (open.length > 0) return open
    const nodes = [...honestHosts(this), ...[...hosts.keys()].slice(this.#run.keys.length)].filter(
      (host) => hosts[host]?.isUp,
    )
    const applied = nodes.map((host) => new Set(recorder.signers[host]?.executed.flatMap((one) => one.applied)))
    // The attackers never stop proposing, so only the clients' transactions are awaited.
    const isAwaited = (txId: Id) => clients.transactions.get(txId)?.acknowledgedAt !== undefined
    const awaited = [...new Set(applied.flatMap((txIds) => [...txIds]))].filter(isAwaited)
    return nodes.flatMap((host, i) =>
      awaited.every((txId) => applied[i]?.has(txId)) ? [] : `node ${host} stays behind`,
    )
  }

  report({ id, text }: Violation): void {
    this.violations.push({ id, text: `at ${Math.round(this.timeline.now)} ms: ${text}` })
  }

  /**
   * Whether a violation only says that a peer has kept a replaced value, at the same heights. A
   * peer confirms only the order, and no signer relies on its values (protocol/why.md).
   */
  isAboutValueAtPeer({ text }: Violation, { signers, peers }: History): boolean {
    const peer = peers.find(({ signer }) => text.includes(`has different predecessors at peer ${signer} `))
    if (!this.variation.isSynchronous || !peer) return false
    const named = [...signers, ...peers].flatMap(({ signer, executed }) =>
      executed.filter(({ batchId }) => text.includes(shortId(batchId))).map((one) => ({ ...one, signer })),
    )
    const unwarned = named.filter(({ signer }) => signer === peer.signer)
    const replaces = (later: Execution, kept: Execution) =>
      later.batchId === kept.batchId &&
      rankOf(later.certificate) > rankOf(kept.certificate) &&
      !isDeepStrictEqual(later.value, kept.value) &&
      isDeepStrictEqual(later.heights, kept.heights)
    return unwarned.some((kept) => named.some((later) => replaces(later, kept)))
  }

  history(): History {
    const history = historyOf(this.#run)
    const { isSynchronous, isLive } = this.variation
    // Beyond f_a, the log of a signer that has not verified it since a crash may be wrong, and
    // so may that of an evicted one. Their arrivals and votes still count.
    const isTrusted = ({ signer }: { signer: number }) => !isSynchronous || this.isVoting(signer)
    const signers = history.signers.map((one) => (isTrusted(one) ? one : { ...one, executed: [], restarts: [] }))
    const peerSuspicions = history.peerSuspicions.filter(isTrusted)
    // The course checks progress, and the attacks cause any number of messages.
    const unchecked = { pending: [], messages: new Map() }
    const accusations = collectAccusations(this.#run)
    return { ...history, ...unchecked, signers, peerSuspicions, isProgressRequired: isLive, accusations }
  }
}

/** Returns why a run need not execute anything (protocol/waiting.md), if there is a reason. */
function reasonToWait(cluster: CoreCluster): string | undefined {
  const { quorum } = cluster.manifest
  const honest = honestHosts(cluster)
  if (honest.length < quorum) return 'the quorum needs a Byzantine signer'
  const intact = honest.filter((host) => !cluster.lostStores.has(host))
  return intact.length < quorum ? 'the quorum needs a signer that has lost its records' : undefined
}

export function simulateGeneral(variation: Variation, options: RunOptions): SweptRun {
  return simulateCourse(course, variation, options)
}

export function simulateStaying(scenario: Scenario, options: RunOptions, plan: StayingPlan): SweptRun {
  const play: typeof course = (cluster, { scenario: { seed } }, scheduler) =>
    stayingCourse(cluster, seed, plan, scheduler)
  return simulateCourse(play, { ...stayingVariationOf(scenario.seed, plan), scenario }, options)
}

export function simulateCourse(play: typeof course, variation: Variation, options: RunOptions): SweptRun {
  const { scenario } = variation
  return withThresholds(variation, () => {
    const cluster = new CoreCluster(variation, options)
    if (variation.moves.hasMutations)
      addMutators(cluster, cluster.scheduler, scenario.seed, variation.focus, options.trace)
    let isOver = false
    function* whole(): Script {
      yield* play(cluster, variation, cluster.scheduler)
      isOver = true
    }
    spawn(cluster, whole())
    try {
      while (!isOver && cluster.violations.length === 0) cluster.timeline.step()
    } catch (error) {
      cluster.report({ id: 'BUG', text: String(error instanceof Error ? error.stack : error) })
    }
    const history = cluster.history()
    options.history?.(history)
    const found = [...cluster.violations, ...findViolations(history)]
    const violations = found.filter((violation) => !cluster.isAboutValueAtPeer(violation, history))
    const unknown = violations.length < found.length ? ['a peer kept a replaced value'] : []
    if (found.length === 0 && history.signers.every(({ executed }) => executed.length === 0)) {
      const reason = reasonToWait(cluster)
      if (reason) unknown.push(reason)
      else violations.push({ id: 'L1', text: 'no batch was executed, although a quorum is honest and has its records' })
    }
    const failure = violations.every(({ id }) => id === 'L1') ? 'stuck' : 'unsafe'
    return {
      verdict: violations.length > 0 ? failure : unknown.length > 0 ? 'unknown' : 'ok',
      violations,
      unknown,
      faults: cluster.world.fired,
    }
  })
}
