/**
 * State sync for a node that lacks batches that the signers have pruned, or too many to replay. It
 * fetches a snapshot over separate peer links, so the node itself can keep running.
 */

import { compareBytes } from '../../../base/bytes.js'
import type { MusigError } from '../../../base/errors.js'
import type { SnapshotFacts } from '../../../protocol/core/state-loss/return-by-state-sync.js'
import { isKeyedMachine } from '../../../protocol/machines/state-machine-versions.js'
import { validateStoredEntry } from '../../../protocol/machines/stored-values.js'
import type { Manifest } from '../../../protocol/model/manifest.js'
import { signerIndexOf } from '../../../protocol/model/reconfiguration.js'
import { BlockCache } from '../../../protocol/state-sync/blocks.js'
import { StateSync, type StateSyncProgress } from '../../../protocol/state-sync/state-sync.js'
import type { CancelTimer } from '../../../system/clock.js'
import { limitHeapGrowth } from '../../../system/heap-growth.js'
import { AppendOnlyFile } from '../../storage/append-only-file.js'
import { DISK_ADVICE, storeError } from '../../storage/store-errors.js'
import { awaitVersionFile, hasVersionFile } from '../application.js'
import { Driver, type DriverObserver } from '../driver.js'
import type { Links, ReplicaOptions, RoleSettings } from '../options.js'
import type { TrialResult } from './snapshot-trial.js'
import { TrialHost } from './trial-host.js'

export interface SnapshotFetcherOptions
  extends Pick<ReplicaOptions, 'config' | 'clock' | 'network' | 'crypto' | 'log' | 'restarts' | 'failed'>,
    Pick<RoleSettings, 'isSigner' | 'publicKey' | 'firstSource' | 'confirm'> {
  /** Returns the latest manifest that the node knows. */
  sources: () => Manifest
  /** Returns the manifests of the epochs that the node has passed through, if it has a journal. */
  ownManifests?: () => readonly Manifest[]
  /** Whether the node still needs a snapshot. */
  isNeeded: () => boolean
  /** Called when enough signers have confirmed the snapshot. */
  confirmed: (snapshot: ConfirmedSnapshot) => void
}

/** A snapshot that enough signers have confirmed. */
export type ConfirmedSnapshot = SnapshotFacts &
  Pick<TrialResult, 'executed' | 'batches' | 'makeBase' | 'release'> & { isUnderRetention: boolean }

/** The components of one attempt to fetch and verify a snapshot. */
interface Attempt {
  protocol: StateSync
  driver: Driver
  transport: Links
}

/**
 * The delay before a signer starts state sync, in milliseconds. It gives links to unpruned signers
 * time to open, which can make a snapshot unnecessary.
 */
const START_DELAY_MS = 2_000
/** How long a source keeps its turn while the links are opened again for its manifest. */
const RELINK_MS = 5_000
/** A renewal and an operator's step can both be approved and not executed yet (SNAP-30). */
const PENDING_EPOCHS = 2
/** The progress of a state sync that has not contacted a signer yet. */
export const INITIAL_PROGRESS: StateSyncProgress = {
  phase: 'choosing',
  signer: null,
  bytes: 0,
  ofBytes: 0,
  confirmed: 0,
  needed: 0,
}

/** The interval between warnings that no snapshot is confirmed yet. */
const REMIND_MS = 60_000
/** From this size of a snapshot on, the data that passes through the heap dominates the memory. */
const LARGE_BYTES = 64 * 1024 * 1024

const PHASE_MESSAGES = {
  choosing: 'no reachable signer offers a snapshot',
  asking: 'requesting a snapshot',
  fetching: 'downloading a snapshot',
  rehearsing: 'verifying the snapshot against the state that the signers report',
} as const

