/** The orders of the shop's customers, for `musig bench --workload`. */
import { createHash } from 'node:crypto'

/** The keys are fixed, so that the cluster can start with the accounts and has run no code yet. */
export const secretKeys = Array.from({ length: 1000 }, (_, i) => createHash('sha256').update(`shop ${i}`).digest())

export const ARTICLES = 89
export const PRICE = 1250

/** @param {number} index */
export function transaction(index) {
  const number = index % secretKeys.length
  const customer = `customer-${number}`
  return {
    payload: {
      customer,
      item: `item-${index % ARTICLES}`,
      quantity: 1 + (index % 3),
      price: PRICE,
      note: 'Ring twice at the side door, please.',
    },
    deps: [`account:${customer}`, `history:${customer}`, 'settings'],
    secretKey: secretKeys[number],
  }
}
