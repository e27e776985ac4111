/**
 * Runs long computations one after another in slices, so that the signer handles other events in
 * between. A computation that fits into one slice finishes at once if no other is waiting.
 *
 * Each slice is followed by a pause in proportion to its duration. With a fixed interval, a slow
 * signer would run a slice before every message and stop responding.
 */
import type { Steps } from '../../../base/interruptible-computation.js'
import type { SignerContext } from '../shared-signer-state.js'

/** A message waits for one slice at every hop, so a slice is only a few milliseconds of work. */
const STEPS_PER_SLICE = 3
/** The pause after a slice, as a multiple of the slice's duration. */
const PAUSE_FACTOR = 2
/** The longest pause, in milliseconds. A suspended process can take any time for a slice. */
const MAX_PAUSE_MS = 2_000
const TIMER = 'long-computation'

export class ComputationQueue {
  /** The unfinished computations by name, oldest first. */
  readonly #waiting = new Map<string, Steps<void>>()

  constructor(private readonly ctx: Pick<SignerContext, 'timers' | 'now'>) {}

  /** Queues a computation. It replaces an unfinished one with the same name. */
  start(name: string, steps: Steps<void>): void {
    this.#waiting.delete(name)
    this.#waiting.set(name, steps)
    if (!this.ctx.timers.has(TIMER)) this.#runSlice()
  }

  cancel(name: string): void {
    this.#waiting.delete(name)
  }

  has(name: string): boolean {
    return this.#waiting.has(name)
  }

  #runSlice(): void {
    const { timers, now } = this.ctx
    // Set the timer first, so that a step that starts another computation only queues it.
    timers.set(TIMER, now + 1, () => this.#pauseAfterSlice(now))
    for (let step = 0; step < STEPS_PER_SLICE; step++) {
      const [oldest] = this.#waiting
      if (!oldest) break
      const [name, steps] = oldest
      if (steps.next().done && this.#waiting.get(name) === steps) this.#waiting.delete(name)
    }
    if (this.#waiting.size === 0) timers.clear(TIMER)
  }

  /** The core has no clock, so only the time of the next event shows how long the slice took. */
  #pauseAfterSlice(startedAt: number): void {
    const { timers, now } = this.ctx
    timers.set(TIMER, now + Math.min(PAUSE_FACTOR * (now - startedAt), MAX_PAUSE_MS), () => this.#runSlice())
  }
}
