/**
 * Computes the head at the end of each epoch. The state has moved on by the time of a restart, so a
 * file in the store keeps the latest heads. It is only a cache, and is never synced.
 */
import { join } from 'node:path'
import { fromHex, type Id, toHex } from '../../../base/bytes.js'
import type { Steps } from '../../../base/interruptible-computation.js'
import { KeyedStateDigest } from '../../../protocol/machines/keyed-state-digest.js'
import { slicedDigestOf } from '../../../protocol/machines/table.js'
import { isReconfiguration } from '../../../protocol/model/dependency-keys.js'
import { sleep } from '../../../system/clock.js'
import { writeFileSync } from '../../../system/disk.js'
import { createSerialQueue } from '../../../system/serial-queue.js'
import { readLimitedSync } from '../../../system/size-limited-read.js'
import type { ReplicaOptions } from '../options.js'
import { isClosed } from './closed-epochs.js'
import { collectPast, PastDigest, type PastSource } from './epoch-past.js'
import { formatFullHead, formatHead, type HistoryHead, parseHead } from './history-head.js'
import { TimeSlices } from './time-slices.js'

const HEADS_FILE = 'history-heads'
const MAX_FILE_BYTES = 1024
const POLL_MS = 100
/**
 * The digest of a past is followed by a pause of this many times its work. That work grows with
 * the retained batches, so short epochs or an archive would otherwise take all of a node's time.
 */
const PAUSE_FACTOR = 19

export class HeadTracker {
  /** With the guard, the last epoch may not count as closed yet, so the one before is kept too. */
  #heads: HistoryHead[]
  readonly #path: string
  readonly #enqueue = createSerialQueue()
  readonly #enqueuePast = createSerialQueue()
  readonly #stopping = new AbortController()
  readonly #slices: TimeSlices

  constructor(
    private readonly source: PastSource,
    private readonly options: Pick<ReplicaOptions, 'config' | 'clock' | 'log'>,
  ) {
    this.#path = join(options.config.store, HEADS_FILE)
    this.#slices = new TimeSlices(options.clock, () => this.#stopping.signal.aborted)
    this.#heads = readHeads(this.#path)
    for (const head of this.#heads) if (!head.pastDigest) this.#completeLater(head)
    source.executor.queue.onCommit(({ batch }, _, isReplay) => {
      if (!isReconfiguration(batch.keys) || (isReplay && batch.epoch <= (this.#heads.at(-1)?.epoch ?? -1))) return
      this.#record(batch.epoch).catch((err: unknown) => options.log.warn({ err }, 'the head of the epoch is not kept'))
    })
  }

  /** The head of the last closed epoch, or null if this node did not execute that epoch's end. */
  get latest(): string | null {
    return this.#latest ? formatHead(this.#latest) : null
  }

  /** The same with the digest of the past, or null while that is being computed. */
  get latestFull(): string | null {
    return this.#latest ? formatFullHead(this.#latest) : null
  }

  get #latest(): HistoryHead | undefined {
    const head = this.#heads.findLast(({ epoch }) => isClosed(this.source, epoch))
    return head && !isClosed(this.source, head.epoch + 1) ? head : undefined
  }

  /**
   * Computes the head without the cache. The last executed batch must be the end of this epoch, but
   * only until the first `await`.
   */
  async capture(epoch: number): Promise<HistoryHead | undefined> {
    const count = this.source.executor.executedBatches
    const computeStateDigest = this.#captureState(count)
    return this.#enqueue(async () => {
      const stateDigest = await computeStateDigest()
      const orderDigest = await this.#slices.run(this.#orderDigestAfter(count))
      return stateDigest && orderDigest ? { epoch, orderDigest, stateDigest } : undefined
    })
  }

  /** Computes the last part of a full head. The node must have executed and left the epoch. */
  async computePastDigest(epoch: number, slices = this.#slices): Promise<Id | undefined> {
    const { manifest, store } = this.options.config
    const newDigest = () => new PastDigest(manifest.clusterId, store)
    const past = await slices.run(collectPast(this.source, epoch, newDigest, slices.isOver))
    return past && slices.run(past.entries.finish(past.chain)).finally(() => past.entries.close())
  }

  stop(): void {
    this.#stopping.abort()
  }

  async #record(epoch: number): Promise<void> {
    this.#heads = this.#heads.filter((head) => head.epoch < epoch)
    const head = await this.capture(epoch)
    if (!head || this.#stopping.signal.aborted) return
    this.#heads = [...this.#heads.filter((earlier) => earlier.epoch === epoch - 1), head]
    this.#completeLater(head)
    this.#save()
  }

  #completeLater(head: HistoryHead): void {
    const [{ clock, log }, { signal }] = [this.options, this.#stopping]
    const isObsolete = (): boolean =>
      signal.aborted || !this.#heads.includes(head) || isClosed(this.source, head.epoch + 1)
    const complete = async (): Promise<void> => {
      do await sleep(clock, POLL_MS, signal, true)
      while (!isObsolete() && !isClosed(this.source, head.epoch))
      const slices = new TimeSlices(clock, isObsolete)
      head.pastDigest = await this.computePastDigest(head.epoch, slices)
      if (!isObsolete()) this.#save()
      await sleep(clock, PAUSE_FACTOR * slices.workMs, signal, true)
    }
    this.#enqueuePast(complete).catch((err: unknown) => log.warn({ err }, 'the epoch has no full head at this node'))
  }

  #save(): void {
    const lines = this.#heads.map((head) => `${formatFullHead(head) ?? formatHead(head)}\n`)
    writeFileSync(this.#path, lines.join(''), { mode: 0o600 })
  }

  #captureState(count: number): () => Promise<Id | undefined> {
    const { executor } = this.source
    const { values } = executor.machine
    const { canCapture, pendingSteps } = executor.runtime
    // A state between a fatal transaction and its repair has no head (UPGRADE-17). A whole-state
    // machine also cannot capture while it answers a query, but it has its digest then.
    if (canCapture === false && (values || pendingSteps)) return async () => undefined
    if (values) {
      const steps = values.capturePoint(count)
      return async () => {
        const point = await this.#slices.run(steps)
        return point && toHex(new KeyedStateDigest(fromHex(point.sum)).digest())
      }
    }
    const steps = slicedDigestOf(executor.machine)?.capture()
    if (steps) return () => this.#slices.run(steps).then((digest) => digest && toHex(digest))
    const { reportedDigest } = executor
    return async () => reportedDigest
  }

  /** Starts again whenever a garbage collection replaces the logs. */
  *#orderDigestAfter(count: number): Steps<Id | undefined> {
    for (;;) {
      const { logs } = this.source.journal
      if (count < logs.first || count > logs.count) return undefined
      if (logs.hash(this.#slices.isOver))
        for (const steps = logs.segmentAt(count).orderDigestAfter(count); logs === this.source.journal.logs; yield) {
          const step = steps.next()
          if (step.done) return step.value
        }
      yield
    }
  }
}

function readHeads(path: string): HistoryHead[] {
  try {
    const completeLines = readLimitedSync(path, MAX_FILE_BYTES).toString('latin1').split('\n').slice(0, -1)
    return completeLines.flatMap((line) => parseHead(line) ?? [])
  } catch {
    return []
  }
}
