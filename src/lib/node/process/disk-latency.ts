/** Measures how long a node waits for its disk, for the limit `slow-disk` and for the status of a disk that hangs. */
import { performance } from 'node:perf_hooks'
import { present } from '../../base/errors.js'
import type { DriverObserver } from '../replica/driver.js'

/** The latency is the median of the latest writes, so that a single slow write does not count. */
const WRITES = { min: 5, max: 15, maxAgeMs: 5 * 60_000 } as const

export class DiskLatency implements DriverObserver {
  readonly #writes: { at: number; waitedMs: number }[] = []
  #idleAtLastWriteMs = 0
  /** Undefined unless a write is in progress. */
  #idleAtStartOfWriteMs: number | undefined

  /** `idleMs` returns the total time for which the event loop has had nothing to do. */
  constructor(
    private readonly now = () => performance.now(),
    private readonly idleMs = () => performance.eventLoopUtilization().idle,
  ) {}

  willStore(): void {
    this.#idleAtStartOfWriteMs ??= this.idleMs()
  }

  appended(_records: number, durationMs: number): void {
    this.#idleAtStartOfWriteMs = undefined
    const idleMs = this.idleMs()
    // A busy process notices the end of a write late, which is not the fault of the disk.
    this.#writes.push({ at: this.now(), waitedMs: Math.min(durationMs, idleMs - this.#idleAtLastWriteMs) })
    this.#idleAtLastWriteMs = idleMs
    if (this.#writes.length > WRITES.max) this.#writes.shift()
  }

  /** The wait for the write that is in progress, or 0. A write that never ends is in no median. */
  get currentWaitMs(): number {
    return this.#idleAtStartOfWriteMs === undefined ? 0 : Math.round(this.idleMs() - this.#idleAtStartOfWriteMs)
  }

  /** The median wait for a durable write, or 0 if there were too few writes recently. */
  get medianMs(): number {
    const since = this.now() - WRITES.maxAgeMs
    const waits = this.#writes.flatMap(({ at, waitedMs }) => (at >= since ? [waitedMs] : []))
    return waits.length < WRITES.min ? 0 : present(waits.sort((a, b) => a - b)[waits.length >> 1], 'the median')
  }
}
