/**
 * Registers a remote cluster, whose signers other operators run, so that commands can use it by
 * name.
 */

import type { Bls } from '../../../base/bls/backend.js'
import { equalBytes, toHex } from '../../../base/bytes.js'
import { MusigError } from '../../../base/errors.js'
import { settingsOf } from '../../../base/settings.js'
import { Client } from '../../../client/client.js'
import { readToken } from '../../../client/platform/cluster-file.js'
import { checkAddressFile, readAddresses, readJsonFile } from '../../../node/process/config-files.js'
import { SHARED_SETTINGS } from '../../../node/replica/signer-settings.js'
import { loadManifest, type Manifest, manifestToJson } from '../../../protocol/model/manifest.js'
import { apiUrl } from '../../../system/address-validation.js'
import { withFileLock } from '../../../system/lock-file.js'
import { writePrivateFile } from '../../../system/private-files.js'
import { makeSecretFolder } from '../../../system/secret-folder.js'
import { ClusterFolder, type ClusterRecord, clusterFlagSuffix, writeJson } from '../cluster-folder.js'
import { withLock } from '../cluster-lock.js'
import { leavingKeysOf, type Proposal } from '../reconfiguration/proposal-file.js'
import { isRemoteCluster } from '../remote-cluster.js'
import { recordEpoch } from '../save-new-epoch.js'

/** The placeholder for the path of a file that is on another machine. */
const REMOTE_PATH = '-'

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

/**
 * Gives a signer that has replaced another one on the same host that signer's API address, so that
 * the operator need not connect again. Returns whether all signers of `manifest` have an address.
 */
export async function recordSuccessors(
  home: string,
  name: string,
  manifest: Manifest,
  proposal: Proposal,
): Promise<boolean> {
  const folder = new ClusterFolder(home, name)
  return withLock(home, folder, async () => {
    const record = folder.read()
    if (!isRemoteCluster(record)) return true
    const known = new Map(record.signers.map(({ publicKey, url }) => [toHex(publicKey), new URL(url)]))
    const vacant = leavingKeysOf(proposal.step).flatMap((key) => known.get(key) ?? [])
    for (const { publicKey, url } of proposal.addresses) {
      const api = vacant.find(({ hostname }) => hostname === new URL(url).hostname)
      if (api && !known.has(toHex(publicKey))) known.set(toHex(publicKey), api)
    }
    // Only the manifest in the folder has been verified.
    const saved = folder.manifest(record)
    const urls = saved.signers.flatMap(({ publicKey }) => known.get(toHex(publicKey)) ?? [])
    if (urls.length < saved.n) return false
    await saveAddresses(folder, record, saved, urls)
    await folder.write(record)
    return manifest.signers.every(({ publicKey }) => record.signers.some((one) => equalBytes(one.publicKey, publicKey)))
  })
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
    await saveAddresses(folder, record, manifest, urls)
    await writePrivateFile(folder.resolve(record.tokenFile), `${token}\n`, { replace: true })
    await folder.write(record)
    return record
  })
}

async function saveAddresses(
  folder: ClusterFolder,
  record: ClusterRecord,
  manifest: Manifest,
  urls: readonly URL[],
): Promise<void> {
  recordAddresses(record, manifest, urls)
  const path = folder.resolve(record.addresses)
  const addresses = record.signers.map(({ index, url, publicKey }) => ({ index, url, publicKey: toHex(publicKey) }))
  await withFileLock(path, () => writeJson(path, addresses))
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

/** Records the addresses of a manifest's signers. New signers get the next free numbers. */
function recordAddresses(record: ClusterRecord, manifest: Manifest, urls: readonly URL[]): void {
  for (const [i, { name, publicKey }] of manifest.signers.entries()) {
    const url = urls[i]?.origin ?? ''
    const known = record.signers.find((signer) => equalBytes(signer.publicKey, publicKey))
    if (known) known.url = url
    else
      record.signers.push({
        ...{ index: record.signers.length, name, publicKey, url },
        ...{ key: REMOTE_PATH, store: REMOTE_PATH, log: REMOTE_PATH },
        ...{ pid: null, joinedIn: null, evictedIn: null },
      })
  }
}
