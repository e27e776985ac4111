/**
 * Writes each closed epoch to a file, with the code and the genesis state that executing it needs
 * (operating/history.md). It reads the journal in short slices, and queues nothing: an epoch that
 * cannot be written stays in the store.
 */
import { createReadStream } from 'node:fs'
import { basename, join, relative } from 'node:path'
import { toHex, utf8 } from '../../base/bytes.js'
import { MusigError, reasonOf } from '../../base/errors.js'
import { sha256 } from '../../base/hash.js'
import type { SinkState, SinkStatus } from '../../contract/status.js'
import { GENESIS_FILE, requireGenesisState } from '../../execution/genesis-state.js'
import { findMachineFile } from '../../execution/machine-files.js'
import { openExportFile } from '../../execution/state-export-file.js'
import { sleep } from '../../system/clock.js'
import { diskOf, existsSync, rename } from '../../system/disk.js'
import { syncFolder } from '../../system/fsync-folder.js'
import { readLimitedSync } from '../../system/size-limited-read.js'
import { type HistorySource, isClosed, isPruned, startOf } from '../history/closed-epochs.js'
import { describeEpochs, encodeEpochFile, epochFileName } from '../history/epoch-file.js'
import { framesOfEpoch } from '../history/epoch-frames.js'
import type { ReplicaOptions } from '../options.js'
import { type Gap, HistoryFolder } from './history-folder.js'
import type { SinkSpec } from './sink-flag-parser.js'

const POLL_MS = 200
const GAP_POLL_MS = 2_000
const MAX_BACKOFF_MS = 30_000
const MAX_POSITION_BYTES = 16

export interface HistorySinkOptions extends Pick<ReplicaOptions, 'config' | 'clock'> {
  spec: SinkSpec & { type: 'history' }
  source: HistorySource
  publicKey: Uint8Array
  changed(status: SinkStatus): void
}

export class HistorySink {
  readonly #folder: HistoryFolder
  /** The position is in the store, because operators may move the folder's content away. */
  readonly #positionFile: string
  readonly #stopping = new AbortController()
  /** The first epoch that is neither written nor marked as a gap. */
  #next: number
  #condition: Pick<SinkStatus, 'state' | 'lastError' | 'since'>
  #failures = 0
  #running: Promise<void> = Promise.resolve()

  constructor(private readonly options: HistorySinkOptions) {
    const { spec, config, publicKey, clock } = options
    const { store, manifest } = config
    this.#folder = new HistoryFolder(spec.path, { clusterId: manifest.clusterId, store, writer: shortHash(publicKey) })
    this.#positionFile = join(store, `history-position-${shortHash(utf8(relative(store, spec.path)))}`)
    this.#next = readPosition(this.#positionFile)
    this.#condition = { state: 'connecting', lastError: null, since: new Date(clock.wallMs()).toISOString() }
  }

  start(): void {
    this.#running = this.#run()
  }

  async stop(limitMs: number): Promise<void> {
    const ended = new AbortController()
    this.#stopping.abort()
    void this.#running.then(() => ended.abort())
    await sleep(this.options.clock, limitMs, ended.signal)
  }

  suspend(reason: string): void {
    this.#enter('stopped', reason)
    this.#stopping.abort()
  }

