/**
 * Empty transactions have dependency keys and no payload. The built-in state machines give them a
 * position in the order of these keys and change no state. Earlier state machine versions treat an
 * empty payload like any other, and stored clusters keep that rule.
 */
import type { Transaction } from '../model/transaction.js'
import type { Receipt } from './state-machine.js'

/** The receipt of an empty transaction. It is part of the history digest and must never change. */
export const EMPTY_RECEIPT: Receipt = { ok: true, result: { empty: true } }

/** Whether a transaction has dependency keys and no payload. */
export function isEmptyTransaction({ deps, payload }: Pick<Transaction, 'deps' | 'payload'>): boolean {
  return payload.length === 0 && deps.length > 0
}
