/**
 * Measures work by a count instead of a time, so that the result does not depend on the machine or
 * its load.
 */
import { Session } from 'node:inspector'

type Method = (this: { length: number }, ...args: unknown[]) => unknown

/** V8 does not count the calls of built-in methods, so these are replaced during a measurement. */
const LOOKUPS = [
  [Map.prototype, 'get'],
  [Map.prototype, 'set'],
  [Set.prototype, 'add'],
  [Set.prototype, 'has'],
] as const
const SCANS = [
  [Array.prototype, 'includes'],
  [Array.prototype, 'indexOf'],
] as const

/**
 * Runs synchronous work, and returns its number of steps. A step is a function call, a lookup in a
 * map or set, or an item of an array that is searched.
 */
export function countSteps(work: () => void): number {
  const stop = startCounting()
  let steps: number
  try {
    work()
  } finally {
    steps = stop()
  }
  return steps
}

/** Like `countSteps`, for asynchronous work. Whatever else runs meanwhile is counted too. */
export async function countAsyncSteps(work: () => Promise<unknown>): Promise<number> {
  const stop = startCounting()
  let steps: number
  try {
    await work()
  } finally {
    steps = stop()
  }
  return steps
}

/** Runs synchronous work, and returns the URLs of the modules of which it has called a function. */
export function modulesCalledBy(work: () => void): string[] {
  const called: string[] = []
  const session = new Session()
  session.connect()
  session.post('Profiler.enable')
  session.post('Profiler.startPreciseCoverage', { callCount: true })
  try {
    work()
    session.post('Profiler.takePreciseCoverage', (error, coverage) => {
      for (const { url, functions } of error ? [] : coverage.result)
        if (functions.some(({ ranges }) => ranges[0]?.count)) called.push(url)
    })
  } finally {
    session.post('Profiler.stopPreciseCoverage')
    session.disconnect()
  }
  return called
}

/** Returns the function that ends the count and returns the number of steps. */
function startCounting(): () => number {
  let steps = 0
  const session = new Session()
  session.connect()
  session.post('Profiler.enable')
  session.post('Profiler.startPreciseCoverage', { callCount: true })
  const restorers = [
    ...LOOKUPS.map(([owner, name]) => observe(owner, name)),
    ...SCANS.map(([owner, name]) => observe(owner, name, ({ length }) => (steps += length))),
  ]
  return () => {
    for (const restore of restorers) restore()
    // A session with its own thread responds before `post` returns.
    session.post('Profiler.takePreciseCoverage', (error, coverage) => {
      if (error) steps = Number.NaN
      else
        for (const { functions } of coverage.result) for (const { ranges } of functions) steps += ranges[0]?.count ?? 0
    })
    session.post('Profiler.stopPreciseCoverage')
    session.disconnect()
    return steps
  }
}

/** Wraps a built-in method in a function that V8 counts. Returns the function that undoes this. */
function observe(owner: object, name: string, onCall?: (self: { length: number }) => void): () => void {
  const original = Reflect.get(owner, name) as Method
  const wrapper: Method = function (...args) {
    onCall?.(this)
    return original.apply(this, args)
  }
  Reflect.set(owner, name, wrapper)
  return () => Reflect.set(owner, name, original)
}
