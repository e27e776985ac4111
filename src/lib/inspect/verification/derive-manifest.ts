/** Finds the manifest of an epoch that the signers may have started by themselves. */
import type { Manifest } from '../../protocol/model/manifest.js'
import { manifestAfter, manifestOfEpoch } from '../../protocol/model/reconfiguration.js'

/** The most manifests that are derived from one another, because the epoch is another party's word. */
const MAX_RENEWALS = 256

/**
 * Returns the manifest of an epoch, given the manifests that operators' steps led to, oldest first.
 * Any other epoch is taken to be a renewal. Without retention, signers start one after a lost store.
 */
export function deriveManifest(manifests: readonly Manifest[], epoch: number): Manifest | undefined {
  let manifest = manifestOfEpoch(manifests, epoch) ?? manifests.findLast((listed) => listed.epoch <= epoch)
  if (!manifest || epoch - manifest.epoch > MAX_RENEWALS) return undefined
  while (manifest.epoch < epoch) manifest = manifestAfter(manifest, { type: 'renew', time: 0 })
  return manifest
}
