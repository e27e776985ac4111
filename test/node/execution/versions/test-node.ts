/** A node without consensus: an execution queue with a versioned runtime, a journal and restarts. */

import { setImmediate as nextTurn } from 'node:timers/promises'
import * as assert from 'uvu/assert'
import { toHex } from '../../../../src/lib/base/bytes.js'
import { ExecutionQueue, QUEUE_LIMITS } from '../../../../src/lib/node/execution/execution-queue.js'
import { PendingTransactions } from '../../../../src/lib/node/execution/pending-transactions.js'
import type { RunningVersion } from '../../../../src/lib/node/execution/versions/running-version.js'
import { VersionedRuntime } from '../../../../src/lib/node/execution/versions/versioned-runtime.js'
import type { ExecutedBatch } from '../../../../src/lib/protocol/core/events-and-effects.js'
import type { Journal } from '../../../../src/lib/protocol/core/journal/journal.js'
import type { Receipt } from '../../../../src/lib/protocol/machines/state-machine.js'
import { OWN_WORK } from '../../../../src/lib/system/caller.js'
import { type Entry, executedBatchOf, KEYS, type Version } from './history.js'

/** What survives the restarts of a node, besides its journal. */
export interface Disk {
  nameOf(version: Version): string
  /** The versions whose files the node lacks. */
  readonly missing: Set<number>
  /** Starts a version from the latest checkpoint. */
  open(version: Version): Promise<RunningVersion>
  /** Takes a checkpoint of the committed state. It is called directly after a commit. */
  capture(batches: number): void
  close(): Promise<void>
}

export class TestNode {
  readonly journal: Entry[] = []
  /** Every receipt that the node has given, in any of its incarnations. */
  readonly receipts = new Map<string, Receipt>()
  /** Whether to take a checkpoint after a commit, if the runtime allows it. */
  takesCheckpoint = () => false
  /** Whether the node crashes after a commit. It then does nothing until `restart`. */
  crashes = () => false
  hasCrashed = false
  needsBase = false
  queue!: ExecutionQueue
  runtime!: VersionedRuntime
  #version!: RunningVersion
  readonly #executed = new Map<string, ExecutedBatch>()
  #checkpoint = 0
  #error: unknown

  /** `window` is the number of batches that the queue starts ahead of its commits. */
  constructor(
    readonly disk: Disk,
    private readonly genesis: Version,
    private readonly window = QUEUE_LIMITS.batches,
  ) {}

  async restart(): Promise<this> {
    await this.stop()
    this.hasCrashed = false
    const before = this.journal.slice(0, this.#checkpoint)
    const answered = before.filter((entry) => !('lacksReceipt' in entry))
    const committed = new Set(answered.flatMap((entry) => this.#executed.get(entry.id)?.batch.txIds ?? []))
    const steps = before.filter((entry) => 'version' in entry)
    this.#version = await this.disk.open(steps.at(-1)?.version ?? this.genesis)
    const failed = (error: unknown) => {
      this.#error ??= error
    }
    const hasReceipt = (txId: string) => committed.has(txId) || queue.earlyOutcomes.has(txId)
    const runtime = new VersionedRuntime(this.#version, {
      hasReceipt,
      earlierSteps: steps.map(({ id }) => id),
      onSwitched() {},
      onListedExecuted: () => {
        this.needsBase = true
      },
      failed,
    })
    const target: ConstructorParameters<typeof ExecutionQueue>[0] & { executedBatches: number } = {
      ...{ runtime, executedBatches: this.#checkpoint, reached: undefined },
      waiting: new PendingTransactions(hasReceipt),
      prepare() {},
      commit: ({ outcomes, executed, reconfiguration }) => {
        target.executedBatches++
        for (const [index, txId] of executed.batch.txIds.entries()) {
          if (outcomes[index]) committed.add(txId)
          if (!reconfiguration) this.#give(txId, outcomes[index]?.receipt)
        }
        return outcomes.filter((outcome) => outcome !== undefined)
      },
    }
    const queue = new ExecutionQueue(target, { ...QUEUE_LIMITS, batches: this.window })
    const journal = {
      get: (id: string) => ({ batch: this.#executed.get(id)?.batch, committed: this.#executed.get(id) }),
      logs: { heightsOf: (id: string) => this.#executed.get(id)?.heights },
      hasExecuted: () => false,
    }
    queue.attach({ journal: () => journal as unknown as Journal, failed })
    queue.onCommit(() => {
      if (runtime.canCapture && this.takesCheckpoint()) {
        this.#checkpoint = target.executedBatches
        this.disk.capture(this.#checkpoint)
      }
      if (!this.crashes()) return
      this.hasCrashed = true
      queue.stop()
    })
    queue.onProgress(() => {
      for (const [txId, { receipt }] of queue.earlyOutcomes)
        if (!this.journal.some(({ id }) => id === txId)) this.#give(txId, receipt)
    })
    Object.assign(this, { queue, runtime })
    for (const { id } of this.journal.slice(this.#checkpoint)) queue.add(this.#executed.get(id) as ExecutedBatch, true)
    return this
  }

  #give(txId: string, receipt: Receipt | undefined): void {
    const given = this.receipts.get(txId)
    if (given && JSON.stringify(given) !== JSON.stringify(receipt))
      this.#error ??= new Error(`the receipt ${JSON.stringify(given)} changed to ${JSON.stringify(receipt)}`)
    if (receipt) this.receipts.set(txId, receipt)
  }

  add(...entries: Entry[]): void {
    for (const entry of entries) {
      const executed = executedBatchOf(entry, (version) => this.disk.nameOf(version))
      this.journal.push(entry)
      this.#executed.set(entry.id, executed)
      this.queue.add(executed)
    }
  }

  /** Waits until the node has committed everything, or can do nothing more. Restarts after a crash. */
  async settle(): Promise<void> {
    for (let quiet = 0; quiet < 3; ) {
      if (this.hasCrashed) await this.restart()
      // After a crash nothing commits, so a whole-state runtime never becomes idle.
      const crash = this.queue.until(() => this.hasCrashed)
      await Promise.race([this.#version.repairable?.idle(), crash])
      // A query waits for the pending steps, or fails if they are halted.
      await Promise.race([this.runtime.query(KEYS[0] ?? '', undefined, OWN_WORK).catch(() => {}), crash])
      await nextTurn()
      if (this.#error) throw this.#error
      quiet = !this.hasCrashed && (this.queue.lag === 0 || this.queue.isHalted) ? quiet + 1 : 0
    }
  }

  get fatal(): string[] {
    return this.queue.halt.fatal.map(({ txId }) => txId).filter((txId) => this.runtime.needsRepair(txId))
  }

  /** Asserts that the node has committed its whole journal with these results. Returns its digest. */
  async assertResults(expected: { receipts: Map<string, Receipt>; values: Map<string, number> }): Promise<string> {
    await this.settle()
    assert.is(this.queue.lag, 0, `the node is halted: ${JSON.stringify(this.queue.halt)}`)
    for (const [txId, receipt] of expected.receipts) assert.equal(this.receipts.get(txId), receipt)
    for (const key of KEYS)
      assert.is(valueIn(await this.runtime.query(key, undefined, OWN_WORK)), expected.values.get(key), `key ${key}`)
    return toHex(this.runtime.digest())
  }

  async stop(): Promise<void> {
    this.queue?.stop()
    await this.runtime?.close()
    await this.disk.close()
  }
}

/** The test application wraps each value, so that both of its interfaces answer alike. */
function valueIn(answer: unknown): number | undefined {
  return (answer as { value?: number } | undefined)?.value
}
