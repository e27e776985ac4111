/** The routes for clients that let a signer find their keys (api.md, *Finding keys*). */
import { performance } from 'node:perf_hooks'
import { compareText } from '../../base/bytes.js'
import { MusigError } from '../../base/errors.js'
import { ID_DIGITS, idPrefix } from '../../base/normalize-user-input.js'
import { API_LIMITS } from '../../contract/api-constants.js'
import { type DepsCheckResponse, PLACEHOLDER_KEY, type SuggestedDepsResponse } from '../../contract/dry-run.js'
import { EPOCH_KEY } from '../../core/model/dependency-keys.js'
import { LIMITS } from '../../core/model/protocol-limits.js'
import { isMachineFile } from '../../machines/state-machine-versions.js'
import { readTrialTransaction, runUnordered } from './dry-run.js'
import { awaitConsistency, type RequestContext } from './route-handlers.js'
import { unescaped, wholeNumber } from './url-parameters.js'
import { chargeRun, requireSender } from './users/user-transactions.js'

/**
 * Runs a transaction again with each key that it lacked, until it lacks none. A worker has only the
 * values of the declared keys, so one run cannot find more. Returns undefined at a peer.
 */
export async function suggestDeps(context: RequestContext): Promise<SuggestedDepsResponse | undefined> {
  const transaction = await readTrialTransaction(context)
  if (!transaction) return undefined
  const { user } = context
  if (user) requireSender(user, [transaction])
  const { ageMs, deadline } = await awaitConsistency(context, null)
  const run = (deps: string[]) => runUnordered(context, { ...transaction, deps }, deadline)
  for (let { deps } = transaction; ; ) {
    const { result, name } = await run(deps.length > 0 ? deps : [PLACEHOLDER_KEY])
    if (!isMachineFile(name))
      throw new MusigError('BAD_INPUT', `the keys of the built-in state machine ${name} follow from the payload`)
    // An older client submits an empty list as it is. Its transaction would then run at the time 0,
    // and must not fail there for lack of a key.
    const key = result.undeclaredKey ?? (deps.length > 0 ? undefined : (await run([])).result.undeclaredKey)
    if (key === undefined) return { deps, ageMs }
    if (key === EPOCH_KEY) throw new MusigError('BAD_INPUT', `the transaction uses the reserved key “${key}”`)
    if (deps.length === LIMITS.keysPerTransaction)
      throw new MusigError(
        'BAD_INPUT',
        `the transaction uses more than ${LIMITS.keysPerTransaction} keys, such as “${key}”; use fewer, and derive none from position.txId, which changes with the keys`,
      )
    if (performance.now() > deadline)
      throw new MusigError('TIMED_OUT', `the time ran out after ${deps.length + 1} keys were found; raise the timeout`)
    if (user) await chargeRun(user, deadline, context.caller().signal)
    deps = [...deps, key].sort(compareText)
  }
}

/** Waits for the execution of a transaction, which this node need not know yet. */
export async function checkDeps({ node, url, parameter, waiter }: RequestContext): Promise<DepsCheckResponse> {
  const txId = idPrefix(unescaped(parameter), 'transaction')
  if (txId.length < ID_DIGITS)
    throw new MusigError('BAD_INPUT', `the transaction id “${txId}” is too short: give all ${ID_DIGITS} digits`)
  const timeoutMs = wholeNumber(url, 'timeoutMs', API_LIMITS.readMs, API_LIMITS.waitMs)
  const result = (await waiter()([txId], timeoutMs)).get(txId)
  if (result instanceof MusigError) throw result
  return { usedUndeclaredKey: node.state.executor.runtime.usedUndeclaredKey?.(txId) === true }
}
