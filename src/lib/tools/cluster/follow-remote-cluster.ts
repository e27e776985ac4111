/** Keeps the registration of a remote cluster up to date, so that nobody has to connect again after a change. */

import { equalBytes, type Id, toHex } from '../../base/bytes.js'
import { MusigError } from '../../base/errors.js'
import { Client } from '../../client/client.js'
import type { Manifest } from '../../protocol/model/manifest.js'
import { operatorBaseOf } from '../../protocol/model/reconfiguration.js'
import { withFileLock } from '../../system/lock-file.js'
import { ClusterFolder, type ClusterRecord, writeJson } from './cluster-folder.js'
import { withLock } from './cluster-lock.js'
import { pollManifest } from './find-current-manifest.js'
import type { ClusterLocation } from './open-cluster-client.js'
import { isRemoteCluster } from './remote-cluster.js'
import { recordEpoch } from './save-new-epoch.js'

/** The placeholder for the path of a file that is on another machine. */
const REMOTE_PATH = '-'

/**
 * Saves the confirmed manifest of a remote cluster, and the signed addresses of signers that have
 * joined or moved. `token` replaces the registered one. Returns whether the signers have confirmed a
 * manifest. Throws `NOT_FOUND` for an unknown cluster.
 */
export async function followRemoteCluster(location: ClusterLocation, token?: string): Promise<boolean> {
  const folder = new ClusterFolder(location.home, location.cluster)
  const record = folder.read()
  if (!isRemoteCluster(record)) return false
  const stored = folder.manifest(record)
  const client = new Client({ clusterFile: folder.file, token, onCulprit: () => {} })
  try {
    const signers = await client.findSigners()
    const endpoints: { publicKey: string | undefined }[] = []
    for (const { index, publicKey } of signers) endpoints[index] = { publicKey }
    const indexes = signers.map(({ index }) => index)
    const { manifest, isConfirmed } = await pollManifest(client, indexes, stored, { endpoints })
    const urls = new Map(signers.map(({ publicKey = '', url }) => [publicKey, url]))
    const current = manifest && isConfirmed ? manifest : stored
    const isSaved = ({ publicKey, url }: (typeof signers)[number]) =>
      record.signers.some((known) => known.url === url && toHex(known.publicKey) === publicKey)
    if (operatorBaseOf(current) === operatorBaseOf(stored) && signers.every(isSaved)) return isConfirmed
    await saveSigners(location, current, urls).catch((error: unknown) => {
      // Another command has the lock, or the folder is read-only. The next command tries again.
      if (!(error instanceof MusigError)) throw error
    })
    return isConfirmed
  } finally {
    client.close()
  }
}

/** Saves a verified manifest, and the API addresses of its signers by their public keys. Throws `BUSY`. */
export async function saveSigners(
  { home, cluster }: ClusterLocation,
  manifest: Manifest,
  urls: ReadonlyMap<Id, string>,
): Promise<void> {
  const folder = new ClusterFolder(home, cluster)
  await withLock(home, folder, async () => {
    const record = folder.read()
    if (record.id !== manifest.clusterId) return
    await recordEpoch(folder, record, manifest)
    const before = JSON.stringify(record.signers.map(({ url }) => url))
    // A client finds a signer's link key only in a saved manifest.
    recordAddresses(record, folder.manifest(record), urls)
    if (JSON.stringify(record.signers.map(({ url }) => url)) === before) return
    await writeAddresses(folder, record)
    await folder.write(record)
  })
}

/** Records the known addresses of a manifest's signers. New signers get the next free numbers. */
export function recordAddresses(record: ClusterRecord, manifest: Manifest, urls: ReadonlyMap<Id, string>): void {
  for (const { name, publicKey } of manifest.signers) {
    const url = urls.get(toHex(publicKey))
    if (url === undefined) continue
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

export async function writeAddresses(folder: ClusterFolder, record: ClusterRecord): Promise<void> {
  const path = folder.resolve(record.addresses)
  const addresses = record.signers.map(({ index, url, publicKey }) => ({ index, url, publicKey: toHex(publicKey) }))
  await withFileLock(path, () => writeJson(path, addresses))
}
