/** Limits the calls of clients that wait for a state machine (reference/limits.md). */
import type { CallerSignal } from '../../system/caller.js'
import { FairPool } from '../../system/fair-shares.js'

export const MAX_WAITING = { reads: 1024, checks: 16_384 }
/** A submission of this many transactions is always checked, so large ones cannot lock it out. */
const SMALL_SUBMISSION = 16

export class WaitingCalls {
  readonly #pools = {
    reads: new FairPool('reads that are waiting for the state machine', () => MAX_WAITING.reads),
    checks: new FairPool('checks that are waiting for the state machine', () => MAX_WAITING.checks),
  }

  /** Counts `count` calls until `work` has ended. Rejects with `BUSY` if they do not fit. */
  async count<T>(kind: 'reads' | 'checks', count: number, work: () => Promise<T>, signal: CallerSignal): Promise<T> {
    const pool = this.#pools[kind]
    const isSmall = kind === 'checks' && count <= SMALL_SUBMISSION
    if (!isSmall) pool.makeRoom(signal.caller, count)
    // A small submission needs no room, so it goes on if it loses its place.
    const hold = pool.open(isSmall ? { caller: signal.caller, evict() {} } : signal).add(count)
    try {
      return await work()
    } finally {
      hold.end()
    }
  }
}
