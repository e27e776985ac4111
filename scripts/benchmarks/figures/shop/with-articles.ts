/** The shop whose orders also read their article, so that each order of a customer has other keys. */
import type { KeyedState, Position, Receipt, Transaction } from '../../../../src/index.js'
import { orderIn, placeOrder } from './shop.js'

export { check } from './by-hand.js'

export function apply(transaction: Transaction, state: KeyedState, position: Position): Receipt {
  const order = orderIn(transaction)
  if (state.get(`article:${order.item}`) !== order.price)
    return { ok: false, reason: `${order.item} does not cost ${order.price}` }
  return placeOrder(order, transaction, state, position)
}
