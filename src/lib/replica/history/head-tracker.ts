/**
 * Computes the head at the end of each epoch. The state has moved on by the time of a restart, so a
 * file in the store keeps the latest heads. It is only a cache, and is never synced.
 */
import { join } from 'node:path'
import { fromHex, type Id, toHex } from '../../base/bytes.js'
import type { Steps } from '../../base/interruptible-computation.js'
import { isReconfiguration } from '../../core/model/dependency-keys.js'
import { KeyedStateDigest } from '../../machines/keyed-state-digest.js'
import { slicedDigestOf } from '../../machines/table.js'
import { writeFileSync } from '../../system/disk.js'
import { createSerialQueue } from '../../system/serial-queue.js'
import { readLimitedSync } from '../../system/size-limited-read.js'
import type { ReplicaOptions } from '../options.js'
import { type HistorySource, isClosed } from './closed-epochs.js'
import { formatHead, type HistoryHead, parseHead } from './history-head.js'

const HEADS_FILE = 'history-heads'
const MAX_FILE_BYTES = 1024
const SLICE_MS = 5

export class HeadTracker {
  /** With the guard, the last epoch may not count as closed yet, so the one before is kept too. */
  #heads: HistoryHead[]
  readonly #path: string
  readonly #enqueue = createSerialQueue()
  #isStopped = false

  constructor(
    private readonly source: HistorySource,
    private readonly options: Pick<ReplicaOptions, 'config' | 'clock' | 'log'>,
  ) {
    this.#path = join(options.config.store, HEADS_FILE)
    this.#heads = readHeads(this.#path)
    source.executor.queue.onCommit(({ batch }, _, isReplay) => {
      if (!isReconfiguration(batch.keys) || (isReplay && batch.epoch <= (this.#heads.at(-1)?.epoch ?? -1))) return
      this.#record(batch.epoch).catch((err: unknown) => options.log.warn({ err }, 'the head of the epoch is not kept'))
    })
  }

  /** The head of the last closed epoch, or null if this node did not execute that epoch's end. */
  get latest(): string | null {
    const head = this.#heads.findLast(({ epoch }) => isClosed(this.source, epoch))
    return head && !isClosed(this.source, head.epoch + 1) ? formatHead(head) : null
  }

  /** Computes the head without the cache. The last executed batch must be the end of this epoch. */
  async computeAtEndOf(epoch: number): Promise<HistoryHead | undefined> {
    await this.#record(epoch)
    return this.#heads.find((head) => head.epoch === epoch)
  }

  stop(): void {
    this.#isStopped = true
  }

  /** Fixes the state before its first `await`. */
  async #record(epoch: number): Promise<void> {
    const count = this.source.executor.executedBatches
    const computeStateDigest = this.#captureState(count)
    await this.#enqueue(async () => {
      this.#heads = this.#heads.filter((head) => head.epoch === epoch - 1)
      const stateDigest = await computeStateDigest()
      const orderDigest = await this.#run(this.#orderDigestAfter(count))
      if (!stateDigest || !orderDigest || this.#isStopped) return
      this.#heads.push({ epoch, orderDigest, stateDigest })
      writeFileSync(this.#path, this.#heads.map((head) => `${formatHead(head)}\n`).join(''), { mode: 0o600 })
    })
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
        const point = await this.#run(steps)
        return point && toHex(new KeyedStateDigest(fromHex(point.sum)).digest())
      }
    }
    const steps = slicedDigestOf(executor.machine)?.capture()
    if (steps) return () => this.#run(steps).then((digest) => digest && toHex(digest))
    const { reportedDigest } = executor
    return async () => reportedDigest
  }

  /** Starts again whenever a garbage collection replaces the logs. */
  *#orderDigestAfter(count: number): Steps<Id | undefined> {
    const { clock } = this.options
    for (;;) {
      const { logs } = this.source.journal
      if (count < logs.first || count > logs.count) return undefined
      const end = clock.now() + SLICE_MS
      if (logs.hash(() => clock.now() >= end))
        for (const steps = logs.segmentAt(count).orderDigestAfter(count); logs === this.source.journal.logs; yield) {
          const step = steps.next()
          if (step.done) return step.value
        }
      yield
    }
  }

  /** Returns undefined if the node stops first. */
  async #run<T>(steps: Steps<T>): Promise<T | undefined> {
    const { clock } = this.options
    for (; !this.#isStopped; await clock.nextTurn())
      for (const end = clock.now() + SLICE_MS; clock.now() < end; ) {
        const step = steps.next()
        if (step.done) return step.value
      }
    return undefined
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
