/**
 * Loads manifests for offline verification, from a given document or from the cluster's folder. The
 * proofs of possession are verified in both cases.
 */

import type { Bls, Crypto } from '../../base/bls/backend.js'
import { toHex } from '../../base/bytes.js'
import { MusigError } from '../../base/errors.js'
import { type JudgedCertificate, verifyInItsEpoch } from '../../inspect/verification/certificate-epoch.js'
import { type CertificateFile, verifyCertificate } from '../../inspect/verification/verify-certificate.js'
import { checkProofs, loadManifest, type Manifest } from '../../protocol/model/manifest.js'
import { manifestOfEpoch } from '../../protocol/model/reconfiguration.js'
import { ClusterFolder, clusterFlagSuffix } from './cluster-folder.js'
import type { ClusterLocation } from './open-cluster-client.js'

/** What to do if an offline check has no manifest, or that of another cluster. */
export const MANIFEST_ADVICE =
  'get manifest.json from the cluster’s folder of an operator that you trust, and give it with --manifest FILE'

/**
 * Returns the manifest in `json` or, if `json` is undefined, the cluster's manifest of `epoch`
 * (default: the latest). Throws `NOT_FOUND`, `BAD_INPUT` or `BAD_ENCODING`.
 */
export function verifiedManifest(
  json: unknown,
  { home, cluster }: ClusterLocation,
  bls: Bls,
  epoch?: number,
): Manifest {
  if (json !== undefined) {
    const given = loadManifest(json, bls)
    return manifestOfEpoch([given], epoch ?? given.epoch) ?? given
  }
  const folder = new ClusterFolder(home, cluster)
  // The manifest of a new cluster could never verify the file, so the usual advice to start one is wrong here.
  if (!folder.hasRecord())
    throw new MusigError(
      'NOT_FOUND',
      `there is no cluster “${cluster}” whose manifest could be used; ${MANIFEST_ADVICE}`,
    )
  return checkProofs(folder.manifest(folder.read(), epoch), bls)
}

/**
 * Verifies a certificate under `verifiedManifest`, and throws its errors. Also throws `NOT_FOUND` if
 * the cluster's folder gives no manifest of the certificate's epoch.
 */
export function judgeCertificate(
  crypto: Crypto,
  json: unknown,
  location: ClusterLocation,
  file: CertificateFile,
): JudgedCertificate {
  if (json !== undefined) return verifyInItsEpoch(crypto, loadManifest(json, crypto.bls), file)
  const { epoch } = file.certificate
  const manifest = verifiedManifest(json, location, crypto.bls, epoch)
  const verdict = verifyCertificate(crypto, manifest, file)
  const { clusterId = manifest.clusterId } = file.claims
  if (clusterId !== manifest.clusterId) return { manifest, verdict }
  const wayOut = 'give it with --manifest (GET /api/manifest returns the current one)'
  const missing = `the folder of the cluster “${location.cluster}” has no manifest of epoch ${epoch}`
  if (manifest.epoch !== epoch) throw new MusigError('NOT_FOUND', `${missing}; ${wayOut}`)
  const { epochs } = new ClusterFolder(location.home, location.cluster).read()
  if (epoch === 0 || manifest.retentionSeconds !== undefined || epochs.some((saved) => saved.epoch === epoch))
    return { manifest, verdict }
  const assumption = `${missing}, so the signers are assumed to be unchanged; if they have changed, ${wayOut}`
  return { manifest, verdict: { ...verdict, note: verdict.note ? `${verdict.note}; ${assumption}` : assumption } }
}

/**
 * Returns the manifests that a signature may belong to: the given one, or all that are saved in the
 * cluster's folder, latest first. Throws the errors of `verifiedManifest`.
 */
export function verifiedManifests(json: unknown, location: ClusterLocation, bls: Bls): [Manifest, ...Manifest[]] {
  const latest = verifiedManifest(json, location, bls)
  if (json !== undefined) return [latest]
  const { epochs } = new ClusterFolder(location.home, location.cluster).read()
  const earlier = [0, ...epochs.map(({ epoch }) => epoch)].slice(0, -1).reverse()
  return [latest, ...earlier.map((epoch) => verifiedManifest(undefined, location, bls, epoch))]
}

/**
 * Returns the data needed to verify a cluster's evidence: the manifests of all epochs, each
 * signer's number by public key, and the flags for suggested commands. A signer keeps its number,
 * while its index may change with each epoch.
 */
export function verifiedEpochs(
  location: ClusterLocation,
  bls: Bls,
): { manifest: Manifest; earlier: Manifest[]; numbers: Map<string, number>; at: string } {
  const [manifest, ...earlier] = verifiedManifests(undefined, location, bls)
  const { signers } = new ClusterFolder(location.home, location.cluster).read()
  const numbers = new Map(signers.map(({ publicKey, index }) => [toHex(publicKey), index]))
  return { manifest, earlier, numbers, at: clusterFlagSuffix(location.cluster) }
}
