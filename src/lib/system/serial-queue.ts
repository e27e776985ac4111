/** A queue that runs asynchronous tasks one at a time. */

/** Runs a task after all earlier tasks have finished, whether they succeeded or failed. */
export type SerialQueue = <T>(work: () => Promise<T> | T) => Promise<T>

const nothing = () => {}

/** Creates an empty queue. */
export function createSerialQueue(): SerialQueue {
  let last: Promise<void> = Promise.resolve()
  return (work) => {
    const done = last.then(work)
    // The queue must not keep the result in memory.
    last = done.then(nothing, nothing)
    return done
  }
}
