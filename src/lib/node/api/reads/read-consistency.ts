/**
 * Decides when a read may proceed on this node: immediately, once the node has executed everything
 * that the client saw elsewhere, or after a read barrier. Also tracks how old the local state may
 * be, by running a read barrier at most twice a second while there are readers.
 */

import { performance } from 'node:perf_hooks'
import { MusigError } from '../../../base/errors.js'
import { parseWatermark } from '../../../protocol/contract/session-token.js'
import { isDependencyKey } from '../../../protocol/machines/stored-values.js'
import type { ExecutedWatermark } from '../../../protocol/model/executed-batches-watermark.js'
import { LIMITS } from '../../../protocol/model/protocol-limits.js'
import type { CallerController, CallerSignal } from '../../../system/caller.js'
import { OWN_WORK } from '../../../system/caller.js'
import { FairSeats } from '../../../system/fair-seats.js'
import { unlessAborted } from '../../../system/unless-aborted.js'
import { within } from '../../../system/within.js'
import type { Executor } from '../../execution/executor.js'
import { haltError } from '../../execution/halt.js'
import { askIsDefaultPath, knownDefaultPaths } from '../default-paths.js'
import { ReadGatherer } from './read-gatherer.js'

/**
 * A read barrier. Resolves with true once this node has every batch that was decided before the
 * call, on the given keys or on all keys if `keys` is null. Resolves with false if that takes
 * longer than `limitMs`.
 */
export type ReadBarrier = (keys: readonly string[] | null, limitMs: number) => Promise<boolean>

/** A read barrier at which callers take turns. */
export type AwaitCaughtUp = (keys: readonly string[] | null, limitMs: number, signal: CallerSignal) => Promise<boolean>

/** What a read is about: the path of a query, a list of keys, or null for any key. */
export type ReadTarget = string | readonly string[] | null

/** Clients ask further signers if the local state may be older than this, in milliseconds. */
const MAX_KNOWN_AGE_MS = 1_000
/** A read starts a barrier from this age, so that a node with many readers never reaches that limit. */
const REFRESH_FROM_MS = 500
/**
 * The timeout of the read barrier that refreshes the age, and (below) how long a plain read waits
 * for that barrier, in milliseconds.
 */
const REFRESH_TIMEOUT_MS = 2_000
const REFRESH_WAIT_MS = 50
/** The time that a query gets even if its deadline has passed, in milliseconds. */
export const MIN_QUERY_MS = 1_000
/** If a path depends on more keys than this, its read barrier covers all keys. */
const MAX_KEYS = LIMITS.keysPerTransaction
const SLOW_BARRIER_MS = 250

export class ReadConsistency {
  readonly #executor: Pick<Executor, 'runtime' | 'queue'>
  /** The read barrier of the protocol, which ends when the batches are in the execution queue. */
  readonly #awaitOrdered: ReadBarrier
  /** When the latest successful read barrier started, by the clock of `performance.now()`. */
  #caughtUpAt: number | undefined
  #ageRefresh: Promise<void> | undefined
  /** A seat for each key in users' barriers, so that nobody waits behind more than one round of them. */
  readonly #barriers = new FairSeats(LIMITS.keysPerBatch, SLOW_BARRIER_MS)
  /** Only for users, who each have their own client. A service's client groups its reads itself. */
  readonly #gatherer = new ReadGatherer()

  constructor(
    executor: Pick<Executor, 'runtime' | 'queue'>,
    awaitOrdered: ReadBarrier,
    readonly timeMs = () => Date.now(),
  ) {
    this.#executor = executor
    this.#awaitOrdered = awaitOrdered
  }

  /**
   * How old the local state may be, in milliseconds: it contains everything that was committed
   * before that time. Null if no read barrier has succeeded yet.
   */
  get ageMs(): number | null {
    return this.#caughtUpAt === undefined ? null : Math.ceil(performance.now() - this.#caughtUpAt)
  }

