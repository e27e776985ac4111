/**
 * A runtime whose tasks finish when a test says so, in order per key and otherwise in any order. It
 * executes each task twice: ahead of the commit for the receipt, and again at the commit.
 */
import { MusigError } from '../../../src/lib/base/errors.js'
import type { LoadedMachine } from '../../../src/lib/node/execution/loaded-machine.js'
import type { BatchTasks, MachineRuntime, Task } from '../../../src/lib/node/execution/machine-runtime.js'
import type { StateMachine } from '../../../src/lib/protocol/machines/state-machine.js'

/** What happens to a task whose turn has come. */
export type Verdict = 'run' | 'wait' | 'fatal'

export class LaggingRuntime implements MachineRuntime {
  canCapture = true
  needsLaterBatches = false
  /** The started batches that are not committed. */
  readonly started: BatchTasks[] = []
  /** How many reconfigurations were started while an earlier task was unfinished. */
  epochsCrossedLate = 0
  /** Returns the reason to reject a transaction at admission. */
  rejects: (transaction: Task['transaction']) => string | undefined = () => undefined
  #waiting: { batch: BatchTasks; task: Task }[] = []
  readonly #fatal = new Set<Task>()
  #queries: (() => boolean)[] = []
  #ahead: StateMachine | undefined
  /** The original method, because tests replace it to watch the node's captures. */
  readonly #snapshot: () => Uint8Array

  /** `machine` holds the committed state, and `newMachine` makes the one that runs ahead. */
  constructor(
    readonly machine: LoadedMachine,
    private readonly newMachine: () => StateMachine,
    private verdictOf: (task: Task) => Verdict = () => 'wait',
  ) {
    this.#snapshot = machine.snapshot.bind(machine)
  }

  /** Runs the tasks that the new rule lets run. The rule also applies to later tasks. */
  proceed(verdictOf = this.verdictOf): void {
    this.verdictOf = verdictOf
    const busyKeys = new Set<string>()
    this.#waiting = this.#waiting.filter(({ batch, task }) => {
      const { transaction, position } = task
      const verdict = transaction.deps.some((key) => busyKeys.has(key)) ? 'wait' : verdictOf(task)
      if (verdict === 'run') batch.onReceipt(task, this.#aheadMachine.apply(transaction, position))
      else for (const key of transaction.deps) busyKeys.add(key)
      if (verdict === 'fatal' && !this.#fatal.has(task)) batch.onFatal(task, 'the worker exited')
      if (verdict === 'fatal') this.#fatal.add(task)
      return verdict !== 'run'
    })
    this.#queries = this.#queries.filter((isAnswered) => !isAnswered())
  }

  get #aheadMachine(): StateMachine {
    if (!this.#ahead) {
      this.#ahead = this.newMachine()
      this.#ahead.restore(this.#snapshot())
    }
    return this.#ahead
  }

  start(batch: BatchTasks): void {
    if (batch.reconfiguration && this.#waiting.length > 0) this.epochsCrossedLate++
    this.started.push(batch)
    this.#waiting.push(...batch.tasks.map((task) => ({ batch, task })))
    setImmediate(() => this.proceed())
  }

  commit(batch: BatchTasks): void {
    if (this.started.shift() !== batch) throw new Error('a batch was committed out of order')
    for (const { transaction, position } of batch.tasks) this.machine.apply(transaction, position)
  }

  async check(transactions: readonly Task['transaction'][]): Promise<(string | undefined)[]> {
    return transactions.map(this.rejects)
  }

  async keysOf(path: string): Promise<readonly string[] | undefined> {
    return this.machine.keysOf?.(path)
  }

  query(path: string): Promise<unknown> {
    const keys = this.machine.keysOf?.(path)
    const awaited = this.#waiting.filter(({ task }) => !keys || task.transaction.deps.some((key) => keys.includes(key)))
    return new Promise((resolve, reject) => {
      const isAnswered = () => {
        const open = awaited.filter((entry) => this.#waiting.includes(entry))
        if (open.length === 0) resolve(this.#aheadMachine.query(path))
        else if (open.some(({ task }) => this.#fatal.has(task))) reject(new MusigError('MACHINE_FAILED', 'it is held'))
        else return false
        return true
      }
      if (!isAnswered()) this.#queries.push(isAnswered)
    })
  }

  digest(): Uint8Array {
    return this.machine.digest()
  }

  async close(): Promise<void> {
    this.verdictOf = () => 'wait'
  }
}
