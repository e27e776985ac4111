/** Watches the execution of a history for the versions of one key, or of all keys with a prefix. */
import { compareText } from '../../base/bytes.js'
import type { Json } from '../../base/canonical-json.js'
import { present } from '../../base/errors.js'
import type { Executor } from '../../node/execution/executor.js'
import type { StartedBatch } from '../../node/execution/started-batch.js'
import type { ValueView } from '../../node/storage/value-store.js'
import { defaultKeysOf } from '../../protocol/machines/default-keyed-queries.js'
import { isKeyRange } from '../../protocol/machines/keyed-application.js'
import { valueHash } from '../../protocol/machines/keyed-state-digest.js'
import type { KeyRange, StoredEntry, StoredValue } from '../../protocol/machines/keyed-state-machine.js'
import { isMachineFile } from '../../protocol/machines/state-machine-versions.js'
import { isFiring } from '../../protocol/machines/timers.js'
import { decodeReconfiguration } from '../../protocol/model/reconfiguration.js'
import { OWN_WORK } from '../../system/caller.js'
import { describeTransaction } from './answers.js'
import type { HistoryTransaction, KeyVersion, ValidHistory } from './history-verdict.js'

/** One key, or a range of keys. */
export type KeySelection = string | NonNullable<ValidHistory['keyRange']>

type Change = readonly [key: string, value: StoredValue]
type Origin = Omit<KeyVersion, 'key' | 'value'>

interface Write {
  /** The index of the transaction in its batch. */
  index: number
  key: string
  value: StoredValue
}

/**
 * Reads a path as `musig query` does, including the listings of built-in state machines. An
 * application's own paths do not count, because each of its versions may give them another meaning.
 */
export async function selectKeys(path: string, { runtime }: Executor, machine: string): Promise<KeySelection> {
  const byDefault = defaultKeysOf(path)
  const reads = isKeyRange(byDefault) || isMachineFile(machine) ? byDefault : await runtime.keysOf(path, OWN_WORK)
  if (!reads || !isKeyRange(reads)) return path
  const { prefix, after } = reads
  return after && compareText(after, prefix) > 0 ? { prefix, after } : { prefix }
}

export class KeyVersions {
  /** The values of the selected keys after each task of a batch. A commit shows only the last one. */
  readonly #writes = new WeakMap<StartedBatch, Write[]>()
  /** The state before an upgrade or a repair, until that step is committed. A whole-state machine has no view. */
  #beforeStep: { view: ValueView | undefined } | undefined
  /** Resolves when the versions so far are handed on. It never rejects. */
  #reported = Promise.resolve()
  #error: unknown

  /** The executor must be at the start of `firstEpoch`. */
  constructor(
    private readonly executor: Executor,
    readonly selection: KeySelection,
    firstEpoch: number,
    private readonly onVersion: (version: KeyVersion) => void,
    private readonly signal: AbortSignal | undefined,
  ) {
    const cause = firstEpoch === 0 ? 'genesis' : 'base'
    this.#compareWith(undefined, { cause, epoch: Math.max(0, firstEpoch - 1), transaction: null })
    executor.queue.onStart = (batch) => {
      this.#watchTasks(batch)
      this.#viewBeforeStep()
    }
    executor.queue.onCommit((_, __, ___, batch) => {
      if (batch.reconfiguration) this.#findChangesOfStep(batch)
      else this.#findChangesOfTasks(batch)
      this.#viewBeforeStep()
    })
  }

  /** Waits until all versions so far are handed on. Throws if one of them is lost. */
  async settle(): Promise<void> {
    await this.#reported
    if (this.#error) throw this.#error
  }

  /** Call this before the store is closed. */
  async close(): Promise<void> {
    await this.#reported
    await this.#beforeStep?.view?.close()
  }

  #isSelected(key: string): boolean {
    const { selection } = this
    if (typeof selection === 'string') return key === selection
    return key.startsWith(selection.prefix) && compareText(key, selection.after ?? '') > 0
  }

