/**
 * The time and the timers of a node. A replica and its parts receive a clock instead of using the
 * global functions, so that a simulation can run them in virtual time.
 */
import { performance } from 'node:perf_hooks'
import { setImmediate as nextTurn } from 'node:timers/promises'

/** Cancels a timer. It does nothing if the timer has already fired. */
export type CancelTimer = () => void

export interface Clock {
  /** Monotonic milliseconds. A virtual clock stands still while code runs. */
  now(): number
  /** Unix milliseconds. This time may jump, and differs from node to node. */
  wallMs(): number
  /** Calls `fire` once. A background timer does not keep the process alive. */
  setTimer(delayMs: number, fire: () => void, isBackground?: boolean): CancelTimer
  /** Resolves in a later turn of the event loop, after pending input has been handled. */
  nextTurn(): Promise<void>
  /** The processor time that all threads of this process have used, in milliseconds. */
  processorMs?(): number
  /** Returns a function that gives the busy fraction of the thread's time since this call. */
  measureUtilization?(): () => number
}

/** The longest delay that Node's timers support; a timer with a longer delay fires immediately. */
const MAX_TIMER_MS = 2 ** 31 - 1

export const systemClock: Clock = {
  now: () => performance.now(),
  wallMs: () => Date.now(),
  setTimer(delayMs, fire, isBackground) {
    const timer = setTimeout(fire, Math.min(MAX_TIMER_MS, Math.max(0, delayMs)))
    if (isBackground) timer.unref()
    return () => clearTimeout(timer)
  },
  nextTurn: () => nextTurn(),
  processorMs() {
    const { user, system } = process.cpuUsage()
    return (user + system) / 1000
  },
  measureUtilization() {
    const before = performance.eventLoopUtilization()
    return () => performance.eventLoopUtilization(before).utilization
  },
}

/** Resolves after `delayMs`, or as soon as `stop` is signalled. */
export function sleep(clock: Clock, delayMs: number, stop?: AbortSignal, isBackground?: boolean): Promise<void> {
  return new Promise((resolve) => {
    if (stop?.aborted) return resolve()
    const end = (): void => {
      cancel()
      stop?.removeEventListener('abort', end)
      resolve()
    }
    const cancel = clock.setTimer(delayMs, end, isBackground)
    stop?.addEventListener('abort', end)
  })
}
