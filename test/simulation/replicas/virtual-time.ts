/** Virtual time for asynchronous code: the next timer fires only when all promises have settled. */
import { setImmediate as nextTurn } from 'node:timers/promises'
import { ceilToResolution, Timeline } from '../../../src/lib/simulator/virtual-clock.js'
import type { Clock } from '../../../src/lib/system/clock.js'

/** The wall clock at the start of every run. */
const START_MS = 1_800_000_000_000
/** After this many readings at one instant, a clock advances, so that a time slice can end. */
const FREE_READINGS = 10_000
const READING_MS = 2 ** -6

/** Runs the timers and deliveries of one process, or holds them back in order while it is frozen. */
export class Freezer {
  isFrozen = false
  readonly #backlog: (() => void)[] = []

  constructor(private readonly time: Timeline) {}

  run(action: () => void): void {
    if (this.isFrozen || this.#backlog.length > 0) this.#backlog.push(action)
    else action()
  }

  thaw(): void {
    this.isFrozen = false
    if (this.#backlog.length === 0) return
    this.time.after(0, () => {
      if (this.isFrozen) return
      this.#backlog.shift()?.()
      if (!this.isFrozen) this.thaw()
    })
  }
}

export class VirtualTime extends Timeline {
  /** Whether the latest action was a cancelled timer, which cannot have settled a promise. */
  #wasCancelled = false

  /** Creates the clock of a host whose wall clock is wrong by `skewMs`. */
  newClock(skewMs = 0, freezer = new Freezer(this)): Clock {
    const after = (delayMs: number, action: () => void) => this.after(delayMs, () => freezer.run(action))
    let [instant, readings, latest] = [0, 0, 0]
    return {
      now: () => {
        readings = instant === this.now ? readings + 1 : 0
        instant = this.now
        latest = Math.max(this.now, latest + (readings > FREE_READINGS ? READING_MS : 0))
        return latest
      },
      wallMs: () => Math.floor(START_MS + this.now + skewMs),
      setTimer: (delayMs, fire) => {
        let isCancelled = false
        // Node's timers wait at least a millisecond too.
        after(ceilToResolution(Math.max(1, delayMs)), () => {
          this.#wasCancelled = isCancelled
          if (!isCancelled) fire()
        })
        return () => {
          isCancelled = true
        }
      },
      nextTurn: () => new Promise((resolve) => after(READING_MS, resolve)),
    }
  }

  /** Runs the scheduled actions until `work` has settled. Throws if that takes over `limitMs`. */
  async run<T>(work: Promise<T>, limitMs: number): Promise<T> {
    const end = this.now + limitMs
    let isSettled = false
    void Promise.allSettled([work]).then(() => {
      isSettled = true
    })
    for (;;) {
      // Computations that only yield to the event loop take no virtual time.
      if (!this.#wasCancelled)
        do await nextTurn()
        while (process.getActiveResourcesInfo().includes('Immediate'))
      if (isSettled) return work
      this.#wasCancelled = false
      if (this.now > end || !this.step()) throw new Error(`the simulation is stuck at ${this.now} ms`)
    }
  }
}
