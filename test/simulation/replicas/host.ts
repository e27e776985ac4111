/** A simulated machine that runs one real replica, and that can crash and start again. */
import assert from 'node:assert/strict'
import type { Logger } from 'pino'
import type { Crypto } from '../../../src/lib/base/bls/backend.js'
import { fake, fakeEd25519 } from '../../../src/lib/base/bls/fake-signatures.js'
import { MusigError } from '../../../src/lib/base/errors.js'
import { type Incarnation, NodeSupervisor } from '../../../src/lib/node/process/node-supervisor.js'
import type { ReplicaState } from '../../../src/lib/node/replica/life-cycle.js'
import type { ReplicaOptions } from '../../../src/lib/node/replica/options.js'
import { Replica, type RoleFactory } from '../../../src/lib/node/replica/replica.js'
import type { Role } from '../../../src/lib/node/replica/role.js'
import type { Findings } from '../../../src/lib/node/replica/voting/options.js'
import { Voting } from '../../../src/lib/node/replica/voting/voting.js'
import type { Effect } from '../../../src/lib/protocol/core/events-and-effects.js'
import type { KnownBatch } from '../../../src/lib/protocol/core/journal/batch-state.js'
import type { Manifest } from '../../../src/lib/protocol/model/manifest.js'
import { mount } from '../../../src/lib/system/disk.js'
import { Dice } from '../dice.js'
import { InlineVersion } from './application.js'
import { forgeSnapshots } from './deceiver.js'
import { Durability } from './durability.js'
import type { History } from './history.js'
import type { Variation } from './variation.js'
import { VirtualDisk } from './virtual-disk.js'
import { Folder } from './virtual-files.js'
import type { Plug, VirtualNetwork } from './virtual-network.js'
import { Freezer, type VirtualTime } from './virtual-time.js'

export const FAKE: Crypto = { bls: fake, ed25519: fakeEd25519 }

/** What the hosts of one run share. */
export interface World {
  variation: Variation
  genesis: Manifest
  manifest: Manifest
  time: VirtualTime
  network: VirtualNetwork
  history: History
  dice: Dice
  /** Reports what an honest host does, such as `send vote`. The host may be crashed at once. */
  onMoment(host: Host, moment: string): void
  onAccused(host: Host, effect: Extract<Effect, { type: 'accuse' }>): void
  log(host: Host, text: string, fields?: object): void
  fail(error: unknown): void
  /** Opens the API of a replica, if it has one in this run. */
  serve?(host: Host): Service | undefined
}

/** What a process runs beside its replica. */
export interface Service {
  close(): void
  /** Ends all connections. After a power loss, their other ends are not told. */
  disconnect(losesPower: boolean): void
}

export interface Identity<R extends Role> {
  name: string
  publicKey: Uint8Array
  isSigner: boolean
  isByzantine: boolean
  roleOf(options: ReplicaOptions, host: Host): RoleFactory<R>
}

const MAX_SKEW_MS = 300
/** A replica survives what these warnings report, but no crash may cause it. */
const FORBIDDEN_WARNINGS = /is unusable|cannot write|cannot create|diverge/

export class Host<R extends Role = Role> {
  /** The replica, while it runs. */
  replica: Replica<R> | undefined
  /** Whether the store was deleted, and the signer has not recovered yet. */
  hasLostStore = false
  /** Whether the next start has `--accept-lost-history`. */
  acceptsLoss = false
  isArchive = false
  /** Whether a peer starts with `--from-snapshot`. By default, the seed decides. */
  fromSnapshot: boolean | undefined
  hasVoted = false
  /** Whether a test has damaged the store. The node may then warn, or refuse its store and stay down. */
  isDamaged = false
  /** What the process has discovered about the current signers. */
  laterEpoch: Manifest | undefined
  findings: Findings = {}
  starts = 0
  #content = new Folder()
  #isCopy = false
  #service: Service | undefined
  #process: { supervisor: NodeSupervisor; network: Plug; freezer: Freezer; unmount(): void } | undefined
  readonly #endings: Promise<unknown>[] = []
  readonly #durability: Durability
  readonly #dice: Dice

  constructor(
    readonly identity: Identity<R>,
    private readonly world: World,
  ) {
    this.#durability = new Durability(identity.name, world.genesis.clusterId)
    this.#dice = new Dice(`${world.dice.uint32()}`)
  }

  get name(): string {
    return this.identity.name
  }

  get isUp(): boolean {
    return this.#process !== undefined
  }

  get isFrozen(): boolean {
    return this.#process?.freezer.isFrozen === true
  }

  /** The files of the store, whether or not the node runs. */
  get store(): Folder {
    const store = this.#content.entries.get('store')
    assert.ok(store instanceof Folder, `${this.name} has no store`)
    return store
  }

