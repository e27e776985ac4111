/**
 * Connects the hosts, network, clients and fault injector of one run on a shared virtual clock.
 * Routes each signer's effects, and counts the messages and signatures of each signer.
 * `workload.ts` and `fault-planning.ts` plan a run, and `simulate.ts` evaluates it.
 */

import type { Bls, Crypto } from '../base/bls/backend.js'
import { type CryptoCounts, countedCrypto, zeroCryptoCounts } from '../base/bls/signature-operation-counters.js'
import type { Id } from '../base/bytes.js'
import { getOrAdd } from '../base/collections.js'
import { SeededRandom } from '../base/prng.js'
import type { Effect, ExecutedBatch } from '../protocol/core/events-and-effects.js'
import type { JournalMemory } from '../protocol/core/journal/storage-interfaces.js'
import { isFence } from '../protocol/model/dependency-keys.js'
import type { Manifest } from '../protocol/model/manifest.js'
import { batchIdOf, decodeMessage, encodeMessage, type Message, messageCodec } from '../protocol/model/message.js'
import { isResultMessage } from '../protocol/model/result-messages.js'
import { defaultExpiry } from '../protocol/model/retention.js'
import { type Batch, type Transaction, transactionId } from '../protocol/model/transaction.js'
import {
  type DurableRecord,
  decodeRecord,
  encodeRecord,
  recordCodec,
} from '../protocol/model/write-ahead-log-records.js'
import type { ResultRules } from '../protocol/results/result-rules.js'
import { ArrivalRecorder } from './arrival-recorder.js'
import { drawMs, parseDelay } from './delay-distributions.js'
import { FaultInjector } from './fault-injector.js'
import type { Fault } from './fault-planning.js'
import { effectLine, eventLine, type TraceLine } from './format-event-trace.js'
import { Recorder } from './history-recorder.js'
import { SignerIndexes } from './map-machines-to-signer-indexes.js'
import { distanceMs } from './region-latencies.js'
import type { Scenario } from './scenario.js'
import type { Signers } from './signer-keys.js'
import { Clients } from './simulated-clients.js'
import {
  Host,
  type SimulatedSigner,
  type StartingState,
  type UntimedEvent,
} from './simulated-machine-running-a-signer.js'
import { Operators, type PlannedReconfiguration } from './simulated-reconfigurations.js'
import { SimulatedResults } from './simulated-results.js'
import { Timeline } from './virtual-clock.js'
import { Network } from './virtual-network.js'
import type { PlannedTransaction } from './workload.js'

/** The costs of one signer in a run. */
export interface Costs extends CryptoCounts {
  /** The number of messages sent. `bytes` is their total size. */
  messages: number
  bytes: number
  /** The signer's total CPU time, in virtual milliseconds. */
  workMs: number
}

/** The plan and the dependencies of a simulated cluster. */
export interface WorldOptions {
  scenario: Scenario
  signers: Signers
  crypto: Crypto
  plan: readonly PlannedTransaction[]
  faults: readonly Fault[]
  /** The planned reconfigurations. */
  reconfigurations: readonly PlannedReconfiguration[]
  /**
   * Creates the signer or peer of a host. `crypto` counts the operations that the node performs.
   */
  make(self: number, crypto: Crypto, start: StartingState): SimulatedSigner
  /** Creates the in-memory data structures of a journal. */
  memory(): JournalMemory
  countBytes: boolean
  /** The error in milliseconds of each wrong clock, by host number. */
  clockErrors: ReadonlyMap<number, number>
  /** The hosts that are Byzantine, or whose clock is wrong at some time. */
  unreliableClocks: ReadonlySet<number>
  /** The Byzantine signers. The run does not wait for them to catch up. */
  byzantineSigners: ReadonlySet<number>
  resultRules: Partial<ResultRules> | undefined
  /** Shows every durable record and every sent message to omniscient attackers. */
  spy: { recorded(signer: number, record: DurableRecord): void; sent(from: number, message: Message): void } | undefined
  trace: ((line: TraceLine) => void) | undefined
  viewer: RunObserver | undefined
  /** Chooses each message's delay in place of the scenario. Undefined drops the message. */
  delayMs: ((from: number, to: number, message: Message) => number | undefined) | undefined
}

