/** A queue for work that waits. */

/** Runs work when all that was given before has ended, whether that failed or not. */
export type InTurn = <T>(work: () => Promise<T> | T) => Promise<T>

const nothing = () => {}

/** A new, empty queue. */
export function oneAtATime(): InTurn {
  let last: Promise<void> = Promise.resolve()
  return (work) => {
    const done = last.then(work)
    // The queue must not keep the result in memory.
    last = done.then(nothing, nothing)
    return done
  }
}
