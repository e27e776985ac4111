/** Reads the events of a log in order, and waits for further ones (building/events.md). */

import { MusigError } from '../../base/errors.js'
import type { QueryOptions } from '../../client/client.js'
import { platform } from '../../client/platform/node.js'
import type { WatchOptions } from '../../client/watching/watch.js'
import { clusterProblem, cursorOf, positionOf } from '../machine/event-cursor.js'
import {
  type EventCount,
  type EventRow,
  eventRowKey,
  eventsAfter,
  type NumberedEvent,
  positionProblem,
} from '../machine/event-rows.js'
import { type Scope, storedKey } from '../machine/keys.js'
import { VersionMismatch } from './form-check.js'
import { readIfPresent } from './read-if-present.js'
import type { RowReader } from './row-reader.js'

/** Options of `AppClient.events` and `handleEvents`. */
export interface EventOptions extends Omit<WatchOptions, 'from'> {
  /**
   * The `cursor` of the last event that the caller has handled. A number is accepted too, but cannot reveal that the
   * cluster was restored from an export. For `events`, it is 0 by default.
   */
  after?: string | number | undefined
  /** Ends the loop without an error, even while it waits. */
  signal?: AbortSignal | undefined
}

export type DeliveredEvent<Event> = NumberedEvent<Event> & { cursor: string }

const RETRY_MS = 1_000

export async function* followEvents<Event>(
  rows: RowReader,
  log: string,
  scope: Scope,
  { after = 0, signal, ...options }: EventOptions = {},
  onStarted?: () => void,
): AsyncGenerator<DeliveredEvent<Event>, void> {
  const start = positionOf(after)
  if (signal?.aborted) return
  const reader = new EventReader<Event>(rows, log, scope, options)
  const end = () => reader.end()
  const removeListener = rows.client.onClose(end)
  signal?.addEventListener('abort', end)
  try {
    const { clusterId } = await rows.client.manifest({ timeoutMs: options.timeoutMs })
    const problem = clusterProblem(log, start, clusterId)
    if (problem) throw new MusigError('NOT_FOUND', problem)
    await reader.start()
    if (!reader.hasEnded) onStarted?.()
    for (let position = start.number; !reader.hasEnded; )
      for (const numbered of await reader.next(position)) {
        if (reader.hasEnded) return
        position = numbered.number
        yield { ...numbered, cursor: cursorOf(clusterId, position) }
      }
  } catch (error) {
    if (!reader.hasEnded) throw error
  } finally {
    removeListener()
    signal?.removeEventListener('abort', end)
    end()
  }
}

/** Watches only the count, and reads a row when the caller asks for it, so a slow caller uses no memory. */
class EventReader<Event> {
  hasEnded = false
  #count = 0
  #isPositionChecked = false
  #stopWatch: (() => void) | undefined
  #wake: (() => void) | undefined

  constructor(
    private readonly rows: RowReader,
    private readonly log: string,
    private readonly scope: Scope,
    private readonly options: WatchOptions,
  ) {}

  async start(): Promise<void> {
    if (this.hasEnded) return
    const onCount = ({ value }: { value: EventCount | undefined }) => {
      const count = value?.count ?? 0
      // An upgrade has dropped the log.
      if (count < this.#count) this.#isPositionChecked = false
      this.#count = count
      this.#wake?.()
    }
    await this.rows.requireKnownForm(this.log, this.scope, { timeoutMs: this.options.timeoutMs })
    if (this.hasEnded) return
    this.#stopWatch = await this.rows.client.watch([storedKey(this.log, [this.scope])], onCount, this.options)
  }

  end(): void {
    this.hasEnded = true
    this.#stopWatch?.()
    this.#stopWatch = undefined
    this.#wake?.()
  }

  /** Returns the next events, or waits for a change and returns none. */
  async next(position: number): Promise<NumberedEvent<Event>[]> {
    if (!this.#isPositionChecked) await this.#checkPosition(position)
    else if (this.#count <= position) await this.#wait()
    else {
      const key = eventRowKey(this.scope, position + 1)
      const row = await this.#read((options) => this.rows.get<EventRow<Event>>(this.log, key, options))
      const events = eventsAfter(position, row)
      if (events.length > 0) return events
      await this.#checkPosition(position)
      throw new MusigError('NOT_FOUND', `the log “${this.log}” has lost its event ${position + 1}; was it dropped?`)
    }
    return []
  }

  async #checkPosition(position: number): Promise<void> {
    this.#isPositionChecked = true
    // No migration changes the form of the count.
    const countKey = storedKey(this.log, [this.scope])
    const count = await this.#read((options) => readIfPresent<EventCount>(this.rows.client, countKey, options))
    const problem = positionProblem(this.log, position, count)
    if (problem) throw new MusigError('NOT_FOUND', problem)
  }

  /** The read is linearizable, or one signer could prove an old row, whose events would seem to be lost. */
  async #read<Value>(read: (options: QueryOptions) => Promise<Value>): Promise<Value> {
    const { timeoutMs, recovered, warning = ({ message }) => platform.warn(message) } = this.options
    for (let hasWarned = false; ; hasWarned = true) {
      try {
        const value = await read({ fresh: true, timeoutMs })
        if (hasWarned) recovered?.()
        return value
      } catch (error) {
        if (!(error instanceof MusigError) || error instanceof VersionMismatch || this.hasEnded) throw error
        if (!hasWarned) warning(new MusigError(error.code, `events are delayed: ${error.message}`, { cause: error }))
        const timer = setTimeout(() => this.#wake?.(), RETRY_MS)
        await this.#wait()
        clearTimeout(timer)
        if (this.hasEnded) throw error
      }
    }
  }

  #wait(): Promise<void> {
    return new Promise((resolve) => {
      this.#wake = resolve
    })
  }
}