/** A message in flight between two hosts. Times are in virtual milliseconds. */
export interface MessageInFlight {
  readonly from: number
  readonly to: number
  readonly message: Message
  readonly leavesAt: number
  readonly arrivesAt: number
  /** Whether the message was dropped in flight. */
  isLost(): boolean
}

/** Observes a run without affecting it. */
export interface RunObserver {
  /** Called for each message that is put in flight. */
  sent(flight: MessageInFlight): void
  /** Called for each message that reaches a running host. */
  received?(from: number, to: number, message: Message): void
  /** Called for each effect that a host releases, and for each record that becomes durable. */
  onEffect(host: number, effect: Effect): void
}

interface Packet {
  message: Message
  /**
   * The length of the causal chain of messages about the same batch that ends with this message.
   */
  hops: number
}

/** Performs a task of the signing thread, and returns the event that reports its result. */
function runSigningTask(
  bls: Bls,
  secretKey: Uint8Array | undefined,
  effect: Extract<Effect, { type: 'sign' | 'verify' }>,
): UntimedEvent {
  const { task } = effect
  if (effect.type === 'verify') return { type: 'verified', task, holds: bls.verify(effect.parts, effect.signature) }
  return { type: 'signed', task, signature: bls.sign(secretKey ?? new Uint8Array(), effect.message) }
}

/** The simulated time to fetch and verify a snapshot, in milliseconds. */
const STATE_SYNC_MS = 1_000
/** The wall-clock time at which every run starts, in Unix seconds. */
export const START_UNIX_SECONDS = 1_700_000_000

export class World {
  readonly timeline = new Timeline()
  readonly hosts: Host[]
  readonly recorder: Recorder
  /** Absent unless the run has fair order. */
  readonly arrivalRecorder: ArrivalRecorder | undefined
  readonly clients: Clients
  readonly costs: Costs[]
  /** The number of messages that signers exchanged about each batch. */
  readonly messages = new Map<Id, number>()
  /** For each batch, the number of sequential message hops until its root signer executed it. */
  readonly hopsOf = new Map<Id, number>()
  /** When an honest signer with a correct clock first proposed or admitted each batch. */
  readonly firstArrivals = new Map<Id, number>()
  suspicions = 0
  /** The hosts that rolled back in the first epoch although they had never been down. */
  readonly rolledBackWithoutCrash: number[] = []
  readonly #hostsEverDown = new Set<number>()
  readonly #options: WorldOptions
  readonly #network: Network<Packet>
  readonly #random: SeededRandom
  readonly #signingRandom: SeededRandom
  readonly #clientDelayRandom: SeededRandom
  readonly #codec
  readonly #recordCodec
  readonly #encoded = new WeakMap<Message, Uint8Array>()
  readonly #hops: Map<Id, number>[]
  readonly #executedTxs: Set<Id>[]
  readonly faultInjector: FaultInjector
  readonly operators: Operators
  /** The result protocol, if the scenario turns it on. */
  readonly results: SimulatedResults | undefined
  readonly signerIndexes: SignerIndexes
  /** The signers whose state sync is in progress. */
  readonly #syncing = new Set<number>()
  /**
   * Incremented by every event that could complete the run, so that `isDone` is checked only then.
   */
  progress = 0

