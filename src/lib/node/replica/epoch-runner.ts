/**
 * Runs a role's protocol, one epoch after another. Each epoch has its own driver and links, because
 * the signers and their indexes may change. Requests wait during a transition.
 */
import { invariant, type MusigError } from '../../base/errors.js'
import type { Manifest } from '../../protocol/model/manifest.js'
import type { Transaction } from '../../protocol/model/transaction.js'
import { Driver, type DriverOptions } from './driver.js'
import type { Links, ReplicaOptions } from './options.js'
import type { EpochParts, Role } from './role.js'

export interface EpochRunnerOptions
  extends Pick<ReplicaOptions, 'clock' | 'network' | 'log' | 'restart' | 'failed'>,
    Pick<DriverOptions, 'store' | 'executed' | 'hasWaitingClients' | 'observers'> {
  /** Called when the journal has entered the next epoch, before any step is taken in it. */
  onEntered: () => void
  onStarted: () => void
}

/**
 * With the guard, no timer may overtake a message (GUARD-45). With fair order, no message may
 * overtake a submission.
 */
function waitingInputsOf({ deltaMs, order }: Manifest): Required<DriverOptions>['waitingInputs'] {
  if (deltaMs === 0) return 'all'
  return order === 'fair' ? 'none' : 'submissions'
}

export class EpochRunner {
  #current: (EpochParts & { driver: Driver }) | undefined
  #transition: Promise<void> | undefined
  #stopping: Promise<void> | undefined

  constructor(
    private readonly role: Role,
    private readonly options: EpochRunnerOptions,
  ) {}

  /** Creates the links and the driver of the journal's epoch. The caller starts the driver. */
  open(): void {
    const { role, options } = this
    const parts = role.openEpoch()
    const driver = new Driver({
      ...options,
      ...parts,
      clusterId: role.journal.manifest.clusterId,
      transport: parts.links,
      turns: parts.links.turns,
      deltaMs: role.journal.manifest.deltaMs,
      mostSigners: role.journal.epochs.manifests.reduce((most, { n }) => Math.max(most, n), 0),
      waitingInputs: waitingInputsOf(role.journal.manifest),
      time: () => role.timeMs / 1000,
      onRollback: (reason) => {
        options.log.error(`this signer rolls back and resynchronizes: ${reason}`)
        options.restart()
      },
      onEpochEnd: (queued) => this.#onEpochEnd(queued),
    })
    this.#current = { ...parts, driver }
  }

  get driver(): Driver {
    invariant(this.#current, 'an epoch is open')
    return this.#current.driver
  }

  get links(): Links | undefined {
    return this.#current?.links
  }

  /** Resolves with the driver once no transition is in progress. */
  async settledDriver(): Promise<Driver> {
    while (this.#transition) await this.#transition
    return this.driver
  }

  /** Stops the driver and the links, after a transition that is in progress. Idempotent. */
  stop(): Promise<void> {
    // The driver takes no further step, even for frames that have already arrived.
    if (!this.#transition) void this.#current?.driver.stop()
    this.#stopping ??= Promise.resolve(this.#transition).then(() => this.#close())
    return this.#stopping
  }

  async #close(): Promise<void> {
    await this.#current?.driver.stop()
    await this.#current?.links.stop()
    await this.#current?.idleLinks?.stop()
  }

  #onEpochEnd(queued: readonly Transaction[]): void {
    // The last effects during a stop may end the epoch. The next start then enters the next one.
    if (this.#stopping) return
    if (this.role.mustRestart) return this.options.restart()
    this.#transition = this.#enterNextEpoch(queued).catch((error: unknown) => {
      this.#transition = undefined
      this.options.failed(error as MusigError)
    })
  }

  async #enterNextEpoch(queued: readonly Transaction[]): Promise<void> {
    const { role, options } = this
    await options.network.refresh()
    await this.#close()
    // Do not `await` until the next links exist, because a signer that dials in between would get
    // no response.
    const { epoch } = role.journal.manifest
    role.journal.apply({ type: 'epoch' })
    invariant(role.journal.manifest.epoch === epoch + 1, 'a transition enters the next epoch')
    options.onEntered()
    role.enterEpoch()
    this.open()
    await this.driver.start()
    this.#transition = undefined
    role.carryOver?.(queued)
    options.onStarted()
  }
}
