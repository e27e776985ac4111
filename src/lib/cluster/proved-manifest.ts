/**
 * The manifest for offline checks: a given one, or the cluster's own. Its proofs are checked in
 * both cases.
 */
import { toHex } from '../base/bytes.js'
import type { Bls } from '../bls/backend.js'
import { checkProofs, loadManifest, type Manifest } from '../core/model/manifest.js'
import { atCluster, ClusterFolder } from './cluster-folder.js'
import type { Place } from './connection.js'

/**
 * `json`: a given manifest; undefined: the one in the cluster's folder, of this epoch or the
 * latest. Errors: `NOT_FOUND`, `BAD_INPUT`, `BAD_ENCODING`.
 */
export function provedManifest(json: unknown, { home, cluster }: Place, bls: Bls, epoch?: number): Manifest {
  if (json !== undefined) return loadManifest(json, bls)
  const folder = new ClusterFolder(home, cluster)
  return checkProofs(folder.manifest(folder.read(), epoch), bls)
}

/**
 * The manifests that a signature may belong to: the given one, or those of all epochs of the
 * cluster, latest first. Errors: those of `provedManifest`.
 */
export function provedManifests(json: unknown, place: Place, bls: Bls): [Manifest, ...Manifest[]] {
  const latest = provedManifest(json, place, bls)
  if (json !== undefined) return [latest]
  const earlier = Array.from({ length: latest.epoch }, (_, i) =>
    provedManifest(undefined, place, bls, latest.epoch - 1 - i),
  )
  return [latest, ...earlier]
}

/**
 * What is needed to judge a cluster's evidence: the manifests of all epochs, the number of each
 * signer by its public key, and the flags for advice. A signer keeps its number, while its index
 * may change with each epoch.
 */
export function provedEpochs(
  place: Place,
  bls: Bls,
): { manifest: Manifest; earlier: Manifest[]; numbers: Map<string, number>; at: string } {
  const [manifest, ...earlier] = provedManifests(undefined, place, bls)
  const { signers } = new ClusterFolder(place.home, place.cluster).read()
  const numbers = new Map(signers.map(({ publicKey, index }) => [toHex(publicKey), index]))
  return { manifest, earlier, numbers, at: atCluster(place.cluster) }
}