  constructor(options: WorldOptions) {
    const { scenario, signers, plan } = options
    const { n, clusterId } = signers.manifest
    const hosts = signers.keys.length
    const ends = hosts + scenario.peers
    this.#options = options
    this.#random = new SeededRandom(`world/${scenario.seed}`)
    this.#signingRandom = new SeededRandom(`signing/${scenario.seed}`)
    this.#clientDelayRandom = new SeededRandom(`client delays/${scenario.seed}`)
    this.#codec = messageCodec(clusterId)
    this.#recordCodec = recordCodec(clusterId)
    this.signerIndexes = new SignerIndexes(signers.publicKeys, scenario.peers)
    this.recorder = new Recorder(hosts, scenario.peers, signers.manifest, this.signerIndexes)
    this.arrivalRecorder =
      scenario.order === 'fair'
        ? new ArrivalRecorder(this.timeline, this.signerIndexes, options.byzantineSigners)
        : undefined
    this.costs = Array.from({ length: ends }, () => ({ messages: 0, bytes: 0, workMs: 0, ...zeroCryptoCounts() }))
    this.#hops = Array.from({ length: ends }, () => new Map())
    this.#executedTxs = Array.from({ length: ends }, () => new Set())
    this.#network = this.#makeNetwork(new SeededRandom(`network/${scenario.seed}`))
    this.hosts = Array.from({ length: ends }, (_, index) => this.#makeHost(index))
    this.faultInjector = this.#makeFaultInjector()
    const all = Array.from({ length: n }, (_, signer) => signer)
    for (const self of all) this.hosts[self]?.boot(all.filter((other) => other !== self))
    this.results = scenario.results ? this.#makeResults() : undefined
    this.clients = this.#makeClients(plan)
    this.faultInjector.plan(options.faults)
    this.operators = this.#makeOperators(options.reconfigurations)
  }

  /**
   * Whether all transactions are settled, all reconfigurations are complete, and every running
   * honest node has caught up and recovered.
   */
  get isDone(): boolean {
    if (!this.clients.isDone || !this.operators.isDone) return false
    return this.recoveringSigners().length === 0 && this.laggingNodes().length === 0
  }

  /** Returns the running honest signers that have lost records, and do not sign again yet. */
  recoveringSigners(): number[] {
    return this.hosts.flatMap((host) => {
      const isRecovering = host.journal?.isRecoveringState || host.journal?.isSuspended
      const isHonest = !this.#options.byzantineSigners.has(host.index)
      return isRecovering && isHonest && this.#mustCatchUp(host, this.latest()) ? [host.index] : []
    })
  }

  /**
   * Returns the running honest nodes that have not executed every batch known to a running honest
   * signer, each with its missing batches.
   */
  laggingNodes(): { signer: number; batchIds: Id[] }[] {
    const latest = this.latest()
    const up = this.hosts.filter(
      (host) => host.isUp && !this.#options.byzantineSigners.has(host.index) && this.#mustCatchUp(host, latest),
    )
    const known = new Set<Id>()
    for (const host of up) if (this.#isSigner(host.index)) for (const batchId of host.known) known.add(batchId)
    for (const batchId of this.#droppedAmong(known, up)) known.delete(batchId)
    return up.flatMap(({ index }) => {
      const { executed } = this.recorder.signers[index] ?? { executed: [] }
      // `known` excludes the batches that were dropped at the end of their epoch.
      if (executed.length === known.size && this.hosts[index]?.manifest.epoch === latest.epoch) return []
      const done = new Set(executed.map(({ batchId }) => batchId))
      const batchIds = [...known].filter((batchId) => !done.has(batchId))
      return batchIds.length === 0 ? [] : [{ signer: index, batchIds }]
    })
  }

  /** Returns the manifest of the highest epoch that any host has reached. */
  latest(): Manifest {
    return this.hosts.reduce(
      (latest, { manifest }) => (manifest.epoch > latest.epoch ? manifest : latest),
      this.#options.signers.manifest,
    )
  }

  /** Whether a host must execute every batch. Evicted signers are exempt. */
  #mustCatchUp({ index }: Host, latest: Manifest): boolean {
    return !this.#isSigner(index) || this.signerIndexes.indexIn(latest, index) >= 0
  }

  /** Returns the batches that were dropped because their epoch ended before they were executed. */
  #droppedAmong(known: ReadonlySet<Id>, up: readonly Host[]): Id[] {
    const furthest = up.reduce((best, host) => (host.manifest.epoch > best.manifest.epoch ? host : best), up[0] as Host)
    const executed = new Set(this.recorder.signers[furthest?.index ?? 0]?.executed.map(({ batchId }) => batchId))
    return [...known].filter(
      (batchId) =>
        (this.recorder.batches.get(batchId)?.epoch ?? 0) < (furthest?.manifest.epoch ?? 0) && !executed.has(batchId),
    )
  }

  #isSigner(end: number): boolean {
    return end < this.#options.signers.keys.length
  }

