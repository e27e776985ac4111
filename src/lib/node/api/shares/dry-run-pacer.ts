/**
 * Limits each caller's dry runs in flight. One token's slow ones would otherwise occupy the
 * workers, and hold back the key searches, and with them the writes, of all others.
 */
import { MusigError } from '../../../base/errors.js'
import type { DryRunResult } from '../../../execution/machine-runtime.js'
import type { Caller } from '../caller.js'
import { RETRY_AFTER_MS, type WorkAllowance } from './work-allowance.js'
import { WorkShares } from './work-shares.js'

export interface DryRunRequest {
  /** By the clock of `performance.now()`. */
  deadline: number
  /** Aborts when the client disconnects. */
  signal: AbortSignal
  run(signal?: AbortSignal, tokenName?: string): Promise<DryRunResult>
}

export class DryRunPacer {
  readonly #shares = new WorkShares()

  /** Throws `BUSY` if the run cannot start in time. Without a caller, it starts at once. */
  async run(caller: Caller | undefined, { deadline, signal, run }: DryRunRequest): Promise<DryRunResult> {
    if (!caller) return run(signal)
    const allowance = this.#shares.allowanceOf(caller)
    await awaitRoom(allowance, deadline)
    const startedAt = performance.now()
    let durationMs: number | undefined
    try {
      signal.throwIfAborted()
      // A client that could end this wait by disconnecting would never pay for its runs.
      const result = await run(undefined, caller[0]).catch((error: unknown) => {
        // A run that ends its worker reports no duration, and is the most expensive kind.
        durationMs = performance.now() - startedAt
        throw error
      })
      durationMs = result.durationMs
      return result
    } finally {
      allowance.finish(durationMs)
      this.#shares.startWaiting()
    }
  }
}

function awaitRoom(allowance: WorkAllowance, deadline: number): Promise<void> {
  return new Promise((resolve, reject) => {
    let timer: NodeJS.Timeout | undefined
    const start = () => {
      clearTimeout(timer)
      resolve()
    }
    const work = { left: 1, bytes: 0, start }
    const giveUp = () => {
      allowance.remove(work)
      reject(new MusigError('BUSY', allowance.explainWait(), { afterMs: RETRY_AFTER_MS }))
    }
    const refusal = allowance.add(work)
    if (refusal) reject(refusal)
    else if (work.left > 0) timer = setTimeout(giveUp, Math.max(0, deadline - performance.now()))
  })
}
