/** Lets many long tasks share one turn of the event loop, so that their number delays no vote. */
import { setImmediate as yieldToEventLoop } from 'node:timers/promises'

let lastTurn = Promise.resolve()

/** Resolves in a later turn of the event loop. Each turn resumes one caller, in call order. */
export function awaitTurn(): Promise<void> {
  lastTurn = lastTurn.then(() => yieldToEventLoop())
  return lastTurn
}