export class SnapshotFetcher {
  /** They observe the steps of every attempt. */
  readonly observers: DriverObserver[] = []
  readonly #options: SnapshotFetcherOptions
  /** The manifest that a signer has reported last. It may list signers that were added later. */
  #reported: Manifest | undefined
  /** The highest reported epoch. Its reconfiguration is approved, but may not be executed yet. */
  #highestEpoch = 0
  /** The index of the signer from which the next attempt first requests a snapshot. */
  #first: number
  /** The key of the signer that has reported `#reported`. */
  #reporter: Uint8Array = new Uint8Array()
  /** The number of turns in the attempts that have ended. */
  #earlierTurns = 0
  #timer: CancelTimer | undefined
  #attempt: Attempt | undefined
  /** Resolves when the attempt that is starting or stopping has finished doing so. */
  #transition: Promise<void> = Promise.resolve()
  /** Ends the wait for the file on which the next attempt is to verify a snapshot. */
  #cancelFileWait: (() => void) | undefined
  #isStopped = false
  readonly #cache = new BlockCache()
  #trial: TrialHost | undefined
  #logged = { step: '', at: 0 }

  constructor(options: SnapshotFetcherOptions) {
    this.#options = options
    // Even an outdated snapshot restarts the node, which must then ask another signer.
    this.#first = options.firstSource + (options.restarts ?? 0)
  }

  /** The protocol of the current attempt, from which a peer's status is built. */
  get attempt(): StateSync | undefined {
    return this.#attempt?.protocol
  }

