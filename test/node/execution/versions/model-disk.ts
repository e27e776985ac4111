/**
 * A model of a keyed runtime and its value store, without threads or files, so that thousands of
 * histories can be tried. It runs ready tasks in a random order, and a crash loses recent commits.
 */
import { fromUtf8, utf8 } from '../../../../src/lib/base/bytes.js'
import { MusigError } from '../../../../src/lib/base/errors.js'
import { sha256 } from '../../../../src/lib/base/hash.js'
import type { SeededRandom } from '../../../../src/lib/base/prng.js'
import type { BatchTasks, MachineRuntime, Task } from '../../../../src/lib/node/execution/machine-runtime.js'
import type { RunningVersion, StepPosition } from '../../../../src/lib/node/execution/versions/running-version.js'
import type { Receipt } from '../../../../src/lib/protocol/machines/state-machine.js'
import { applied, migrated, type Version } from './history.js'
import type { Disk } from './test-node.js'

interface Effect {
  batchId: string
  receipts: Receipt[]
  writes: Map<string, number>
}

export class ModelDisk implements Disk {
  readonly missing = new Set<number>()
  /** The effect of each committed batch. */
  readonly log: Effect[] = []
  /** Whether versions execute the transactions that should be fatal to them. */
  isLucky = false
  /** Whether the runtime is full while a stored batch is uncommitted, as a real one is. */
  replaysOneByOne = false
  migrations = 0
  #checkpoint = 0

  constructor(
    readonly random: SeededRandom,
    private readonly losesCommits = true,
  ) {}

  nameOf = (version: Version) => JSON.stringify(version)

  async open(version: Version): Promise<RunningVersion> {
    return new ModelVersion(this, version, this.#checkpoint)
  }

  capture(batches: number): void {
    this.#checkpoint = batches
  }

  async close(): Promise<void> {
    if (this.losesCommits)
      this.log.length = Math.max(this.#checkpoint, this.log.length - this.random.pick([0, 0, 1, 3]))
  }
}

class ModelVersion implements RunningVersion {
  readonly repairable = this
  readonly #open = new Map<BatchTasks, Effect>()
  readonly #tasks: { batch: BatchTasks; task: Task }[] = []
  readonly #held = new Set<string>()
  readonly #written = new Map<string, number>()
  #running: Promise<void> | undefined
  #isClosed = false

  /** `position` is the number of stored batches that count as committed. */
  constructor(
    private readonly disk: ModelDisk,
    private version: Version,
    private position: number,
  ) {}

  get name(): string {
    return this.disk.nameOf(this.version)
  }

  readonly runtime = {
    isFull: false,
    start: (batch: BatchTasks) => {
      const { batchId, tasks } = batch
      const stored = this.#open.size === 0 && this.isStored(batch) ? this.disk.log[this.position++] : undefined
      for (const [i, receipt] of stored?.receipts.entries() ?? []) batch.onReceipt(tasks[i] as Task, receipt)
      if (stored) return this.#setFull(this.disk.replaysOneByOne)
      this.discardStored()
      this.#open.set(batch, { batchId, receipts: [], writes: new Map() })
      this.#tasks.push(...tasks.map((task) => ({ batch, task })))
      this.#run()
    },
    commit: (batch: BatchTasks) => {
      const effect = this.#open.get(batch)
      if (effect) this.position = this.disk.log.push(effect)
      this.#open.delete(batch)
      this.#setFull(false)
    },
    query: async (key: string) => {
      await this.idle()
      if (!this.#isClosed) this.discardStored()
      return { value: this.#written.get(key) ?? this.#committed.get(key) }
    },
    digest: () => sha256(utf8(JSON.stringify([...this.#committed].sort()))),
  } as unknown as MachineRuntime

  #setFull(isFull: boolean): void {
    Object.assign(this.runtime, { isFull })
  }

  get #committed(): Map<string, number> {
    return new Map(this.disk.log.slice(0, this.position).flatMap(({ writes }) => [...writes]))
  }

  /** The tasks that share no key with an earlier unfinished one. */
  get #reached() {
    return this.#tasks.filter(({ task: { transaction } }, i) =>
      this.#tasks.slice(0, i).every(({ task }) => !task.transaction.deps.some((key) => transaction.deps.includes(key))),
    )
  }

  #run(): void {
    this.#running ??= (async () => {
      for (;;) {
        await this.#delay()
        const ready = this.#reached.filter(({ task }) => !this.#held.has(task.position.txId))
        if (ready.length === 0 || this.#isClosed) break
        this.#execute(this.disk.random.pick(ready))
      }
      this.#running = undefined
    })()
  }

  async #delay(): Promise<void> {
    for (let ticks = this.disk.random.upTo(5); ticks >= 0; ticks--) await null
  }

  #execute(next: { batch: BatchTasks; task: Task }): void {
    const { batch, task } = next
    const { amount, needs } = JSON.parse(fromUtf8(task.transaction.payload) ?? '')
    if (needs > this.version.fixes && !this.disk.isLucky) {
      this.#held.add(task.position.txId)
      return batch.onFatal(task, 'it exited')
    }
    const { writes, receipts } = this.#open.get(batch) as Effect
    const values = task.transaction.deps.map((key) => {
      const value = applied(this.#written.get(key) ?? this.#committed.get(key) ?? 0, amount, this.version.number)
      for (const map of [writes, this.#written]) map.set(key, value)
      return value
    })
    const receipt: Receipt = { ok: true, result: [this.version.number, ...values] }
    receipts[task.position.index] = receipt
    this.#tasks.splice(this.#tasks.indexOf(next), 1)
    batch.onReceipt(task, receipt)
  }

  hold(txIds: Iterable<string>): void {
    for (const txId of txIds) this.#held.add(txId)
  }

  async idle(): Promise<void> {
    while (this.#running) await this.#running
  }

  held(): string[] {
    return this.#reached.map(({ task }) => task.position.txId).filter((txId) => this.#held.has(txId))
  }

  async prepare(machine: string): Promise<string | undefined> {
    return this.disk.missing.has(JSON.parse(machine).number) ? 'the file is missing' : undefined
  }

  isStored({ number, batchId }: StepPosition): boolean {
    return number >= this.position && this.disk.log[number]?.batchId === batchId
  }

  /** Like a closed value store, a closed version cannot change what its successor has stored. */
  discardStored(): void {
    if (this.#isClosed) throw new MusigError('STORE_FAILED', 'the store is closed')
    this.disk.log.length = this.position
  }

  async #load(machine: string): Promise<Version> {
    await this.#delay()
    const version: Version = JSON.parse(machine)
    if (version.breaks === 'load' || this.#isClosed) throw new MusigError('BAD_INPUT', 'it does not load')
    return version
  }

  async replace(machine: string, step: StepPosition): Promise<boolean> {
    const version = await this.#load(machine)
    const migrates = version.number !== this.version.number
    if (migrates && this.isStored(step)) this.position++
    else if (migrates) {
      if (version.breaks === 'migrate') throw new MusigError('MACHINE_FAILED', 'its migration throws')
      this.discardStored()
      const writes = new Map([...this.#committed].map(([key, value]) => [key, migrated(value, version.number)]))
      this.position = this.disk.log.push({ batchId: step.batchId, receipts: [], writes })
      this.disk.migrations++
    }
    this.#written.clear()
    this.version = version
    return migrates
  }

  async resume(machine: string, txIds: readonly string[]): Promise<void> {
    this.version = await this.#load(machine)
    for (const txId of txIds) this.#held.delete(txId)
    this.#run()
  }

  async close(): Promise<void> {
    this.#isClosed = true
  }
}