  /** Descriptions of the reconfigurations that are not complete yet. */
  get outstandingReconfigurations(): string[] {
    return this.operators.outstanding
  }

  /** Descriptions of the faults that have started or ended so far. */
  get fired(): readonly string[] {
    return this.faultInjector.fired
  }

  /** The number of planned faults that have not ended yet. */
  get remainingFaults(): number {
    return this.faultInjector.remaining
  }

  /** Stops the random loss and duplication of messages. */
  endMessageLoss(): void {
    this.#network.lossy = false
  }

  /** The number of messages that the network has dropped. */
  get lost(): number {
    return this.#network.lost
  }

  #makeNetwork(random: SeededRandom): Network<Packet> {
    const { scenario, viewer } = this.#options
    const delay = parseDelay(scenario.delay)
    const { loss, duplicate, reorder, bandwidth } = scenario
    const settings = { delay, loss, duplicate, reorder }
    return new Network(
      this.timeline,
      random,
      (from, to) => ({ ...settings, extraMs: distanceMs(scenario, from, to) }),
      (from, to, packet) => this.#arrive(from, to, packet),
      bandwidth,
      viewer && ((flight, { message }) => viewer.sent({ ...flight, message })),
    )
  }

  #makeHost(index: number): Host {
    const { scenario, crypto, make } = this.#options
    const costs = this.costs[index] as Costs
    const counted = countedCrypto(crypto, costs)
    const disk = parseDelay(scenario.disk)
    const signing = parseDelay(scenario.signing)
    let charged = 0
    return new Host(index, {
      timeline: this.timeline,
      manifest: this.#options.signers.manifest,
      signerIndexes: this.signerIndexes,
      snapshotEvery: scenario.snapshotEvery,
      make: (start) => make(index, counted, start),
      memory: () => this.#options.memory(),
      writeMs: () => drawMs(disk, this.#random),
      clockOffsetMs: () => this.#random.upTo(1 << 20),
      wallClock: (jumpedMs) => this.#wallClock(jumpedMs + (this.#options.clockErrors.get(index) ?? 0)),
      torn: (count) => this.#random.upTo(count),
      costMs: (messages) => {
        const total = costs.signatures * scenario.signMs + costs.verifications * scenario.verifyMs
        const ms = total - charged + messages * scenario.messageMs
        charged = total
        costs.workMs += ms
        return ms
      },
      onEvent: (event) => this.#options.trace?.(eventLine(this.timeline.now, index, event)),
      onStep: (event, effects) => {
        this.#noteArrivals(index, effects)
        if (this.#isSigner(index)) this.arrivalRecorder?.onStep(this.hosts[index] as Host, event, effects)
      },
      keepsRecord: () => this.faultInjector.keepsRecord(index),
      released: (effect) => this.#releasedAt(index, effect),
      carryOut: (effect, respond) => {
        if (effect.type !== 'sign' && effect.type !== 'verify') return this.#carryOut(index, effect)
        // Work on the signing thread does not count towards the main thread's CPU time.
        charged += effect.type === 'sign' ? scenario.signMs : scenario.verifyMs
        const event = runSigningTask(counted.bls, this.#options.signers.keys[index]?.bls, effect)
        this.timeline.after(drawMs(signing, this.#signingRandom), () => respond(event))
      },
      onStateSyncNeeded: () => this.#startStateSync(index),
      readBack: (records) =>
        records.map((record) => decodeRecord(this.#recordCodec, encodeRecord(this.#recordCodec, record))),
    })
  }

  #noteArrivals(host: number, effects: readonly Effect[]): void {
    if (this.#options.scenario.timeBoundMs === 0 || this.#options.unreliableClocks.has(host)) return
    for (const effect of effects)
      if (effect.type === 'persist' && effect.record.type === 'batch')
        getOrAdd(this.firstArrivals, effect.record.batch.id, () => this.timeline.now)
  }

  #makeFaultInjector(): FaultInjector {
    return new FaultInjector({
      timeline: this.timeline,
      hosts: this.hosts,
      n: this.#options.signers.keys.length,
      network: this.#network,
      random: this.#random,
      onFault: (fault) => {
        this.progress++
        this.#options.trace?.({ at: this.timeline.now, signer: null, what: 'fault', data: fault })
      },
      onHostDown: (signer) => {
        this.#hostsEverDown.add(signer)
        this.#network.clear(signer)
        this.clients.onSignerCrashed(signer)
      },
      lost: (signer, left) => {
        this.clients.invalidateAcknowledgements(signer)
        this.recorder.lost(signer, left)
      },
      started: (signer, executed) => {
        const { manifest } = this.hosts[signer] ?? {}
        if (manifest) this.recorder.onEpochEntered(manifest)
        this.recorder.restarted(signer, this.timeline.now, executed)
        this.results?.onStarted(this.hosts[signer] as Host)
        this.#executedTxs[signer] = new Set(
          executed.flatMap(({ batch, value }) =>
            value.untimely ? [] : (this.recorder.batches.get(batch.id)?.transactions ?? []),
          ),
        )
      },
    })
  }

  #makeResults(): SimulatedResults {
    const { scenario, signers, crypto, byzantineSigners, resultRules, trace } = this.#options
    return new SimulatedResults({
      seed: scenario.seed,
      timeline: this.timeline,
      hosts: this.hosts,
      keys: signers.keys,
      signerIndexes: this.signerIndexes,
      bls: crypto.bls,
      byzantineSigners,
      rules: resultRules,
      reaches: (from, to) => this.faultInjector.reaches(from, to),
      send: (from, to, message) => {
        trace?.(effectLine(this.timeline.now, from, { type: 'send', to, message }))
        this.#send(from, to, message)
      },
      isFaultFree: () => this.remainingFaults === 0 && (scenario.loss === 0 || !this.#network.lossy),
      onProgress: () => this.progress++,
    })
  }

  #makeOperators(reconfigurations: readonly PlannedReconfiguration[]): Operators {
    const { crypto, signers, scenario } = this.#options
    const { manifest, keys } = signers
    const ports = {
      timeline: this.timeline,
      random: new SeededRandom(`operators/${scenario.seed}`),
      version: scenario.reconfigurationVersion,
      crypto,
      keys,
      signerIndexes: this.signerIndexes,
      latest: () => this.latest(),
      renewedAt: () => Math.max(...this.hosts.map(({ journal }) => journal?.epochs.renewedAt ?? 0)),
      epochOf: (host: number) => this.hosts[host]?.manifest.epoch ?? 0,
      up: () => this.hosts.filter((host) => host.isUp && this.#isSigner(host.index)).map((host) => host.index),
      join: (host: number) => this.faultInjector.join(host),
      submit: (host: number, transaction: Transaction) => {
        this.clients.track(transactionId(manifest.clusterId, transaction), transaction.deps)
        this.#submit(host, 0, transaction)
      },
    }
    return new Operators(ports, reconfigurations)
  }

  #submit(signer: number, requestId: number, transaction: Transaction, isSentToAll = false): void {
    const time = this.#wallClock((this.hosts[signer]?.jumpedMs ?? 0) + (this.#options.clockErrors.get(signer) ?? 0))
    this.#deliver(signer, {
      type: 'submit',
      requests: [{ requestId, transaction }],
      time,
      ...(isSentToAll && { isSentToAll }),
    })
  }

  /**
   * Sends a client's transaction to the signer at which the client waits. With fair order, the
   * other signers get copies, and each copy is as long on its way as a message between signers.
   */
  #submitAsClient(signer: number, requestId: number, { transaction, isSentToOne }: PlannedTransaction): void {
    const { scenario, signers } = this.#options
    if (scenario.order !== 'fair') return this.#submit(signer, requestId, transaction)
    const delay = parseDelay(scenario.delay)
    for (const to of isSentToOne ? [signer] : signers.keys.keys())
      this.timeline.after(drawMs(delay, this.#clientDelayRandom), () =>
        this.#submit(to, to === signer ? requestId : 0, transaction, !isSentToOne),
      )
  }

  /**
   * Returns the Unix time in seconds on a clock that is wrong by this much. It has a fraction only
   * with a time bound, so that other runs keep their traces.
   */
  #wallClock(errorMs = 0): number {
    const seconds = (this.timeline.now + errorMs) / 1000
    return START_UNIX_SECONDS + (this.#options.scenario.timeBoundMs > 0 ? seconds : Math.floor(seconds))
  }

  #withExpiry(planned: PlannedTransaction): PlannedTransaction {
    const { manifest } = this.#options.signers
    const expiry = defaultExpiry(manifest, Math.floor(this.#wallClock()))
    if (expiry === null) return planned
    const transaction = { ...planned.transaction, expiry }
    return { ...planned, transaction, txId: transactionId(manifest.clusterId, transaction) }
  }

  /**
   * Tells the checkers of the transactions that a signer has submitted by itself: an automatic
   * garbage-collection epoch, or anything that a Byzantine signer proposes.
   */
  #trackOwnTransactions(signer: number, { txIds, keys, initiator }: Batch): void {
    const { scenario, byzantineSigners } = this.#options
    const isRenewal = (scenario.retentionSeconds > 0 || this.recorder.signersWithStateLoss.size > 0) && isFence(keys)
    if (!isRenewal && !(byzantineSigners.has(signer) && initiator === this.#signerIndexOf(signer))) return
    for (const txId of txIds) if (!this.clients.transactions.has(txId)) this.clients.track(txId, keys)
  }

  /** With fair order, a Byzantine signer submits its own transactions by relaying them. */
  #trackRelayed(transactions: readonly Transaction[]): void {
    for (const transaction of transactions) {
      const txId = transactionId(this.#options.signers.manifest.clusterId, transaction)
      if (!this.clients.transactions.has(txId)) this.clients.track(txId, transaction.deps)
    }
  }

  #makeClients(plan: readonly PlannedTransaction[]): Clients {
    return new Clients(
      {
        timeline: this.timeline,
        random: new SeededRandom(`clients/${this.#options.scenario.seed}`),
        upSigners: () => this.hosts.filter((host) => host.isUp && this.#isSigner(host.index)).map((host) => host.index),
        isUp: (signer) => this.hosts[signer]?.isUp === true,
        hasExecuted: (signer, txId) => this.#executedTxs[signer]?.has(txId) === true,
        submit: (signer, requestId, planned) => this.#submitAsClient(signer, requestId, planned),
        withExpiry: (planned) => this.#withExpiry(planned),
      },
      plan,
    )
  }

  #deliver(signer: number, event: UntimedEvent): void {
    this.hosts[signer]?.deliver(event)
  }

  #arrive(from: number, to: number, { message, hops }: Packet): void {
    const batchId = batchIdOf(message)
    const known = this.#hops[to]
    if (batchId !== undefined && known && (known.get(batchId) ?? 0) < hops) known.set(batchId, hops)
    const read = this.#options.scenario.bytes ? decodeMessage(this.#codec, this.#encode(message)) : message
    if (this.hosts[to]?.isUp) this.#options.viewer?.received?.(from, to, message)
    if (isResultMessage(read)) this.results?.receive(from, to, read)
    else this.#deliver(to, { type: 'message', from, message: read })
  }

  #encode(message: Message): Uint8Array {
    return getOrAdd(this.#encoded, message, () => encodeMessage(this.#codec, message))
  }

  /**
   * Records and counts an effect that a signer releases. Returns false if a planned crash happens
   * at this point.
   */
  #releasedAt(signer: number, effect: Effect): boolean {
    if (effect.type === 'persist') {
      // With an instant disk, the first records of an epoch are durable before `started` is called.
      this.recorder.onEpochEntered((this.hosts[signer] as Host).manifest)
      if (effect.record.type === 'batch') this.#trackOwnTransactions(signer, effect.record.batch)
      this.recorder.durable(signer, effect.record)
      if (effect.record.type === 'batch') this.results?.onBatchRecorded(signer, effect.record.batch)
      const signerIndex = this.#signerIndexOf(signer)
      if (signerIndex >= 0) this.#options.spy?.recorded(signerIndex, effect.record)
      this.#options.viewer?.onEffect(signer, effect)
      this.#options.trace?.(effectLine(this.timeline.now, signer, effect))
    }
    if (effect.type !== 'persist' && effect.type !== 'send') return true
    return this.faultInjector.survives(signer)
  }

  #carryOut(signer: number, effect: Exclude<Effect, { type: 'persist' | 'sign' | 'verify' }>): void {
    if (effect.type !== 'send') this.progress++
    this.#options.viewer?.onEffect(signer, effect)
    this.#options.trace?.(effectLine(this.timeline.now, signer, effect))
    switch (effect.type) {
      case 'send':
        return this.#send(signer, effect.to, effect.message)
      case 'execute':
        return this.#executed(signer, effect.executed)
      case 'reply':
        return this.clients.onReply(signer, effect)
      case 'suspect':
        this.suspicions++
        if (!this.#isSigner(signer))
          this.recorder.peerSuspicions.push({ by: signer, signer: effect.signer, reason: effect.reason })
        return
      case 'accuse':
        this.recorder.accusations.push({
          by: signer,
          evidence: effect.evidence,
          manifest: this.hosts[signer]?.manifest ?? this.#options.signers.manifest,
        })
        return
      case 'reopen-link':
        this.timeline.at(this.timeline.now, () => this.faultInjector.reopen(signer, effect.signer))
        return
      case 'start-over':
        // Restart the signer only after the current step has ended.
        this.timeline.at(this.timeline.now, () => this.#rollBack(signer))
        return
      case 'next-epoch':
        this.timeline.at(this.timeline.now, () => this.#nextEpoch(signer, effect.transactions))
        return
    }
  }

  /**
   * Simulates state sync for a signer that has fallen behind. The sync succeeds only if enough
   * signers would confirm the snapshot.
   */
  #startStateSync(signer: number): void {
    if (this.#syncing.has(signer)) return
    this.#syncing.add(signer)
    this.timeline.after(STATE_SYNC_MS, () => {
      this.#syncing.delete(signer)
      const other = this.hosts[signer]?.needsStateSync === true ? this.#findSnapshotSource() : undefined
      if (!other || this.hosts[signer]?.discardsSnapshotOf(other)) return
      // State sync also discards the signer's remaining records.
      this.recorder.lost(signer, [])
      this.faultInjector.syncStateFrom(signer, other)
    })
  }

  /**
   * Finds an honest signer whose state would be confirmed by more signers than may be Byzantine.
   * Byzantine signers confirm any state, and honest signers confirm batches that they have also
   * executed. The real confirmation protocol is tested separately.
   */
  #findSnapshotSource(): Host | undefined {
    const { epoch, deltaMs, syncByzantineBound, asyncByzantineBound } = this.latest()
    const up = this.hosts.filter((host) => host.isUp && this.#isSigner(host.index) && host.manifest.epoch === epoch)
    const [byzantineSigners, honest] = [true, false].map((isByzantine) =>
      up.filter(({ index }) => this.#options.byzantineSigners.has(index) === isByzantine),
    )
    const attesting = (honest ?? []).filter(({ canAttestState: isSure }) => isSure)
    const sets = attesting.map(({ executed }) => new Set(executed.map(({ batch }) => batch.id)))
    const needed = 1 + (deltaMs > 0 ? syncByzantineBound : asyncByzantineBound) - (byzantineSigners?.length ?? 0)
    return attesting.find(
      ({ executed }) => sets.filter((set) => executed.every(({ batch }) => set.has(batch.id))).length >= needed,
    )
  }

  /**
   * Rolls back a signer whose log has diverged from the cluster's. The signer counts as faulty, so
   * its earlier responses to clients are invalidated.
   */
  #rollBack(signer: number): void {
    if (!this.#hostsEverDown.has(signer) && this.latest().epoch === 0) this.rolledBackWithoutCrash.push(signer)
    this.clients.invalidateAcknowledgements(signer)
    this.recorder.discardExecutions(signer)
    this.faultInjector.rollBack(signer)
  }

  #nextEpoch(signer: number, transactions: readonly Transaction[]): void {
    if (this.hosts[signer]?.isUp !== true) return
    this.arrivalRecorder?.onEpochEnded(signer)
    this.faultInjector.nextEpoch(signer)
    for (const transaction of transactions) this.#submit(signer, 0, transaction)
  }

  #send(from: number, to: number, original: Message): void {
    const { scenario, byzantineSigners } = this.#options
    // Byzantine signers never prune. If the other signers prune, they pretend to have pruned too.
    const hides = scenario.snapshotEvery > 0 && byzantineSigners.has(from) && original.type === 'page'
    const message = hides ? { ...original, pruned: original.executed } : original
    if (message.type === 'relay' && byzantineSigners.has(from)) this.#trackRelayed(message.transactions)
    const signerIndex = this.#signerIndexOf(from)
    if (signerIndex >= 0) this.#options.spy?.sent(signerIndex, message)
    this.recorder.sent(from, message, { epoch: this.#manifestOf(from).epoch, signerIndex })
    const costs = this.costs[from] as Costs
    costs.messages++
    const isCounted = this.#options.countBytes || this.#options.scenario.bandwidth > 0
    const bytes = isCounted ? this.#encode(message).length : 0
    costs.bytes += bytes
    const batchId = batchIdOf(message)
    if (batchId !== undefined && this.#isSigner(from) && this.#isSigner(to))
      this.messages.set(batchId, (this.messages.get(batchId) ?? 0) + 1)
    if (!this.faultInjector.reaches(from, to)) return
    const hops = batchId === undefined ? 0 : (this.#hops[from]?.get(batchId) ?? 0) + 1
    const delayMs = this.#options.delayMs?.(from, to, message)
    if (delayMs !== undefined || !this.#options.delayMs) this.#network.send(from, to, { message, hops }, bytes, delayMs)
  }

  /** Returns a host's signer index in the manifest of the host's own epoch. */
  #signerIndexOf(host: number): number {
    return this.signerIndexes.indexIn(this.#manifestOf(host), host)
  }

  #manifestOf(host: number): Manifest {
    return this.hosts[host]?.manifest ?? this.#options.signers.manifest
  }

  #executed(signer: number, executed: ExecutedBatch): void {
    const { batch } = executed
    this.recorder.executed(signer, this.timeline.now, executed)
    this.results?.onExecuted(signer, executed)
    if (batch.initiator === this.#signerIndexOf(signer) && !this.hopsOf.has(batch.id))
      this.hopsOf.set(batch.id, this.#hops[signer]?.get(batch.id) ?? 0)
    if (executed.value.untimely) return
    // Also acknowledge skipped transactions, which were executed earlier or have expired.
    const txIds = batch.transactions.map((transaction) =>
      transactionId(this.#options.signers.manifest.clusterId, transaction),
    )
    for (const txId of txIds) this.#executedTxs[signer]?.add(txId)
    this.clients.onExecuted(signer, txIds)
  }
}
