/** Gives a web page what its client needs to know about a cluster. */
import { resolve } from 'node:path'
import { toHex } from '../base/bytes.js'
import { MusigError } from '../base/errors.js'
import { type Manifest, manifestToJson, type SignerEntry } from '../protocol/model/manifest.js'
import { savedManifestsOf, watchCluster } from './platform/cluster-file.js'

/** What a page needs to reach and verify a cluster. It is plain JSON, and holds no secret. */
export interface PageSettings {
  /** The latest manifest that the cluster's folder holds, as the argument of `readManifest`. */
  manifest: object
  /** The API addresses of that manifest's signers, in their order. */
  addresses: string[]
}

/**
 * Returns the manifest and the addresses for a page, from the path that `clusterFileOf` returns. No
 * signer is asked, and each call reads the files again. The page passes them to its client as
 * `{ addresses, manifest: readManifest(manifest) }`. Throws `NOT_FOUND` or `BAD_INPUT`.
 */
export function pageSettingsOf(clusterFile: string): PageSettings {
  const { manifest: latest, addresses, publicKeys = [] } = watchCluster(clusterFile).content
  if (!latest)
    throw new MusigError('NOT_FOUND', `the manifest that ${resolve(clusterFile)} names is missing; restore it`)
  const addressOf = ({ publicKey }: SignerEntry) => addresses[publicKeys.indexOf(toHex(publicKey))]
  const isComplete = ({ signers }: Manifest) => signers.every(addressOf)
  // A new signer has no address until it has started. A page finds it from the manifest before.
  const manifest = isComplete(latest) ? latest : savedManifestsOf(clusterFile).findLast(isComplete)
  if (manifest)
    return {
      manifest: manifestToJson(manifest),
      addresses: manifest.signers.flatMap((signer) => addressOf(signer) ?? []),
    }
  throw new MusigError(
    'NOT_FOUND',
    `${resolve(clusterFile)} has no address for the signer ${latest.signers.find((signer) => !addressOf(signer))?.name}; give the new addresses to: musig cluster connect`,
  )
}
