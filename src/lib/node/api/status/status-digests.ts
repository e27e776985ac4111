/**
 * Computes the digests in a node's status, with which nodes compare what they have executed. All
 * digests of one response describe the batches that the state machine had applied at one time. The
 * work runs in short slices, so that the node keeps voting and responding meanwhile.
 */
import { setImmediate as yieldToEventLoop } from 'node:timers/promises'
import { type Id, toHex } from '../../../base/bytes.js'
import type { DeferredHashing, Steps } from '../../../base/interruptible-computation.js'
import type { NodeStatus } from '../../../protocol/contract/status.js'
import type { KeyLogs } from '../../../protocol/core/ordering/dependency-key-logs.js'
import { EpochOrderDigest } from '../../../protocol/core/ordering/epoch-order-digest.js'
import { hasIncrementalDigests, parseMachineName } from '../../../protocol/machines/state-machine-versions.js'
import { slicedDigestOf } from '../../../protocol/machines/table.js'
import type { NodeState } from '../reads/response-builders.js'
import { HttpError } from '../request-validation.js'
import { hashInBackground } from './background-hashing.js'

/** How long the work runs before it yields, in milliseconds. */
const SLICE_MS = 20
/**
 * The work that a busy process leaves for later: entries of the key logs, batches of the epoch, and
 * nodes of a state machine's hash tree. A tree with fewer nodes costs nothing under load.
 */
const MAX_UNHASHED = { heads: 50_000, batches: 64, machine: 20_000 }

/** The fields of a status that describe the same point of the execution. */
interface Digests extends Pick<NodeStatus, 'executed' | 'transactions' | 'executedDigest' | 'machineDigest'> {
  epochOrderDigest: Id
  orderDigest?: Id
}

export class StatusDigests {
  readonly #epochOrder: EpochOrderDigest
  readonly #stopHashing: () => void
  #isStopped = false
  #lastOrderDigest: { logs: WeakRef<KeyLogs>; executed: number; digest: Id } | undefined
  readonly #readIncremental = shareCalls(() => this.#compute(false))
  readonly #readAll = shareCalls(() => this.#compute(true))

  constructor(private readonly state: Pick<NodeState, 'manifest' | 'journal' | 'executor'>) {
    this.#epochOrder = new EpochOrderDigest(state.manifest.clusterId, () => {
      const { logs, epochStartPosition } = state.journal
      return { logs, epochStart: epochStartPosition, count: Math.min(logs.count, state.executor.executedBatches) }
    })
    this.#stopHashing = hashInBackground([
      { work: () => state.journal.logs, maxUnhashed: MAX_UNHASHED.heads },
      { work: () => this.#epochOrder, maxUnhashed: MAX_UNHASHED.batches },
      { work: () => slicedDigestOf(state.executor.machine), maxUnhashed: MAX_UNHASHED.machine },
    ])
  }

  stop(): void {
    this.#isStopped = true
    this.#stopHashing()
  }

  /** Returns the digests. `isIncremental` omits the `orderDigest`, which reads every key. */
  async read(isIncremental: boolean): Promise<Digests> {
    if (isIncremental) return this.#readIncremental()
    if (!hasIncrementalDigests(parseMachineName(this.state.manifest.machine))) return this.#readAll()
    // No node of such a cluster reports the digest over all keys.
    const digests = await this.#readIncremental()
    return { ...digests, orderDigest: digests.epochOrderDigest }
  }

  async #compute(withOrderDigest: boolean): Promise<Digests> {
    const { journal, executor } = this.state
    const { logs } = journal
    await this.#run(hashAll(() => [withOrderDigest ? journal.logs : undefined]))
    await this.#run(hashAll(() => [slicedDigestOf(executor.machine), this.#epochOrder]))
    const executed = executor.executedBatches
    const sliced = slicedDigestOf(executor.machine)
    const digests: Digests = {
      executed,
      transactions: executor.executedTransactions,
      epochOrderDigest: this.#epochOrder.digest,
      executedDigest: executed === journal.logs.count ? journal.logs.executedDigest : null,
      machineDigest: sliced ? toHex(await this.#run(sliced.capture())) : executor.machineDigest,
    }
    if (!withOrderDigest) return digests
    const orderDigest = await this.#run(this.#orderDigestAfter(logs, executed))
    return orderDigest === undefined ? this.#compute(true) : { ...digests, orderDigest }
  }

  /** Returns undefined if a rollback or a garbage collection replaces the logs meanwhile. */
  *#orderDigestAfter(logs: KeyLogs, executed: number): Steps<Id | undefined> {
    const last = this.#lastOrderDigest
    if (last?.logs.deref() === logs && last.executed === executed) return last.digest
    for (const steps = logs.segmentAt(executed).orderDigestAfter(executed); logs === this.state.journal.logs; yield) {
      const step = steps.next()
      if (!step.done) continue
      this.#lastOrderDigest = { logs: new WeakRef(logs), executed, digest: step.value }
      return step.value
    }
    return undefined
  }

  /** Runs steps, and yields to other work after each slice. */
  async #run<T>(steps: Steps<T>): Promise<T> {
    for (; !this.#isStopped; await yieldToEventLoop())
      for (const end = performance.now() + SLICE_MS; performance.now() < end; ) {
        const step = steps.next()
        if (step.done) return step.value
      }
    throw new HttpError(503, 'this node is stopping; use another node', {}, { code: 'UNREACHABLE' })
  }
}

/** Finishes deferred hashing, in steps of about a millisecond. */
function* hashAll(work: () => (DeferredHashing | undefined)[]): Steps<void> {
  for (;;) {
    const end = performance.now() + 1
    if (work().every((hashing) => hashing?.hash(() => performance.now() >= end) ?? true)) return
    yield
  }
}

/**
 * Limits a computation to one run at a time. All calls that arrive during a run share the next one,
 * so no caller gets a result that is older than its call.
 */
function shareCalls<T>(compute: () => Promise<T>): () => Promise<T> {
  let running: Promise<unknown> = Promise.resolve()
  let next: Promise<T> | undefined
  return () => {
    if (next) return next
    const run = running.then(() => {
      next = undefined
      return compute()
    })
    next = run
    running = run.catch(() => {})
    return run
  }
}
