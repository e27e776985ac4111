/** Adds the signer that a proposal admits to the addresses of a deployment. */

import type { Crypto } from '../../../base/bls/backend.js'
import { equalBytes } from '../../../base/bytes.js'
import { MusigError } from '../../../base/errors.js'
import { readJsonFile } from '../../../node/process/config-files.js'
import type { Manifest } from '../../../protocol/model/manifest.js'
import { readProposal } from '../reconfiguration/proposal-file.js'
import type { ClusterFiles } from './cluster-archive.js'
import { type ClusterInputs, readClusterInputs, type SignerAddress } from './cluster-inputs.js'

/** Translates the address at which the `known` signers reach a container. */
type Announced = (url: URL, known: readonly SignerAddress[]) => URL

/**
 * Reads the cluster as it will be once the proposal, if there is one, has taken effect. Throws
 * `NOT_FOUND`, `BAD_INPUT` or `BAD_ENCODING`.
 */
export async function readProposedCluster(
  manifest: Manifest,
  files: ClusterFiles & { proposal?: string | undefined; crypto: Crypto },
  announced: Announced = (url) => url,
): Promise<ClusterInputs> {
  const given = await readClusterInputs(manifest, files)
  return { ...given, allSigners: await withProposedSigners(given, files.proposal, files.crypto, announced) }
}

/** Returns the signers, followed by those that the proposal in `file` admits. */
async function withProposedSigners(
  { manifest, allSigners }: ClusterInputs,
  file: string | undefined,
  crypto: Crypto,
  announced: Announced,
): Promise<readonly SignerAddress[]> {
  if (file === undefined) return allSigners
  const proposal = readProposal(await readJsonFile(file), crypto, file)
  if (proposal.manifest.clusterId !== manifest.clusterId)
    throw new MusigError('BAD_INPUT', `${file} is a proposal for another cluster than this “${manifest.name}”`)
  // A proposal must not move a signer that is known, because approvals do not cover addresses.
  const added = proposal.addresses.filter(
    (one) => !allSigners.some(({ publicKey }) => equalBytes(publicKey, one.publicKey)),
  )
  return [
    ...allSigners,
    ...added.map(({ publicKey, url }) => ({ publicKey, url: announced(new URL(url), allSigners) })),
  ]
}