  get #latestManifest(): Manifest {
    const known = this.#options.sources()
    return this.#reported && this.#reported.epoch > known.epoch ? this.#reported : known
  }

  /** The progress of the state sync, or undefined while the node needs no snapshot. */
  get progress(): StateSyncProgress | undefined {
    return this.#attempt?.protocol.progress ?? (this.#timer && INITIAL_PROGRESS)
  }

  /**
   * Whether the attempt is not downloading, and reaches too few signers to confirm a snapshot, or
   * has tried all of them. Signers that are Byzantine or behind keep their links (LOSS-23).
   */
  get lacksSigners(): boolean {
    const { attempt } = this
    if (!attempt || attempt.progress.phase === 'fetching') return false
    const { linked, needed, turnCount } = attempt
    return linked.size < needed || this.#earlierTurns + turnCount > linked.size
  }

  /**
   * Schedules the state sync, because the node needs a snapshot. Repeated calls have no effect.
   */
  schedule(delayMs = this.#options.isSigner ? START_DELAY_MS : 0): void {
    if (this.#isStopped || this.#timer) return
    this.#timer = this.#options.clock.setTimer(delayMs, () => {
      if (this.#options.isNeeded()) return this.#restartAttempt()
      this.#timer = undefined
    })
  }

  /** Abandons the state sync, because the node has caught up in another way. */
  cancel(): void {
    if (!this.#timer) return
    this.#timer?.()
    this.#timer = undefined
    this.#restartAttempt()
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    this.#timer?.()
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
        const lacksMachine = !(await hasVersionFile(config, machine))
        if (lacksMachine) this.#cancelFileWait = awaitVersionFile(config, machine, log, () => this.#restartAttempt())
        // One source may have reported a state machine that is not in use, so the turns go on.
        await this.#startAttempt(lacksMachine)
      })
      .catch((error: unknown) => this.#options.failed(error as MusigError))
  }

  async #stopAttempt(): Promise<void> {
    const { driver, transport, protocol } = this.#attempt ?? {}
    this.#attempt = undefined
    this.#earlierTurns += protocol?.turnCount ?? 0
    this.#cancelFileWait?.()
    await driver?.stop()
    await transport?.stop()
    protocol?.stop()
    await this.#trial?.settled
    this.#trial = undefined
    if (this.#isStopped || !this.#timer) this.#cache.clear()
  }

  async #startAttempt(lacksMachine: boolean): Promise<void> {
    const { config, clock, network, crypto, log, failed, confirmed, publicKey, isSigner, confirm = 0 } = this.#options
    const { manifest } = config
    const links = this.#latestManifest
    await network.refresh()
    const transport = network.temporaryLinks(links)
    const newFile = (): AppendOnlyFile => this.#newFile()
    const isUnderRetention = links.retentionSeconds !== undefined
    const self = signerIndexOf(links, publicKey)
    // The snapshot's epoch has the signers of `links`, or this attempt would have been restarted.
    const onConfirmed = ({ rootSigners, ...result }: TrialResult): void =>
      confirmed({ ...result, isUnderRetention, hasOwnBatch: rootSigners.has(self) })
    const first = this.#first++ % links.n
    const followed = network.chosenSigners?.(links)?.length
    const protocol = new StateSync({
      ...{ manifest, links, crypto, isSigner, self, confirm, lacksMachine, newFile, cache: this.#cache },
      validateEntry: isKeyedMachine(links.machine) ? validateStoredEntry : undefined,
      ownManifests: this.#options.ownManifests?.(),
      first,
      continuesTurn: signerIndexOf(links, this.#reporter) === first,
      firstWaitMs: this.#reported && RELINK_MS,
      earliestEpoch: Math.max(this.#options.sources().epoch, this.#highestEpoch - PENDING_EPOCHS),
      onNewManifest: (present, signer) => {
        this.#reported = present
        this.#reporter = links.signers[signer]?.publicKey ?? new Uint8Array()
        this.#highestEpoch = Math.max(this.#highestEpoch, present.epoch)
        // Retry with the same signer, because other signers may report a different manifest. The
        // next attempt may not use `present`, and an earlier place would let two sources alternate.
        this.#first = placeIn(this.#latestManifest, this.#reporter)
        this.#restartAttempt()
      },
      openTrial: (download, chain, witnesses) => {
        const options = { config, clock, crypto, log, failed, confirm: witnesses, newFile, confirmed: onConfirmed }
        this.#trial = new TrialHost(download, chain, this.#trial, options)
        return this.#trial
      },
    })
    const driver = new Driver({
      steppable: protocol,
      clusterId: manifest.clusterId,
      store: { append: async () => {} },
      transport,
      clock,
      executed: () => {},
      failed,
      observers: [{ recordStep: () => this.#onProgress(protocol.progress, followed) }, ...this.observers],
    })
    this.#attempt = { protocol, driver, transport }
    await driver.start()
  }

  #newFile(): AppendOnlyFile {
    const { config, failed } = this.#options
    const file = AppendOnlyFile.anonymous(config.store)
    file.onOverflow = (error) =>
      failed(storeError(`a snapshot cannot be written to ${config.store}; ${DISK_ADVICE}`, error))
    return file
  }

  /** `followed` is the number of signers that a peer follows, if its operator has chosen them. */
  #onProgress({ phase, ...progress }: StateSyncProgress, followed = Number.POSITIVE_INFINITY): void {
    const { log, clock } = this.#options
    const step = `${phase} ${progress.signer}`
    if (phase === 'over') return
    if (progress.ofBytes > LARGE_BYTES) limitHeapGrowth()
    if (step !== this.#logged.step) log.info(progress, PHASE_MESSAGES[phase])
    else if (clock.now() - this.#logged.at < REMIND_MS) return
    else log.warn(progress, `no snapshot is confirmed yet: ${PHASE_MESSAGES[phase]}`)
    if (followed < progress.needed)
      log.warn(
        `${progress.needed} signers must confirm a snapshot, but this peer follows only ${followed}; restart it with at least ${progress.needed} signers in --follow, or without that flag`,
      )
    this.#logged = { step, at: clock.now() }
  }
}

/** Returns the index of the signer with this key, or else of the next one in the order of keys. */
function placeIn({ signers }: Manifest, key: Uint8Array): number {
  return signers.filter(({ publicKey }) => compareBytes(publicKey, key) < 0).length
}
