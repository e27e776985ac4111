/** The values that a signer assumes for a batch when it checks a conflicting one (ACCEPT-6). */
import { type Certificate, type Justification, type Order, stripOrder } from './certificate.js'
import type { Value } from './vote-tally.js'

/** A value that a signer assumes for a batch, with the proof that it can show for it. */
export interface StandingValue {
  readonly value: Value
  readonly justification: Justification
}

export function standingByOrder(order: Order): StandingValue {
  return { value: order.value, justification: { type: 'order', order: stripOrder(order) } }
}

export function standingByCertificate({
  certificate,
  value,
}: {
  certificate: Certificate
  value: Value
}): StandingValue {
  return { value, justification: { type: 'certificate', certificate } }
}
