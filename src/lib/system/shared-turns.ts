/** Lets many long tasks share one turn of the event loop, so that their number delays no vote. */

import { setImmediate as yieldToEventLoop } from 'node:timers/promises'
import type { CallerSignal } from './caller.js'
import { FairSeats } from './fair-seats.js'

const turns = new FairSeats(1)

/**
 * Resolves in a later turn of the event loop. Each turn resumes one call, and the calls of one caller
 * keep their order. Rejects if the signal aborts first.
 */
export function awaitTurn(signal: CallerSignal): Promise<void> {
  return turns.run(signal, () => yieldToEventLoop())
}