  /** The transactions of the open epoch do not count as `behind`, because they are not due. */
  get status(): SinkStatus {
    const { name, type, target } = this.options.spec
    const { journal, executor } = this.options.source
    const countBefore = (epoch: number): number =>
      executor.countOf(Math.min(executor.executedBatches, startOf(journal, Math.min(epoch, journal.manifest.epoch))))
    const position = countBefore(this.#next)
    return { name, type, target, ...this.#condition, position, behind: countBefore(journal.manifest.epoch) - position }
  }

  /** Whether an epoch that can still be written has one of the first `batches` batches. */
  needs(batches: number): boolean {
    const { journal } = this.options.source
    const epoch = this.#firstUnpruned
    return epoch <= journal.manifest.epoch && startOf(journal, epoch) < batches
  }

  get #firstUnpruned(): number {
    const { journal } = this.options.source
    let epoch = this.#next
    while (epoch <= journal.manifest.epoch && isPruned(journal, epoch)) epoch++
    return epoch
  }

  async #run(): Promise<void> {
    const [{ clock, spec }, { signal }] = [this.options, this.#stopping]
    while (!signal.aborted)
      try {
        await this.#deliver()
      } catch (error) {
        const isBusy = error instanceof MusigError && error.code === 'BUSY'
        this.#enter(
          isBusy ? 'waiting' : 'failing',
          `epoch ${this.#next} is not written to ${spec.path}: ${reasonOf(error)}`,
        )
        await sleep(clock, Math.min(MAX_BACKOFF_MS, POLL_MS * 2 ** ++this.#failures), signal)
      }
  }

  async #deliver(): Promise<void> {
    const [{ source, clock }, { signal }] = [this.options, this.#stopping]
    await this.#folder.open()
    if (this.#next === 0) await this.#addGenesisState()
    let gaps = await this.#folder.updateGaps()
    while (!signal.aborted) {
      const epoch = this.#firstUnpruned
      if (epoch > this.#next) {
        await this.#folder.addGap(this.#next, epoch - 1)
        await this.#advanceTo(epoch)
        gaps = await this.#folder.updateGaps()
      } else if (isClosed(source, epoch)) {
        await this.#addEpoch(epoch)
        await this.#advanceTo(epoch + 1)
        this.#reportSuccess(gaps)
      } else {
        this.#reportSuccess(gaps)
        await sleep(clock, gaps.length > 0 ? GAP_POLL_MS : POLL_MS, signal)
        if (gaps.length > 0) gaps = await this.#folder.updateGaps()
      }
    }
  }

  /** The store deletes its copy when it prunes, which waits for epoch 0 to be written. */
  async #addGenesisState(): Promise<void> {
    const { config, spec } = this.options
    const [copy, target] = [join(config.store, GENESIS_FILE), join(spec.path, GENESIS_FILE)]
    if (!existsSync(copy)) return
    await this.#addCopy(GENESIS_FILE, copy)
    // An earlier cluster may have left its genesis state here without closing an epoch.
    const state = await openExportFile(target, {
      onHeader: (header) => requireGenesisState(config.manifest, header, target),
    })
    await state.close()
  }

  async #addEpoch(epoch: number): Promise<void> {
    const { source, config } = this.options
    // The fence of an upgrade already runs the next version. A void upgrade may have no file.
    const versions = new Set([epoch, epoch + 1].flatMap((one) => source.journal.epochs.manifestOf(one)?.machine ?? []))
    for (const version of config.openVersion ? [] : versions) {
      const file = await findMachineFile(config.store, version)
      if (file !== undefined) await this.#addCopy(join('machines', basename(file)), file)
    }
    // Another node, or this one before a crash, may not have synced the file's name yet.
    if (await this.#folder.hasEpoch(epoch)) return syncFolder(this.options.spec.path)
    const pieces = encodeEpochFile({ clusterId: config.manifest.clusterId, epoch }, framesOfEpoch(source, epoch))
    await this.#folder.add(
      epochFileName(epoch),
      this.#untilStopped(() => pieces),
    )
  }

  async #addCopy(name: string, file: string): Promise<void> {
    if (!(await this.#folder.has(name)))
      await this.#folder.add(
        name,
        this.#untilStopped(() => createReadStream(file)),
      )
  }

  /** Takes no piece after a stop, because the store is closed then. */
  async *#untilStopped(open: () => Iterable<Uint8Array> | AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
    const { signal } = this.#stopping
    signal.throwIfAborted()
    for await (const piece of open()) {
      yield piece
      signal.throwIfAborted()
    }
  }

  /** If the node pruned before the position is durable, a crash would make it report a false gap. */
  async #advanceTo(epoch: number): Promise<void> {
    const draft = `${this.#positionFile}.new`
    const file = await diskOf(draft).fs.promises.open(draft, 'w', 0o600)
    try {
      await file.writeFile(utf8(`${epoch}\n`))
      await file.sync()
    } finally {
      await file.close()
    }
    await rename(draft, this.#positionFile)
    await syncFolder(this.options.config.store)
    this.#next = epoch
  }

  #reportSuccess([gap, ...others]: readonly Gap[]): void {
    this.#failures = 0
    if (!gap) return this.#enter('ready', null)
    this.#enter(
      'failing',
      `the history has ${others.length > 0 ? `${others.length + 1} gaps` : 'a gap'}, and goes on after it: this node lacks ${describeEpochs(gap.first, gap.last)}; copy those files from another node, or delete ${gap.path} if they are kept elsewhere`,
    )
  }

  #enter(state: SinkState, lastError: string | null): void {
    const before = this.#condition
    if (this.#stopping.signal.aborted || (state === before.state && lastError === before.lastError)) return
    const since = state === before.state ? before.since : new Date(this.options.clock.wallMs()).toISOString()
    this.#condition = { state, lastError, since }
    this.options.changed(this.status)
  }
}

function shortHash(bytes: Uint8Array): string {
  return toHex(sha256(bytes).subarray(0, 8))
}

/** Without a position, the sink starts at epoch 0 and passes over the files that exist. */
function readPosition(path: string): number {
  try {
    return Number(/^(\d+)\n$/.exec(readLimitedSync(path, MAX_POSITION_BYTES).toString('latin1'))?.[1] ?? 0)
  } catch {
    return 0
  }
}
