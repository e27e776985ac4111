/** The test kit's timers, ordered so that finding the next one does not read all the others. */
import TinyQueue from 'tinyqueue'
import { compareText } from '../../base/bytes.js'
import type { StoredEntry, StoredValue, Timer } from '../../protocol/machines/keyed-state-machine.js'
import { TIMER_PREFIX, timerIn } from '../../protocol/machines/timers.js'

export class PendingTimers {
  readonly #byKey = new Map<string, Timer>()
  /** A timer that was replaced or cancelled stays here until it reaches the front. */
  readonly #queue = new TinyQueue<Timer>([], compareTimers)

  constructor(entries: Iterable<StoredEntry>) {
    for (const entry of entries) this.onWrite(...entry)
  }

  /** Copies of all timers, the earliest first. */
  get all(): Timer[] {
    return structuredClone([...this.#byKey.values()]).sort(compareTimers)
  }

  get first(): Timer | undefined {
    for (let timer = this.#queue.peek(); timer; timer = this.#queue.peek()) {
      if (this.#byKey.get(TIMER_PREFIX + timer.name) === timer) return timer
      this.#queue.pop()
    }
    return undefined
  }

  onWrite(key: string, text: StoredValue): void {
    const timer = timerIn(key, text)
    if (timer) {
      this.#byKey.set(key, timer)
      this.#queue.push(timer)
    } else this.#byKey.delete(key)
  }

  /** Yields the timers that are due now, unless an earlier one's handler moves or cancels them. */
  *due(timeMs: number): Iterable<Timer> {
    const taken: Timer[] = []
    for (let timer = this.first; timer && timer.atMs <= timeMs; timer = this.first) {
      taken.push(timer)
      this.#queue.pop()
    }
    // A handler may throw, and the timers after it must then stay pending.
    for (const timer of taken) this.#queue.push(timer)
    for (const { name } of taken) {
      const timer = this.#byKey.get(TIMER_PREFIX + name)
      if (timer && timer.atMs <= timeMs) yield timer
    }
  }
}

function compareTimers(a: Timer, b: Timer): number {
  return a.atMs - b.atMs || compareText(a.name, b.name)
}
