/** Paces work that should use only the time which the process can spare. */
import { availableParallelism } from 'node:os'
import { performance } from 'node:perf_hooks'
import { setTimeout as sleep } from 'node:timers/promises'

const MAX_BUSY_FRACTION = 1 / 8
const PAUSE_MS = { min: 10, max: 250 }

/**
 * Resolves once the main thread and the other cores have been mostly idle since the call, and in any
 * case after a short time. The pause after a piece of work therefore grows with what that has cost.
 */
export async function awaitSpareTime(): Promise<void> {
  const [loop, processor] = [performance.eventLoopUtilization(), process.cpuUsage()]
  const otherCores = Math.max(1, availableParallelism() - 1)
  for (let pauseMs = PAUSE_MS.min; pauseMs >= 1; ) {
    await sleep(pauseMs)
    const [{ active, idle }, { user, system }] = [performance.eventLoopUtilization(loop), process.cpuUsage(processor)]
    const busyMs = Math.max(active, (user + system) / 1000 / otherCores)
    pauseMs = Math.min(busyMs / MAX_BUSY_FRACTION, PAUSE_MS.max) - (active + idle)
  }
}
