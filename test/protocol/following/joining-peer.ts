/**
 * A peer that runs state sync against a small cluster, in the cluster's virtual time. The signers
 * have state machines and respond to the peer, and tests can modify their responses.
 */
import type { Id } from '../../../src/lib/base/bytes.js'
import { Executor } from '../../../src/lib/node/execution/executor.js'
import { captureMachineState, restoreCheckpoint } from '../../../src/lib/node/replica/checkpoints/checkpoint.js'
import { SnapshotServer } from '../../../src/lib/node/replica/snapshots/snapshot-server.js'
import { SnapshotTrial } from '../../../src/lib/node/replica/snapshots/snapshot-trial.js'
import type { StateSyncBase } from '../../../src/lib/node/storage/leveldb-record-store.js'
import type { Event, ExecutedBatch } from '../../../src/lib/protocol/core/events-and-effects.js'
import { Learner } from '../../../src/lib/protocol/following/learner.js'
import type { StateMachine } from '../../../src/lib/protocol/machines/state-machine.js'
import {
  decodeMessage,
  encodeMessage,
  isSnapshotRequest,
  type Message,
  messageCodec,
  peerRequestCodec,
} from '../../../src/lib/protocol/model/message.js'
import { BlockCache } from '../../../src/lib/protocol/state-sync/blocks.js'
import { StateSync, type StateSyncOptions } from '../../../src/lib/protocol/state-sync/state-sync.js'
import { MixingMachine } from '../../../src/lib/simulator/order-sensitive-state-machine.js'
import { executeNow } from '../../node/execution/execute-now.js'
import { loaded } from '../../node/execution/loaded-machine.js'
import { ListedOutlines } from '../../node/storage/listed-summaries.js'
import { FAKE, type SmallCluster } from '../core/small-cluster.js'
import { newFile } from '../state-sync/memory-file.js'

const STEP_MS = 5

export interface BesideOptions
  extends Partial<Pick<StateSyncOptions, 'links' | 'self' | 'earliestEpoch' | 'onNewManifest' | 'validateEntry'>> {
  /** Modifies a signer's message to the peer. Returning undefined drops the message. */
  bend?: (from: number, message: Message) => Message | undefined
  /** Returns the state machine of a signer, if it differs from the default. */
  machineOf?: (signer: number) => StateMachine
  trialMachine?: () => StateMachine
  /** The signer that is asked first for a snapshot. */
  first?: number
  confirm?: number
  isSigner?: boolean
  /** The delay of a signer's responses about snapshots, in milliseconds. */
  lateMs?: (signer: number) => number
  /** The signers to which the peer is linked. Defaults to all signers. */
  linked?: readonly number[]
}

/** A signer's state machine, and the service that responds to peers for that signer. */
interface Served {
  executor: Executor
  outlines: ListedOutlines
  snapshots: SnapshotServer
  applied: number
}

export class BeginningBeside {
  readonly suspected: { signer: number; reason: string }[] = []
  readonly heard: { from: number; message: Message }[] = []
  readonly asked: { to: number; message: Message }[] = []
  /** The base that state sync made durable, or undefined until then. */
  base: StateSyncBase | undefined
  readonly #cluster: SmallCluster
  readonly #options: BesideOptions
  readonly #peer: number
  readonly #served: Served[]
  readonly beginning: StateSync
  readonly #codec
  #alarms: { at: number; work: () => void }[] = []
  #toPeer: { from: number; message: Message }[] = []
  #read: number

  constructor(cluster: SmallCluster, options: BesideOptions = {}) {
    this.#cluster = cluster
    this.#options = options
    this.#peer = Math.max(cluster.manifest.n, cluster.signers[0]?.journal.manifest.n ?? 0)
    this.#codec = messageCodec(cluster.manifest.clusterId)
    this.#served = cluster.signers.map((_, signer) => this.#serve(signer))
    this.beginning = new StateSync({
      links: cluster.signers[0]?.journal.manifest ?? cluster.manifest,
      onNewManifest: () => {},
      first: 0,
      ...options,
      manifest: cluster.manifest,
      crypto: FAKE,
      cache: new BlockCache(),
      newFile,
      openTrial: this.#openTrial,
    })
    this.#read = cluster.sent.length
    this.#step({ type: 'start', now: cluster.now })
    for (const signer of options.linked ?? cluster.manifest.signers.keys())
      this.#step({ type: 'connected', now: cluster.now, signer })
  }

