/**
 * Finds the value that a key of a keyed state machine has at a height (protocol/results.md,
 * *Facts*). Signers are rarely at the same height of a busy key, so this also looks ahead into the
 * batches that have not committed, and back through the changes of recent batches.
 */

import { randomUUID } from 'node:crypto'
import type { Id } from '../../../base/bytes.js'
import type { KeyValue } from '../../../protocol/contract/proofs.js'
import { GRANTS_PREFIX } from '../../../protocol/machines/grants.js'
import { valueHash } from '../../../protocol/machines/keyed-state-digest.js'
import type { StoredValue } from '../../../protocol/machines/keyed-state-machine.js'
import { hasGrants } from '../../../protocol/machines/state-machine-versions.js'
import type { ValueFact } from '../../../protocol/results/facts.js'
import type { StartedBatch } from '../../execution/started-batch.js'
import type { ValueChange } from '../../storage/value-store.js'
import type { ExecutedState, Unavailable } from './receipt-facts.js'

/** The changes of the latest batches are kept within both of these limits. */
export const RECENT_CHANGES = { batches: 4096, keys: 65_536 }
/** How many batches that left a key unchanged are searched for its earlier value. */
const MAX_UNCHANGED_HEIGHTS = 64
/** No reader has such a name, so a state machine with grants cannot write such a key (GRANT-5). */
const SALT_PREFIX = `${GRANTS_PREFIX}salt:`

type BatchFilter = (height: number, position: number) => boolean

export class ValuesByHeight {
  /** The latest committed batches, oldest first. */
  readonly #recent = new Map<Id, { epoch: number; changes: readonly ValueChange[] }>()
  #recentKeys = 0
  readonly #unusedKey = randomUUID()

