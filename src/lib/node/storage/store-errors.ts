/** Builds the errors for disk failures and damaged stores. */
import { MusigError } from '../../base/errors.js'
import { DamagedFile } from './leveldb-files.js'

export const DISK_ADVICE = 'check the disk, then restart the node'

/**
 * The recovery advice that ends every error message about a damaged store. `cluster up` looks for
 * this text to recognize a damaged store.
 */
export const ADVICE = {
  signer:
    'this signer must not vote from this store. Keep it, because it may be the only copy, and never replace it with an older one. If musig cluster status shows that the other signers are intact, move the store aside and start once with --accept-lost-history',
  peer: 'if musig cluster status shows that the signers are intact, move the folder aside, and the peer rebuilds its store from them',
}

/**
 * Damage in a part of a store that holds none of the node's own statements. The part is marked
 * before this error is reported, so the node repairs it when it opens the store again.
 */
export class RepairableDamage extends MusigError {
  constructor(problem: string, cause?: unknown) {
    super('STORE_FAILED', problem, { cause })
  }
}

/** Whether an error, or its cause, reports that the files of the database are damaged. */
export function isDamage(error: unknown): error is Error {
  if (!(error instanceof Error)) return false
  // Errors from LevelDB iterators have no error code, so recognize damage by the message text.
  return error instanceof DamagedFile || error.message.startsWith('Corruption: ') || isDamage(error.cause)
}

/** Builds the error for a damaged database. `advice` tells the operator how to recover. */
export function damagedStoreError(folder: string, error: Error, advice: string): MusigError {
  return new MusigError('STORE_FAILED', `${describeDamage(folder, error)}; ${advice}`)
}

export function describeDamage(folder: string, error: Error): string {
  const { message } = error.cause instanceof Error ? error.cause : error
  return `the store in ${folder} is damaged: ${message}`
}

/** Builds a `STORE_FAILED` error from a description of the failed operation and its cause. */
export function storeError(what: string, cause: unknown): MusigError {
  return new MusigError('STORE_FAILED', `${what}: ${cause instanceof Error ? cause.message : String(cause)}`, { cause })
}

/** Runs `work`, and converts anything that it throws to a `STORE_FAILED` error. */
export function withStoreError<T>(what: string, work: () => T): T {
  try {
    return work()
  } catch (error) {
    throw storeError(what, error)
  }
}
