/**
 * Runs long computations one after another in slices, so that the signer handles other events in
 * between. A computation that fits into one slice finishes at once if no other is waiting.
 */
import type { Steps } from '../../base/interruptible-computation.js'
import type { SignerContext } from '../shared-signer-state.js'

const STEPS_PER_SLICE = 12
/** The time from the start of one slice to the start of the next, in milliseconds. */
const SLICE_INTERVAL_MS = 15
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
    timers.set(TIMER, now + SLICE_INTERVAL_MS, () => this.#runSlice())
    for (let step = 0; step < STEPS_PER_SLICE; step++) {
      const [oldest] = this.#waiting
      if (!oldest) break
      const [name, steps] = oldest
      if (steps.next().done && this.#waiting.get(name) === steps) this.#waiting.delete(name)
    }
    if (this.#waiting.size === 0) timers.clear(TIMER)
  }
}
