/**
 * The calls that a client waits for: checks, queries and dry runs. Their number is limited, and a
 * call whose client is gone never starts (reference/constants.md, *Execution*).
 */

import { dropOldest, getOrAdd } from '../../../base/collections.js'
import { type CallerSignal, withPurpose } from '../../../system/caller.js'
import { unlessAborted } from '../../../system/unless-aborted.js'
import { MAX_WAITING, WaitingCalls } from '../waiting-calls.js'
import type { CallGroupBuilder } from './call-group.js'
import { Job, Line, ReadLine } from './job-queue.js'
import type { WorkerPool } from './worker-pool.js'

/** Adds one call to a group. */
export type AddCall = (group: CallGroupBuilder) => void

/** The calls of one request. They are forgotten when it ends, because they may hold large values. */
interface Request<Result> {
  line: Job['line']
  calls: readonly AddCall[]
  settle(index: number, result: Result): void
  fail(index: number, error: Error): void
}

class ClientJob<Result> extends Job {
  readonly line: Job['line']

  constructor(
    private readonly request: Request<Result>,
    private readonly index: number,
  ) {
    super()
    this.line = request.line
  }

  override isAbandoned(): boolean {
    return this.request.calls.length === 0
  }

  addTo(group: CallGroupBuilder): void {
    this.request.calls[this.index]?.(group)
  }

  onResult(wrapped: unknown): void {
    this.request.settle(this.index, (wrapped as { result: Result }).result)
  }

  onFatal(error: Error): void {
    this.request.fail(this.index, error)
  }
}

export class ClientCalls {
  readonly #waiting = new WaitingCalls()
  readonly #waitingDryRuns = new WaitingCalls()
  /**
   * Each caller has one queue for its queries, and another for its dry runs and key searches. With
   * a single queue, its slow queries would hold up its writes.
   */
  readonly #lines = new Map<string, ReadLine>()

  constructor(private readonly pool: WorkerPool) {}

  /** Rejects with `BUSY`, with the reason of the signal, or with the error of a fatal call. */
  async read<Result>(call: AddCall, signal: CallerSignal, isDryRun = false): Promise<Result> {
    const caller = withPurpose(signal.caller, isDryRun ? 'dry runs' : 'queries')
    const line = getOrAdd(this.#lines, JSON.stringify(caller.names), () => new ReadLine(caller))
    dropOldest(this.#lines, MAX_WAITING.reads)
    const waiting = isDryRun ? this.#waitingDryRuns : this.#waiting
    const [result] = await waiting.count('reads', 1, () => this.#run<Result>(line, [call], signal), signal)
    return result as Result
  }

  /** `onFatal` supplies the result of a fatal call. */
  async check<Result>(calls: AddCall[], signal: CallerSignal, onFatal: (error: Error) => Result) {
    if (calls.length === 0) return []
    return this.#waiting.count('checks', calls.length, () => this.#run(new Line(), calls, signal, onFatal), signal)
  }

  async #run<Result>(
    line: Job['line'],
    calls: readonly AddCall[],
    signal: CallerSignal,
    onFatal?: (error: Error) => Result,
  ): Promise<Result[]> {
    signal.throwIfAborted()
    const results = new Array<Result>(calls.length)
    let [missing, resolve, reject] = [calls.length, (_: Result[]) => {}, (_: Error) => {}]
    const done = new Promise<Result[]>((...settlers) => ([resolve, reject] = settlers))
    const request: Request<Result> = {
      line,
      calls,
      settle(index, result) {
        results[index] = result
        if (--missing === 0) resolve(results)
      },
      fail: (index, error) => (onFatal ? request.settle(index, onFatal(error)) : reject(error)),
    }
    for (let index = 0; index < results.length; index++) this.pool.offer(new ClientJob(request, index))
    try {
      return await unlessAborted(done, signal)
    } finally {
      request.calls = []
    }
  }
}
