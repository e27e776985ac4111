/** Puts the timers and the random numbers that the client's code uses under a simulation's control. */
import type { Dice } from '../../../scripts/fault-tests/general/dice.js'
import type { VirtualTime } from './virtual-time.js'

class Timer {
  isCancelled = false

  unref(): this {
    return this
  }
}

/** Returns a function that undoes this. */
export function virtualizeGlobals(time: VirtualTime, dice: Dice): () => void {
  const real = { setTimeout, setInterval, clearTimeout, clearInterval }
  const { random } = Math
  const schedule =
    (repeats: boolean) =>
    (action: () => void, delayMs = 0) => {
      const timer = new Timer()
      const fire = () => {
        if (timer.isCancelled) return
        if (repeats) time.after(delayMs, fire)
        action()
      }
      time.after(Math.max(1, Math.ceil(delayMs)), fire)
      return timer
    }
  const clear = (timer: Timer | NodeJS.Timeout | undefined) => {
    if (timer instanceof Timer) timer.isCancelled = true
    else real.clearTimeout(timer)
  }
  const timers = { setTimeout: schedule(false), setInterval: schedule(true), clearTimeout: clear, clearInterval: clear }
  Object.assign(globalThis, timers)
  Math.random = () => dice.fraction()
  performance.now = () => time.now
  return () => {
    Object.assign(globalThis, real)
    Math.random = random
    Reflect.deleteProperty(performance, 'now')
  }
}
