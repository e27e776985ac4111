/**
 * Repeats background checks at the same moments, in this process and in all others on its machine.
 * Waking up costs an idle process more than most checks do, and a local cluster has dozens of them.
 */
import type { CancelTimer } from './clock.js'

/** Unlike `performance.now()`, this clock has the same origin in every process. */
function machineTimeMs(): number {
  const [seconds, nanoseconds] = process.hrtime()
  return 1000 * seconds + nanoseconds / 1e6
}

/** Calls `check` at each multiple of `intervalMs`, without keeping the process alive. */
export function checkEvery(intervalMs: number, check: () => void): CancelTimer {
  let timer: NodeJS.Timeout
  const scheduleAfter = (lastTurn: number): void => {
    const now = machineTimeMs()
    // A timer can fire slightly early, and would then repeat its turn.
    const turn = Math.max(lastTurn, Math.floor(now / intervalMs)) + 1
    timer = setTimeout(
      () => {
        scheduleAfter(turn)
        check()
      },
      Math.ceil(turn * intervalMs - now),
    ).unref()
  }
  scheduleAfter(0)
  return () => clearTimeout(timer)
}
