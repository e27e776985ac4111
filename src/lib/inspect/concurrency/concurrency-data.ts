/** The JSON data of `inspect timeline` with several transactions. */

/** When a batch reached one signer, and when that signer learned its decision and executed it. */
export interface BatchTimes {
  readonly arrivedMs: number
  /** Null if the step has not happened yet. */
  readonly decidedMs: number | null
  readonly executedMs: number | null
  /** The time of execution, or else of the signer's last event about the batch. */
  readonly endMs: number
}

/** One transaction, or a whole batch if `txId` is null. `name`, such as T1, stands for it in the other lists. */
export interface ConcurrencyRow {
  readonly name: string
  readonly txId: string | null
  readonly batchId: string
  /** A few words from the payload, or the size of the batch. */
  readonly summary: string
  readonly keys: readonly string[]
  readonly isExecuted: boolean
  /** The number of signers that have times of the batch. */
  readonly timedBy: number
  /** Null if the observer has no times of the batch. */
  readonly times: BatchTimes | null
}

/** Two rows whose batches were in progress at the same time. */
export interface Overlap {
  readonly first: string
  readonly second: string
  /** As the observer measured it. */
  readonly durationMs: number
  /** Whether their batches do not conflict. */
  readonly isIndependent: boolean
  /** The number of signers whose own times show an overlap too, including the observer. */
  readonly seenBy: number
}

/** The row `later` is executed after the row `earlier` on `keys`, and no other row lies between them there. */
export interface Dependency {
  readonly earlier: string
  readonly later: string
  readonly keys: readonly string[]
  /** Whether the transactions share these keys, or only their batches do, through other transactions. */
  readonly sharedBy: 'transactions' | 'batches'
  /** For how long `later` was decided while `earlier` was not executed. Null if the times are not known. */
  readonly waitedMs: number | null
  /** The number of signers whose own times show a wait, which may be above 0 although the observer saw none. */
  readonly waitSeenBy: number
}

/** Several transactions on one time axis. Times count from the first arrival at the observer. */
export interface ConcurrencyData {
  /** The number of the signer whose times are shown. Null if no signer has any. */
  readonly observer: number | null
  /** The number of signers that were asked. */
  readonly n: number
  /** What fewer signers than this have seen is not confirmed, because they may all be Byzantine. */
  readonly witnessesNeeded: number
  /** In the order of their arrival. */
  readonly transactions: readonly ConcurrencyRow[]
  readonly overlaps: readonly Overlap[]
  readonly dependencies: readonly Dependency[]
}
