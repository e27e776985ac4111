/** Finds the exception behind a failure. Its text may differ by node, so no receipt has it. */
import { MusigError } from '../../../base/errors.js'
import type { Client } from '../../../client/client.js'
import type { ClientResult } from '../../../client/verifying/verify-results.js'
import type { DryRunResponse, MachineException } from '../../../protocol/contract/dry-run.js'
import { USES_INVALID_KEY } from '../../../protocol/machines/isolated-keyed-state.js'
import type { Transaction } from '../../../protocol/model/transaction.js'
import { checkResponse } from '../response-check.js'
import { readSignerStatus } from '../validate-status-responses.js'

const REASONS_OF_EXCEPTIONS: readonly unknown[] = [
  'the state machine failed',
  'the state machine fails on it',
  USES_INVALID_KEY,
]
const TIMEOUT_MS = 3000

/** Throws `BAD_ENCODING` if the response is malformed. */
export async function readDryRun(client: Client, ...args: Parameters<Client['dryRun']>): Promise<DryRunResponse> {
  return checkResponse(await client.dryRun(...args), 'DryRun', [
    'receipt',
    'changes',
    'undeclaredKey',
    'exception',
    'budget',
  ])
}

/**
 * A failed transaction changed nothing, so a dry run usually repeats its exception. Otherwise the
 * signer may still have the message. Returns undefined if neither helps.
 */
export async function findException(
  client: Client,
  transaction: Transaction,
  { txId, reason, receipt, via }: ClientResult & { via?: number },
): Promise<MachineException | undefined> {
  if (!REASONS_OF_EXCEPTIONS.includes(receipt?.ok === false ? receipt.reason : reason)) return undefined
  const options = { from: via, timeoutMs: TIMEOUT_MS }
  const repeated = await readDryRun(client, transaction, options).catch(ignoreFailedRequest)
  if (repeated?.exception) return repeated.exception
  const failure = (await readSignerStatus(client, options).catch(ignoreFailedRequest))?.machine?.lastFailure
  return failure?.txId === txId ? { message: failure.error, frames: [] } : undefined
}

function ignoreFailedRequest(error: unknown): undefined {
  if (!(error instanceof MusigError)) throw error
}
