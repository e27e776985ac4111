/** The parameters by which a submission says how it waits. */
import { MusigError } from '../../../base/errors.js'
import { API_LIMITS } from '../request-validation.js'
import { wholeNumber } from '../url-parameters.js'

/** How long a request waits for execution if it has no `timeoutMs` parameter. */
export const DEFAULT_WAIT_MS = 10_000

/**
 * What a request waits for: the execution of its transactions, for at most `timeoutMs`, or only
 * their admission to the signer's queue.
 */
export interface WaitMode {
  forExecution: boolean
  timeoutMs: number
  /**
   * Whether the client sends the transactions to the other signers too, so that none is relayed.
   */
  isSentToAll: boolean
}

/** Whether the client does not wait for the execution, so that its leaving must not drop a transaction. */
export function isDetachedIn({ forExecution, timeoutMs }: WaitMode): boolean {
  return !forExecution || timeoutMs === 0
}

/** Parses `wait`, `timeoutMs` and `sentToAll`. Throws `BAD_INPUT` if one is invalid. */
export function parseWaitMode(url: URL): WaitMode {
  const wait = url.searchParams.get('wait') ?? 'executed'
  if (wait !== 'executed' && wait !== 'none')
    throw new MusigError('BAD_INPUT', `wait=${wait.slice(0, 20)} is neither executed nor none`)
  return {
    forExecution: wait === 'executed',
    timeoutMs: wholeNumber(url, 'timeoutMs', DEFAULT_WAIT_MS, API_LIMITS.waitMs),
    isSentToAll: url.searchParams.has('sentToAll'),
  }
}
