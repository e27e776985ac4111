/** Tells a client, before it signs a transaction, why this signer would reject it. */
import { MusigError } from '../../../base/errors.js'
import type { ExpectedRejection } from '../../../protocol/contract/dry-run.js'
import { validateRetentionOnSubmission } from '../../../protocol/model/retention.js'
import type { Transaction } from '../../../protocol/model/transaction.js'
import type { RequestContext } from '../route-handlers.js'

/** `hasFailed` says whether a run has failed. One that has succeeded has also passed `check`. */
export async function findExpectedRejection(
  { node, reads, caller }: RequestContext,
  transaction: Transaction,
  hasFailed: boolean,
): Promise<ExpectedRejection | undefined> {
  const { executor, manifest, journal } = node.state
  const [reason] = hasFailed ? await executor.runtime.check([transaction], caller().signal).catch(ignoreIfBusy) : []
  if (reason !== undefined) return { kind: 'invalid', reason }
  if (transaction.expiry === null) return undefined
  const time = Math.floor(reads.timeMs() / 1000)
  const problem =
    transaction.expiry < time
      ? 'past its expiry'
      : validateRetentionOnSubmission(manifest, journal.epochs.renewedAt, transaction, time)
  return problem === undefined ? undefined : { kind: 'expiry', reason: problem }
}

/** The keys are useful even without the verdict. */
function ignoreIfBusy(error: unknown): [] {
  if (error instanceof MusigError && error.code === 'BUSY') return []
  throw error
}
