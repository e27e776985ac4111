/** Gives a web page what its client needs to know about a cluster. */
import { resolve } from 'node:path'
import { toHex } from '../base/bytes.js'
import { MusigError } from '../base/errors.js'
import { manifestToJson } from '../protocol/model/manifest.js'
import { watchCluster } from './platform/cluster-file.js'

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
  const { manifest, addresses, publicKeys = [] } = watchCluster(clusterFile).content
  if (!manifest)
    throw new MusigError('NOT_FOUND', `the manifest that ${resolve(clusterFile)} names is missing; restore it`)
  const urls = manifest.signers.map(({ name, publicKey }) => {
    const url = addresses[publicKeys.indexOf(toHex(publicKey))]
    if (url !== undefined) return url
    throw new MusigError(
      'NOT_FOUND',
      `${resolve(clusterFile)} has no address for the signer ${name}; give the new addresses to: musig cluster connect`,
    )
  })
  return { manifest: manifestToJson(manifest), addresses: urls }
}
