/**
 * Checks a stranger's base, and installs it in the verifier's store. It passes the same checks as a
 * snapshot of state sync, but a trusted full head takes the place of the confirming signers.
 */

import type { Crypto } from '../../base/bls/backend.js'
import { MusigError } from '../../base/errors.js'
import { finishSteps } from '../../base/interruptible-computation.js'
import { type BaseDescription, decodeDescription } from '../../node/replica/history/base-file.js'
import { PastDigest } from '../../node/replica/history/epoch-past.js'
import type { Frames } from '../../node/replica/history/frame-reader.js'
import type { HistoryHead } from '../../node/replica/history/history-head.js'
import { newSpillFile } from '../../node/replica/history/spill-file.js'
import type { ReplicaConfig } from '../../node/replica/options.js'
import { type TrialResult, UnreadableState } from '../../node/replica/snapshots/snapshot-trial.js'
import { TrialHost } from '../../node/replica/snapshots/trial-host.js'
import { openStore } from '../../node/storage/leveldb-record-store.js'
import { decodeEntry } from '../../protocol/core/journal/execution-history-entries.js'
import { ReconfigurationChain } from '../../protocol/following/chain-verification.js'
import { isKeyedMachine, isMachineFile } from '../../protocol/machines/state-machine-versions.js'
import { validateStoredEntry } from '../../protocol/machines/stored-values.js'
import { LIMITS } from '../../protocol/model/protocol-limits.js'
import { BlockCache } from '../../protocol/state-sync/blocks.js'
import { Download } from '../../protocol/state-sync/download.js'
import { endsEpoch } from '../../protocol/state-sync/snapshot-history.js'
import { systemClock } from '../../system/clock.js'
import { type EpochFile, withFrames } from './epoch-reader.js'
import { PEER_KEY, SILENT_LOG } from './offline-peer.js'
import { Inconclusive, Refusal } from './refusal.js'

export interface BaseLoaderOptions {
  config: ReplicaConfig
  crypto: Crypto
  /** Without a head, the base is only consistent, and nothing that follows from it may be believed. */
  head: HistoryHead | undefined
  /** Puts a version of the application into the store, or throws. */
  requireCode(version: string): Promise<void>
  onProgress(): void
}

export class BaseLoader {
  /** Whether the base lists a transaction without keys. It is known after `install`, and only with a head. */
  hasKeyless = false

  constructor(
    private readonly place: EpochFile,
    private readonly options: BaseLoaderOptions,
  ) {}

  /** Throws a `Refusal`, and then leaves the store without a base. */
  async install(): Promise<void> {
    try {
      await withFrames(this.place, 'base', this.options.config.manifest, (frames) => this.#load(frames))
    } catch (error) {
      if (error instanceof MusigError && error.code === 'BAD_ENCODING') this.#refuse(error.message)
      throw error
    }
  }

  async #load(frames: Frames): Promise<void> {
    const { config, requireCode, onProgress } = this.options
    const description = decodeDescription((await frames.next()).value)
    const chain = this.#checkDescription(description)
    const offer = { type: 'snapshot', ...description, signature: new Uint8Array() } as const
    const validateEntry = isKeyedMachine(chain.manifest.machine) ? validateStoredEntry : undefined
    const download = new Download(chain.manifest, offer, new BlockCache(), this.#newFile, validateEntry)
    try {
      const { parser, snapshot } = download
      parser.start()
      for await (const bytes of frames) {
        download.receive({ type: 'part', snapshot, at: parser.at, bytes })
        onProgress()
      }
      if (!parser.isComplete) this.#refuse('it is cut off')
      this.#checkPast(download, description)
      await requireCode(chain.manifest.machine)
      const store = await openStore(
        config.store,
        { clusterId: config.manifest.clusterId, publicKey: PEER_KEY },
        { isPeer: true },
      )
      try {
        await store.read()
        await store.installSnapshot(0, (await this.#restore(download, chain)).makeBase(0))
      } finally {
        await store.close()
      }
    } finally {
      download.close(false)
      download.history.close()
    }
  }

  #checkDescription(description: BaseDescription): ReconfigurationChain {
    const { config, crypto, head } = this.options
    if (head && description.orderDigest !== head.orderDigest) this.#refuse('its order differs from the starting head')
    if (head && description.machineDigest !== head.stateDigest) this.#refuse('its state differs from the starting head')
    const chain = new ReconfigurationChain(config.manifest)
    chain.verify(crypto, description)
    const { epoch, machine } = chain.manifest
    if (epoch !== this.place.epoch + 1) this.#refuse(`its reconfigurations end with epoch ${epoch - 1}`)
    if (!isKeyedMachine(machine) && description.machineBytes > LIMITS.snapshotBytes)
      this.#refuse(`its state has ${description.machineBytes} bytes, and no node writes over ${LIMITS.snapshotBytes}`)
    return chain
  }

  #checkPast({ history }: Download, { changes }: BaseDescription): void {
    const { config, head } = this.options
    if (!head) return
    const digest = new PastDigest(config.manifest.clusterId, config.store)
    try {
      for (const bytes of history) {
        const entry = decodeEntry(bytes)
        this.hasKeyless ||= entry.type === 'keyless'
        digest.append(bytes, endsEpoch(entry))
      }
      if (finishSteps(digest.finish(changes)) !== head.pastDigest)
        this.#refuse('its record of earlier transactions, times and reconfigurations differs from the starting head')
    } finally {
      digest.close()
    }
  }

  /** The trial computes the digests of the order and the state, which the description only claims. */
  async #restore(download: Download, chain: ReconfigurationChain): Promise<TrialResult> {
    const { config, crypto } = this.options
    const outcome: { result?: TrialResult; error?: Error } = {}
    const host = new TrialHost(download, chain, undefined, {
      ...{ config, crypto, clock: systemClock, log: SILENT_LOG, confirm: 0, newFile: this.#newFile },
      confirmed: (result) => Object.assign(outcome, { result }),
      failed: (error) => Object.assign(outcome, { error }),
    })
    await host.settled
    if (host.error) host.discard()
    else host.confirm([])
    await host.settled
    const error = host.error ?? outcome.error
    if (isMachineFile(chain.manifest.machine) && error instanceof UnreadableState)
      throw new Inconclusive(
        this.place,
        `the application fails on the base (${error.message}); give it more memory, or use another copy`,
      )
    if (error || !outcome.result) throw error
    return outcome.result
  }

  readonly #newFile = () => newSpillFile(this.options.config.store)

  #refuse(reason: string): never {
    throw new Refusal(
      this.place,
      `the base is false or damaged: ${reason}; check the starting head, use another copy, or move it away to use an earlier base`,
    )
  }
}