  /**
   * Resolves when this node has started everything that affects the read and was decided before
   * the call, also on `furtherKeys`. Throws `TIMED_OUT` if that takes longer than `limitMs`.
   */
  async awaitLinearizable(
    target: ReadTarget,
    limitMs: number,
    caller: CallerController,
    furtherKeys: readonly string[] = [],
  ): Promise<void> {
    const { name } = this.#executor.runtime
    const read = await this.#keysOf(target, limitMs, caller)
    const keys = read && read.length + furtherKeys.length <= MAX_KEYS ? [...new Set([...read, ...furtherKeys])] : null
    const awaitBarrier = () => this.#awaitKeys(keys, name, limitMs, caller.signal)
    if (await (caller.signal.caller.type === 'user' ? this.#gatherer.run(awaitBarrier) : awaitBarrier())) return
    this.#throwIfHalted()
    throw new MusigError(
      'TIMED_OUT',
      `cannot confirm within ${limitMs} ms that the value is current: too few signers respond to this node, or their batches in flight take longer; read without “fresh” to get this node’s local state`,
    )
  }

  /**
   * Resolves when this node has started everything that affects the read and that the client's
   * session token covers. Throws `BUSY` if the node does not catch up in time, and `BAD_INPUT` if
   * the token is malformed.
   */
  async awaitSessionToken(
    sessionToken: string,
    target: ReadTarget,
    limitMs: number,
    caller: CallerController,
  ): Promise<void> {
    const watermark = parseWatermark(sessionToken)
    const { name } = this.#executor.runtime
    const keys = this.#hasStarted(watermark) ? null : await this.#keysOf(target, limitMs, caller)
    if (this.#hasStarted(watermark)) return
    let unsubscribe = () => {}
    const started = new Promise<boolean>((resolve) => {
      unsubscribe = this.#executor.queue.onProgress(() => this.#hasStarted(watermark) && resolve(true))
    })
    try {
      if (await Promise.race([started, this.#awaitKeys(keys, name, limitMs, caller.signal)])) return
    } finally {
      unsubscribe()
    }
    this.#throwIfHalted()
    throw new MusigError(
      'BUSY',
      'this node has not yet executed everything that the client saw on other nodes; try another node',
    )
  }

  /**
   * Starts a read barrier if the age of the local state is unknown or too high, and waits briefly
   * for it.
   */
  async refreshAge(): Promise<void> {
    const ageMs = this.ageMs ?? Number.POSITIVE_INFINITY
    if (this.#ageRefresh || ageMs < REFRESH_FROM_MS) return
    const startedAt = performance.now()
    this.#ageRefresh = this.#awaitStarted(null, REFRESH_TIMEOUT_MS, OWN_WORK).then((catchUp) => {
      this.#ageRefresh = undefined
      if (catchUp) this.#caughtUpAt = startedAt
    })
    if (ageMs < MAX_KNOWN_AGE_MS) return
    await within(this.#ageRefresh, REFRESH_WAIT_MS)
  }

  /**
   * Answers a query once the started transactions that affect it have run. Throws `TIMED_OUT` if
   * they still run at `deadline`, a time of `performance.now()`.
   */
  query(path: string, deadline: number, caller: CallerController): Promise<unknown> {
    return limitQuery(
      deadline - performance.now(),
      caller,
      this.#executor.runtime.query(path, this.timeMs(), caller.signal),
    )
  }

  /** Asks the state machine whether a path has the default meaning. Undefined if it cannot say. */
  async isDefaultPath(path: string, deadline: number, caller: CallerController): Promise<boolean | undefined> {
    const { runtime } = this.#executor
    // While an upgrade or a repair is pending, the path may come to have another meaning.
    const known = runtime.pendingSteps ? undefined : knownDefaultPaths(runtime).get(path)
    if (known !== undefined) return known
    try {
      return await limitQuery(deadline - performance.now(), caller, askIsDefaultPath(runtime, path, caller.signal))
    } catch (error) {
      if (error instanceof MusigError) return undefined
      throw error
    }
  }

  /** A read barrier that ends when the batches are committed, which subscriptions need. */
  awaitCommitted(keys: readonly string[] | null, limitMs: number, signal: CallerSignal): Promise<boolean> {
    const { queue } = this.#executor
    return this.#awaitProgress(keys, limitMs, () => queue.orderedBatches - queue.lag, signal)
  }

  /**
   * Like `#awaitStarted`, for keys that the version `name` gave for a path. If the barrier reveals
   * another version, the path may read other keys, so a second barrier covers all of them.
   */
  async #awaitKeys(
    keys: readonly string[] | null,
    name: string | undefined,
    limitMs: number,
    signal: CallerSignal,
  ): Promise<boolean> {
    const { runtime } = this.#executor
    const deadline = performance.now() + limitMs
    if (!(await this.#awaitStarted(keys, limitMs, signal))) return false
    const isSameVersion = runtime.name === name && !runtime.pendingSteps
    return keys === null || isSameVersion || this.#awaitStarted(null, deadline - performance.now(), signal)
  }

  #awaitStarted(keys: readonly string[] | null, limitMs: number, signal: CallerSignal): Promise<boolean> {
    return this.#awaitProgress(keys, limitMs, () => this.#executor.queue.startedBatches, signal)
  }

  /** Runs a read barrier, and then waits until `progress` counts all batches ordered by then. */
  async #awaitProgress(
    keys: readonly string[] | null,
    limitMs: number,
    progress: () => number,
    signal: CallerSignal,
  ): Promise<boolean> {
    const { queue } = this.#executor
    const deadline = performance.now() + limitMs
    const inTurn = () => this.#awaitOrdered(keys, Math.max(0, Math.ceil(deadline - performance.now())))
    const barrier =
      signal.caller.type === 'user'
        ? this.#barriers.run(signal, inTurn, keys?.length || 1)
        : this.#awaitOrdered(keys, limitMs)
    if (!(await barrier)) return false
    const { orderedBatches } = queue
    await queue.until(() => progress() >= orderedBatches || queue.isHalted, deadline - performance.now())
    return progress() >= orderedBatches
  }

  /** Throws `MACHINE_FAILED` if a halt keeps ordered batches from starting. */
  #throwIfHalted(): void {
    const { queue } = this.#executor
    if (!queue.isHalted || queue.backlogSize === 0) return
    throw haltError('MACHINE_FAILED', 'this node cannot read the current state', queue.halt)
  }

  #hasStarted(watermark: ExecutedWatermark): boolean {
    return this.#executor.queue.startedWatermark?.includes(watermark) === true
  }

  async #keysOf(target: ReadTarget, limitMs: number, caller: CallerController): Promise<readonly string[] | null> {
    const { runtime } = this.#executor
    const keys =
      typeof target === 'string' ? await limitQuery(limitMs, caller, runtime.keysOf(target, caller.signal)) : target
    return Array.isArray(keys) && keys.length <= MAX_KEYS && keys.every(isDependencyKey) ? keys : null
  }
}

/** Waits for a call of the state machine, and aborts its caller if that takes too long. */
async function limitQuery<T>(limitMs: number, caller: CallerController, call: Promise<T>): Promise<T> {
  const message =
    'the state machine is still executing transactions that affect this query, or other queries; try again later'
  // A request without `timeoutMs` has a short limit, and its client may have time for another one.
  const timeOut = () => caller.abort(new MusigError('TIMED_OUT', message, { afterMs: 0 }))
  const timer = setTimeout(timeOut, Math.max(MIN_QUERY_MS, limitMs))
  try {
    return await unlessAborted(call, caller.signal)
  } finally {
    clearTimeout(timer)
  }
}
