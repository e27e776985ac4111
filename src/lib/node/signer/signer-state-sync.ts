/**
 * State sync for a signer that lacks batches that the other signers have pruned. It fetches a
 * snapshot as a peer would, over separate peer links, while the signer itself keeps running. Once
 * the snapshot is confirmed, the signer restarts from it.
 */
import type { MusigError } from '../../base/errors.js'
import type { Manifest } from '../../core/model/manifest.js'
import { signerIndexOf } from '../../core/model/reconfiguration.js'
import type { SnapshotFacts } from '../../core/state-loss/return-by-state-sync.js'
import { loadMachine } from '../../execution/state-machine-loader.js'
import type { StateSyncProgress } from '../../protocols/state-sync/state-sync.js'
import { awaitVersionFile, hasVersionFile, requireVersionFile } from '../../replica/application.js'
import { Driver } from '../../replica/driver.js'
import { type SnapshotBaseFactory, StateSyncRunner } from '../../replica/snapshots/state-sync-runner.js'
import type { PeerTransport } from '../links/connections-from-peer-to-signers.js'
import { peerLinksTo } from './catch-up-on-past-epochs.js'
import type { RunningSignerOptions } from './running-signer-options.js'

export interface SignerStateSyncOptions
  extends Pick<RunningSignerOptions, 'config' | 'crypto' | 'log' | 'failed' | 'discovered'> {
  /** Whether the signer still needs a snapshot. */
  isNeeded: () => boolean
  /** Called when enough signers have confirmed the snapshot. */
  confirmed: (snapshot: ConfirmedSnapshot) => void
}

/** A snapshot that enough signers have confirmed. */
export interface ConfirmedSnapshot extends SnapshotFacts {
  makeBase: SnapshotBaseFactory
}

/** The components of one attempt to fetch and verify a snapshot. */
interface Attempt {
  beginning: StateSyncRunner
  driver: Driver
  transport: PeerTransport
}

/**
 * The delay before state sync starts, in milliseconds. It gives links to unpruned signers time to
 * open, which can make a snapshot unnecessary.
 */
const START_DELAY_MS = 2_000
/** The progress of a state sync that has not contacted a signer yet. */
export const INITIAL_PROGRESS: StateSyncProgress = {
  phase: 'choosing',
  signer: null,
  bytes: 0,
  ofBytes: 0,
  confirmed: 0,
  needed: 0,
}

export class SignerStateSync {
  readonly #options: SignerStateSyncOptions
  /** The latest manifest that a signer has reported. It may list signers that were added later. */
  #latestManifest: Manifest
  /** The index of the signer from which the next attempt first requests a snapshot. */
  #first: number
  #timer: NodeJS.Timeout | undefined
  #attempt: Attempt | undefined
  /** Resolves when the attempt that is starting or stopping has finished doing so. */
  #transition: Promise<void> = Promise.resolve()
  /** Ends the wait for the file on which the next attempt is to verify a snapshot. */
  #cancelFileWait: (() => void) | undefined
  #isStopped = false

  constructor(options: SignerStateSyncOptions) {
    this.#options = options
    this.#latestManifest = options.discovered?.laterEpoch ?? options.config.manifest
    this.#first = Math.max(0, options.config.self) + 1
  }

  /** The progress of the state sync, or undefined while the signer needs no snapshot. */
  get progress(): StateSyncProgress | undefined {
    return this.#attempt?.beginning.steppable.progress ?? (this.#timer && INITIAL_PROGRESS)
  }

  /**
   * Schedules the state sync, because the signer needs a snapshot. Repeated calls have no effect.
   */
  schedule(): void {
    if (this.#isStopped || this.#timer) return
    this.#timer = setTimeout(() => {
      if (this.#options.isNeeded()) return this.#restartAttempt()
      this.#timer = undefined
    }, START_DELAY_MS)
  }

  /** Abandons the state sync, because the signer has caught up in another way. */
  cancel(): void {
    if (!this.#timer) return
    clearTimeout(this.#timer)
    this.#timer = undefined
    this.#restartAttempt()
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    clearTimeout(this.#timer)
    await this.#transition
    await this.#stopAttempt()
  }

  /** Stops the current attempt, if there is one, and starts a new one unless cancelled. */
  #restartAttempt(): void {
    this.#transition = this.#transition
      .then(async () => {
        await this.#stopAttempt()
        if (this.#isStopped || !this.#timer) return
        const { config, log } = this.#options
        const { machine } = this.#latestManifest
        if (await hasVersionFile(config, machine)) await this.#startAttempt()
        else this.#cancelFileWait = awaitVersionFile(config, machine, log, () => this.#restartAttempt())
      })
      .catch((error: unknown) => this.#options.failed(error as MusigError))
  }

  async #stopAttempt(): Promise<void> {
    const { driver, transport, beginning } = this.#attempt ?? {}
    this.#attempt = undefined
    this.#cancelFileWait?.()
    await driver?.stop()
    await transport?.stop()
    beginning?.close()
  }

  async #startAttempt(): Promise<void> {
    const { config, crypto, log, failed, confirmed } = this.#options
    const { manifest } = config
    const links = this.#latestManifest
    const machine = await loadMachine(links.machine, await requireVersionFile(config, links.machine), {
      log,
      failed: (error) => {
        log.error({ err: error }, 'the state machine failed on a snapshot; requesting one from another signer')
        this.#restartAttempt()
      },
    })
    const transport = peerLinksTo(links, await config.addresses(), this.#options)
    const beginning = new StateSyncRunner({
      ...{ manifest, links, crypto, machine, log, failed },
      first: this.#first++ % links.n,
      onNewManifest: (present, signer) => {
        // Retry with the same signer, because other signers may report a different manifest.
        this.#first = Math.max(0, signerIndexOf(present, links.signers[signer]?.publicKey ?? new Uint8Array()))
        this.#latestManifest = present
        this.#restartAttempt()
      },
      persistSnapshot: async (makeBase, { epoch, rootSigners }) => {
        // The snapshot's epoch has the signers of `links`, or this attempt would have been
        // restarted.
        const hasOwnBatch = rootSigners.has(signerIndexOf(links, config.key.publicKey))
        confirmed({ makeBase, epoch, hasOwnBatch })
      },
      done: () => {},
    })
    const driver = new Driver({
      steppable: beginning.steppable,
      clusterId: manifest.clusterId,
      store: { append: async () => {} },
      transport,
      executed: () => {},
      // The attempt's view of the signer set is outdated when the epoch ends.
      onEpochEnd: () => this.#restartAttempt(),
      failed,
      observers: [{ recordStep: (_, effects) => beginning.stepped(effects) }],
    })
    this.#attempt = { beginning, driver, transport }
    await driver.start()
  }
}
