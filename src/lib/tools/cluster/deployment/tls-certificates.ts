/**
 * Fetches the TLS certificates of signers' APIs, for programs such as curl and Prometheus. The
 * network is not trusted: a certificate counts only if its key is the link key in the manifest.
 */
import { createHash, type X509Certificate } from 'node:crypto'
import { MusigError } from '../../../base/errors.js'
import { watchCluster } from '../../../client/platform/cluster-file.js'
import { describeConnectionFailure } from '../../../system/connection-failure.js'
import { LinkAgent, WrongKeyError } from '../../../system/tls/link-agent.js'
import { activeSigners, type ClusterFolder, type SignerRecord } from '../cluster-folder.js'

const HANDSHAKE_MS = 5_000

/** The TLS certificate of a signer's API. */
export interface TlsCertificate {
  index: number
  name: string
  url: string
  /**
   * The hash of the certificate's public key, in the format of `curl --pinnedpubkey`. It never
   * changes.
   */
  pin: string
  /** The host names and IP addresses in the certificate. */
  hosts: string[]
  /** The certificate in PEM. */
  certificate: string
}

/**
 * Fetches the certificates of these signers, or of all that have not been evicted. Throws
 * `NOT_FOUND`, `BAD_INPUT`, `UNREACHABLE`, or `CHECK_FAILED` if a certificate must not be trusted.
 */
export async function fetchTlsCertificates(
  folder: ClusterFolder,
  indexes?: readonly number[],
): Promise<TlsCertificate[]> {
  const record = folder.read()
  const { linkKeys } = watchCluster(folder.file).content
  const signers = (indexes ?? activeSigners(record).map(({ index }) => index)).map((index) => {
    const signer = record.signers[index]
    if (!signer)
      throw new MusigError(
        'BAD_INPUT',
        `there is no signer ${index}; they are numbered 0 to ${record.signers.length - 1}`,
      )
    const linkKey = linkKeys?.[index]
    if (!linkKey)
      throw new MusigError(
        'BAD_INPUT',
        `signer ${index} has no TLS certificate, because its API at ${signer.url} uses plain HTTP; add a cluster with https:// addresses with: musig cluster connect`,
      )
    return { signer, linkKey }
  })
  const results = await Promise.allSettled(signers.map(({ signer, linkKey }) => fetchTlsCertificate(signer, linkKey)))
  return results.map((result) => {
    if (result.status === 'rejected') throw result.reason
    return result.value
  })
}

async function fetchTlsCertificate({ index, name, url }: SignerRecord, linkKey: Uint8Array): Promise<TlsCertificate> {
  const address = new URL(url)
  const where = `signer ${index} at ${address.host}`
  const { socket, certificate } = await new LinkAgent(address, undefined, linkKey, HANDSHAKE_MS)
    .connect()
    .catch((cause: unknown) => {
      throw new MusigError(
        cause instanceof WrongKeyError ? 'CHECK_FAILED' : 'UNREACHABLE',
        `cannot get the certificate of ${where}: ${describeConnectionFailure(cause, address)}; to leave this signer out, name the others with --signers`,
        { cause },
      )
    })
  socket.destroy()
  // With the certificate of an authority, a Byzantine signer could vouch for any other server.
  if (certificate.ca || !certificate.verify(certificate.publicKey))
    throw new MusigError(
      'CHECK_FAILED',
      `the certificate of ${where} is that of an authority or is not signed by its own key; do not trust it, and tell the signer's operator`,
    )
  return { index, name, url, pin: pinOf(certificate), hosts: hostsOf(certificate), certificate: certificate.toString() }
}

function pinOf({ publicKey }: X509Certificate): string {
  const digest = createHash('sha256').update(publicKey.export({ format: 'der', type: 'spki' }))
  return `sha256//${digest.digest('base64')}`
}

function hostsOf({ subjectAltName }: X509Certificate): string[] {
  return subjectAltName?.split(', ').map((name) => name.replace(/^(DNS|IP Address):/, '')) ?? []
}
