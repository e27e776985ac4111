/**
 * Decides what a history's folder needs next, and writes it. The position passes an epoch that the
 * node holds only once the epoch's own, whole file is in the folder that has the node's marker.
 */
import { createReadStream } from 'node:fs'
import { basename, join, relative } from 'node:path'
import { concat, toHex, utf8 } from '../../../base/bytes.js'
import { MusigError } from '../../../base/errors.js'
import { sha256 } from '../../../base/hash.js'
import { existsSync } from '../../../system/disk.js'
import type { DiskSpace } from '../../../system/disk-space.js'
import { GENESIS_FILE } from '../../execution/genesis-state.js'
import { findMachineFile } from '../../execution/machine-files.js'
import { baseFileName, epochInBaseName } from '../history/base-file.js'
import { type BaseSource, CapturedBase } from '../history/captured-base.js'
import { isClosed, isHeld, isPruned } from '../history/closed-epochs.js'
import { describeEpochs, encodeEpochFile, epochFileName } from '../history/epoch-file.js'
import { framesOfEpoch } from '../history/epoch-frames.js'
import type { ReplicaOptions } from '../options.js'
import { describeDiskError, type FolderOwner, HistoryFolder } from './history-folder.js'
import { HistoryInventory, type Review } from './history-inventory.js'
import { FolderMarker, StoredPosition } from './history-position.js'
import type { SinkSpec } from './sink-flag-parser.js'

const DEFAULT_BASE_INTERVAL_SECONDS = 30 * 86_400
const REVIEW_MS = { min: 2_000, perFile: 25 }

export interface HistoryWriterOptions extends Pick<ReplicaOptions, 'config' | 'clock'> {
  spec: SinkSpec & { type: 'history' }
  source: BaseSource
  publicKey: Uint8Array
}

export class HistoryWriter {
  space: DiskSpace | undefined
  readonly #folder: HistoryFolder
  readonly #marker: FolderMarker
  readonly #position: StoredPosition
  readonly #inventory: HistoryInventory
  #review: Review = { gaps: [], faults: new Map(), lastEpoch: -1 }
  #reviewAt = 0
  #wasOpened = false
  #base: CapturedBase | undefined
  #lastCapturedEpoch = -1
  #baseFailure: string | undefined

  constructor(
    private readonly options: HistoryWriterOptions,
    private readonly events: Pick<FolderOwner, 'stop' | 'onStall'>,
  ) {
    const { spec, config, publicKey, clock, source } = options
    const { store, manifest } = config
    this.#folder = new HistoryFolder(spec.path, { ...events, store, clock, writer: shortHash(publicKey) })
    this.#marker = new FolderMarker(this.#folder, `.${shortHash(concat(utf8(manifest.clusterId), publicKey))}.marker`)
    this.#position = new StoredPosition(join(store, `history-position-${shortHash(utf8(relative(store, spec.path)))}`))
    this.#inventory = new HistoryInventory(this.#folder, this.#marker, source)
  }

  get next(): number {
    return this.#position.next
  }

  /** The earliest epoch that the node has, and that the folder may lack. */
  get firstNeeded(): number {
    return Math.min(this.#firstUnpruned, ...this.#rewritableEpochs)
  }

  get #firstUnpruned(): number {
    const { journal } = this.options.source
    let epoch = this.next
    while (epoch <= journal.manifest.epoch && isPruned(journal, epoch)) epoch++
    return epoch
  }