  constructor(
    private readonly state: ExecutedState,
    private readonly limits = RECENT_CHANGES,
  ) {
    state.executor.queue.onCommit((_executed, _outcomes, _isReplay, started) => this.#remember(started))
  }

  #remember({ executed: { batch }, values, reconfiguration }: StartedBatch): void {
    // What a reconfiguration changes counts as the first values of the next epoch.
    const changes = reconfiguration || !this.state.executor.machine.values ? [] : values?.changes
    if (!changes) return
    this.#recent.set(batch.id, { epoch: batch.epoch, changes })
    this.#recentKeys += changes.length
    for (const [batchId, oldest] of this.#recent) {
      if (this.#recent.size <= this.limits.batches && this.#recentKeys <= this.limits.keys) break
      this.#recent.delete(batchId)
      this.#recentKeys -= oldest.changes.length
    }
  }

  /** Returns what a recent batch changed. With a whole-state machine, that is nothing. */
  changesOf(batchId: Id): readonly ValueChange[] | Unavailable {
    const { journal, executor } = this.state
    const isCommitted = (journal.logs.positionOf(batchId) ?? Number.POSITIVE_INFINITY) < executor.executedBatches
    return this.#recent.get(batchId)?.changes ?? (isCommitted ? 'never' : 'later')
  }

  /** Returns the fact about a key at a height of the epoch that this node is executing. */
  factAt({ epoch, key, height }: Omit<ValueFact, 'type' | 'valueHash'>): ValueFact | Unavailable {
    const { executor } = this.state
    const committedEpoch = this.#epochAfter(executor.executedBatches)
    if (epoch !== committedEpoch) return epoch < committedEpoch ? 'never' : 'later'
    if (!executor.machine.values) return 'never'
    if (key.startsWith(SALT_PREFIX) && hasGrants(executor.runtime.name ?? ''))
      return { type: 'value', epoch, key, height, valueHash: null }
    const earlier = this.#hashBeforeNextChange(epoch, key, height)
    if (earlier === 'never') return earlier
    if (earlier) return { type: 'value', epoch, key, height, valueHash: earlier.hash }
    const found = this.#valueAfter(key, epoch, (nextHeight) => nextHeight <= height)
    if (!found || found.height < height) return 'later'
    return { type: 'value', epoch, key, height, valueHash: valueHash(key, found.text ?? undefined) ?? null }
  }

  /**
   * Returns the values after the first `batches` batches, which must have started and must include
   * all committed ones. Returns undefined while a task that affects one of the keys is unfinished.
   * `count` gets the size of each value in bytes, and may throw to end the read.
   */
  read(keys: readonly string[], batches: number, count?: (bytes: number) => void): KeyValue[] | undefined {
    const epoch = this.#epochAfter(this.state.executor.executedBatches)
    if (epoch !== this.#epochAfter(batches)) return undefined
    const values: KeyValue[] = []
    for (const key of keys) {
      const value = this.#valueAfter(key, epoch, (_, position) => position < batches)
      if (!value) return undefined
      count?.(Buffer.byteLength(value.text ?? ''))
      values.push(value)
    }
    return values
  }

  /** Returns the facts about `count` keys that nobody can guess, unless the state cannot be read. */
  randomAbsentKeys(count: number): ValueFact[] | undefined {
    const keys = Array.from({ length: count }, () => SALT_PREFIX + randomUUID())
    // All unused keys have the same height.
    const [first] = this.read([this.#unusedKey], this.state.executor.executedBatches) ?? []
    return (
      first && keys.map((key) => ({ type: 'value', epoch: first.epoch, key, height: first.height, valueHash: null }))
    )
  }

  /** Whether no task that affects a key is unfinished in the first `batches` batches. Loads no value. */
  isReadable(key: string, batches: number): boolean {
    return this.#writesOn(key, this.#epochAfter(batches), (_, position) => position < batches) !== undefined
  }

  /** Returns undefined if no committed batch above the height has changed the key. */
  #hashBeforeNextChange(epoch: number, key: string, height: number): { hash: Id | null } | 'never' | undefined {
    const { journal, executor } = this.state
    for (let next = height + 1, last = executor.heightOf(key); next <= last; next++) {
      const recent = this.#recent.get(journal.logs.acrossRestarts.batchAt(key, next) ?? '')
      if (recent?.epoch !== epoch || next > height + MAX_UNCHANGED_HEIGHTS) return 'never'
      const change = recent.changes.find(([changed]) => changed === key)
      if (change) return { hash: change[1] }
    }
    return undefined
  }

  /** Returns the committed value of a key, followed by the writes of the batches that count. */
  #valueAfter(key: string, epoch: number, counts: BatchFilter): KeyValue | undefined {
    const { values } = this.state.executor.machine
    const writes = this.#writesOn(key, epoch, counts)
    if (!values || !writes) return undefined
    const { height, written } = writes
    return { key, epoch, height, text: (written ? written.value : values.get(key)) ?? null }
  }

  /** Returns a key's height after the uncommitted batches that count, and their last write to it. */
  #writesOn(
    key: string,
    epoch: number,
    counts: BatchFilter,
  ): { height: number; written: { value: StoredValue } | undefined } | undefined {
    const { journal, executor } = this.state
    if (!this.#isStoreAtCommit) return undefined
    let height = executor.heightOf(key)
    let written: { value: StoredValue } | undefined
    for (; ; height++) {
      const batchId = journal.logs.acrossRestarts.batchAt(key, height + 1)
      const position = batchId === undefined ? undefined : journal.logs.positionOf(batchId)
      if (position === undefined || !counts(height + 1, position)) break
      const started = executor.queue.startedAt(position)
      if (!started?.values || started.executed.batch.epoch !== epoch || !started.hasReceipts(key)) return undefined
      written = started.values.written(key) ?? written
    }
    return { height, written }
  }

  /**
   * Whether the value store shows exactly the committed batches. It runs ahead during a migration
   * and during the replay after a restart, and a read would end that replay.
   */
  get #isStoreAtCommit(): boolean {
    const { queue, executedBatches } = this.state.executor
    const oldest = queue.startedAt(executedBatches)
    return queue.lag === 0 || (oldest?.values !== undefined && !oldest.reconfiguration)
  }

  /** Returns the epoch of the state after the first `batches` batches of the node's order. */
  #epochAfter(batches: number): number {
    const { manifest, epochs, logs, closingReconfiguration } = this.state.journal
    const isAhead = (batchId: Id) => (logs.positionOf(batchId) ?? -1) >= batches
    if (closingReconfiguration !== undefined && !isAhead(closingReconfiguration)) return manifest.epoch + 1
    const ahead =
      epochs.reconfigurations.length - 1 - epochs.reconfigurations.findLastIndex(({ batchId }) => !isAhead(batchId))
    return manifest.epoch - ahead
  }
}