  readonly #openTrial: StateSyncOptions['openTrial'] = (download, chain, witnesses) => {
    const executor = new Executor(loaded(this.#options.trialMachine?.() ?? new MixingMachine()))
    const learner = new Learner({ manifest: this.#cluster.manifest, crypto: FAKE, confirm: witnesses })
    const failed = (error: Error) => {
      throw error
    }
    const trial = new SnapshotTrial(download, chain, { learner, executor, newFile, failed, persist: () => {} })
    const confirm = () => {
      this.base = trial.result(captureMachineState(executor.machine)).makeBase(0)
    }
    return { trial, error: undefined, confirm, discard: () => trial.close() }
  }

  setLink(signer: number, type: 'connected' | 'disconnected'): void {
    this.#step({ type, now: this.#cluster.now, signer })
  }

  #serve(signer: number): Served {
    const { keys } = this.#cluster
    const executor = new Executor(loaded(this.#options.machineOf?.(signer) ?? new MixingMachine()))
    const [cluster, outlines] = [this.#cluster, new ListedOutlines()]
    const snapshots = new SnapshotServer({
      signer: {
        get journal() {
          const { journal } = cluster.signers[signer] ?? {}
          if (!journal) throw new Error('it is down')
          return journal
        },
        hasLostRecords: false,
        isVerifyingLog: false,
      },
      executor,
      ed25519: FAKE.ed25519,
      linkSecretKey: keys[signer]?.link ?? new Uint8Array(),
      send: (_, message) => this.#toPeer.push({ from: signer, message }),
      warn: (what) => {
        throw new Error(what)
      },
      clock: {
        setTimer: (ms, work) => {
          const alarm = { at: this.#cluster.now + ms + (this.#options.lateMs?.(signer) ?? 0), work }
          this.#alarms.push(alarm)
          return () => {
            this.#alarms = this.#alarms.filter((other) => other !== alarm)
          }
        },
        now: () => this.#cluster.now,
      },
      newFile,
      follow: () => outlines.follow(),
    })
    return { executor, outlines, snapshots, applied: 0 }
  }

  /** Lets the state machines apply what the signers have executed. */
  #apply(): void {
    this.#served.forEach((served, signer) => {
      for (const executed of (this.#cluster.executed[signer] ?? []).slice(served.applied)) {
        served.outlines.execute(served.executor, executed)
        served.applied++
      }
    })
  }

  #step(event: Event): void {
    const effects = this.beginning.step(event)
    for (const effect of effects) {
      if (effect.type === 'suspect') this.suspected.push(effect)
      if (effect.type !== 'send') continue
      this.asked.push(effect)
      const question = decodeMessage(peerRequestCodec, encodeMessage(this.#codec, effect.message))
      if (isSnapshotRequest(question)) this.#served[effect.to]?.snapshots.onRequest(this.#peer, question)
      else this.#cluster.inject(this.#peer, effect.to, question)
    }
  }

  /** Advances time by `ms`, and calls `meanwhile` every few milliseconds. */
  run(ms: number, meanwhile: () => void = () => {}): void {
    for (const end = this.#cluster.now + ms; this.#cluster.now < end && !this.isOver; ) {
      meanwhile()
      this.#cluster.run(STEP_MS)
      this.#apply()
      const due = this.#alarms.filter(({ at }) => at <= this.#cluster.now)
      this.#alarms = this.#alarms.filter(({ at }) => at > this.#cluster.now)
      for (const { work } of due) work()
      for (const { from, message } of this.#arriving()) {
        const bent = this.#options.bend ? this.#options.bend(from, message) : message
        if (!bent) continue
        this.heard.push({ from, message: bent })
        // As on a real link, messages that cannot be decoded are dropped.
        let read: Message
        try {
          read = decodeMessage(this.#codec, encodeMessage(this.#codec, bent))
        } catch {
          continue
        }
        this.#step({ type: 'message', now: this.#cluster.now, from, message: read })
      }
      if ((this.beginning.wakeAt ?? Number.POSITIVE_INFINITY) <= this.#cluster.now)
        this.#step({ type: 'tick', now: this.#cluster.now })
    }
  }

  get isOver(): boolean {
    return this.beginning.progress.phase === 'over'
  }

  #arriving(): { from: number; message: Message }[] {
    // The core responds immediately, whereas requests about snapshots take a while.
    const later = this.#toPeer
    const arriving: typeof later = []
    this.#toPeer = []
    for (; this.#read < this.#cluster.sent.length; this.#read++) {
      const sent = this.#cluster.sent[this.#read]
      if (sent?.to === this.#peer) arriving.push(sent)
    }
    arriving.push(...later)
    const linked = this.#options.linked
    return linked ? arriving.filter(({ from }) => linked.includes(from)) : arriving
  }

  /** A signer's digests of everything that it has executed. */
  digestsOf(signer: number): { orderDigest: Id | undefined; machineDigest: Id | undefined; executed: number } {
    this.#apply()
    const served = this.#served[signer]
    const executed = served?.executor.executedBatches ?? 0
    return {
      orderDigest: this.#cluster.signers[signer]?.journal.logs.orderDigest,
      machineDigest: served?.executor.machineDigest,
      executed,
    }
  }

  outcomeAt(signer: number, txId: Id) {
    return this.#served[signer]?.executor.outcome(txId)
  }

  /**
   * Restarts the peer from its base, and adds these later batches if the base does not contain
   * them.
   */
  nextLife(later: readonly ExecutedBatch[] = []): { executor: Executor; learner: Learner } {
    const { base } = this
    if (!base) throw new Error('it has not begun')
    const { manifest } = this.#cluster
    const executor = new Executor(loaded(new MixingMachine()))
    const learner = new Learner({ manifest, crypto: FAKE, confirm: this.#options.confirm ?? 0 })
    const outlines = new ListedOutlines([...base.history])
    restoreCheckpoint({ ...base, summaries: outlines }, { node: learner, executor, restored: () => {} })
    for (const { batch, certificate } of later) {
      if (learner.journal.isDecided(batch.id)) continue
      for (const record of [{ type: 'batch', batch } as const, { type: 'certificate', certificate } as const])
        for (const executed of learner.restore([record])) executeNow(executor, executed)
    }
    return { executor, learner }
  }
}
