/** Runs long computations in short slices, between which the node votes. */
import type { Steps } from '../../../base/interruptible-computation.js'
import type { Clock } from '../../../system/clock.js'

const SLICE_MS = 5

export class TimeSlices {
  /** The duration of all slices so far. */
  workMs = 0
  #startedAt = 0

  constructor(
    private readonly clock: Clock,
    private readonly isCancelled: () => boolean,
  ) {}

  readonly isOver = (): boolean => this.clock.now() >= this.#startedAt + SLICE_MS

  /** Returns undefined if the work is cancelled first. */
  async run<T>(steps: Steps<T | undefined>): Promise<T | undefined> {
    for (; !this.isCancelled(); await this.clock.nextTurn()) {
      this.#startedAt = this.clock.now()
      let step = steps.next()
      while (!step.done && !this.isOver()) step = steps.next()
      this.workMs += this.clock.now() - this.#startedAt
      if (step.done) return step.value
    }
    steps.return(undefined)
    return undefined
  }
}
