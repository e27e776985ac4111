/** Measures how many cores a busy process could use besides that of its main thread. */
import { readFileSync } from 'node:fs'
import { availableParallelism, cpus } from 'node:os'

const SAMPLE_MS = 1000
/** A process that uses less of a core than this gains nothing from further ones. */
const BUSY_CORES = 0.5

/** Running totals, in milliseconds. */
export interface ProcessorTimes {
  elapsed: number
  /** The processor time of all threads of this process. */
  used: number
  /** The idle time of all cores of the machine. */
  idle: number
}

/** The process's own use counts as available, so that using the spare cores does not end them. */
export function spareCoresBetween(before: ProcessorTimes, after: ProcessorTimes, allowedCores: number): number {
  const coresOf = (name: 'used' | 'idle') => (after[name] - before[name]) / (after.elapsed - before.elapsed)
  if (coresOf('used') < BUSY_CORES) return 0
  return Math.max(0, Math.round(Math.min(allowedCores, coresOf('used') + coresOf('idle')) - 1))
}

/** Returns a function that gives the number of spare cores. It measures at most once a second. */
export function watchSpareCores(): () => number {
  let [last, spare] = [readTimes(), 0]
  return () => {
    if (performance.now() < last.elapsed + SAMPLE_MS) return spare
    const times = readTimes()
    spare = spareCoresBetween(last, times, availableParallelism())
    last = times
    return spare
  }
}

function readTimes(): ProcessorTimes {
  const { user, system } = process.cpuUsage()
  return { elapsed: performance.now(), used: (user + system) / 1000, idle: readIdleMs() }
}

/** On Linux, `cpus()` also reads the frequency of each core, which can take many milliseconds. */
function readIdleMs(): number {
  try {
    // The fourth and fifth numbers count the hundredths of a second of idling and of awaiting I/O.
    const [, idle, waiting] = /^cpu +(?:\d+ ){3}(\d+) (\d+)/.exec(readFileSync('/proc/stat', 'latin1')) ?? []
    return 10 * (Number(idle ?? 0) + Number(waiting ?? 0))
  } catch {
    return cpus().reduce((sum, { times }) => sum + times.idle, 0)
  }
}
