/** Prepares a state export as the genesis state of a new cluster (`--genesis`). */
import { existsSync } from 'node:fs'
import type { Id } from '../../../base/bytes.js'
import { MusigError } from '../../../base/errors.js'
import { handlesTimers } from '../../../node/execution/keyed/keyed-migration.js'
import { readMachineCode } from '../../../node/execution/machine-code.js'
import { isBuiltInVersion, isMachineFile, parseMachineName } from '../../../protocol/machines/state-machine-versions.js'
import { timerIn } from '../../../protocol/machines/timers.js'
import type { Manifest } from '../../../protocol/model/manifest.js'
import { copyPrivateFile } from '../../../system/private-files.js'
import { CLIENT_KEY_FILE, keptKeyFile, readableIdOf } from '../client-key.js'
import { type ClusterFolder, clusterFlagSuffix, clustersOf } from '../cluster-folder.js'
import { countOfTimers, describeMissingHandler } from '../describe-timers.js'
import { settingDifferences } from './cluster-settings.js'
import { unconfirmedWarnings } from './describe-export.js'
import { type ExportSummary, verifyExportFile } from './verify-export.js'

/** The cluster id in an export that was made from initial values. */
export const NO_SOURCE_CLUSTER: Id = '00'.repeat(32)

/** The state machine that the user chose: a built-in one by name, a file, or neither. */
interface ChosenMachine {
  machine?: string | undefined
  machineFile?: string | undefined
}

/** A verified export from which a new cluster starts. */
export interface Genesis extends ExportSummary {
  file: string
  /** Absent unless the state of a custom state machine has timers. */
  timers?: { count: number; hasHandler: boolean }
}

/**
 * Verifies an export, and that the chosen state machine is the export's. Throws `BAD_INPUT` if it
 * is not, and the errors of `verifyExportFile`.
 */
export async function prepareGenesis(file: string, chosen: ChosenMachine): Promise<Genesis> {
  const { machineFile } = chosen
  let count = 0
  const summary = await verifyExportFile(
    file,
    machineFile,
    ({ machine }, hasCode) => checkChoice(chosen, machine, hasCode, file),
    (group) => {
      count += group.filter((entry) => timerIn(...entry)).length
    },
  )
  if (count === 0 || machineFile === undefined) return { ...summary, file }
  const hasHandler = await handlesTimers(await readMachineCode(summary.machine, machineFile))
  return { ...summary, file, timers: { count, hasHandler } }
}

function checkChoice({ machine, machineFile }: ChosenMachine, exported: string, hasCode: boolean, file: string): void {
  const { machine: base, version } = parseMachineName(exported)
  if (machine !== undefined && machine !== (isBuiltInVersion(machine) ? `${base}/${version}` : base))
    throw new MusigError(
      'BAD_INPUT',
      `${file} holds a state of the state machine ${isMachineFile(base) ? base : `${base}/${version}`}, not of ${machine}; ${isMachineFile(base) && !hasCode ? 'give its file with --machine FILE' : 'leave --machine out'}, and upgrade the new cluster afterwards`,
    )
  if (isMachineFile(exported) && machineFile === undefined)
    throw new MusigError(
      'BAD_INPUT',
      `${file} holds a state of the custom state machine ${base}, but not its code; give that file with --machine FILE`,
    )
}

/** Returns the fields of the manifest that a genesis state determines. */
export function genesisFields({ machine, digest, checksum }: Genesis): Pick<Manifest, 'machine' | 'genesisState'> {
  return { machine, genesisState: { digest, checksum } }
}

/** Returns what an operator must know about a cluster that starts from an export. */
export function genesisWarnings(genesis: Genesis, manifest: Manifest): string[] {
  return [
    ...unconfirmedWarnings(genesis),
    ...settingDifferences(genesis, manifest),
    ...timerWarnings(genesis, manifest),
  ]
}

function timerWarnings({ timers }: Genesis, { timeBoundMs }: Manifest): string[] {
  if (!timers) return []
  const pending = countOfTimers(timers.count)
  if (!timers.hasHandler) return [describeMissingHandler('the state machine', pending)]
  return timeBoundMs === undefined ? [`${pending} will not fire, because the cluster has no time bound`] : []
}

/** Throws `BAD_INPUT` unless an existing cluster was created from this export. */
export async function checkSameGenesis(file: string, { name, genesisState }: Manifest): Promise<void> {
  const { checksum, digest, source } = await verifyExportFile(file, undefined)
  // The checksum of initial values covers the newest engine, which an older cluster does not have.
  if (source.clusterId === NO_SOURCE_CLUSTER ? digest !== genesisState?.digest : checksum !== genesisState?.checksum)
    throw new MusigError(
      'BAD_INPUT',
      `the cluster “${name}” already exists, and was not created from ${file}; give another --cluster, or remove this one with: musig cluster rm${clusterFlagSuffix(name)}`,
    )
}

/**
 * Gives a new local cluster the default client key of the exported cluster, if that cluster is or was in
 * the same home folder, because this key may own accounts in the state.
 */
export async function inheritClientKey(home: string, source: Id, folder: ClusterFolder): Promise<void> {
  const key = clustersOf(home)
    .filter((other) => readableIdOf(other) === source)
    .map((other) => other.resolve(CLIENT_KEY_FILE))
    .concat(keptKeyFile(folder, source))
    .find((file) => existsSync(file))
  if (key !== undefined) await copyPrivateFile(key, folder.resolve(CLIENT_KEY_FILE))
}
