/**
 * Serves a certificate from a certificate authority to browsers and other standard TLS clients. A
 * client gets this certificate if it sends a server name and supports the certificate's key type.
 * The musig client supports only Ed25519, and earlier releases send no name, so both get the link
 * key's certificate. The file is reloaded when it changes, because such certificates are valid for
 * only a few weeks.
 */
import { X509Certificate } from 'node:crypto'
import { createSecureContext, type SecureContext, type TlsOptions } from 'node:tls'
import { MusigError, reasonOf } from '../../base/errors.js'
import { readLimitedSync } from '../../system/size-limited-read.js'
import { WatchedFile } from '../../system/watched-file.js'

/** Chooses the certificate for the host that a caller names. */
export type SniCallback = (host: string, done: (error: null, context: SecureContext) => void) => void

/**
 * The signature algorithms of TLS 1.3, with Ed25519 last. OpenSSL keeps the link key beside the
 * certificate that a server name selects, and takes the first algorithm that the caller supports.
 */
const WEB_CERTIFICATE_FIRST = [
  ...['ecdsa_secp256r1_sha256', 'ecdsa_secp384r1_sha384', 'ecdsa_secp521r1_sha512'],
  ...['rsa_pss_rsae_sha256', 'rsa_pss_rsae_sha384', 'rsa_pss_rsae_sha512'],
  ...['rsa_pss_pss_sha256', 'rsa_pss_pss_sha384', 'rsa_pss_pss_sha512'],
  ...['ed448', 'ed25519'],
].join(':')

/** The settings of a server that prefers the web certificate to its link key. */
export function preferWebCertificate(sniCallback: SniCallback): TlsOptions {
  return { SNICallback: sniCallback, sigalgs: WEB_CERTIFICATE_FIRST, honorCipherOrder: true }
}

/**
 * Loads a PEM file with a certificate, its chain and its private key, and reloads it when it
 * changes. If a later version is unusable, `warn` is called and the previous certificate stays in
 * use. `warn` is also called once for a certificate that is served after its expiry. Throws
 * `BAD_INPUT` if the first version is unusable.
 */
export function webCertificate(file: string, warn: (message: string) => void): SniCallback {
  const watched = new WatchedFile(file, loadCertificate, (error, last) => {
    warn(`${error instanceof Error ? error.message : String(error)}; browsers still get the previous certificate`)
    return last
  })
  let reported: SecureContext | undefined
  return (_host, done) => {
    const { context, validTo } = watched.content
    if (context !== reported && Date.now() > Date.parse(validTo)) {
      reported = context
      warn(`the certificate from ${file} expired on ${validTo}, so browsers reject it; put a renewed one in that file`)
    }
    done(null, context)
  }
}

function loadCertificate(file: string): { context: SecureContext; validTo: string } {
  let pem: Buffer
  try {
    pem = readLimitedSync(file)
  } catch (cause) {
    throw new MusigError('BAD_INPUT', `cannot read the certificate file ${file}: ${reasonOf(cause)}`, { cause })
  }
  try {
    return { context: createSecureContext({ cert: pem, key: pem }), validTo: new X509Certificate(pem).validTo }
  } catch (cause) {
    throw new MusigError('BAD_INPUT', `${file} does not contain a certificate and its private key in PEM format`, {
      cause,
    })
  }
}
