/**
 * Delivers the node's executed transactions to one sink, in order and once each, while the node
 * runs. Responsible for the sink's progress.
 * Nothing is queued: a slow or unavailable sink simply stays at its position in the log.
 */

import type { Id } from '../../../base/bytes.js'
import type { ExecutedLog } from '../../execution/executed-transaction-log.js'
import { advanceProgress, countOf, findProgress, isNextHeld, type SinkProgress } from './delivered-transactions.js'
import { LogDigest } from './prefix-digest.js'
import { RetryingFeed, type RetryOptions } from './retrying-feed.js'
import { type Sink, SinkGapError, type SinkRecord, sinkRecord } from './sink-interface.js'

export interface FeedOptions extends RetryOptions {
  sink: Sink
  log: ExecutedLog
  clusterId: Id
}

/**
 * The maximum number of records, and approximate bytes, in one write. A single record may exceed
 * the byte limit.
 */
const MAX_GROUP = { records: 1000, bytes: 1024 * 1024 } as const
/** The minimum size of a record in bytes, excluding its payload, keys and receipt. */
const RECORD_BYTES = 300
/** The number of records to build before yielding to the event loop. */
const RECORDS_PER_YIELD = 50
/** How often the position of an idle sink is checked. */
const IDLE_CHECK_MS = 1_000

export class SinkFeeder extends RetryingFeed {
  readonly #options: FeedOptions
  #digest: LogDigest
  /** The sink's progress in this node's log; undefined until the sink has been opened. */
  #progress: SinkProgress | undefined

  constructor(options: FeedOptions) {
    super(options)
    this.#options = options
    this.#digest = LogDigest.empty(options.log, options.clusterId)
  }

  protected get counts() {
    const position = this.#progress ? countOf(this.#progress) : null
    return { position, behind: position === null ? null : this.#options.log.size - position }
  }

  /** The length of the log prefix that is durable in the sink. */
  get deliveredCount(): number {
    return this.#progress?.prefixLength ?? 0
  }

  protected async deliver(stopping: AbortSignal): Promise<void> {
    const { sink, log, clusterId } = this.#options
    const ended = new AbortController()
    const signal = AbortSignal.any([stopping, ended.signal])
    let lost: Error | undefined
    const position = await this.awaitResponse(
      sink.open((error) => {
        lost = error
        ended.abort()
      }),
    )
    const waits = (why: string) => this.enter('waiting', why)
    const found = await findProgress({ sink, log, clusterId, position, digest: this.#digest, signal, onWaiting: waits })
    if (found) {
      this.#digest = found.digest
      this.#progress = found.progress
      // A sink may open and still reject writes, so only a write ends a failure and the backoff.
      if (this.status.state !== 'failing') this.enter('ready', null)
    }
    while (this.#progress && !signal.aborted) {
      const group = await this.#nextGroup(this.#progress)
      if (group.records.length > 0) await this.awaitResponse(sink.write(group.records))
      this.#digest = group.digest
      this.#progress = group.progress
      this.onDelivered()
      await this.#awaitWork(group.progress, signal)
    }
    if (lost) throw lost
  }

  /** Waits until the log has grown or `signal` aborts, and meanwhile checks the sink's position. */
  async #awaitWork(progress: SinkProgress, signal: AbortSignal): Promise<void> {
    const { sink, log } = this.#options
    const isIdle = () => log.size <= progress.prefixLength && !signal.aborted
    if (!sink.checkPosition) return log.waitForGrowth(progress.prefixLength, signal)
    while (isIdle()) {
      const wait = new AbortController()
      const end = () => wait.abort()
      const timer = setTimeout(end, IDLE_CHECK_MS).unref()
      signal.addEventListener('abort', end)
      await log.waitForGrowth(progress.prefixLength, wait.signal)
      signal.removeEventListener('abort', end)
      clearTimeout(timer)
      if (isIdle()) await this.awaitResponse(sink.checkPosition(countOf(progress)))
    }
  }

  /** Builds the next group of records, and returns the sink's progress once they are written. */
  async #nextGroup(from: SinkProgress): Promise<{ records: SinkRecord[]; progress: SinkProgress; digest: LogDigest }> {
    const { log } = this.#options
    const digest = this.#digest.copy()
    const records: SinkRecord[] = []
    let progress = from
    let bytes = 0
    for (
      let steps = 0;
      steps < MAX_GROUP.records && progress.prefixLength < log.size && bytes < MAX_GROUP.bytes;
      steps++
    ) {
      // Yield to the event loop.
      if (steps % RECORDS_PER_YIELD === 0) await new Promise((resolve) => setImmediate(resolve))
      const at = progress.prefixLength
      const isHeld = isNextHeld(progress)
      progress = advanceProgress(progress)
      digest.next()
      if (isHeld) continue
      if (at < log.firstUnprunedPosition) throw new SinkGapError(at)
      const record = sinkRecord(log.at(at), countOf(progress) - 1, progress.later === 0 ? digest.value : null)
      bytes += sizeOf(record)
      records.push(record)
    }
    return { records, progress, digest }
  }
}

/**
 * Estimates a record's size in bytes. It never overestimates, so that a group that was sent before
 * still fits when it is sent again. The receipt counts because it may be the largest part.
 */
function sizeOf({ payload, keys, receipt }: SinkRecord): number {
  return RECORD_BYTES + payload.length + keys.join().length + JSON.stringify(receipt).length
}
