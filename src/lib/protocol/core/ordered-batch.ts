/** The part of an executed batch that may stay in memory until the state machine has applied it. */
import type { ExecutedBatch } from './events-and-effects.js'

/** It lacks the votes and the tallies, which a Byzantine signer can pad with megabytes of ids. */
export interface OrderedBatch extends Omit<ExecutedBatch, 'certificate' | 'value'> {
  certificate: Pick<ExecutedBatch['certificate'], 'type'>
  value: Pick<ExecutedBatch['value'], 'untimely'>
}
