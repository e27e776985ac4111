/** A queue for work that waits. */

/** Runs work when all that was given before has ended, whether that failed or not. */
export type InTurn = <T>(work: () => Promise<T> | T) => Promise<T>

/** A new, empty queue. */
export function oneAtATime(): InTurn {
  let last: Promise<unknown> = Promise.resolve()
  return (work) => {
    const done = last.then(work)
    last = done.catch(() => {})
    return done
  }
}
