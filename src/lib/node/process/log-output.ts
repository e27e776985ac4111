/**
 * Writes the log of a process without ever waiting for its reader. A node that waited for a full pipe
 * would neither vote nor react to a signal. While the output has room, each line is written at once,
 * so even a process that is killed loses none.
 */
import { writeSync } from 'node:fs'
import { pino } from 'pino'
import { present } from '../../base/errors.js'

/** How much of the log is kept while the output takes nothing. Older lines are dropped first. */
export const MAX_BUFFERED_LOG_BYTES = 4 * 1024 * 1024
const RETRY_MS = 20
/** A process that ends waits for its reader for `totalMs`, but only for `stalledMs` after the last progress. */
const FLUSH = { stalledMs: 1_000, totalMs: 3_000, pauseMs: 2 }

/** Writes what fits of these bytes, and returns their number. Throws if none fits. */
export type WriteBytes = (bytes: Uint8Array) => number

export class LogOutput {
  /** The rest of a line that the output has begun to take. Dropping it would corrupt two lines. */
  #begun: Uint8Array = new Uint8Array()
  /** The lines that wait, oldest first. */
  #lines: Uint8Array[] = []
  #bytes = 0
  /** The number of dropped lines that the log does not mention yet. */
  #unreported = 0
  #retry: NodeJS.Timeout | undefined

  constructor(
    private readonly writeBytes: WriteBytes,
    private readonly onDropped: (lines: number) => void,
  ) {}

  write(line: string): void {
    const bytes = Buffer.from(line)
    this.#lines.push(bytes)
    this.#bytes += bytes.length
    // A busy process may log more than the buffer holds before its timer can run.
    if (!this.#retry || this.#bytes > MAX_BUFFERED_LOG_BYTES) this.#writeWhatFits()
    if (this.#bytes > MAX_BUFFERED_LOG_BYTES) this.#dropOldest()
  }

  /** Blocks until the reader has taken all lines, or has stalled. Only a process that ends may call this. */
  flush(): void {
    const startedAt = performance.now()
    let progressAt = startedAt
    const isOver = (now: number) => now - progressAt > FLUSH.stalledMs || now - startedAt > FLUSH.totalMs
    while (!this.#isEmpty && !isOver(performance.now())) {
      if (this.#writeWhatFits() > 0) progressAt = performance.now()
      else Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, FLUSH.pauseMs)
    }
  }

  get #isEmpty(): boolean {
    return this.#begun.length === 0 && this.#lines.length === 0
  }

  /** Returns the number of bytes that the output has taken. */
  #writeWhatFits(): number {
    clearTimeout(this.#retry)
    this.#retry = undefined
    let written = 0
    try {
      while (!this.#isEmpty) written += this.#writeNext()
    } catch {
      // The pipe or the disk is full, or the reader is gone. A named pipe can get a new one.
      this.#retry = setTimeout(() => this.#writeWhatFits(), RETRY_MS).unref()
    }
    return written
  }

  #writeNext(): number {
    if (this.#begun.length > 0) return this.#begin(this.#begun)
    if (this.#unreported > 0) {
      const written = this.#begin(warningAbout(this.#unreported))
      this.#unreported = 0
      return written
    }
    const line = present(this.#lines[0], 'a line that waits')
    const written = this.#begin(line)
    this.#lines.shift()
    this.#bytes -= line.length
    return written
  }

  #begin(bytes: Uint8Array): number {
    const written = this.writeBytes(bytes)
    this.#begun = bytes.subarray(written)
    return written
  }

  /** Frees a quarter of the buffer at once, and keeps the newest line, which may tell why the process ends. */
  #dropOldest(): void {
    let count = 0
    for (const line of this.#lines.slice(0, -1)) {
      if (this.#bytes <= (MAX_BUFFERED_LOG_BYTES * 3) / 4) break
      this.#bytes -= line.length
      count++
    }
    this.#lines = this.#lines.slice(count)
    this.#unreported += count
    this.onDropped(count)
  }
}

/** Returns the line that stands in the place of dropped ones, in the format of the logger. */
function warningAbout(droppedLines: number): Uint8Array {
  const msg = `dropped ${droppedLines} lines of this log, because its reader or its disk did not take them`
  const entry = { level: pino.levels.values['warn'], time: new Date().toISOString(), droppedLines, msg }
  return Buffer.from(`${JSON.stringify(entry)}\n`)
}

/** Puts stdout into the mode in which a write that does not fit fails, and returns its writer. */
export function nonBlockingStdout(): WriteBytes {
  // Node.js does that for a pipe or a socket when `process.stdout` is first used, but not for a terminal.
  const stdout: { fd: number; _handle?: { setBlocking(isBlocking: boolean): void } } = process.stdout
  stdout._handle?.setBlocking(false)
  return (bytes) => writeSync(stdout.fd, bytes)
}
