/** A simulated machine that runs one real replica, and that can crash and start again. */
import { pino } from 'pino'
import type { SeededRandom } from '../../../src/lib/base/prng.js'
import type { Manifest } from '../../../src/lib/core/model/manifest.js'
import { type Incarnation, NodeSupervisor } from '../../../src/lib/node/process/node-supervisor.js'
import type { ReplicaConfig, ReplicaOptions } from '../../../src/lib/replica/options.js'
import { Replica, type RoleFactory } from '../../../src/lib/replica/replica.js'
import type { Role } from '../../../src/lib/replica/role.js'
import { mount } from '../../../src/lib/system/disk.js'
import { FAKE } from '../../core/small-cluster.js'
import { Folder, VirtualDisk } from './virtual-disk.js'
import type { VirtualNetwork } from './virtual-network.js'
import type { VirtualTime } from './virtual-time.js'

/** What the hosts of one run share. */
export interface World {
  manifest: Manifest
  time: VirtualTime
  network: VirtualNetwork
  random: SeededRandom
  /** Called before a replica starts. It counts only while `host.replica` is this replica. */
  onOpened(host: Host, replica: Replica): void
  log(host: Host, line: string): void
  fail(error: unknown): void
}

const MAX_SKEW_MS = 300
let mounts = 0

export class Host<R extends Role = Role> {
  /** The replica, while it runs. */
  replica: Replica<R> | undefined
  #content = new Folder()
  #process: { disk: VirtualDisk; supervisor: NodeSupervisor; unplug(): void; unmount(): void } | undefined
  readonly #endings: Promise<unknown>[] = []

  constructor(
    readonly name: string,
    private readonly world: World,
    private readonly roleOf: (config: ReplicaConfig) => RoleFactory<R>,
  ) {}

  get isUp(): boolean {
    return this.#process !== undefined
  }

  start(): void {
    const { world } = this
    const { manifest, time, random } = world
    const folder = `/virtual/${mounts++}`
    const clock = time.newClock(random.upTo(MAX_SKEW_MS))
    const disk = new VirtualDisk(folder, this.#content, clock, random)
    const unmount = mount(folder, disk)
    const config = {
      manifest,
      store: `${folder}/store`,
      machineFile: undefined,
      genesisFile: '',
      archive: false,
      sinks: [],
    }
    const role = this.roleOf(config)
    const network = world.network.plugIn(role.publicKey, role.isSigner)
    const isAlive = () => this.#process?.disk === disk
    const failed = (cause: unknown) => isAlive() && world.fail(new Error(`${this.name} has failed`, { cause }))
    const log = pino({ base: null, timestamp: false }, { write: (line) => isAlive() && world.log(this, line.trim()) })
    const options = {
      config,
      clock,
      network,
      crypto: FAKE,
      log,
      version: '0',
      failed,
      checkpointWork: random.pick([20, 200, undefined]),
    }
    const supervisor = new NodeSupervisor({
      start: ({ startsOver: restart }) => this.#open({ ...options, restart }, role, isAlive),
      failed,
    })
    supervisor.started.catch(failed)
    this.#process = { disk, supervisor, unplug: network.unplug, unmount }
  }

  async #open(options: ReplicaOptions, role: RoleFactory<R>, isAlive: () => boolean): Promise<Incarnation> {
    const replica = await Replica.open(options, role)
    if (isAlive()) {
      this.replica = replica
      this.world.onOpened(this, replica)
    }
    await replica.start()
    return {
      removePidFile: () => {},
      stop: async () => {
        await replica.stop()
        if (this.replica === replica) this.replica = undefined
        await replica.close()
      },
    }
  }

  /**
   * Running code cannot be killed, so the old process loses its network, and winds down on a disk
   * that nobody reads again. The host keeps a copy of the disk as it is at this moment.
   */
  crash(losesPower: boolean): void {
    const dead = this.#process
    if (!dead) return
    this.#process = this.replica = dead.disk.onStep = undefined
    this.#content = this.#content.afterCrash(() => losesPower && this.world.random.upTo(2) > 0)
    dead.unplug()
    this.#endings.push(Promise.allSettled([dead.supervisor.end()]).then(dead.unmount))
  }

  /** Crashes in the middle of writing a checkpoint, pruning, or installing a snapshot. */
  crashAtDiskStep(steps: number, losesPower: boolean): void {
    if (this.#process) this.#process.disk.onStep = () => steps-- === 0 && this.crash(losesPower)
  }

  /** Stops cleanly, and waits until all earlier processes have wound down. */
  async stop(): Promise<void> {
    await this.#process?.supervisor.end()
    this.crash(false)
    await Promise.all(this.#endings)
  }
}
