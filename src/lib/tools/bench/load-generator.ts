/**
 * Sends the transactions of a benchmark and measures their latencies. In a closed loop, each client
 * sends its next request when it receives a response. In an open loop, requests are sent on a fixed
 * schedule and latency counts from the scheduled time, which avoids coordinated omission.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { build, type Histogram } from 'hdr-histogram-js'
import { MusigError } from '../../base/errors.js'
import type { Client } from '../../client/client.js'
import type { TransactionResult } from '../../protocol/contract/transactions.js'
import type { Transaction } from '../../protocol/model/transaction.js'
import type { BenchSettings } from './benchmark-settings.js'

const TIMEOUT_MS = 30_000
/** The longest latency that is recorded, in microseconds. */
const MAX_LATENCY_US = 60_000_000
/**
 * The maximum number of requests in flight in an open loop. Further requests count as `BUSY`
 * errors.
 */
const MAX_IN_FLIGHT = 8192
const TOO_MANY_IN_FLIGHT = new MusigError('BUSY', `${MAX_IN_FLIGHT} requests were in flight; lower the rate`)

/** The source of a benchmark's transactions. */
export interface Workload {
  /**
   * Returns a function for each transaction that must be executed before the benchmark. If all were
   * built at once, the last ones would expire before a slow cluster reaches them.
   */
  setupTransactions?(): (() => Transaction)[]
  request(count: number): WorkloadRequest | Promise<WorkloadRequest>
}

export interface WorkloadRequest {
  transactions: Transaction[]
  /** Called once all the transactions are executed. */
  onResponse?: () => void
}

/**
 * A fault of the workload itself. It ends the benchmark, whereas errors of requests are counted.
 */
export class WorkloadError extends MusigError {
  constructor(message: string, cause?: unknown) {
    super('BAD_INPUT', message, { cause })
  }
}

/** The results of the transactions that were sent during one run. */
export interface LoadResult {
  ms: number
  executed: number
  /** The number of failed transactions: ordered and executed, but declined by the state machine. */
  refused: number
  fast: number
  /** The number of transactions whose request ended with an error, by error code. */
  errors: Record<string, number>
  /** The reason of the first transaction that failed or ended with an error. */
  firstFailure?: string
  /** The latencies of the executed transactions, in microseconds. */
  latencies: Histogram
  /**
   * For each phase, the total duration in milliseconds and the number of transactions that reported
   * the phase.
   */
  phases: Map<string, { sum: number; count: number }>
}

/**
 * The number of transactions for each `phases` object. The transactions of a batch share one
 * object.
 */
type PhaseCounts = Map<TransactionResult['phases'], number>
const MAX_BUFFERED_BATCHES = 1000

/** `running` lists the signers that take turns; by default, the first `entries` signers do. */
type LoadSettings = BenchSettings & { running?: readonly number[] }

export class LoadGenerator {
  readonly #client: Client
  readonly #traffic: Workload
  readonly #settings: LoadSettings
  readonly #entrySigners: readonly number[]
  readonly #onExecuted: (results: readonly TransactionResult[]) => void
  /** The number of requests sent so far, used to choose signers round-robin. */
  #requestCount = 0
  /** Phase durations that have not been added to the result yet. */
  #phaseCounts: PhaseCounts = new Map()

  /** The optional callback receives the results of the executed transactions. */
  constructor(
    client: Client,
    traffic: Workload,
    settings: LoadSettings,
    seen: (results: readonly TransactionResult[]) => void = () => {},
  ) {
    this.#onExecuted = seen
    this.#client = client
    this.#traffic = traffic
    this.#settings = settings
    this.#entrySigners = settings.running?.slice(0, settings.entries) ?? [...Array(settings.entries).keys()]
  }

  /**
   * Executes the workload's setup transactions. Throws the client's error if the cluster does not
   * respond, even if the workload needs no setup.
   */
  async prepare(onProgress: (detail: string) => void): Promise<void> {
    await this.#client.briefStatus()
    const waiting = this.#traffic.setupTransactions?.() ?? []
    for (let at = 0; at < waiting.length; at += 250) {
      onProgress(`${at} of ${waiting.length} accounts`)
      const transactions = waiting.slice(at, at + 250).map((create) => create())
      const results = await this.#client.submitAll(transactions, { timeoutMs: TIMEOUT_MS })
      const failed = results.find((result) => result instanceof MusigError)
      if (failed) throw failed
    }
  }

