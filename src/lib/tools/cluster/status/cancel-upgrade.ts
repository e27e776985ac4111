/** Writes out the commands that cancel a failed upgrade, by a repair with the file that still runs (UPGRADE-13). */

import { shellWord } from '../../../base/errors.js'
import { findMachineFile } from '../../../node/execution/machine-files.js'
import type { MachineStatus } from '../../../protocol/contract/machine-status.js'
import { activeSigners, type ClusterFolder, type ClusterRecord, clusterFlagSuffix } from '../cluster-folder.js'
import { isRemoteCluster } from '../remote-cluster.js'

/** Returns no commands unless most of the responding signers have halted at an upgrade of the same file. */
export async function findCancelCommands(
  folder: ClusterFolder,
  record: ClusterRecord,
  signers: readonly { machine: MachineStatus | null; seat: number | null }[],
): Promise<string[]> {
  const reports = signers.flatMap(({ machine, seat }) => (machine && seat !== null ? [machine] : []))
  const running = reports
    .filter(({ fatal }) => fatal?.some((one) => one.detail === 'upgrade-failed'))
    .map(({ name }) => name)
  const digest = running.find((name) => 2 * running.filter((other) => other === name).length > reports.length)
  // The operator pastes these commands into a shell, so they must not contain any other text of a signer.
  const [, hex] = /^sha256:([0-9a-f]{64})$/.exec(digest ?? '') ?? []
  if (digest === undefined || hex === undefined) return []
  const at = clusterFlagSuffix(record.name)
  if (isRemoteCluster(record))
    return [
      `musig manifest propose --machine OLD_FILE --repair --skip-rehearsal --out cancel.json${at} # every store has OLD_FILE as machines/${hex}*`,
      `musig manifest approve cancel.json${at} # each operator`,
      `musig manifest change cancel.json cancel.*.json${at}`,
    ]
  for (const { store } of activeSigners(record)) {
    const file = await findMachineFile(folder.resolve(store), digest)
    if (file !== undefined) return [`musig machine repair ${shellWord(file)} --skip-rehearsal${at}`]
  }
  return []
}