  get #rewritableEpochs(): number[] {
    return this.#review.gaps.map(({ first }) => first).filter((epoch) => isHeld(this.options.source, epoch))
  }

  /** Why the folder's files would not pass an audit, although the last step has succeeded. */
  get problem(): { state: 'failing' | 'waiting'; reason: string } | undefined {
    const { gaps, faults, lastEpoch } = this.#review
    const [[gap], [fault], { next, lacksBase }] = [gaps, faults, this.#marker.content]
    if (fault) return { state: 'failing', reason: this.#inventory.describe(...fault) }
    if (gap)
      return {
        state: 'failing',
        reason: `the history has ${gaps.length > 1 ? `${gaps.length} gaps` : 'a gap'}, and goes on after it: this node lacks ${describeEpochs(gap.first, gap.last)}; copy those files from another node, or delete ${gap.path} if they are kept elsewhere or lost`,
      }
    if (this.#baseFailure) return { state: 'failing', reason: this.#baseFailure }
    const reached = Math.max(lastEpoch, next - 1)
    if (reached >= this.next)
      return {
        state: 'waiting',
        reason: `the folder has reached epoch ${reached}, which is ahead of this node; if the whole cluster was restored from a backup, the files from epoch ${this.next} on describe a discarded past`,
      }
    if (!lacksBase) return undefined
    return {
      state: 'waiting',
      reason:
        'this node lacks the earlier epochs, so audits must start from a base, which it writes when the open epoch closes; a renewal (musig cluster renew) closes it now',
    }
  }

  /** Reconciles the store's position with the folder's. Call it first, and after every error. */
  async open(): Promise<void> {
    const [folder, marker, position] = [this.#folder, this.#marker, this.#position]
    const found = await marker.load()
    if (found === 'missing' && (position.expectsMarker || (position.next > 0 && !(await folder.stampOf('')))))
      throw new MusigError(
        'CHECK_FAILED',
        `this is not the folder that the node has written to, because its marker is missing; mount the disk, or accept a new or emptied folder by running this as the node’s user: touch ${marker.shellPath}`,
      )
    if (found !== 'found') await this.#adoptFolder(found === 'blank')
    await folder.removeUnfinished()
    // A writer whose steps fail reviews nothing, and would go on reporting the space before the failure.
    this.space = await folder.measure()
    // A folder that was restored from a backup lacks the later epochs. If it has none at all, its
    // history would otherwise seem to begin late.
    if (marker.content.next === 0 && position.next > 0) await this.#inventory.addGap(0, position.next - 1)
    await position.moveTo(Math.min(position.next, marker.content.next))
    // The store deletes its copy when it prunes, which waits for epoch 0 to be written.
    const genesis = join(this.options.config.store, GENESIS_FILE)
    if (this.next === 0 && existsSync(genesis))
      await this.#inventory.ensure(GENESIS_FILE, () => createReadStream(genesis))
    this.#wasOpened = true
    this.#reviewAt = 0
  }

  async #adoptFolder(isReplacement: boolean): Promise<void> {
    const [{ clock, source }, { next }] = [this.options, this]
    await this.#folder.create()
    await this.#inventory.requireOwnCluster()
    // Once the marker is filled in, nothing shows after a crash that the folder is new.
    if (isReplacement) await this.#position.moveTo(0)
    const lacksBase = isReplacement && isPruned(source.journal, 0)
    const baseAtMs = next === 0 ? Math.floor(clock.wallMs()) : 0
    await this.#marker.save({ next, lastBatch: null, baseAtMs, lacksBase, stamps: new Map() })
    this.#lastCapturedEpoch = -1
  }

  /** Does the next piece of work. Returns false if there was none. */
  async step(): Promise<boolean> {
    const { source, clock } = this.options
    const [epoch, base, [rewritable]] = [this.#firstUnpruned, this.#base, this.#rewritableEpochs]
    let hasWorked = true
    if (epoch > this.next) await this.#skipTo(epoch)
    else if (rewritable !== undefined) await this.#rewrite(rewritable)
    else if (base && base.epoch < epoch && isClosed(source, base.epoch)) await this.#addBase(base)
    else if (isClosed(source, epoch)) await this.#addNextEpoch(epoch)
    else hasWorked = false
    if (clock.now() >= this.#reviewAt) await this.#reviewFolder()
    return hasWorked
  }

  /** Captures the state if a base is due. The last executed batch must be the end of the epoch. */
  onEpochEnd(epoch: number): void {
    const { source, spec, clock } = this.options
    if (!this.#wasOpened || this.events.stop.aborted || this.#base || epoch <= this.#lastCapturedEpoch) return
    const { baseAtMs, lacksBase } = this.#marker.content
    // A clock that was far ahead must not postpone the next base.
    const ageSeconds = Math.abs(clock.wallMs() - baseAtMs) / 1000
    const isDue = lacksBase || baseAtMs === 0 || ageSeconds >= (spec.baseEverySeconds ?? DEFAULT_BASE_INTERVAL_SECONDS)
    if (!isDue || source.executor.runtime.canCapture === false) return
    this.#lastCapturedEpoch = epoch
    this.#base = new CapturedBase(source, epoch, this.options)
  }

  async dropBase(): Promise<void> {
    const base = this.#base
    this.#base = undefined
    await base?.close()
  }

  async #reviewFolder(): Promise<void> {
    const before = this.#review.faults
    await this.#marker.requireUnchanged()
    this.space = await this.#folder.measure()
    // The position can be past the open epoch, whose file cannot be compared with anything yet.
    this.#review = await this.#inventory.review(Math.min(this.next, this.options.source.journal.manifest.epoch))
    const faulty = [...this.#review.faults.keys()]
    const hasLostBase = faulty.some((name) => epochInBaseName(name) !== undefined && !before.has(name))
    await this.#marker.save(hasLostBase ? { lacksBase: true } : {})
    const pauseMs = Math.max(REVIEW_MS.min, REVIEW_MS.perFile * this.#marker.content.stamps.size)
    this.#reviewAt = this.options.clock.now() + pauseMs
  }

  /** Passes over epochs that the node has pruned, or has skipped with a snapshot. */
  async #skipTo(epoch: number): Promise<void> {
    const { next, stamps } = this.#marker.content
    // The snapshot tells how that epoch ended, and the file may date from before a restore.
    stamps.delete(epochFileName(this.options.source.journal.manifest.epoch - 1))
    if (next < epoch) {
      // In a folder that has never had an epoch, the history begins late and has no gap.
      const last = next > 0 ? next - 1 : await this.#inventory.lastEpochBefore(epoch)
      if (last !== undefined && last + 1 < epoch) await this.#inventory.addGap(last + 1, epoch - 1)
      await this.#marker.save({ next: epoch, lastBatch: null, lacksBase: true })
    } else await this.#marker.save({ baseAtMs: 0 })
    await this.#position.moveTo(epoch)
    this.#reviewAt = 0
  }

  async #rewrite(epoch: number): Promise<void> {
    await this.#addEpoch(epoch)
    this.#reviewAt = 0
  }

  async #addNextEpoch(epoch: number): Promise<void> {
    const marker = this.#marker
    const lastBatch = this.options.source.journal.epochs.endOf(epoch) ?? null
    await this.#addEpoch(epoch).catch(async (error: unknown) => {
      // The operator is told to move the other past away, so the marker must forget it too.
      if (error instanceof MusigError && error.code === 'CHECK_FAILED' && marker.content.next > epoch)
        await marker.save({ next: epoch, lastBatch: null, baseAtMs: 0, stamps: new Map() })
      throw error
    })
    const { content } = marker
    if (content.next === epoch + 1 && content.lastBatch !== null && content.lastBatch !== lastBatch)
      throw new MusigError(
        'CHECK_FAILED',
        `files of another past were moved away from this folder, as before a restore from a backup; keep them apart from this history, and then run: truncate -s 0 ${marker.shellPath}`,
      )
    await marker.save(content.next > epoch + 1 ? {} : { next: epoch + 1, lastBatch })
    await this.#position.moveTo(epoch + 1)
  }

  async #addEpoch(epoch: number): Promise<void> {
    const { source, config } = this.options
    await this.#marker.requireUnchanged()
    // The fence of an upgrade already runs the next version.
    await this.#addCode([epoch, epoch + 1])
    const header = { clusterId: config.manifest.clusterId, epoch }
    await this.#inventory.ensure(epochFileName(epoch), () => encodeEpochFile(header, framesOfEpoch(source, epoch)))
  }

  /** A base that fails is given up, so that it cannot hold up the epochs after it. */
  async #addBase(base: CapturedBase): Promise<void> {
    await this.#marker.requireUnchanged()
    try {
      await this.#addCode([base.epoch + 1])
      await this.#inventory.ensure(baseFileName(base.epoch), () => base.encode())
      await this.#marker.save({ baseAtMs: Math.floor(this.options.clock.wallMs()), lacksBase: false })
      this.#baseFailure = undefined
    } catch (error) {
      // An application without snapshots can still have a history that begins at genesis.
      if (error instanceof MusigError && error.code === 'UNSUPPORTED' && !this.#marker.content.lacksBase) return
      this.#baseFailure = `the base of epoch ${base.epoch} is not written: ${describeDiskError(error)}; the node tries again when the next epoch closes`
    } finally {
      await this.dropBase()
    }
  }

  async #addCode(epochs: readonly number[]): Promise<void> {
    const { source, config } = this.options
    const versions = new Set(epochs.flatMap((epoch) => source.journal.epochs.manifestOf(epoch)?.machine ?? []))
    for (const version of config.openVersion ? [] : versions) {
      // A void upgrade may have no file.
      const file = await findMachineFile(config.store, version)
      if (file) await this.#inventory.ensure(join('machines', basename(file)), () => createReadStream(file))
    }
  }
}

function shortHash(bytes: Uint8Array): string {
  return toHex(sha256(bytes).subarray(0, 8))
}
