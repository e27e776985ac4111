/** Runs a long computation without blocking the thread for long. */
import { setImmediate as yieldToEventLoop } from 'node:timers/promises'
import type { Steps } from '../base/interruptible-computation.js'

/** How long the work runs before it yields, in milliseconds. */
const SLICE_MS = 10

/** Runs all steps, and yields to the event loop between time slices. */
export async function runInSlices<T>(steps: Steps<T>): Promise<T> {
  for (; ; await yieldToEventLoop())
    for (const end = performance.now() + SLICE_MS; performance.now() < end; ) {
      const step = steps.next()
      if (step.done) return step.value
    }
}
