/**
 * The faults of a run come in rounds. A round first disturbs the cluster, for a moment or until the
 * others have moved far ahead. Then it crashes a further node, or all nodes, at a chosen moment.
 */
import { Dice } from '../dice.js'
import type { Cluster } from './cluster.js'
import type { Host } from './host.js'
import type { Operator, StepType } from './operator.js'

/** The moments at which crashes aim, by the activity to which they belong. */
const MOMENTS = {
  batch: [
    'record batch',
    'record vote',
    'record accept',
    'record certificate',
    'send propose',
    'send vote',
    'send certificate',
  ],
  epoch: ['state closing-epoch', 'send executed', 'send closed', 'state entering-epoch', 'send finals', 'epoch'],
  disk: ['disk sync', 'disk rename', 'disk remove', 'disk write'],
  return: ['state verifying-log', 'state state-sync', 'state running', 'state stopped', 'send part', 'send state'],
}
const LOCK_MOMENTS = ['record endorse', 'record accept-lock', 'send endorse', 'send lock', 'send accept']
const DISTURBANCES = ['crash', 'crash', 'crash', 'clean stop', 'partition', 'partition', 'lost store', 'pause'] as const
const AIM_MS = 4_000
/** A node is far behind if it lacks this many batches, or one that is pruned. */
const FAR_BATCHES = 12
const MAX_ABSENCE_MS = 15_000

export class Faults {
  readonly #dice: Dice
  #hasChangedSigners = false

  constructor(
    private readonly cluster: Cluster,
    private readonly operator: Operator,
  ) {
    this.#dice = new Dice(`faults/${cluster.variation.seed}`)
  }

  /** Resolves with the node that crashed last. The faults of the last round are not healed. */
  async run(): Promise<Host> {
    const [{ cluster }, dice] = [this, this.#dice]
    for (let round = 1; ; round++) {
      await cluster.sleep(500 + dice.upTo(2_000))
      await this.#disturb(round === 1 && cluster.variation.losesStore)
      const isReturning = dice.chance(0.3)
      if (isReturning) this.heal([])
      const victim = await this.#crash(isReturning ? [MOMENTS.return, MOMENTS.disk] : undefined)
      if (dice.chance(0.3)) {
        cluster.traits['an outage of all nodes'] = true
        for (const host of this.#targets) host.crash(dice.chance(0.7))
      }
      await cluster.sleep(dice.pick([1, 200, 1_500]))
      if (round === cluster.variation.rounds) return victim
      this.heal([])
    }
  }

  heal(dead: readonly Host[]): void {
    this.cluster.network.partition([])
    for (const host of this.cluster.hosts)
      if (dead.includes(host)) host.crash(true)
      else if (host.starts > 0) host.start()
  }

  get #targets(): Host[] {
    return [...this.cluster.honestMembers, ...this.cluster.peers].filter(({ starts }) => starts > 0)
  }

  async #disturb(losesStore: boolean): Promise<void> {
    const [{ cluster }, dice] = [this, this.#dice]
    const kind = losesStore ? 'lost store' : dice.pick(DISTURBANCES)
    const host = dice.pick(losesStore ? cluster.honestMembers : this.#targets)
    if (kind === 'lost store' && !this.#mayLoseStore) return
    if (kind !== 'pause') cluster.traits[`a ${kind}`] = true
    if (kind === 'crash') await this.#crash()
    if (kind === 'clean stop') await host.stop()
    if (kind === 'lost store') host.loseStore()
    if (kind === 'partition') {
      const side = dice.chance(0.7) ? [host] : [host, dice.pick(this.#targets)]
      for (const one of side) cluster.log(one, 'IS CUT OFF')
      cluster.network.partition(side.map(({ identity }) => identity))
    }
    if (dice.chance(0.15)) await this.#reconfigure()
    await (dice.chance(0.7) ? this.#moveFarAhead() : cluster.sleep(dice.upTo(1_500)))
    if (kind === 'pause' || dice.chance(0.15)) await this.#reconfigure()
  }

  /** A signer that has lost its store counts as faulty until it has recovered. */
  get #mayLoseStore(): boolean {
    const { variation, signers, genesis, manifest } = this.cluster
    const bound = manifest.hasLockRound ? Math.min(genesis.crashBound, manifest.crashBound) : 1
    return signers.filter(({ hasLostStore }) => hasLostStore).length + Number(variation.attack !== undefined) < bound
  }

  async #moveFarAhead(): Promise<void> {
    const { cluster } = this
    const journals = () => cluster.honestMembers.flatMap(({ replica }) => replica?.journal ?? [])
    const start = Math.max(0, ...journals().map(({ logs }) => logs.count))
    const ahead = () =>
      journals().filter(({ pruned, logs }) => (this.#hasShortEpochs ? pruned : logs.count - FAR_BATCHES) > start)
    await cluster.within(MAX_ABSENCE_MS, () => ahead().length >= cluster.manifest.quorum)
  }

  get #hasShortEpochs(): boolean {
    return 1000 * (this.cluster.manifest.retentionSeconds ?? Number.POSITIVE_INFINITY) < MAX_ABSENCE_MS
  }

  async #reconfigure(): Promise<void> {
    const [{ cluster, operator }, dice] = [this, this.#dice]
    if (operator.isBusy) return
    const { n, hasLockRound } = cluster.manifest
    // An eviction must not lower the number of faults that the cluster tolerates.
    const mayShrink = hasLockRound ? n % 3 !== 1 : n === (cluster.variation.attack ? 7 : 6)
    const changes: StepType[] = this.#hasChangedSigners ? [] : ['admit', 'replace', mayShrink ? 'evict' : 'admit']
    const type = dice.pick<StepType>(['upgrade', 'upgrade', 'retention', ...changes])
    this.#hasChangedSigners ||= changes.includes(type)
    cluster.traits[`the step “${type}”`] = true
    if (type === 'retention' && cluster.manifest.retentionSeconds === undefined)
      cluster.traits['an adopted period'] = true
    cluster.spawn(operator.reconfigure(type, dice.pick(cluster.members)))
    if (dice.chance(0.5)) await cluster.within(AIM_MS, () => !operator.isBusy)
  }

  /** Crashes the node that reaches a moment, or any node if none does in time. */
  #crash(activities?: string[][]): Promise<Host> {
    const [{ cluster }, dice] = [this, this.#dice]
    const endings = this.#hasShortEpochs || this.operator.isBusy ? [MOMENTS.epoch, MOMENTS.epoch] : []
    const locks = cluster.manifest.hasLockRound ? [LOCK_MOMENTS] : []
    const aim = dice.pick(dice.pick(activities ?? [MOMENTS.batch, MOMENTS.disk, ...endings, ...locks]))
    let skipped = dice.upTo(dice.pick(aim.startsWith('disk') ? [3, 30] : [0, 3]))
    return new Promise((resolve) => {
      const strike = (host: Host, moment: string): void => {
        if (!cluster.watchers.delete(watcher)) return
        cluster.log(host, `CRASHES at ${moment}`)
        host.crash(dice.chance(0.7))
        resolve(host)
      }
      const watcher = (host: Host, moment: string) => moment === aim && skipped-- <= 0 && strike(host, moment)
      cluster.watchers.add(watcher)
      void cluster.sleep(AIM_MS).then(() => strike(dice.pick(this.#targets), 'any moment'))
    })
  }
}
