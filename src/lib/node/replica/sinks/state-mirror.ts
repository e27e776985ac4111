/**
 * Keeps a PostgreSQL table equal to the keyed state. Each database transaction moves the table to
 * one state between two batches. The mirror reads no history: it remembers which keys have changed,
 * and compares the whole table with the state whenever it cannot know that.
 * It also does so now and then, because nothing tells it that someone has deleted or added rows.
 */
import { compareText } from '../../../base/bytes.js'
import { MusigError } from '../../../base/errors.js'
import { decodeReconfiguration } from '../../../protocol/model/reconfiguration.js'
import { sleep, systemClock } from '../../../system/clock.js'
import type { Executor } from '../../execution/executor.js'
import type { StartedBatch } from '../../execution/started-batch.js'
import { captureBetweenBatches } from '../../execution/state-capture.js'
import type { DurableValueStore, DurableView } from '../../storage/value-store.js'
import { PostgresConnection, type PostgresOptions } from './postgres-connection.js'
import { RetryingFeed, type RetryOptions } from './retrying-feed.js'
import { type LastChange, rowHashOf, type StateRow, StateTables } from './state-tables.js'

export interface MirrorSource {
  readonly executor: Executor
  readonly hasState: boolean
  readBarrier(keys: null, limitMs: number): Promise<boolean>
}

export interface MirrorOptions extends PostgresOptions, Omit<RetryOptions, 'sink'> {
  /** Replaces `MAX_CHANGED_KEYS`. */
  maxChangedKeys?: number
  /** Replaces the pause that follows from `RECOMPARE`. */
  recompareMs?: number
}

/** The pause between two database transactions. */
const PAUSE_MS = 100
/** How often the node confirms that it is current, and how long each step of that may take. */
const CONFIRM = { everyMs: 1_000, limitMs: 10_000 }
/** With more changed keys than this, the mirror forgets them and compares everything. */
const MAX_CHANGED_KEYS = 100_000
/** The pause between two comparisons is this many times as long as the last one took, or longer. */
const RECOMPARE = { durations: 200, leastMs: 10_000 }

type Changes = ReadonlyMap<string, LastChange>

/** What holds for one connection to the database. */
interface Session {
  tables: StateTables
  /** The node has executed all that was committed before this time on the database's clock. */
  currentAt: number
  /** When to confirm again, by `performance.now()`. It is infinite during a confirmation. */
  confirmAtMs: number
  end(reason: unknown): void
}

export class StateMirror extends RetryingFeed {
  readonly #connection: PostgresConnection
  #changes = new Map<string, LastChange>()
  #mustCompare = true
  /** When the next regular comparison is due, by `performance.now()`. */
  #compareAtMs = 0
  #position: number | null = null

