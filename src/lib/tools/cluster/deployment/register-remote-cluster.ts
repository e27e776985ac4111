/**
 * Registers a remote cluster, whose signers other operators run, so that commands can use it by
 * name.
 */

import type { Bls } from '../../../base/bls/backend.js'
import { toHex } from '../../../base/bytes.js'
import { MusigError } from '../../../base/errors.js'
import { settingsOf } from '../../../base/settings.js'
import { Client } from '../../../client/client.js'
import { readToken } from '../../../client/platform/cluster-file.js'
import { checkAddressFile, readAddresses, readJsonFile } from '../../../node/process/config-files.js'
import { SHARED_SETTINGS } from '../../../node/replica/signer-settings.js'
import { loadManifest, type Manifest, manifestToJson } from '../../../protocol/model/manifest.js'
import { apiUrl } from '../../../system/address-validation.js'
import { writePrivateFile } from '../../../system/private-files.js'
import { makeSecretFolder } from '../../../system/secret-folder.js'
import { ClusterFolder, type ClusterRecord, clusterFlagSuffix, writeJson } from '../cluster-folder.js'
import { withLock } from '../cluster-lock.js'
import { recordAddresses, writeAddresses } from '../follow-remote-cluster.js'
import { isRemoteCluster } from '../remote-cluster.js'
import { recordEpoch } from '../save-new-epoch.js'

/** The paths of the files that an operator gives to the users of a cluster. */
export interface ClusterAccessFiles {
  manifest: string
  addresses: string
  tokenFile: string
}

/**
 * Registers a remote cluster under this name, after one of its signers has accepted the token. If
 * the cluster is already registered, updates its manifest, signers and addresses. Throws
 * `ALREADY_EXISTS`, `NOT_FOUND`, `BAD_INPUT`, `BAD_ENCODING` or `UNREACHABLE`.
 */
export async function registerRemoteCluster(
  home: string,
  name: string,
  files: ClusterAccessFiles,
  bls: Bls,
): Promise<ClusterRecord> {
  const folder = new ClusterFolder(home, name)
  const given = await readAccessFiles(files, bls)
  const { manifest, urls, token } = given
  const client = new Client({ addresses: urls.map(({ origin }) => origin), token, manifest, verify: false })
  try {
    // Only the clusterId is compared, because a later epoch has other signers but the same id.
    const { clusterId } = await client.manifest()
    if (clusterId !== manifest.clusterId)
      throw new MusigError(
        'BAD_INPUT',
        `the signers belong to a different cluster than ${files.manifest}; check the manifest and the addresses`,
      )
  } finally {
    client.close()
  }
  return saveRemoteCluster(home, folder, name, given)
}

/**
 * Registers a cluster whose signers do not run yet. Returns false if the name is in use. Throws like
 * `registerRemoteCluster`.
 */
export async function registerNewCluster(
  home: string,
  name: string,
  files: ClusterAccessFiles,
  bls: Bls,
): Promise<boolean> {
  const folder = new ClusterFolder(home, name)
  if (folder.exists()) return false
  await saveRemoteCluster(home, folder, name, await readAccessFiles(files, bls))
  return true
}

interface ClusterAccess {
  manifest: Manifest
  urls: readonly URL[]
  token: string
}

async function readAccessFiles(files: ClusterAccessFiles, bls: Bls): Promise<ClusterAccess> {
  const manifest = loadManifest(await readJsonFile(files.manifest), bls, files.manifest)
  const addresses = await readAddresses(files.addresses, manifest)
  const urls = addresses.map((address, i) => apiUrl(address, `the address of signer ${i}`))
  const insecureIndex = urls.findIndex(({ protocol }) => protocol !== 'https:')
  if (insecureIndex >= 0)
    throw new MusigError(
      'BAD_INPUT',
      `${files.addresses} has ${urls[insecureIndex]?.origin} for signer ${insecureIndex}; a remote cluster needs https://HOST:PORT`,
    )
  await checkAddressFile(files.addresses, manifest, apiUrl)
  return { manifest, urls, token: readToken(files.tokenFile) }
}

function saveRemoteCluster(
  home: string,
  folder: ClusterFolder,
  name: string,
  { manifest, urls, token }: ClusterAccess,
): Promise<ClusterRecord> {
  return withLock(home, folder, async () => {
    const known = folder.hasRecord() ? folder.read() : undefined
    const isKnown = known?.id === manifest.clusterId && isRemoteCluster(known)
    if (folder.exists() && !isKnown)
      throw new MusigError(
        'ALREADY_EXISTS',
        `a cluster “${name}” already exists; choose another name, or remove it with: musig cluster rm${clusterFlagSuffix(name)}`,
      )
    await makeSecretFolder(folder.path)
    const record = isKnown ? known : newRecord(name, manifest)
    if (!isKnown) await writeJson(folder.resolve(record.manifest), manifestToJson(manifest))
    else await recordEpoch(folder, record, manifest)
    recordAddresses(
      record,
      manifest,
      new Map(manifest.signers.map(({ publicKey }, i) => [toHex(publicKey), urls[i]?.origin ?? ''])),
    )
    await writeAddresses(folder, record)
    await writePrivateFile(folder.resolve(record.tokenFile), `${token}\n`, { replace: true })
    await folder.write(record)
    return record
  })
}

/** Returns the record of a newly registered cluster, without any signers yet. */
function newRecord(name: string, { clusterId, n }: Manifest): ClusterRecord {
  return {
    id: clusterId,
    name,
    n,
    manifest: 'manifest.json',
    epochs: [],
    tokenFile: 'token',
    addresses: 'addresses.json',
    pack: 1,
    apart: [],
    ...settingsOf(SHARED_SETTINGS, {}),
    archive: [],
    signers: [],
    peers: [],
    liars: [],
    createdAt: new Date().toISOString(),
  }
}
