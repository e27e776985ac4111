/** Writes the credentials of a token to files, for programs such as curl and Prometheus. */
import { equalBytes } from '../../../base/bytes.js'
import { MusigError } from '../../../base/errors.js'
import { readToken } from '../../../client/platform/cluster-file.js'
import { credentialFor, isCredential, isPlainToken, userCredentialFor } from '../../../protocol/contract/credentials.js'
import { nodeEd25519 } from '../../../system/crypto/ed25519.js'
import { writePrivateFile } from '../../../system/private-files.js'
import type { ClusterFolder } from '../cluster-folder.js'

/** A signer, and the file with the credential for it. */
export interface CredentialFile {
  index: number
  name: string
  url: string
  file: string
}

/**
 * Writes `PREFIX.INDEX.credential` for each signer of the latest manifest in a cluster's folder,
 * replacing such files. With `userKey`, they prove that key. Throws `NOT_FOUND` or `BAD_INPUT`.
 */
export async function writeCredentials(
  folder: ClusterFolder,
  tokenFile: string,
  prefix = tokenFile.replace(/\.token$/, ''),
  userKey?: Uint8Array,
): Promise<CredentialFile[]> {
  const token = readToken(tokenFile)
  if (isPlainToken(token) || isCredential(token))
    throw new MusigError(
      'BAD_INPUT',
      `${tokenFile} holds no token that starts with musig_token1_, and only those have credentials; create one with: musig access add NAME`,
    )
  const record = folder.read()
  const { signers, clusterId } = folder.manifest(record)
  const written: CredentialFile[] = []
  for (const { index, name, url, publicKey } of record.signers) {
    const signer = signers.find((one) => equalBytes(one.publicKey, publicKey))
    if (!signer) continue
    const file = `${prefix}.${index}.credential`
    const { linkKey } = signer
    const ofToken = credentialFor(token, linkKey, nodeEd25519)
    const credential =
      ofToken && userKey ? userCredentialFor(ofToken, userKey, { clusterId, linkKey }, nodeEd25519) : ofToken
    await writePrivateFile(file, `${credential}\n`, { replace: true })
    written.push({ index, name, url, file })
  }
  return written
}
