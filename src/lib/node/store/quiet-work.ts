/**
 * Long work for which nobody waits. Only one signer of a process does such work at a time, for a
 * moment, and then it pauses: the busier the process, the longer.
 */
import { performance } from 'node:perf_hooks'
import { setTimeout as sleep } from 'node:timers/promises'

const WORK_MS = 5
const PAUSE_MS = { least: 15, most: 60 }
/**
 * Work that has waited this long for its turn gets all the time that other work leaves, for on a
 * busy machine there would be more to do at each turn.
 */
const LONG_MS = 30_000

/** To be called between two steps of such work. It resolves at once, or after a pause. */
export type Breath = () => Promise<void> | undefined

/** Resolves when all earlier work has ended. */
let before: Promise<unknown> = Promise.resolve()

/**
 * Does such work when its turn comes. Once `stop` is signalled the turn comes at once and has no
 * pauses, for a process that ends must finish what is necessary.
 */
export function quietly(stop: AbortSignal, work: (breath: Breath) => Promise<void>): Promise<void> {
  const asked = performance.now()
  const done = endOrStop(before, stop).then(() => work(newBreath(stop, shareAfter(performance.now() - asked))))
  before = Promise.allSettled([before, done]).then(() => {})
  return done
}

/** The share of the free time that this work gets, after so long a wait. */
function shareAfter(waitedMs: number): number {
  return Math.min(1, 0.5 + waitedMs / (2 * LONG_MS))
}

function newBreath(stop: AbortSignal, share: number): Breath {
  let until = 0
  let pauseMs = PAUSE_MS.least
  return () => {
    if (stop.aborted || performance.now() < until) return undefined
    const used = performance.eventLoopUtilization()
    return sleep(pauseMs).then(() => {
      pauseMs = pauseBeside(performance.eventLoopUtilization(used).utilization, share)
      until = performance.now() + WORK_MS
    })
  }
}

/** How long to pause while other work uses this part of the time. */
function pauseBeside(utilization: number, share: number): number {
  const part = (1 - utilization) * share
  return Math.min(PAUSE_MS.most, Math.max(PAUSE_MS.least, WORK_MS / part - WORK_MS))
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
