/**
 * Empty transactions have dependency keys and no payload. The built-in state machines give them a
 * position in the order of these keys and change no state. Earlier state machine versions treat an
 * empty payload like any other, and stored clusters keep that rule.
 */
import type { Transaction } from '../core/model/transaction.js'
import type { Receipt } from './state-machine.js'
import type { MachineName } from './state-machine-versions.js'

/** The first version of each built-in state machine that has empty transactions. */
const FIRST_VERSION: ReadonlyMap<string, number> = new Map([
  ['ledger', 2],
  ['documents', 3],
  ['append', 2],
])

/** The receipt of an empty transaction. It is part of the history digest and must never change. */
export const EMPTY_RECEIPT: Receipt = { ok: true, result: { empty: true } }

/** Whether a transaction has dependency keys and no payload. */
export function isEmptyTransaction({ deps, payload }: Pick<Transaction, 'deps' | 'payload'>): boolean {
  return payload.length === 0 && deps.length > 0
}

/** Whether this version of a state machine executes empty transactions without changing state. */
export function hasEmptyTransactions({ machine, version }: MachineName): boolean {
  return version >= (FIRST_VERSION.get(machine) ?? Number.POSITIVE_INFINITY)
}
