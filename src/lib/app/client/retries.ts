/** Tries again after a failure, so that a page or a back end recovers from an outage by itself. */
import { backoffMs, withJitter } from '../../base/backoff.js'

const PAUSE_MS = { first: 1_000, max: 30_000 }

/** The pause is partly random, so that the pages of all customers do not return at the same moment. */
export function pauseAfter(failures: number, signal?: AbortSignal): Promise<void> {
  const pauseMs = withJitter(backoffMs(PAUSE_MS, failures - 1))
  return new Promise((resolve) => {
    const timer = setTimeout(end, signal?.aborted ? 0 : pauseMs)
    signal?.addEventListener('abort', end)
    function end(): void {
      clearTimeout(timer)
      signal?.removeEventListener('abort', end)
      resolve()
    }
  })
}

/** Calls `start` until it succeeds, and calls the function that it returns when the signal aborts. Never rejects. */
export async function keepOpen(
  start: () => Promise<() => void>,
  onError: (error: Error) => void,
  signal: AbortSignal,
): Promise<void> {
  for (let failures = 1; !signal.aborted; failures++) {
    try {
      const stop = await start()
      // The component may have gone during the start, when there was nothing to stop yet.
      if (signal.aborted) stop()
      else signal.addEventListener('abort', () => stop())
      return
    } catch (error) {
      onError(toError(error))
      await pauseAfter(failures)
    }
  }
}

export function toError(thrown: unknown): Error {
  return thrown instanceof Error ? thrown : new Error(String(thrown))
}
