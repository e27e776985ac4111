/** Finds the `dataVersion` of the application that a cluster runs, which an import keeps until its last row. */
import { queryAll, RESPONSE_TIMEOUT_MS } from '../../../client/query-all-nodes.js'
import { isMachineFile } from '../../../protocol/machines/state-machine-versions.js'
import { activeSigners } from '../cluster-folder.js'
import type { ClusterConnection } from '../open-cluster-client.js'

/**
 * Returns the version that most signers report, or undefined if none reports any. After a false report, the
 * application refuses rows, and stores none in a wrong form.
 */
export async function findDataVersion(
  { client, folder }: ClusterConnection,
  machine: string,
  timeoutMs: number,
): Promise<number | undefined> {
  if (!isMachineFile(machine)) return undefined
  const askAll = (timeoutMs: number) =>
    queryAll(activeSigners(folder.read()), ({ index: from }) => client.incrementalStatus({ from, timeoutMs }))
  // One signer that hangs must not cost the whole timeout, and a slow cluster must not cost the version.
  const prompt = await askAll(RESPONSE_TIMEOUT_MS)
  const statuses = prompt.every((status) => status === null) ? await askAll(timeoutMs) : prompt
  const versions = statuses.flatMap((status) => {
    const data = status?.machine?.data
    // An application that states no version has the first one.
    const version = data && (data.version ?? 1)
    return typeof version === 'number' && Number.isSafeInteger(version) && version > 0 ? [version] : []
  })
  const support = (version: number) => versions.filter((other) => other === version).length
  return versions.sort((a, b) => support(b) - support(a) || a - b)[0]
}
