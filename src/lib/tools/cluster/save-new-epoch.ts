/** Records in a cluster's folder that its signers have moved to a later epoch. */
import { toHex } from '../../base/bytes.js'
import { type Manifest, manifestToJson } from '../../protocol/model/manifest.js'
import { operatorBaseOf } from '../../protocol/model/reconfiguration.js'
import { type ClusterFolder, type ClusterRecord, writeJson } from './cluster-folder.js'

/**
 * Saves the manifest of a later epoch, and marks the signers that it omits as evicted. Returns
 * false if the manifest belongs to another cluster or is not newer than the saved one. A manifest
 * that follows from the saved one by garbage-collection epochs under retention needs no file.
 */
export async function recordEpoch(folder: ClusterFolder, record: ClusterRecord, manifest: Manifest): Promise<boolean> {
  const { clusterId, epoch, signers } = manifest
  const saved = folder.manifest(record)
  if (clusterId !== record.id || epoch <= saved.epoch) return false
  if (operatorBaseOf(manifest) === operatorBaseOf(saved)) return true
  const path = `manifest-${epoch}.json`
  await writeJson(folder.resolve(path), manifestToJson(manifest))
  record.epochs.push({ epoch, manifest: path })
  const signerKeys = new Set(signers.map(({ publicKey }) => toHex(publicKey)))
  for (const signer of record.signers)
    if (signer.evictedIn === null && !signerKeys.has(toHex(signer.publicKey))) signer.evictedIn = epoch
  await folder.write(record)
  return true
}