  #watchTasks(batch: StartedBatch): void {
    if (!batch.executed.batch.keys.some((key) => this.#isSelected(key))) return
    const writes: Write[] = []
    this.#writes.set(batch, writes)
    batch.onTaskFinished = ({ transaction, position: { index } }) => {
      for (const key of transaction.deps) {
        const written = this.#isSelected(key) && batch.values?.written(key)
        if (written) writes.push({ index, key, value: written.value })
      }
    }
  }

  /** The values before the batch are known by their hashes, so that no key has to stay in memory. */
  #findChangesOfTasks(batch: StartedBatch): void {
    const writes = this.#writes.get(batch)?.sort((a, b) => a.index - b.index)
    if (!writes) return
    // A key that is missing from the batch's changes has ended with the value that it had before.
    const hashes = new Map(writes.map(({ key, value }) => [key, valueHash(key, value)]))
    for (const [key, before] of batch.values?.changes ?? []) hashes.set(key, before ?? undefined)
    const { hasTimers } = this.executor.runtime
    this.#enqueue(() => {
      for (const { index, key, value } of writes) {
        const hash = valueHash(key, value)
        if (hash === hashes.get(key)) continue
        hashes.set(key, hash)
        const isTimer = hasTimers && isFiring(present(batch.executed.batch.transactions[index], 'a task’s transaction'))
        this.#report([key, value], originOf(isTimer ? 'timer' : 'transaction', describeTransaction(batch, index)))
      }
    })
  }

  /** A migration begins only after all earlier batches are committed, and then replaces the state. */
  #viewBeforeStep(): void {
    const { queue, executedBatches, machine } = this.executor
    const next = queue.startedAt(executedBatches)
    if (next && mayMigrate(next)) this.#beforeStep ??= { view: machine.values?.view() }
  }

  /** A reconfiguration changes values without declaring their keys. */
  #findChangesOfStep(batch: StartedBatch): void {
    const transaction = describeTransaction(batch, 0)
    if (mayMigrate(batch)) {
      this.#compareWith(this.#beforeStep?.view, originOf('migration', transaction))
      this.#beforeStep = undefined
      return
    }
    const keys = batch.values?.changes?.map(([key]) => key).filter((key) => this.#isSelected(key)) ?? []
    const changes = keys.map((key): Change => [key, this.executor.machine.values?.get(key)])
    this.#enqueue(() => {
      for (const change of changes) this.#report(change, originOf('cleanup', transaction))
    })
  }

  /** Reports how the committed state differs from an earlier one, and closes that. */
  #compareWith(before: ValueView | undefined, origin: Origin): void {
    const after = this.executor.machine.values?.view()
    this.#enqueue(async () => {
      try {
        for await (const change of changesBetween(this.#entriesOf(before), this.#entriesOf(after)))
          this.#report(change, origin)
      } finally {
        await Promise.all([before?.close(), after?.close()])
      }
    })
  }

  async *#entriesOf(view: ValueView | undefined): AsyncGenerator<StoredEntry, undefined> {
    const { selection } = this
    // A key comes first among those that begin with it.
    const range: KeyRange = typeof selection === 'string' ? { prefix: selection, limit: 1 } : selection
    for await (const group of view?.entries(range) ?? []) {
      this.signal?.throwIfAborted()
      yield* group.filter(([key]) => this.#isSelected(key))
    }
  }

  /**
   * Keeps the versions in order, although a comparison waits for the disk. An error must not reach
   * the execution queue, which would take it for a failure of the application.
   */
  #enqueue(work: () => Promise<void> | void): void {
    this.#reported = this.#reported.then(work).catch((error: unknown) => {
      this.#error ??= error
    })
  }

  #report([key, value]: Change, { cause, epoch, transaction }: Origin): void {
    if (this.#error) return
    this.onVersion({ key, cause, epoch, ...(value !== undefined && { value: JSON.parse(value) as Json }), transaction })
  }
}

function originOf(cause: KeyVersion['cause'], transaction: HistoryTransaction): Origin {
  return { cause, epoch: transaction.epoch, transaction }
}

function mayMigrate({ reconfiguration }: StartedBatch): boolean {
  const step = reconfiguration && decodeReconfiguration(reconfiguration.transaction).step.type
  return step === 'upgrade' || step === 'repair'
}

/** Yields the keys that differ between two sorted sequences, each with its later value. */
async function* changesBetween(
  before: AsyncIterator<StoredEntry, undefined>,
  after: AsyncIterable<StoredEntry>,
): AsyncIterable<Change> {
  const take = async (): Promise<StoredEntry | undefined> => (await before.next()).value
  let old = await take()
  for await (const [key, value] of after) {
    for (; old && compareText(old[0], key) < 0; old = await take()) yield [old[0], undefined]
    if (old?.[0] !== key || old[1] !== value) yield [key, value]
    if (old?.[0] === key) old = await take()
  }
  for (; old; old = await take()) yield [old[0], undefined]
}
