/**
 * The batches that a whole-state runtime has started and not yet committed. It decides which tasks
 * run next: all tasks of one batch, except held tasks and those that depend on them.
 */
import type { Id } from '../../../base/bytes.js'
import type { BatchTasks, Task } from '../machine-runtime.js'

export interface UncommittedBatch {
  readonly batch: BatchTasks
  /** The tasks that have no receipt yet. */
  remaining: readonly Task[]
  /** Lets the batch commit once it has all receipts. Undefined after the batch's first turn. */
  release: (() => void) | undefined
}

/** The tasks of one batch that can run now. */
export interface Turn {
  entry: UncommittedBatch
  tasks: Task[]
}

export class UncommittedBatches {
  readonly #entries: UncommittedBatch[] = []
  /** The number of entries in which nothing more can run. */
  #passed = 0
  /** The ids of the tasks that must not run, whether or not they have started. */
  readonly #listed = new Set<Id>()
  /** The listed tasks in the passed entries, and the fatal tasks of the next one. */
  readonly #held = new Set<Id>()
  /** The keys of the remaining tasks in the passed entries. */
  readonly #heldKeys = new Set<string>()

  /**
   * Adds a batch. Even one without tasks waits for its turn, because the state may be captured when
   * it commits, and the thread must be free then.
   */
  add(batch: BatchTasks): void {
    this.#entries.push({ batch, remaining: batch.tasks, release: batch.defer() })
  }

  /** Removes the oldest batch. */
  shift(): void {
    this.#entries.shift()
    this.#passed = Math.max(0, this.#passed - 1)
  }

  /** Whether the oldest batch is about to be committed. The state must not change before that. */
  get awaitsCommit(): boolean {
    const [oldest] = this.#entries
    return oldest !== undefined && oldest.remaining.length === 0 && !oldest.release
  }

  /** The number of the newest batch, or -1 if there is none. */
  get newest(): number {
    return this.#entries.at(-1)?.batch.number ?? -1
  }

  /** The number of the batch whose turn is next. */
  get next(): number {
    return this.#entries[this.#passed]?.batch.number ?? Number.POSITIVE_INFINITY
  }

  /** Whether a batch after the one whose turn is next has tasks. */
  get hasLaterTasks(): boolean {
    return this.#entries.findLastIndex(({ remaining }) => remaining.length > 0) > this.#passed
  }

  /** Whether the next turn is that of the oldest batch. */
  get isInOrder(): boolean {
    return this.#passed === 0
  }

  get held(): Id[] {
    return [...this.#held]
  }

  /** Whether a held task or a dependent one has one of these keys; undefined stands for all. */
  affects(keys: readonly string[] | undefined): boolean {
    return keys ? keys.some((key) => this.#heldKeys.has(key)) : this.#held.size > 0
  }

  hold(txIds: Iterable<Id>): void {
    for (const txId of txIds) this.#listed.add(txId)
  }

  /** Holds a task of the next turn. It counts as held at once, before the state is rebuilt. */
  holdFatal(txId: Id): void {
    this.#listed.add(txId)
    this.#held.add(txId)
  }

  /** Lets these tasks run, and gives every batch another turn. */
  release(txIds: Iterable<Id>): void {
    for (const txId of txIds) this.#listed.delete(txId)
    this.#passed = 0
    this.#held.clear()
    this.#heldKeys.clear()
  }

  /** Returns the next turn. It stays the next one until `finish` is called. */
  nextTurn(): Turn | undefined {
    const entry = this.#entries[this.#passed]
    if (!entry) return undefined
    const keysHeldHere = new Set<string>()
    const isHeldKey = (key: string) => this.#heldKeys.has(key) || keysHeldHere.has(key)
    const tasks = entry.remaining.filter(({ transaction: { deps }, position }) => {
      if (!this.#listed.has(position.txId) && !deps.some(isHeldKey)) return true
      for (const key of deps) keysHeldHere.add(key)
      return false
    })
    return { entry, tasks }
  }

  /** Records that the tasks of a turn have run. The batch's other tasks are held. */
  finish({ entry, tasks }: Turn): void {
    const ran = new Set(tasks.length < entry.remaining.length ? tasks : [])
    entry.remaining = tasks.length < entry.remaining.length ? entry.remaining.filter((task) => !ran.has(task)) : []
    for (const { transaction, position } of entry.remaining) {
      if (this.#listed.has(position.txId)) this.#held.add(position.txId)
      for (const key of transaction.deps) this.#heldKeys.add(key)
    }
    this.#passed++
    entry.release?.()
    entry.release = undefined
  }
}
