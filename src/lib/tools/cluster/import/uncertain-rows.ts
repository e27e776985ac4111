/** Finds out what has become of the rows that an import has sent without getting their outcomes. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Id } from '../../../base/bytes.js'
import { fromJson } from '../../../base/codec.js'
import { MusigError } from '../../../base/errors.js'
import type { ClientResult } from '../../../client/verifying/verify-results.js'
import { rejectionIn } from '../../../protocol/contract/rejection.js'
import { type Transaction, transactionCodec, transactionId } from '../../../protocol/model/transaction.js'
import type { ClusterConnection } from '../open-cluster-client.js'
import { isAccepted } from '../submission/submit-one.js'
import { addApplied, type ImportRecord, type OpenRow, uncertainRowsOf } from './import-record.js'

/**
 * - `unseen`: no signer has it, but it has not expired, so it may still be executed.
 * - `pending`: a signer has it, or too few signers confirm its result.
 * - `void`: it has expired without being executed.
 * - `forgotten`: it has expired, and the cluster would no longer remember executing it.
 */
export type Fate = 'applied' | 'failed' | 'unseen' | 'pending' | 'void' | 'forgotten'

export interface Tracer {
  idOf(transaction: Transaction): Id
  /** Throws the client's errors if the signers do not answer. */
  fateOf(transaction: Transaction): Promise<Fate>
}

export function transactionOf({ transaction }: OpenRow): Transaction {
  return fromJson(transactionCodec, transaction, 'the record of the import')
}

export function hasExpired({ expiry }: Transaction): boolean {
  return expiry !== null && expiry <= Date.now() / 1000
}

/** Notes the outcomes that the cluster knows in the record, and returns the fates of the rows that stay uncertain. */
export async function settleUncertainRows(record: ImportRecord, tracer: Tracer): Promise<Map<OpenRow, Fate>> {
  const rows = uncertainRowsOf(record)
  const fates = await Promise.all(rows.map((row) => tracer.fateOf(transactionOf(row))))
  const remaining = new Map<OpenRow, Fate>()
  for (const [i, row] of rows.entries()) {
    const fate = fates[i] as Fate
    if (fate === 'applied') {
      addApplied(record, row.fingerprint)
      record.foundIds = [...(record.foundIds ?? []), tracer.idOf(transactionOf(row))]
      record.open.splice(record.open.indexOf(row), 1)
    } else if (fate === 'void')
      Object.assign(row, { voidId: tracer.idOf(transactionOf(row)), transaction: undefined, fingerprint: undefined })
    // The transaction stays, because only its receipt tells a resumed import whether the row gets another attempt.
    else if (fate === 'failed') Object.assign(row, { fingerprint: undefined })
    else remaining.set(row, fate)
  }
  return remaining
}

export function tracerFor({ client, manifest }: ClusterConnection, timeoutMs?: number): Tracer {
  const idOf = (transaction: Transaction) => transactionId(manifest.clusterId, transaction)
  const fateIn = (result: ClientResult): Fate => {
    if (result.status !== 'executed' || (client.verifies && !result.verified)) return 'pending'
    return isAccepted(result) ? 'applied' : 'failed'
  }
  const lookUp = async (transaction: Transaction): Promise<Fate> => {
    try {
      const result = await client.show(idOf(transaction), { timeoutMs })
      return result.status === 'rejected' ? 'unseen' : fateIn(result)
    } catch (error) {
      if (error instanceof MusigError && error.code === 'NOT_FOUND') return 'unseen'
      throw error
    }
  }
  /** Only the answer to a submission says whether the signers would still know the transaction (CLIENT-28). */
  const sendExpired = async (transaction: Transaction): Promise<Fate> => {
    try {
      return fateIn(await client.submit(transaction, { timeoutMs, again: true }))
    } catch (error) {
      const rejection = rejectionIn(error)
      if (!rejection) throw error
      if (rejection.kind === 'pruned') return 'forgotten'
      // The time of a batch does not stop a transaction without keys, so a signer could still execute it.
      return rejection.detail === 'past-expiry' && transaction.deps.length > 0 ? 'void' : 'pending'
    }
  }
  return {
    idOf,
    async fateOf(transaction) {
      const fate = await lookUp(transaction)
      if (fate === 'applied' || fate === 'failed' || !hasExpired(transaction)) return fate
      // Until the time bound has passed too, a signer can still put the transaction into a timely batch.
      const waitMs = 1000 * ((transaction.expiry ?? 0) + 1) + (manifest.timeBoundMs ?? 0) - Date.now()
      if (waitMs > 0) await sleep(waitMs)
      const last = await sendExpired(transaction)
      // The signers that have refused it may lag behind another one, which has it in a batch.
      const other = last === 'void' ? await lookUp(transaction) : 'unseen'
      return other === 'unseen' ? last : other
    },
  }
}
