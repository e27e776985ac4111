/** The options and the result of `verifyHistory`. */

import type { Crypto } from '../../base/bls/backend.js'
import type { Id } from '../../base/bytes.js'
import type { Json } from '../../base/canonical-json.js'
import type { TransactionContent } from '../../protocol/contract/transaction-content.js'
import type { Receipt } from '../../protocol/machines/state-machine.js'

/** The options of `verifyHistory`. */
export interface HistoryOptions {
  /** A trusted head, as in `EPOCH:ORDER:STATE`. The history must reach it, and is read up to it. */
  head?: string | undefined
  /** A trusted full head, as in `EPOCH:ORDER:STATE:PAST`. The audit covers only the later epochs. */
  from?: string | undefined
  /**
   * A folder of your own in which the verifier keeps its store, so that the next call continues
   * where this one ends. The default is a temporary folder.
   */
  workFolder?: string | undefined
  /** Lets an application run that does not use the sandbox. It gets all rights of this process. */
  allowUnsandboxed?: boolean | undefined
  /** The key whose versions the verdict lists, or a prefix of keys as in a query, such as `cert:*`. */
  key?: string | undefined
  /** Gets these versions one by one instead, once the history is valid, so that they fit in memory. */
  onVersion?: ((version: KeyVersion) => unknown) | undefined
  /** The id of a transaction to look up, or six or more digits of its beginning. */
  txId?: string | undefined
  /** A new file for the state at the end of an epoch. It is written only if the history is valid. */
  exportFile?: string | undefined
  /** The epoch of that state. The default is the last one that is verified. */
  exportEpoch?: number | undefined
  /** A new file for the transactions, in the form of a `jsonl` sink. It is written only if the history is valid. */
  listFile?: string | undefined
  /** Lists only the transactions from this time on, in Unix milliseconds. */
  sinceMs?: number | undefined
  /** Lists only the transactions before this time, in Unix milliseconds. */
  untilMs?: number | undefined
  /** Called repeatedly while the verifier works. */
  onProgress?: ((progress: HistoryProgress) => void) | undefined
  /** Ends the work. The call then rejects with the signal's reason. */
  signal?: AbortSignal | undefined
  /** The implementation of signatures. The default is that of `loadCrypto`. */
  crypto?: Crypto | undefined
}

/** How far the verification of a history has come. */
export interface HistoryProgress {
  /** The verifier first checks any base and the chain of reconfigurations, and then executes the epochs. */
  stage: 'chain' | 'execution'
  epoch: number
  lastEpoch: number
  /** The number of transactions executed so far. */
  transactions: number
}

/** A transaction of a verified history, with the receipt that the verifier has computed. */
export interface HistoryTransaction extends TransactionContent {
  txId: Id
  epoch: number
  batchId: Id
  /** The execution time in Unix milliseconds. Without a time bound, it is the batch's timestamp. */
  timeMs: number
  /** Set if the time is that of an earlier transaction, as for a migration. */
  isTimeLowerBound?: true
  receipt: Receipt
}

/** A change of a key's value in a verified history. */
export interface KeyVersion {
  key: string
  /** `cleanup` is the removal of deleted and expired documents at the end of an epoch. */
  cause: 'genesis' | 'base' | 'transaction' | 'timer' | 'migration' | 'cleanup'
  epoch: number
  /** The new value. It is absent if the key was deleted. */
  value?: Json
  /** The transaction, the timer's firing or the reconfiguration. It is null for a starting value. */
  transaction: HistoryTransaction | null
}

/** The list of transactions that an audit has written. */
export interface HistoryList {
  file: string
  /** The number of listed transactions, including failed ones, timers' firings and reconfigurations. */
  transactions: number
  /** The start of the period in Unix milliseconds, or null for the start of the verified epochs. */
  sinceMs: number | null
  /** The first millisecond after the period, or null for the end of the verified epochs. */
  untilMs: number | null
  /**
   * The time in which no other epoch has a client's transaction with keys. It starts at 0 for genesis, and
   * excludes `untilMs`. It is null if the history proves no such time, as without a time bound.
   */
  covered: { sinceMs: number; untilMs: number } | null
  /** Whether the given times are within `covered`. If not, the list may lack a part of the period. */
  isCovered: boolean
}

/** What a valid history amounts to. */
export interface ValidHistory {
  valid: true
  clusterId: Id
  /** Whether the history ends in the trusted head that was given. */
  anchored: boolean
  /** The full head after which the audit has started, or null for genesis. */
  from: string | null
  /** The first epoch that is verified. */
  firstEpoch: number
  /** The time of the earliest transaction with keys in this run, in Unix milliseconds, or null. */
  firstTimeMs: number | null
  /** The time of the latest one. Transactions of later epochs are not included. */
  lastTimeMs: number | null
  /** The computed full head, from which the audit of the next period can start. */
  fullHead: string | null
  /** The head that the verifier has computed, from the next three fields. */
  head: string
  /** The last epoch that is verified. */
  epoch: number
  orderDigest: Id
  /** The digest of the state, which a node's status calls `machineDigest`. */
  stateDigest: Id
  /** The number of epochs that an earlier run has verified, and whose files were not read again. */
  resumedEpochs: number
  batches: number
  /** The number of transactions since genesis, including timers' firings and reconfigurations. */
  transactions: number
  /** What the verdict does not cover, in sentences. */
  caveats: string[]
  /** With a `key` that stands for several: those that begin with `prefix`, and follow `after`. */
  keyRange?: { prefix: string; after?: string }
  /** With `key`, and without `onVersion`: the versions, in the order of their execution. */
  versions?: KeyVersion[]
  /** With `txId`: the transaction, or null if it was not executed in these epochs. */
  transaction?: HistoryTransaction | null
  /** With `exportFile`: the state that was written. */
  export?: { file: string; epoch: number; digest: Id }
  /** With `listFile`: the list that was written. */
  list?: HistoryList
}

/**
 * The result of `verifyHistory`. `file` is null if it is missing, or no single file is at fault.
 * `inconclusive` means that nothing false was found, but that a file is missing or unreadable, or
 * that the execution could not finish on this machine.
 */
export type HistoryVerdict =
  | ValidHistory
  | { valid: false; inconclusive?: boolean; epoch: number; file: string | null; reason: string }
