/** Puts the timers, clocks and random numbers of the client and the API under a simulation's control. */
import { syncBuiltinESMExports } from 'node:module'
import promisedTimers from 'node:timers/promises'
import type { Dice } from '../dice.js'
import { type Handle, Program } from './clients/program.js'
import type { VirtualTime } from './virtual-time.js'

class Timer implements Handle {
  isBackground = false
  readonly #program = Program.current
  /** Only the action that was scheduled last may fire. */
  #latest: (() => void) | undefined

  constructor(
    private readonly time: VirtualTime,
    private readonly action: (...values: unknown[]) => void,
    private readonly options: { delayMs: number; repeats: boolean; values: unknown[] },
  ) {
    this.refresh()
  }

  get description(): string {
    return `a timer of ${this.options.delayMs} ms for ${String(this.action).slice(0, 100)}`
  }

  refresh(): this {
    const { delayMs, repeats, values } = this.options
    const fire = () => {
      if (this.#latest !== fire) return
      if (repeats) this.refresh()
      else this.cancel()
      if (this.#program) this.#program.run(() => this.action(...values))
      else this.action(...values)
    }
    this.#latest = fire
    this.#program?.handles.add(this)
    this.time.after(Math.max(1, Math.ceil(delayMs)), fire)
    return this
  }

  cancel(): void {
    this.#latest = undefined
    this.#program?.handles.delete(this)
  }

  unref(): this {
    this.isBackground = true
    return this
  }
}

/** Replaces properties of an object, and returns a function that undoes this. */
export function replaceProperties(target: object, properties: object): () => void {
  const originals = Object.keys(properties).map((name) => [name, Reflect.get(target, name)])
  Object.assign(target, properties)
  return () => void Object.assign(target, Object.fromEntries(originals))
}

/** Replaces the timers, the monotonic clock and `Math.random`. Returns a function that undoes this. */
export function virtualizeGlobals(time: VirtualTime, dice: Dice): () => void {
  const clearReal = clearTimeout
  const schedule =
    (repeats: boolean) =>
    (action: () => void, delayMs = 0, ...values: unknown[]) =>
      new Timer(time, action, { delayMs, repeats, values })
  const clear = (timer?: Timer | NodeJS.Timeout) => (timer instanceof Timer ? timer.cancel() : clearReal(timer))
  const timers = { setTimeout: schedule(false), setInterval: schedule(true), clearTimeout: clear, clearInterval: clear }
  return inTurn([
    replaceProperties(globalThis, timers),
    replaceProperties(Math, { random: () => dice.fraction() }),
    replaceProperties(performance, { now: () => time.now }),
  ])
}

/** Like `virtualizeGlobals`, with all else by which two runs of a client and the API could differ. */
export function virtualizeProcess(time: VirtualTime, dice: Dice): () => void {
  const sleep = (delayMs: number, value: unknown, { signal }: { signal?: AbortSignal } = {}) =>
    new Promise((resolve, reject) => {
      signal?.throwIfAborted()
      const abort = () => reject(signal?.reason)
      signal?.addEventListener('abort', abort)
      setTimeout(() => {
        signal?.removeEventListener('abort', abort)
        resolve(value)
      }, delayMs)
    })
  const getRandomValues = (bytes: Uint8Array) => Object.assign(bytes, dice.bytes(bytes.length))
  const restore = inTurn([
    virtualizeGlobals(time, dice),
    replaceProperties(Date, { now: time.newClock().wallMs }),
    replaceProperties(crypto, { getRandomValues }),
    replaceProperties(performance, { eventLoopUtilization: () => ({ active: 0, idle: 0, utilization: 0 }) }),
    replaceProperties(promisedTimers, { setTimeout: sleep }),
    syncBuiltinESMExports,
  ])
  syncBuiltinESMExports()
  return restore
}

function inTurn(actions: readonly (() => void)[]): () => void {
  return () => {
    for (const action of actions) action()
  }
}