  /**
   * Sends requests for `forMs` milliseconds and waits for the requests in flight. An abort returns
   * the results so far immediately.
   */
  async run(forMs: number, signal: AbortSignal): Promise<LoadResult> {
    const latencies = build({
      lowestDiscernibleValue: 1,
      highestTrackableValue: MAX_LATENCY_US,
      numberOfSignificantValueDigits: 3,
    })
    const loadResult: LoadResult = { ms: 0, executed: 0, refused: 0, fast: 0, errors: {}, latencies, phases: new Map() }
    const startedAt = performance.now()
    const isOver = () => signal.aborted || performance.now() - startedAt >= forMs
    const { rate, clients } = this.#settings
    const sent =
      rate === null
        ? Promise.all(
            Array.from({ length: isOver() ? 0 : clients }, () =>
              this.#sendRequests(loadResult, performance.now(), isOver),
            ),
          )
        : this.#runOpenLoop(rate, loadResult, startedAt, isOver)
    const ended = new AbortController()
    await Promise.race([sent, aborted(signal, ended.signal)]).finally(() => ended.abort())
    loadResult.ms = performance.now() - startedAt
    this.#sumUp(loadResult)
    return { ...loadResult, errors: { ...loadResult.errors } }
  }

  async #runOpenLoop(rate: number, loadResult: LoadResult, startedAt: number, isOver: () => boolean): Promise<void> {
    const everyMs = (1000 * this.#settings.group) / rate
    const inFlight = new Set<Promise<void>>()
    let bug: { error: unknown } | undefined
    for (let i = 0; !isOver() && !bug; ) {
      for (; startedAt + i * everyMs <= performance.now() && !isOver(); i++) {
        if (inFlight.size >= MAX_IN_FLIGHT) {
          this.#countErrors(loadResult, TOO_MANY_IN_FLIGHT, this.#settings.group)
          continue
        }
        // The error is rethrown at the end, because an unhandled rejection would end the process
        // and leave a cluster running.
        const request = this.#sendRequests(loadResult, startedAt + i * everyMs, () => true)
          .catch((error: unknown) => {
            bug ??= { error }
          })
          .finally(() => inFlight.delete(request))
        inFlight.add(request)
      }
      await sleep(Math.min(everyMs, 5))
    }
    await Promise.all(inFlight)
    if (bug) throw bug.error
  }

  /** Sends one request, and another after each response, until `isLast` returns true. */
  async #sendRequests(loadResult: LoadResult, dueMs: number, isLast: () => boolean): Promise<void> {
    const { group, inTurn } = this.#settings
    do {
      const to = inTurn ? this.#entrySigners[this.#requestCount++ % this.#entrySigners.length] : undefined
      const options = { to, timeoutMs: TIMEOUT_MS }
      try {
        const request = this.#traffic.request(group)
        const { transactions, onResponse } = request instanceof Promise ? await request : request
        const [only] = group === 1 ? transactions : []
        const results = only
          ? [await this.#client.submit(only, options)]
          : await this.#client.submitAll(transactions, options)
        const latencyUs = Math.min(MAX_LATENCY_US, Math.max(1, Math.round((performance.now() - dueMs) * 1000)))
        const executed: TransactionResult[] = []
        for (const result of results) {
          if (result instanceof MusigError) this.#countErrors(loadResult, result, 1)
          else executed.push(result)
        }
        if (executed.length === results.length) onResponse?.()
        this.#recordResults(loadResult, executed)
        if (executed.length > 0) loadResult.latencies.recordValueWithCount(latencyUs, executed.length)
      } catch (error) {
        if (!(error instanceof MusigError) || error instanceof WorkloadError) throw error
        this.#countErrors(loadResult, error, group)
      }
      dueMs = performance.now()
    } while (!isLast())
  }

  #recordResults(loadResult: LoadResult, results: readonly TransactionResult[]): void {
    this.#onExecuted(results)
    loadResult.executed += results.length
    for (const { receipt, path, phases } of results) {
      if (receipt?.ok === false) {
        loadResult.refused++
        loadResult.firstFailure ??= receipt.reason
      }
      if (path === 'fast') loadResult.fast++
      this.#phaseCounts.set(phases, (this.#phaseCounts.get(phases) ?? 0) + 1)
    }
    if (this.#phaseCounts.size > MAX_BUFFERED_BATCHES) this.#sumUp(loadResult)
  }

  #sumUp(loadResult: LoadResult): void {
    for (const [phases, count] of this.#phaseCounts) {
      for (const [phase, ms] of Object.entries(phases)) {
        const all = loadResult.phases.get(phase) ?? { sum: 0, count: 0 }
        loadResult.phases.set(phase, { sum: all.sum + count * ms, count: all.count + count })
      }
    }
    this.#phaseCounts.clear()
  }

  #countErrors(loadResult: LoadResult, { code, message }: MusigError, count: number): void {
    loadResult.firstFailure ??= message
    loadResult.errors[code] = (loadResult.errors[code] ?? 0) + count
  }
}

/** Resolves when `signal` aborts; stops listening when `ended` aborts. */
function aborted(signal: AbortSignal, ended: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    if (signal.aborted) resolve()
    else signal.addEventListener('abort', () => resolve(), { once: true, signal: ended })
  })
}
