/**
 * Schedules long background tasks that nothing waits for. Only one task per process runs at a time.
 * It works in short slices and pauses between them; the busier the process, the longer the pause.
 */
import { type Clock, sleep } from '../../system/clock.js'

const WORK_MS = 5
const WORK_MS_WHEN_BEHIND = 20
const PAUSE_MS = { min: 15, max: 60 }
/**
 * A background task normally uses only part of the process's idle time. A task that has waited this
 * long in the queue may use all of it, because the queue would otherwise keep growing on a busy
 * host.
 */
const STARVATION_MS = 30_000

/**
 * A function that a background task awaits between two steps. It returns immediately while the
 * task's time slice lasts, and otherwise pauses the task. A task that `isBehind` the node's load
 * pauses only for one turn of the event loop.
 */
export type YieldPoint = (isBehind?: boolean) => Promise<void> | undefined

/** Resolves when all queued tasks have finished. Each simulated process has its own clock. */
const queues = new WeakMap<Clock, Promise<unknown>>()

/**
 * Runs a background task after the earlier ones. Once `stop` is signalled, the task starts
 * immediately and never pauses, because a process that shuts down must finish its essential work.
 */
export function runInBackground(
  clock: Clock,
  stop: AbortSignal,
  work: (yieldPoint: YieldPoint) => Promise<void>,
): Promise<void> {
  const previousWork = queues.get(clock) ?? Promise.resolve()
  const queuedAt = clock.now()
  const done = endOrStop(previousWork, stop).then(() =>
    work(newYieldPoint(clock, stop, shareAfter(clock.now() - queuedAt))),
  )
  queues.set(
    clock,
    Promise.allSettled([previousWork, done]).then(() => {}),
  )
  return done
}

/** The fraction of idle time that a task gets after it has been queued for `waitedMs`. */
function shareAfter(waitedMs: number): number {
  return Math.min(1, 0.5 + waitedMs / (2 * STARVATION_MS))
}

function newYieldPoint(clock: Clock, stop: AbortSignal, share: number): YieldPoint {
  let startedAt = Number.NEGATIVE_INFINITY
  let pauseMs = PAUSE_MS.min
  return (isBehind) => {
    if (stop.aborted || clock.now() < startedAt + (isBehind ? WORK_MS_WHEN_BEHIND : WORK_MS)) return undefined
    if (isBehind)
      return clock.nextTurn().then(() => {
        startedAt = clock.now()
      })
    const utilization = clock.measureUtilization?.()
    return sleep(clock, pauseMs).then(() => {
      pauseMs = pauseForUtilization(utilization?.() ?? 0, share)
      startedAt = clock.now()
    })
  }
}

/**
 * Returns how long a background task pauses between two time slices, in milliseconds. The busier
 * the event loop is with other work, the longer the pause.
 */
function pauseForUtilization(utilization: number, share: number): number {
  const part = (1 - utilization) * share
  return Math.min(PAUSE_MS.max, Math.max(PAUSE_MS.min, WORK_MS / part - WORK_MS))
}

/** Resolves when the promise does, or when `stop` is signalled. */
function endOrStop(promise: Promise<unknown>, stop: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const end = () => {
      stop.removeEventListener('abort', end)
      resolve()
    }
    if (stop.aborted) return resolve()
    stop.addEventListener('abort', end)
    void promise.then(end)
  })
}
