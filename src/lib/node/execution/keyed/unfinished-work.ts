/**
 * Notices that a call of a keyed module outside the sandbox has left asynchronous work unfinished
 * (UPGRADE-22). The effects of that work would be lost, while those before it are stored.
 */
import { inspect } from 'node:util'
import { promiseHooks } from 'node:v8'
import { UNFINISHED_WORK } from '../../../protocol/machines/untrusted-calls.js'

const SCHEDULERS = ['setTimeout', 'setInterval', 'setImmediate', 'queueMicrotask'] as const
const STATE_ONLY = { depth: 0, customInspect: false, maxArrayLength: 0, maxStringLength: 0 }

type AnyFunction = (...args: unknown[]) => unknown

/** What the running call has started. */
let started: { promises: Promise<unknown>[]; hasScheduled: boolean } | undefined

/** Must run once, before the module with this source text is loaded and takes hold of a global. */
export function watchAsynchronousWork(source: Buffer): void {
  promiseHooks.onInit((promise) => void started?.promises.push(promise))
  function watch(owner: object, name: string, counts: (callback: unknown) => boolean): void {
    const apply = (schedule: AnyFunction, self: unknown, args: unknown[]) => {
      if (started && counts(args[0])) started.hasScheduled = true
      return Reflect.apply(schedule, self, args)
    }
    Reflect.set(owner, name, new Proxy(Reflect.get(owner, name), { apply }))
  }
  for (const name of SCHEDULERS) watch(globalThis, name, () => true)
  // Node itself also calls this function, for example when the module prints a line.
  watch(process, 'nextTick', (callback) => source.includes(String(callback)))
  for (const name of Object.getOwnPropertyNames(globalThis)) ignoreGetter(name)
}

/**
 * Node loads some globals, such as `FormData`, at their first use, and creates promises meanwhile.
 * That would fail only the first such call in each thread, so nodes would differ.
 */
function ignoreGetter(name: string): void {
  const { get, configurable } = Object.getOwnPropertyDescriptor(globalThis, name) ?? {}
  if (!get || !configurable) return
  Object.defineProperty(globalThis, name, {
    get() {
      const work = started
      started = undefined
      try {
        return get.call(this)
      } finally {
        started = work
      }
    },
  })
}

/** Returns the result of a call. Calls `onUnfinished`, which may throw, if it has left work. */
export function callWatched(call: () => unknown, onUnfinished: (error: Error) => void): unknown {
  const work = { promises: [] as Promise<unknown>[], hasScheduled: false }
  let result: unknown
  started = work
  try {
    result = call()
  } finally {
    started = undefined
  }
  // The guard has a clearer message for a promise that is returned.
  if (!(result instanceof Promise) && (work.hasScheduled || !work.promises.every(isFulfilled)))
    onUnfinished(new TypeError(UNFINISHED_WORK))
  return result
}

/** Node offers no other way to read the state of a promise at once. */
function isFulfilled(promise: Promise<unknown>): boolean {
  return !/^[^{]*\{\s+<(pending|rejected)>/.test(inspect(promise, STATE_ONLY))
}
