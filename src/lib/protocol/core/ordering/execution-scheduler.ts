/**
 * Schedules the execution of committed batches (protocol/execution.md, *Execution*). A batch is
 * executed, and appended to the log of each of its dependency keys, once all its direct and
 * transitive predecessors are committed too. Batches may depend on each other in cycles:
 * `dependency-graph.ts` finds these strongly connected components, and `ranked-pairs.ts` orders the
 * batches within each. A fence, and every batch ordered after one, waits until `executeFence`.
 */

import type { Id } from '../../../base/bytes.js'
import { getOrAdd } from '../../../base/collections.js'
import { present } from '../../../base/errors.js'
import { findKeyAhead, type RequiredHeight } from '../../model/arrival-view.js'
import { isFence, isReconfiguration } from '../../model/dependency-keys.js'
import type { TiedBatch } from '../../model/signer-priority.js'
import { componentsOf } from './dependency-graph.js'
import type { KeyLogs } from './dependency-key-logs.js'
import { executionTimeOf, type TimestampedBatch } from './execution-time.js'
import { type DecidedBatch, rankedOrder } from './ranked-pairs.js'

/** The fields of a committed batch that determine when and in which order it executes. */
export type CommittedBatch = TimestampedBatch & TiedBatch

/**
 * What a committed batch waits for before it can be executed: either another batch must be
 * committed, or a given number of batches must be executed on a dependency key.
 */
export type WaitingFor = { batchId: Id } | RequiredHeight

export class ExecutionScheduler {
  readonly #orderOf: (ids: readonly Id[]) => Id[]
  readonly #waiting = new Map<Id, WaitingFor>()
  readonly #waiters = new Map<string, Set<Id>>()
  readonly #changesEnd: boolean
  readonly #timeOf: typeof executionTimeOf
  #hasEpochEnded: boolean

  /**
   * Creates a scheduler that appends executed batches to `logs`.
   * - `committed` returns a batch by id, or undefined if the batch is not committed.
   * - `orderOf` lets tests replace the algorithm that orders the batches of a dependency cycle.
   * - `isOver` tells whether a reconfiguration has already been executed in this epoch.
   * - `changesEnd` tells whether a reconfiguration ends the epoch; only tests turn this off.
   * - `timeOf` lets tests replace the rule for the execution time.
   */
  constructor(
    private logs: KeyLogs,
    private readonly committed: (batchId: Id) => CommittedBatch | undefined,
    orderOf?: (ids: readonly Id[]) => Id[],
    { isOver, changesEnd } = { isOver: false, changesEnd: true },
    timeOf = executionTimeOf,
  ) {
    this.#timeOf = timeOf
    this.#hasEpochEnded = isOver
    this.#changesEnd = changesEnd
    this.#orderOf = orderOf ?? ((ids) => rankedOrder(this.#decidedBatchesOf(ids)).order)
  }

  /**
   * Registers a committed batch. Returns the batches that become executable as a result, in
   * execution order. They have already been appended to the key logs.
   */
  commit(batchId: Id): Id[] {
    const executed: Id[] = []
    const retry = [batchId, ...this.#release(`batch ${batchId}`)]
    for (let next = retry.pop(); next !== undefined; next = retry.pop()) {
      for (const done of this.#tryExecute(next)) {
        executed.push(done)
        // Skip the per-key lookups in the common case that no batch is waiting.
        if (this.#waiters.size === 0) continue
        retry.push(...this.#release(`batch ${done}`))
        for (const key of present(this.committed(done), 'an executed batch').keys)
          retry.push(...this.#release(`key ${key}`))
      }
    }
    return executed
  }

  /**
   * Continues on garbage-collected logs with the same heights. The waiting batches keep their
   * order, which a replay of the records must reproduce.
   */
  replaceLogs(logs: KeyLogs): void {
    this.logs = logs
  }

  /** Forgets a committed batch that is waiting for execution. Returns whether it was waiting. */
  withdraw(batchId: Id): boolean {
    const dependency = this.#waiting.get(batchId)
    if (dependency) this.#waiters.get(nameOf(dependency))?.delete(batchId)
    return this.#waiting.delete(batchId)
  }

  /** Executes the fence that ends the epoch. No other batch is executed afterwards. */
  executeFence(batchId: Id): void {
    this.#append(batchId)
    this.#hasEpochEnded = true
  }

  /** Appends a committed batch to the logs, and returns its keys. */
  #append(batchId: Id): readonly string[] {
    const batch = present(this.committed(batchId), 'a batch to execute')
    this.logs.append(batchId, batch.keys, this.#timeOf(batch, this.logs))
    this.#waiting.delete(batchId)
    return batch.keys
  }

  /** The committed batches that are not executed yet, each with the dependency it waits for. */
  get waiting(): ReadonlyMap<Id, WaitingFor> {
    return this.#waiting
  }

  #tryExecute(batchId: Id): Id[] {
    if (this.#hasEpochEnded || this.logs.positionOf(batchId) !== undefined) return []
    const dependency = this.#findMissingDependency(batchId)
    if (dependency) {
      this.#wait(batchId, dependency)
      return []
    }
    const executed: Id[] = []
    for (const component of componentsOf([batchId], (id) => this.#unexecutedPredecessors(id))) {
      for (const id of this.#orderOf(component)) {
        const keys = this.#append(id)
        executed.push(id)
        // A reconfiguration is the last batch executed in its epoch.
        this.#hasEpochEnded = this.#changesEnd && isReconfiguration(keys)
        if (this.#hasEpochEnded) return executed
      }
    }
    return executed
  }

  #decidedBatchesOf(ids: readonly Id[]): DecidedBatch[] {
    return ids
      .map((id) => present(this.committed(id), 'a batch of a cycle'))
      .map(({ id, keys, priority, value }) => ({ id, keys, priority, ...value }))
  }

  #unexecutedPredecessors(batchId: Id): Id[] {
    return (this.committed(batchId)?.value.predecessors ?? []).filter((id) => this.logs.positionOf(id) === undefined)
  }

  /** Returns the first unmet dependency of a batch or of its transitive predecessors, if any. */
  #findMissingDependency(start: Id): WaitingFor | undefined {
    const seen = new Set<Id>([start])
    const open = [start]
    for (let id = open.pop(); id !== undefined; id = open.pop()) {
      const committed = this.committed(id)
      if (!committed || isFence(committed.keys)) return { batchId: id }
      const { base } = committed.value
      const ahead = findKeyAhead(base, this.logs, committed.keys)
      if (ahead) return ahead
      for (const named of this.#unexecutedPredecessors(id)) {
        if (seen.has(named)) continue
        seen.add(named)
        open.push(named)
      }
    }
    return undefined
  }

  #wait(batchId: Id, dependency: WaitingFor): void {
    this.#waiting.set(batchId, dependency)
    getOrAdd(this.#waiters, nameOf(dependency), () => new Set()).add(batchId)
  }

  #release(on: string): Id[] {
    const released = [...(this.#waiters.get(on) ?? [])]
    this.#waiters.delete(on)
    return released
  }
}

function nameOf(dependency: WaitingFor): string {
  return 'key' in dependency ? `key ${dependency.key}` : `batch ${dependency.batchId}`
}
