/** Adds the signer that a proposal admits to the addresses of a deployment. */
import { equalBytes } from '../../base/bytes.js'
import { MusigError } from '../../base/errors.js'
import type { Crypto } from '../../bls/backend.js'
import { readJsonFile } from '../../node/process/config-files.js'
import { readProposal } from '../reconfiguration/proposal-file.js'
import type { ClusterInputs, SignerAddress } from './cluster-inputs.js'

/**
 * Returns the signers, followed by those that the proposal in `file` admits. `announced` translates
 * the address at which the signers reach a container. Throws `NOT_FOUND`, `BAD_INPUT` or
 * `BAD_ENCODING`.
 */
export async function withProposedSigners(
  { manifest, allSigners }: ClusterInputs,
  file: string | undefined,
  crypto: Crypto,
  announced: (url: URL) => URL = (url) => url,
): Promise<readonly SignerAddress[]> {
  if (file === undefined) return allSigners
  const proposal = readProposal(await readJsonFile(file), crypto, file)
  if (proposal.manifest.clusterId !== manifest.clusterId)
    throw new MusigError('BAD_INPUT', `${file} is a proposal for another cluster than this “${manifest.name}”`)
  // A proposal must not move a signer that is known, because approvals do not cover addresses.
  const added = proposal.addresses.filter(
    (one) => !allSigners.some(({ publicKey }) => equalBytes(publicKey, one.publicKey)),
  )
  return [...allSigners, ...added.map(({ publicKey, url }) => ({ publicKey, url: announced(new URL(url)) }))]
}
