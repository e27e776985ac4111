/** Checks a certificate for browsers before it is deployed, instead of at a node's first start. */
import { X509Certificate } from 'node:crypto'
import { isIP } from 'node:net'
import { MusigError } from '../../../base/errors.js'
import { webCertificate } from '../../../node/api/browser-tls-certificate.js'
import { usesTls } from '../../../node/process/listen-address.js'
import { hostOf } from '../../../system/address-validation.js'
import { readPrivateBytes } from '../../../system/private-files.js'

/**
 * Returns a warning for each reason why browsers would reject the certificate at these addresses.
 * Throws `NOT_FOUND`, or `BAD_INPUT` if a node would not start with it.
 */
export async function checkWebCertificate(file: string, addresses: readonly URL[]): Promise<string[]> {
  const pem = await readPrivateBytes(file)
  webCertificate(file, () => undefined)
  const plain = addresses.find((url) => !usesTls(url))
  if (plain)
    throw new MusigError(
      'BAD_INPUT',
      `${plain.origin} does not use TLS, so it cannot serve ${file}; leave out --web-certificate`,
    )
  const certificate = new X509Certificate(pem)
  const hostWarnings = [...new Set(addresses.map(hostOf))].flatMap((host) => {
    if (isIP(host) !== 0) return `browsers get ${file} only if they connect by a host name, but the address is ${host}`
    return certificate.checkHost(host) === undefined
      ? `${file} is not valid for ${host}, so browsers reject it there`
      : []
  })
  const isExpired = Date.now() > Date.parse(certificate.validTo)
  return [...hostWarnings, ...(isExpired ? [`${file} expired on ${certificate.validTo}, so browsers reject it`] : [])]
}

/** Warns of the addresses at which no certificate would help, while the founder can still change them. */
export function missingHostNames(addresses: readonly string[]): string[] {
  const urls = addresses.map((address) => new URL(address)).filter(usesTls)
  return [...new Set(urls.map(hostOf))]
    .filter((host) => isIP(host) !== 0)
    .map((host) => `browsers cannot reach a signer at the IP address ${host}; create the cluster with a host name`)
}