  get historyFolder(): Folder | undefined {
    return this.#content.entries.get('history') as Folder | undefined
  }

  /** Whether the signer presumes a loss only because it does not know of the retention period. */
  get hasMissedRetention(): boolean {
    const role = this.replica?.role
    return role instanceof Voting && role.signer.isLossPresumed && this.world.manifest.retentionSeconds !== undefined
  }

  /**
   * The unexecuted batches with a durable vote. The journal is ahead of the disk, and a signer may
   * replace a vote that it lost in a crash, because it cannot have sent that vote.
   */
  get votedBatches(): KnownBatch[] {
    const batches = this.replica?.journal.unexecutedBatches() ?? []
    return batches.filter(({ batch, vote }) => vote && !this.#durability.isVoteUnwritten(batch.id))
  }

  start(): void {
    if (this.isUp) return
    const { world, identity } = this
    const folder = `/virtual/${this.name}/${this.#endings.length}`
    const freezer = new Freezer(world.time)
    const clock = world.time.newClock(this.#dice.upTo(MAX_SKEW_MS), freezer)
    const disk = new VirtualDisk(folder, this.#content, clock, this.#dice)
    const unmount = mount(folder, disk)
    const isAlive = () => this.#process?.unmount === unmount
    const isChecked = () => isAlive() && !identity.isByzantine
    disk.onStep = (operation) => isChecked() && world.onMoment(this, `disk ${operation}`)
    disk.onChange = (change) => isChecked() && world.onMoment(this, change)
    const network = world.network.plugIn(identity, freezer, (message, sender) => {
      if (!isChecked()) return
      this.#durability.onSent(message, sender)
      world.onMoment(this, `send ${message.type}`)
    })
    const failed = (cause: unknown) => {
      if (!isAlive()) return
      const isExcused = this.isDamaged && cause instanceof MusigError && cause.code === 'STORE_FAILED'
      if (isChecked() && !isExcused) return world.fail(new Error(`${this.name} has failed: ${cause}`, { cause }))
      world.log(this, `FAILS: ${cause}`)
      this.crash(false)
    }
    const { maxCommitDelayMs } = world.variation.moves
    const delayCommit = (commit: () => void) => clock.setTimer(this.#dice.upTo(maxCommitDelayMs), commit)
    const openVersion: typeof InlineVersion.open = (options) =>
      InlineVersion.open(options, maxCommitDelayMs > 0 ? delayCommit : undefined, world.variation.handlerMs)
    const path = `${folder}/history`
    const history = { type: 'history', name: 'history', target: path, path, baseEverySeconds: 10 } as const
    const sinks = world.variation.writesHistory && !identity.isByzantine ? [history] : []
    const config = {
      ...{ manifest: world.genesis, store: `${folder}/store`, openVersion },
      ...{ machineFile: undefined, genesisFile: '', archive: this.isArchive, sinks },
    }
    const checkpointWork = this.#dice.pick(world.variation.checkpointWork)
    const options = {
      config,
      clock,
      network,
      failed,
      checkpointWork,
      crypto: FAKE,
      version: '0',
      log: this.#newLog(isChecked),
    }
    const supervisor = new NodeSupervisor({
      start: ({ restarts, startsOver: restart }) =>
        this.#open({ ...options, restart, restarts, laterEpoch: this.laterEpoch }, isAlive),
      failed,
    })
    supervisor.started.catch(failed)
    this.#process = { supervisor, network, freezer, unmount }
  }

  /** Like SIGSTOP: the links stay open and the clock goes on, but the process does nothing. */
  freeze(): void {
    assert.ok(this.#process, `${this.name} is down`)
    this.world.log(this, 'FREEZES')
    this.#process.freezer.isFrozen = true
  }

  thaw(): void {
    this.#process?.freezer.thaw()
  }

  whenThawed(action: () => void): void {
    if (this.#process) this.#process.freezer.run(action)
    else action()
  }

  #newLog(isChecked: () => boolean): Logger {
    const write = (first: string | object, text = String(first)) => {
      if (!isChecked()) return
      // The field `ms` holds real time.
      this.world.log(this, text, typeof first === 'object' ? { ...first, ms: undefined } : undefined)
      const forbidden = this.isDamaged ? /diverge/ : FORBIDDEN_WARNINGS
      if (forbidden.test(text) && !JSON.stringify(first).includes('later rolled back'))
        this.world.fail(new Error(`${this.name}: ${text}`, { cause: first }))
    }
    return { debug: () => {}, info: write, warn: write, error: write } as unknown as Logger
  }

  async #open(options: ReplicaOptions, isAlive: () => boolean): Promise<Incarnation> {
    const isChecked = () => isAlive() && !this.identity.isByzantine
    const role = this.identity.roleOf(options, this)
    this.starts++
    const create = (opening: Replica): R => {
      // A batch may be executed for the first time during the replay.
      opening.executor.queue.onCommit((batch, outcomes) => isChecked() && this.world.history.onCommit(batch, outcomes))
      return role.create(opening)
    }
    const replica = await Replica.open(options, { ...role, create })
    if (this.identity.isByzantine && this.world.variation.moves.hasDeceiver) forgeSnapshots(replica)
    if (isChecked()) this.#watch(replica)
    let service: Service | undefined
    if (isAlive()) {
      this.replica = replica
      service = this.#service = this.world.serve?.(this)
      this.acceptsLoss = false
    }
    if (!this.#isCopy) await replica.start()
    return {
      removePidFile: () => {},
      stop: async () => {
        service?.close()
        await replica.stop()
        service?.disconnect(false)
        if (this.replica === replica) this.#releaseReplica()
        await replica.close()
      },
    }
  }

  #watch(replica: Replica): void {
    const { world } = this
    let state: ReplicaState | undefined
    // A recovery from state loss is over only once its last record is durable.
    let isRecovering = false
    this.#durability.onOpened(replica)
    replica.observe({
      recordStep: (event, effects) => {
        if (this.replica !== replica) return
        this.#durability.onStep(event, effects)
        for (const effect of effects) if (effect.type === 'accuse') world.onAccused(this, effect)
        if (event.type === 'start') world.onMoment(this, 'epoch')
        if (state === replica.state || this.replica !== replica) return
        state = replica.state
        isRecovering ||= replica.journal.isRecoveringState
        if (!replica.role.hasLostRecords) this.hasLostStore &&= isRecovering || replica.journal.isSuspended
        else if (!this.hasMissedRetention)
          assert.ok(this.hasLostStore || !this.hasVoted, `${this.name} reports a loss of records`)
        world.log(this, `is ${state}`)
        world.onMoment(this, `state ${state}`)
      },
      appended: (count) => {
        if (this.replica !== replica) return
        for (const { type } of this.#durability.onAppended(count)) {
          this.hasVoted ||= type === 'vote'
          if (type === 'return') this.hasLostStore = isRecovering = false
          if (type === 'recovered') isRecovering = false
          if (type === 'epoch' && replica.role.passiveState === undefined) this.hasLostStore &&= isRecovering
          world.onMoment(this, `record ${type}`)
        }
      },
    })
  }

  #releaseReplica(): void {
    if (this.replica) this.#durability.onEnded(this.replica)
    this.replica = undefined
  }

  /**
   * Running code cannot be killed, so the old process loses its network, and winds down on a disk
   * that nobody reads again. The host keeps a copy of the disk as it is at this moment.
   */
  crash(losesPower: boolean): void {
    const dead = this.#process
    if (!dead) return
    this.world.log(this, losesPower ? 'LOSES POWER' : 'ENDS')
    this.#releaseReplica()
    this.#process = this.laterEpoch = undefined
    this.findings = {}
    this.#content = losesPower ? this.#content.afterPowerLoss(() => this.#dice.chance(0.7)) : this.#content.copy()
    dead.network.unplug(losesPower)
    this.#service?.disconnect(losesPower)
    this.#service?.close()
    dead.freezer.thaw()
    this.#endings.push(Promise.allSettled([dead.supervisor.end()]).then(dead.unmount))
  }

  /** Deletes the store. The operator knows that, and accepts the loss at the next start. */
  loseStore(): void {
    this.crash(false)
    this.world.log(this, 'LOSES ITS STORE')
    this.#content.entries.delete('store')
    this.#content.sync()
    this.#durability.onStoreLost()
    this.hasLostStore = this.acceptsLoss = true
  }

  /** Replaces the store with an older copy. The operator does not accept the loss. */
  restoreStore(backup: Folder): void {
    this.loseStore()
    this.#content.entries.set('store', backup)
    this.#content.sync()
    this.acceptsLoss = false
  }

  /** Shows what a start would find now. It opens a copy of the disk, and starts no protocol. */
  async inspectCopy<T>(inspect: (replica: Replica<R>) => T): Promise<T> {
    const copy = new Host({ ...this.identity, name: `copy of ${this.name}` }, this.world)
    copy.#content = this.#content.copy()
    copy.#isCopy = true
    copy.starts = this.starts
    copy.start()
    await copy.#process?.supervisor.started
    assert.ok(copy.replica)
    this.#durability.onOpened(copy.replica)
    const found = inspect(copy.replica)
    await copy.stop()
    return found
  }

  /** Stops cleanly, and waits until all earlier processes have wound down. */
  async stop(): Promise<void> {
    this.thaw()
    await this.#process?.supervisor.end()
    this.crash(false)
    await Promise.all(this.#endings)
  }
}
