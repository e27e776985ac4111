/**
 * Reads the logs of a cluster's nodes, merged by time and filtered by node and transaction. The
 * logs can be read once or followed as they grow.
 */
import { closeSync, existsSync, fstatSync, openSync, readSync } from 'node:fs'
import type { Id } from '../../../base/bytes.js'
import type { NodeRef } from '../../../client/client.js'
import { type ClusterFolder, nodeArgument, nodeRecord } from '../cluster-folder.js'
import { requireLocalCluster } from '../remote-cluster.js'

/** Selects the log lines to show. */
export interface LogFilter {
  /** A signer or peer; undefined: all. */
  node: NodeRef | undefined
  /** The id of a transaction, or at least its first six digits. */
  txId: string | undefined
}

/** A log line: a JSON record from the process, or plain text. */
export interface LogLine {
  /**
   * The signer that wrote the line, or the peer as `peer:0`; undefined if the line names no node.
   */
  self: number | string | undefined
  /** Milliseconds since 1970; NaN if unknown. */
  at: number
  level: number
  message: string
  /** All other fields. */
  fields: Record<string, unknown>
  raw: string
}

const CHUNK_BYTES = 256 * 1024
const POLL_MS = 200
/**
 * The log level assigned to lines that are not JSON, which are errors from Node.js or from startup.
 */
const ERROR_LEVEL = 50

/** A log file and the offset up to which it was read, which is the beginning of a line. */
interface LogFile {
  path: string
  offset: number
}

/**
 * Reads a cluster's logs. The constructor throws `NOT_FOUND` for an unknown cluster, and
 * `BAD_INPUT` for an unknown node.
 */
export class LogReader {
  readonly #filter: LogFilter
  readonly #files: LogFile[]
  /** Batches that contain the wanted transaction. */
  readonly #batches = new Set<Id>()

  constructor(folder: ClusterFolder, filter: LogFilter) {
    const record = folder.read()
    requireLocalCluster(record, "each log is on its own machine, as in: journalctl --unit 'musig-signer@*'")
    const { node } = filter
    const wanted = node === undefined ? [...record.signers, ...record.peers] : [nodeRecord(record, node)]
    this.#filter = filter
    this.#files = [...new Set(wanted.map(({ log }) => folder.resolve(log)))].map((path) => ({ path, offset: 0 }))
  }

  /**
   * Yields the lines written since the last call, oldest first. They are yielded one by one,
   * because months of logs may not fit into memory.
   */
  *read(): Iterable<LogLine> {
    // Logs mention a batch before they say which transactions it contains.
    if (this.#filter.txId !== undefined)
      for (const file of this.#files) for (const { fields } of linesOf({ ...file })) this.#noteBatch(fields)
    const logs = this.#files.map((file) => linesOf(file))
    const next = logs.map((log) => log.next())
    for (;;) {
      // Lines without a time stay after the line before them.
      const earliest = next.reduce(
        (best, { done, value }, i) =>
          !done && value.at < (next[best]?.value?.at ?? Number.POSITIVE_INFINITY) ? i : best,
        -1,
      )
      const line = next[earliest]?.value
      const log = logs[earliest]
      if (!line || !log) return
      if (this.#isWanted(line)) yield line
      next[earliest] = log.next()
    }
  }

  /** Calls `onLine` for each new line until the signal aborts. */
  async follow(onLine: (line: LogLine) => void, signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      for (const line of this.read()) onLine(line)
      await new Promise<void>((resolve) => {
        const timer = setTimeout(done, POLL_MS)
        function done() {
          clearTimeout(timer)
          signal.removeEventListener('abort', done)
          resolve()
        }
        signal.addEventListener('abort', done)
      })
    }
  }

  #noteBatch({ txIds, batchId }: Record<string, unknown>): void {
    const { txId } = this.#filter
    if (txId === undefined || typeof batchId !== 'string' || !Array.isArray(txIds)) return
    if (txIds.some((id: unknown) => typeof id === 'string' && id.startsWith(txId))) this.#batches.add(batchId)
  }

  #isWanted({ self, raw, fields }: LogLine): boolean {
    const { node } = this.#filter
    if (node !== undefined && self !== undefined && self !== nodeArgument(node)) return false
    if (this.#filter.txId === undefined) return true
    return (
      raw.includes(`"${this.#filter.txId}`) ||
      (typeof fields['batchId'] === 'string' && this.#batches.has(fields['batchId']))
    )
  }
}

/** The complete lines after the offset of a file. */
function* linesOf(file: LogFile): Generator<LogLine, undefined> {
  if (!existsSync(file.path)) return
  const descriptor = openSync(file.path, 'r')
  try {
    // The log was rotated or truncated since the last read.
    if (fstatSync(descriptor).size < file.offset) file.offset = 0
    const chunk = Buffer.alloc(CHUNK_BYTES)
    let partialLine = Buffer.alloc(0)
    let at = 0
    for (;;) {
      const length = readSync(descriptor, chunk, 0, chunk.length, file.offset + partialLine.length)
      if (length === 0) return
      const read = Buffer.concat([partialLine, chunk.subarray(0, length)])
      const end = read.lastIndexOf('\n') + 1
      partialLine = read.subarray(end)
      file.offset += end
      for (const raw of read.toString('utf8', 0, end).split('\n')) {
        if (raw === '') continue
        const line = parseLine(raw, at)
        at = line.at
        yield line
      }
    }
  } finally {
    closeSync(descriptor)
  }
}

/** Parses one log line. `before` is the time of the previous line. */
function parseLine(raw: string, before: number): LogLine {
  try {
    const read: unknown = JSON.parse(raw)
    // A state machine may print a bare value.
    if (typeof read !== 'object' || read === null) throw new TypeError('not a log record')
    const { level, time, self, msg, ...fields } = read as Record<string, unknown>
    const at = Date.parse(String(time))
    return {
      self: typeof self === 'number' || typeof self === 'string' ? self : undefined,
      at: Number.isNaN(at) ? before : at,
      level: typeof level === 'number' ? level : ERROR_LEVEL,
      message: String(msg ?? ''),
      fields,
      raw,
    }
  } catch {
    return { self: undefined, at: before, level: ERROR_LEVEL, message: raw, fields: {}, raw }
  }
}
