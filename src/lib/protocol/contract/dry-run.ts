/** The responses to POST /api/dry-run, and to the routes of /api/deps. */
import type { Receipt } from '../machines/state-machine.js'

/** An error that the state machine threw. */
export interface MachineException {
  /** The error's message. */
  message: string
  /** The innermost frames in the application, with the positions of its inline source map. */
  frames: string[]
}

/** An amount of each of the sandbox's budgets. */
export interface BudgetAmounts {
  /** The engine's work. */
  steps: number
  /**
   * The heap.
   * @schema number
   */
  memoryMiB: number
  /**
   * The stack.
   * @schema number
   */
  stackKiB: number
}

/** What a transaction would do on the state of one signer. Nothing in it is proved. */
export interface DryRunResponse {
  /** The receipt. A reason from `check` appears as a failure. */
  receipt: Receipt
  /** The values that would change. */
  changes: {
    /** The key. */
    key: string
    /** The present value, or null. */
    before: unknown
    /** The new value, or null. */
    after: unknown
  }[]
  /** With `account`, the keys that the signer found. */
  deps?: string[]
  /** The first key that the transaction used without declaring it. */
  undeclaredKey: string | null
  /** The age of the state in milliseconds, as in a query. Null if the signer does not know it. */
  ageMs: number | null
  /** What the state machine threw, or why a key that it used is invalid. */
  exception: MachineException | null
  /** The first 100 lines that the application printed, if any, with up to 500 characters each. */
  log?: string[]
  /** Null outside the sandbox. */
  budget: {
    /** What `apply` used, or `check` if it gave a reason. */
    used: BudgetAmounts
    /** What one call may use. */
    limit: BudgetAmounts
  } | null
}

/** Why a signer would reject a transaction. */
export interface ExpectedRejection {
  /** Whether the expiry is wrong, or the application's `check` refuses the transaction. */
  kind: 'expiry' | 'invalid'
  /** The reason, as in a rejection. */
  reason: string
}

/** The keys that a transaction would use on the state of one signer. Nothing in it is proved. */
export interface SuggestedDepsResponse {
  /** The dependency keys, sorted. */
  deps: string[]
  /** Present if the signer would reject the transaction with these keys. */
  rejection?: ExpectedRejection
  /** The age of the state in milliseconds, as in a query. Null if the signer does not know it. */
  ageMs: number | null
}

/** The most transactions in one request to `POST /api/key-searches`. */
export const MAX_KEY_SEARCHES = 64
/** The same limit with the parameter `inOrder`. */
export const MAX_ORDERED_KEY_SEARCHES = 256

/** The keys that several transactions would use. */
export interface KeySearchesResponse {
  /**
   * The sorted keys of each transaction, or null if its search has failed or is slow. With `inOrder`,
   * the list may end early, and a transaction that the signer would reject has null.
   */
  found: (string[] | null)[]
  /** Why the signer would reject each transaction, or null. Absent if it would reject none. */
  rejections?: (ExpectedRejection | null)[]
  /** The age of the state in milliseconds, as in a query. Null if the signer does not know it. */
  ageMs: number | null
}

/** Whether an executed transaction lacked a key, according to one node. */
export interface DepsCheckResponse {
  /**
   * True if the node failed the transaction because it used an undeclared key. False for any other
   * result, and if the node no longer remembers.
   */
  usedUndeclaredKey: boolean
}

/**
 * The key of a transaction for which no other key has been found. Without any key, it would run at
 * the time 0 (EXEC-16), so that an open sale would be refused and an expired offer accepted.
 */
export const PLACEHOLDER_KEY = 'musig:auto'
