/**
 * Runs the writer of a history, and reports its status (operating/backups.md). The writer reads the
 * journal in short slices, and queues nothing: an epoch that cannot be written stays in the store.
 */
import { backoffMs } from '../../../base/backoff.js'
import { MusigError } from '../../../base/errors.js'
import type { SinkState, SinkStatus } from '../../../protocol/contract/status.js'
import { isReconfiguration } from '../../../protocol/model/dependency-keys.js'
import { sleep } from '../../../system/clock.js'
import type { DiskSpace } from '../../../system/disk-space.js'
import { startOf } from '../history/closed-epochs.js'
import { describeDiskError } from './history-folder.js'
import { HistoryWriter, type HistoryWriterOptions } from './history-writer.js'

const POLL_MS = 200
const BACKOFF_MS = { first: 2 * POLL_MS, max: 30_000 }

export interface HistorySinkOptions extends HistoryWriterOptions {
  changed(status: SinkStatus): void
}

export class HistorySink {
  readonly #writer: HistoryWriter
  readonly #stopping = new AbortController()
  #condition: Pick<SinkStatus, 'state' | 'lastError' | 'since'>
  #failures = 0
  #running: Promise<void> = Promise.resolve()

  constructor(private readonly options: HistorySinkOptions) {
    const onStall = (reason: string): void => this.#reportFailure('failing', reason)
    this.#writer = new HistoryWriter(options, { stop: this.#stopping.signal, onStall })
    this.#condition = { state: 'connecting', lastError: null, since: new Date(options.clock.wallMs()).toISOString() }
  }

  start(): void {
    this.options.source.executor.queue.onCommit(({ batch }) => {
      if (isReconfiguration(batch.keys)) this.#writer.onEpochEnd(batch.epoch)
    })
    this.#running = this.#run()
  }

  async stop(limitMs: number): Promise<void> {
    const ended = new AbortController()
    this.#stopping.abort()
    await this.#writer.dropBase()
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
    const position = countBefore(this.#writer.next)
    return { name, type, target, ...this.#condition, position, behind: countBefore(journal.manifest.epoch) - position }
  }

  /** Whether an epoch that can still be written has one of the first `batches` batches. */
  needs(batches: number): boolean {
    const { journal } = this.options.source
    const epoch = this.#writer.firstNeeded
    return epoch <= journal.manifest.epoch && startOf(journal, epoch) < batches
  }

  /** The latest measurement of the folder's disk. A new one could hang. */
  get space(): DiskSpace | undefined {
    return this.#writer.space
  }

  async #run(): Promise<void> {
    const [{ clock }, { signal }] = [this.options, this.#stopping]
    while (!signal.aborted)
      try {
        await this.#deliver()
      } catch (error) {
        const isBusy = error instanceof MusigError && error.code === 'BUSY'
        this.#reportFailure(isBusy ? 'waiting' : 'failing', describeDiskError(error))
        await sleep(clock, backoffMs(BACKOFF_MS, this.#failures++), signal)
      }
  }

  async #deliver(): Promise<void> {
    const [writer, { signal }] = [this.#writer, this.#stopping]
    await writer.open()
    while (!signal.aborted) {
      this.#offerIdleState()
      const hasWorked = await writer.step()
      const { problem } = writer
      this.#failures = 0
      // A node that is catching up with its folder would log each epoch.
      if (!hasWorked || problem?.state !== 'waiting' || this.#condition.state !== 'waiting')
        this.#enter(problem?.state ?? 'ready', problem?.reason ?? null)
      if (!hasWorked) await sleep(this.options.clock, POLL_MS, signal)
    }
  }

  /** Until the first batch of an epoch, the state is still that of the previous epoch's end. */
  #offerIdleState(): void {
    const { journal, executor } = this.options.source
    if (executor.queue.isAtCommitBoundary && executor.executedBatches === journal.epochStartPosition)
      this.#writer.onEpochEnd(journal.manifest.epoch - 1)
  }

  #reportFailure(state: SinkState, reason: string): void {
    this.#enter(state, `epoch ${this.#writer.next} is not written to ${this.options.spec.path}: ${reason}`)
  }

  #enter(state: SinkState, lastError: string | null): void {
    const before = this.#condition
    if (this.#stopping.signal.aborted || (state === before.state && lastError === before.lastError)) return
    const since = state === before.state ? before.since : new Date(this.options.clock.wallMs()).toISOString()
    this.#condition = { state, lastError, since }
    this.options.changed(this.status)
  }
}
