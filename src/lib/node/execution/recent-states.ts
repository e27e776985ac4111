/**
 * Gives the digest of a state that another node had a moment ago (protocol/execution.md,
 * *Confirming an export*). Nodes execute independent batches in different orders, so this node may
 * never have had that state. Batches are recorded only while somebody asks.
 */
import { fromHex, type Id, toHex } from '../../base/bytes.js'
import type { Steps } from '../../base/interruptible-computation.js'
import { KeyedStateDigest } from '../../protocol/machines/keyed-state-digest.js'
import { slicedDigestOf } from '../../protocol/machines/table.js'
import type { ValueChange, ValuePoint } from '../storage/value-store.js'
import type { Executor } from './executor.js'
import type { StartedBatch } from './started-batch.js'

/** How long batches are recorded after a request, and how many of the latest are kept. */
const RECORDING = { ms: 60_000, batches: 16_384, keys: 131_072 }
/** How long a built-in whole-state machine may hash after a recorded batch, in milliseconds. */
const HASH_MS = 2

/** A committed batch, with its `changes` to a keyed state or the `digest` of a whole state. */
interface RecordedBatch {
  batchId: Id
  keys: readonly string[]
  changes?: readonly ValueChange[] | undefined
  digest?: Id | undefined
}

export class RecentStates {
  /** The batches since the latest reconfiguration, by their position in the node's order. */
  readonly #batches = new Map<number, RecordedBatch>()
  #keys = 0
  #recording: { timer: NodeJS.Timeout; unsubscribe: () => void } | undefined

  constructor(private readonly executor: Executor) {}

  /** Starts or prolongs the recording. */
  record(): void {
    this.#recording?.timer.refresh()
    this.#recording ??= {
      timer: setTimeout(() => this.stop(), RECORDING.ms).unref(),
      unsubscribe: this.executor.queue.onCommit((_executed, _outcomes, _isReplay, started) => this.#add(started)),
    }
  }

  stop(): void {
    clearTimeout(this.#recording?.timer)
    this.#recording?.unsubscribe()
    this.#recording = undefined
    this.#clear()
  }

  /**
   * Computes the digest after the first `count` batches without those at the ascending positions
   * `omitted`. The result is undefined if that state is unknown, or if no node can have had it.
   */
  *digestAt(count: number, omitted: readonly number[]): Steps<Id | undefined> {
    const { machine, queue, executedBatches } = this.executor
    if (!machine.values) return omitted.length === 0 ? this.#at(count - 1)?.digest : undefined
    // The value store runs ahead of the committed batches during a replay or a migration.
    const next = queue.startedAt(executedBatches)
    if (count > executedBatches || (queue.lag > 0 && (!next?.values || next.reconfiguration))) return undefined
    const positions = new Set(omitted)
    const latest: LatestBatch[] = []
    for (let position = omitted[0] ?? count; position < executedBatches; position++) {
      const { keys, changes } = this.#at(position) ?? {}
      if (!keys || !changes) return undefined
      latest.push({ keys, changes, isOmitted: position >= count || positions.has(position) })
    }
    return yield* digestWithout(latest, yield* machine.values.capturePoint(executedBatches))
  }

  #at(position: number): RecordedBatch | undefined {
    const batch = this.#batches.get(position)
    return batch?.batchId === this.executor.batchIdAt(position) ? batch : undefined
  }

  #add({ executed, number, values, reconfiguration }: StartedBatch): void {
    if (reconfiguration || this.#batches.has(number)) this.#clear()
    const keys = [...executed.heights.keys()]
    const changes = reconfiguration ? undefined : values?.changes
    this.#batches.set(number, { batchId: executed.batch.id, keys, changes, digest: this.#wholeStateDigest() })
    this.#keys += keys.length
    for (const [position, oldest] of this.#batches) {
      if (this.#batches.size <= RECORDING.batches && this.#keys <= RECORDING.keys) break
      this.#batches.delete(position)
      this.#keys -= oldest.keys.length
    }
  }

  #wholeStateDigest(): Id | undefined {
    const { machine } = this.executor
    const end = performance.now() + HASH_MS
    if (machine.values || slicedDigestOf(machine)?.hash(() => performance.now() > end) === false) return undefined
    return this.executor.reportedDigest
  }

  #clear(): void {
    this.#batches.clear()
    this.#keys = 0
  }
}

/** One of the latest batches of a keyed state machine. */
interface LatestBatch {
  keys: readonly string[]
  changes: readonly ValueChange[]
  isOmitted: boolean
}

/**
 * Takes the omitted batches out of the digest of the state after all of them. The result is
 * undefined if a remaining batch follows an omitted one on a key, because it may depend on it.
 */
function* digestWithout(latest: readonly LatestBatch[], { sum }: ValuePoint): Steps<Id | undefined> {
  const digest = new KeyedStateDigest(fromHex(sum))
  const laterKeys = new Set<string>()
  for (const { keys, changes, isOmitted } of latest.toReversed()) {
    if (!isOmitted) for (const key of keys) laterKeys.add(key)
    else if (keys.some((key) => laterKeys.has(key))) return undefined
    else for (const [key, before, after] of changes) digest.change(key, after ?? undefined, before ?? undefined)
    yield
  }
  return toHex(yield* digest.capture())
}
