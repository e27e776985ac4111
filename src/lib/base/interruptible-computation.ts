/**
 * Long computations that are split into short steps, so that the caller can do other work in
 * between.
 */

/** A computation that yields after each step of at most a few milliseconds. */
export type Steps<T> = Generator<undefined, T, void>

/** Hashing that is deferred until a digest is needed, and that can be done ahead in slices. */
export interface DeferredHashing {
  /** The approximate number of hashes that are outstanding. */
  readonly unhashed: number
  /** Hashes until `isTime` returns true, and returns whether it finished. */
  hash(isTime: () => boolean): boolean
}

/** Runs all steps without a pause, and returns the result. */
export function finishSteps<T>(steps: Steps<T>): T {
  for (;;) {
    const step = steps.next()
    if (step.done) return step.value
  }
}
