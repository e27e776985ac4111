/** The retained executed batches by their zero-based positions in this node's execution order. */
import type { Id } from '../../../base/bytes.js'
import { type IdList, lastUpTo, type Numbers, type Tables } from './tables.js'

/** What the logs keep about the time of a batch. It is empty in a cluster without a time bound. */
export interface LoggedTime {
  /** The execution time in Unix milliseconds (protocol/time.md). */
  timeMs?: number | undefined
  untimely?: true | undefined
}

/** A batch's root signer, and whether it took the fast path. State sync does not tell the path. */
export interface BatchOrigin {
  initiator: number
  isFast: boolean | null
}

const PATHS = [false, true, null]

export class ExecutionOrder {
  readonly #state: { first: number }
  readonly #ids: IdList
  /** By index in `#ids`: the execution time and the encoded origin, each + 1, or 0 for none. */
  readonly #timesMs: Numbers
  readonly #origins: Numbers
  /** The positions of the batches without keys, and of the untimely batches. */
  readonly #keyless: Numbers
  readonly #untimely: Numbers

  constructor(tables: Tables) {
    this.#state = tables.state({ first: 0 })
    this.#ids = tables.ids()
    this.#timesMs = tables.numbers('times')
    this.#origins = tables.numbers('origins')
    this.#keyless = tables.numbers('keyless')
    this.#untimely = tables.numbers('untimely')
  }

  /** The number of garbage-collected batches. It may be set before the first `append`. */
  get first(): number {
    return this.#state.first
  }

  set first(count: number) {
    this.#state.first = count
  }

  get count(): number {
    return this.first + this.#ids.size
  }

  append(batchId: Id, isKeyless: boolean, { timeMs, untimely }: LoggedTime): void {
    if (timeMs !== undefined) this.#timesMs.put(this.#ids.size, timeMs + 1)
    if (untimely) this.#untimely.put(this.#untimely.length, this.count)
    if (isKeyless) this.#keyless.put(this.#keyless.length, this.count)
    this.#ids.push(batchId)
  }

  positionOf(batchId: Id): number | undefined {
    const index = this.#ids.get(batchId)
    return index === undefined ? undefined : this.first + index
  }

  idAt(position: number): Id | undefined {
    return position >= this.first && position < this.count ? this.#ids.idOf(position - this.first) : undefined
  }

  timeMsAt(position: number): number | undefined {
    const stored = this.#timesMs.at(position - this.first)
    return stored === 0 ? undefined : stored - 1
  }

  isUntimelyAt(position: number): boolean {
    const index = lastUpTo(this.#untimely, position)
    return index >= 0 && this.#untimely.at(index) === position
  }

  originAt(position: number): BatchOrigin | undefined {
    const code = this.#origins.at(position - this.first) - 1
    return code < 0 ? undefined : { initiator: Math.floor(code / 3), isFast: PATHS[code % 3] ?? null }
  }

  setOrigin(position: number, { initiator, isFast }: BatchOrigin): void {
    this.#origins.put(position - this.first, 3 * initiator + PATHS.indexOf(isFast) + 1)
  }

  /** Returns the batches without dependency keys from a position on. */
  keylessFrom(position: number): Id[] {
    return this.#idsFrom(this.#keyless, lastUpTo(this.#keyless, position - 1) + 1)
  }

  /** Returns at most `count` of the latest untimely batches, oldest first. */
  latestUntimely(count: number): Id[] {
    return this.#idsFrom(this.#untimely, Math.max(0, this.#untimely.length - count))
  }

  #idsFrom(positions: Numbers, start: number): Id[] {
    return Array.from({ length: positions.length - start }, (_, i) => this.idAt(positions.at(start + i)) ?? '')
  }
}
