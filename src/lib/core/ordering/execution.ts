/**
 * Execution (protocol.md, *Execution*): appends a committed batch to the logs of its keys once all
 * that goes before it is committed too, directly or through others. Owns the waiting; the order
 * inside a component is from `order.ts`.
 */
import type { Id } from '../../base/bytes.js'
import { getOrAdd } from '../../base/collections.js'
import { isChange } from '../model/dependency-keys.js'
import type { Value } from '../model/tally.js'
import { type Ahead, keyAhead } from '../model/view.js'
import type { KeyLogs } from './key-logs.js'
import { componentsOf } from './order.js'
import { type DecidedBatch, rankedOrder } from './ranked-pairs.js'

/** What execution needs to know about a committed batch. */
export type CommittedBatch = { id: Id; keys: readonly string[]; value: Value }

/** What a committed batch waits for: another batch's commit, or a height of a key. */
export type WaitingFor = { batchId: Id } | Ahead

export class Execution {
  readonly #orderOf: (ids: readonly Id[]) => Id[]
  readonly #waiting = new Map<Id, WaitingFor>()
  readonly #waiters = new Map<string, Set<Id>>()
  readonly #changesEnd: boolean
  #isOver: boolean

  /**
   * `committed`: undefined for a batch that is not committed here. `orderOf`: for tests, orders a
   * component instead of ranked pairs. `isOver`: whether a change of the signers was executed in
   * this epoch already. `changesEnd`: whether a change ends the epoch.
   */
  constructor(
    private readonly logs: KeyLogs,
    private readonly committed: (batchId: Id) => CommittedBatch | undefined,
    orderOf?: (ids: readonly Id[]) => Id[],
    { isOver, changesEnd } = { isOver: false, changesEnd: true },
  ) {
    this.#isOver = isOver
    this.#changesEnd = changesEnd
    this.#orderOf = orderOf ?? ((ids) => rankedOrder(this.#membersOf(ids)).order)
  }

  /**
   * Takes in a committed batch. Returns the batches that are executed with it, in order; they are
   * in the logs already.
   */
  commit(batchId: Id): Id[] {
    const executed: Id[] = []
    const retry = [batchId, ...this.#release(`batch ${batchId}`)]
    for (let next = retry.pop(); next !== undefined; next = retry.pop()) {
      for (const done of this.#attempt(next)) {
        executed.push(done)
        // Mostly no batch waits, and a batch may have many keys.
        if (this.#waiters.size === 0) continue
        retry.push(...this.#release(`batch ${done}`))
        for (const key of this.committed(done)?.keys ?? []) retry.push(...this.#release(`key ${key}`))
      }
    }
    return executed
  }

  /** Committed batches that are not executed, with what each waits for. */
  get waiting(): ReadonlyMap<Id, WaitingFor> {
    return this.#waiting
  }

  #attempt(batchId: Id): Id[] {
    if (this.#isOver || this.logs.placeOf(batchId) !== undefined) return []
    const obstacle = this.#obstacle(batchId)
    if (obstacle) {
      this.#wait(batchId, obstacle)
      return []
    }
    const executed: Id[] = []
    for (const component of componentsOf([batchId], (id) => this.#openPredecessors(id))) {
      for (const id of this.#orderOf(component)) {
        const keys = this.committed(id)?.keys ?? []
        this.logs.append(id, keys)
        this.#waiting.delete(id)
        executed.push(id)
        // In this epoch nothing is executed after a change.
        this.#isOver = this.#changesEnd && isChange(keys)
        if (this.#isOver) return executed
      }
    }
    return executed
  }

  #membersOf(ids: readonly Id[]): DecidedBatch[] {
    return ids.flatMap((id) => this.committed(id) ?? []).map(({ id, keys, value }) => ({ id, keys, ...value }))
  }

  #openPredecessors(batchId: Id): Id[] {
    return (this.committed(batchId)?.value.predecessors ?? []).filter((id) => this.logs.placeOf(id) === undefined)
  }

  /** The first thing missing among all that goes before a batch, and the batch itself. */
  #obstacle(start: Id): WaitingFor | undefined {
    const seen = new Set<Id>([start])
    const open = [start]
    for (let id = open.pop(); id !== undefined; id = open.pop()) {
      const committed = this.committed(id)
      if (!committed) return { batchId: id }
      const { base } = committed.value
      const ahead = keyAhead(base, this.logs, committed.keys)
      if (ahead) return ahead
      for (const named of this.#openPredecessors(id)) {
        if (seen.has(named)) continue
        seen.add(named)
        open.push(named)
      }
    }
    return undefined
  }

  #wait(batchId: Id, obstacle: WaitingFor): void {
    this.#waiting.set(batchId, obstacle)
    const on = 'key' in obstacle ? `key ${obstacle.key}` : `batch ${obstacle.batchId}`
    getOrAdd(this.#waiters, on, () => new Set()).add(batchId)
  }

  #release(on: string): Id[] {
    const released = [...(this.#waiters.get(on) ?? [])]
    this.#waiters.delete(on)
    return released
  }
}