  constructor(
    private readonly source: MirrorSource,
    private readonly options: MirrorOptions,
  ) {
    const { prefix } = options
    const connection = new PostgresConnection(options, { name: `${prefix} state`, tables: `${prefix}_state*` })
    super({ ...options, sink: connection })
    this.#connection = connection
    source.executor.queue.onCommit((_batch, _outcomes, _isReplay, started) => this.#onCommit(started))
  }

  protected get counts() {
    const position = this.#position
    return { position, behind: position === null ? null : this.source.executor.executedTransactions - position }
  }

  #onCommit({ values, reconfiguration, executed: { heights, timeMs, batch } }: StartedBatch): void {
    const { maxChangedKeys = MAX_CHANGED_KEYS } = this.options
    const step = reconfiguration && decodeReconfiguration(reconfiguration.transaction).step.type
    const changes = step === 'upgrade' || step === 'repair' ? undefined : values?.changes
    for (const [key] of changes ?? [])
      this.#changes.set(key, { height: heights.get(key), timeMs: timeMs ?? 1000 * batch.time })
    if (changes && this.#changes.size <= maxChangedKeys) return
    this.#mustCompare = true
    this.#changes.clear()
  }

  protected async deliver(stopping: AbortSignal): Promise<void> {
    const ended = new AbortController()
    const signal = AbortSignal.any([stopping, ended.signal])
    const session = await this.#open(signal, (reason) => ended.abort(reason))
    // The database may have been restored, or written by another node.
    this.#mustCompare = true
    let writtenCurrentAt: number | undefined
    for (;;) {
      signal.throwIfAborted()
      if (performance.now() >= session.confirmAtMs)
        this.#confirmAgain(session, await session.tables.readClock()).catch(session.end)
      const { tables, currentAt } = session
      this.#mustCompare ||= performance.now() >= this.#compareAtMs
      if (this.#mustCompare || this.counts.behind !== 0 || currentAt !== writtenCurrentAt)
        await captureBetweenBatches(this.source.executor, () => this.#update(tables, currentAt))
      writtenCurrentAt = currentAt
      this.onDelivered()
      await sleep(systemClock, PAUSE_MS, signal)
    }
  }

  async #open(signal: AbortSignal, end: Session['end']): Promise<Session> {
    await this.awaitResponse(this.#connection.open(end))
    // The mirror is stopped if its node diverges, and must then commit nothing more.
    const tables = new StateTables(this.#connection, this.options, async (statement) => {
      const result = await this.awaitResponse(statement)
      signal.throwIfAborted()
      return result
    })
    const currentAt = await tables.readClock()
    // A node that is behind would take the table back to an older state. The barrier follows the
    // lock, so it covers everything that the previous writer has written.
    if (!(await this.#catchUp())) throw notCurrentError()
    this.#requireValues()
    await tables.prepare()
    return { tables, currentAt, confirmAtMs: performance.now() + CONFIRM.everyMs, end }
  }

  /** Runs beside the updates, because a batch that is slow to be decided must not delay them. */
  async #confirmAgain(session: Session, now: number): Promise<void> {
    const { executor } = this.source
    const [startedAtMs, batches] = [performance.now(), executor.executedBatches]
    session.confirmAtMs = Number.POSITIVE_INFINITY
    if (await this.#catchUp()) session.currentAt = now
    // A node that is cut off or halted releases the lock, so that a standby can take over.
    else if (executor.executedBatches === batches) throw notCurrentError()
    session.confirmAtMs = startedAtMs + CONFIRM.everyMs
  }

  /** Returns true once the node has executed every batch that was committed before the call. */
  async #catchUp(): Promise<boolean> {
    const { executor, hasState } = this.source
    if (!hasState || !(await this.source.readBarrier(null, CONFIRM.limitMs))) return false
    const { orderedBatches } = executor.queue
    return executor.queue.until(() => executor.executedBatches >= orderedBatches, CONFIRM.limitMs)
  }

  #requireValues(): DurableValueStore {
    const { values } = this.source.executor.machine
    if (values) return values
    throw new MusigError(
      'CHECK_FAILED',
      'content=state needs a keyed state machine; upgrade to one, or remove this sink',
    )
  }

  /** Fixes the state before its first `await`. */
  async #update(tables: StateTables, currentAt: number): Promise<void> {
    const view = this.#requireValues().view()
    const transactions = this.source.executor.executedTransactions
    const compares = this.#mustCompare
    const startedAtMs = performance.now()
    const rows = compares ? differingRows(view, this.#changes, tables) : changedRows(view, this.#changes)
    this.#changes = new Map()
    this.#mustCompare = false
    try {
      await tables.update(rows, { transactions, currentAt })
      this.#position = transactions
      if (compares) this.#scheduleComparison(performance.now() - startedAtMs)
    } finally {
      await view.close()
    }
  }

  #scheduleComparison(lastTookMs: number): void {
    const { recompareMs = Math.max(RECOMPARE.leastMs, RECOMPARE.durations * lastTookMs) } = this.options
    this.#compareAtMs = performance.now() + recompareMs
  }
}

function notCurrentError(): MusigError {
  return new MusigError(
    'BUSY',
    'this node cannot confirm that its state is current, because it is behind, halted or cut off from the signers',
  )
}

function* changedRows(view: DurableView, changes: Changes): Iterable<StateRow> {
  for (const [key, change] of changes) yield { key, value: view.get(key), change }
}

/** Yields only the rows that differ from the table, so that a restart fires no triggers. */
async function* differingRows(view: DurableView, changes: Changes, tables: StateTables): AsyncIterable<StateRow> {
  const hashes = tables.readHashes()
  const take = async () => (await hashes.next()).value
  const deletionOf = (key: string): StateRow => ({ key, value: undefined, change: undefined })
  let held = await take()
  for await (const group of view.entries())
    for (const [key, value] of group) {
      for (; held && compareText(held.key, key) < 0; held = await take()) yield deletionOf(held.key)
      if (held?.key !== key || held.hash !== rowHashOf(value)) yield { key, value, change: changes.get(key) }
      if (held?.key === key) held = await take()
    }
  for (; held; held = await take()) yield deletionOf(held.key)
}
