/** Finds the transaction that a cluster executed last. */
import type { Id } from '../../../base/bytes.js'
import { queryAll } from '../../../client/query-all-nodes.js'
import { activeSigners } from '../cluster-folder.js'
import type { ClusterConnection } from '../open-cluster-client.js'

/** Transactions in flight are listed first, so a list must be long enough to get past them. */
const LISTED = 1000

/**
 * Returns the id of the latest executed transaction, or undefined if there is none. Throws
 * `UNREACHABLE` if no signer responds.
 */
export async function latestTransaction({ client, folder }: ClusterConnection): Promise<Id | undefined> {
  const latestAt = async (limit: number, from?: number): Promise<Id | undefined> =>
    (await client.list({ limit, from })).find(({ status }) => status === 'executed')?.txId
  const latest = await latestAt(1)
  if (latest !== undefined) return latest
  // The signer that responded may also be behind the others.
  const signers = activeSigners(folder.read()).map(({ index }) => index)
  return (await queryAll(signers, (from) => latestAt(LISTED, from))).find((id) => typeof id === 'string')
}
