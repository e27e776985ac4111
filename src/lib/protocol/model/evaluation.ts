/** The result of evaluating a message against the local logs. */
import type { Id } from '../../base/bytes.js'
import type { RequiredHeight } from './arrival-view.js'

/**
 * The result of an evaluation that depends on local data:
 * - `read`: the evaluation succeeded, and `value` is the result;
 * - `behind`: this signer must first execute more batches;
 * - `missing`: the listed batches must arrive first;
 * - `fault`: the input is invalid.
 */
export type Evaluation<T> =
  | { type: 'read'; value: T }
  | { type: 'behind'; on: RequiredHeight }
  | { type: 'missing'; ids: Id[] }
  | { type: 'fault'; fault: string }

export function invalid(problem: string): Evaluation<never> {
  return { type: 'fault', fault: problem }
}
