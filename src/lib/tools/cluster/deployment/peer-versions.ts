/** Gives a new peer the versions of the application that its cluster has had since the archive was written. */
import { rm } from 'node:fs/promises'
import { MusigError } from '../../../base/errors.js'
import { machineFileName } from '../../../node/execution/machine-code.js'
import { readAddressBook } from '../../../node/process/config-files.js'
import { displayName, isMachineFile, parseMachineName } from '../../../protocol/machines/state-machine-versions.js'
import { signerIndexOf } from '../../../protocol/model/reconfiguration.js'
import { makeTemporaryFolder } from '../../../system/temporary-folder.js'
import { ClusterFolder } from '../cluster-folder.js'
import { followRemoteCluster } from '../follow-remote-cluster.js'
import { signerKeysIn } from '../members/successor-key.js'
import { readGenesisManifest, toResourceName } from './cluster-inputs.js'
import { fetchWithAny, type LateOptions, NOT_ASKED } from './into-running-cluster.js'
import type { DeployOptions } from './write-deployment.js'

/**
 * Runs `work` with all versions of a custom application, if the cluster is registered in `home`. Signers
 * send them only to a member, whose key is opened only if a version is missing. Throws `NOT_FOUND` or `UNREACHABLE`.
 */
export async function withLaterVersions<T>(
  options: DeployOptions,
  { home, isOffline, warn }: Pick<LateOptions, 'isOffline' | 'warn'> & { home: string },
  work: (options: DeployOptions) => Promise<T>,
): Promise<T> {
  if (options.update) return work(options)
  const genesis = await readGenesisManifest(options.manifest, options.crypto.bls)
  const registration = new ClusterFolder(home, toResourceName(genesis.name))
  const isRegistered = registration.hasRecord() && registration.read().id === genesis.clusterId
  const savedManifests = () => {
    const record = isRegistered ? registration.read() : undefined
    return record?.epochs.map(({ epoch }) => registration.manifest(record, epoch)) ?? []
  }
  if (![genesis, ...savedManifests()].some(({ machine }) => isMachineFile(machine))) return work(options)
  const asksSigners = isRegistered && !isOffline
  if (!asksSigners || !(await followRemoteCluster({ home, cluster: registration.name }))) warn(NOT_ASKED)
  const { machineFiles = [] } = options
  const given = await Promise.all(machineFiles.map(machineFileName))
  const manifests = savedManifests()
  const missing = manifests.find(
    ({ epoch, machine }) => epoch > 0 && isMachineFile(machine) && !given.includes(parseMachineName(machine).machine),
  )
  if (!missing) return work(options)
  const keys = (await signerKeysIn(options.ring)).filter(
    ({ publicKey }) => signerIndexOf(manifests.at(-1) ?? missing, publicKey) >= 0,
  )
  if (isOffline || keys.length === 0)
    throw new MusigError(
      'NOT_FOUND',
      `the peer would halt without the version ${displayName(missing.machine)} of the application; give the file of every later version with --machine-file${isOffline ? '' : ', or the folder of a signer’s key with --keys, so that this command can fetch them'}`,
    )
  const addresses = [...(await readAddressBook(options.addresses, genesis)).values()]
  const folder = makeTemporaryFolder('musig-deploy-')
  try {
    const { cluster } = await fetchWithAny(keys, options, { genesis, addresses, folder })
    return await work({ ...options, machineFiles: [...machineFiles, ...cluster.machineFiles] })
  } finally {
    await rm(folder, { recursive: true, force: true })
  }
}
