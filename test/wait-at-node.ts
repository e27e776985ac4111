/** Waiting in tests until one particular node has executed a transaction. */
import type { Id } from '../src/lib/base/bytes.js'
import type { Client } from '../src/lib/client/client.js'
import type { NodeRef } from '../src/lib/client/connections/endpoints.js'
import { until } from './until.js'

/**
 * Like `client.wait` with `from`, but first waits until that node knows the transaction. A quorum
 * can execute a transaction before the node has received it, and `wait` then throws `NOT_FOUND`.
 */
export async function waitAtNode(client: Client, txId: Id, from: NodeRef, timeoutMs = 60_000) {
  await until(
    `node ${JSON.stringify(from)} knows ${txId}`,
    async () => !!(await client.show(txId, { from })),
    timeoutMs,
  )
  return client.wait(txId, { from, timeoutMs })
}
