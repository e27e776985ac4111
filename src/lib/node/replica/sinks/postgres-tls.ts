/**
 * Turns the TLS parameters of a PostgreSQL URL into the options of Node.js. They mean the same as
 * in libpq, except that a remote server is fully verified by default.
 */
import { existsSync } from 'node:fs'
import type { ConnectionOptions } from 'node:tls'
import { MusigError, reasonOf } from '../../../base/errors.js'
import { excerpt } from '../../../base/normalize-user-input.js'
import { readText } from '../../../base/text-decoding.js'
import { isThisMachine } from '../../../system/address-validation.js'
import { readPrivateFile } from '../../../system/private-files.js'
import { readLimited } from '../../../system/size-limited-read.js'

type Parameters = ReadonlyMap<string, string>

/** `allow` and `prefer` are missing, because anyone on the network could make them drop TLS. */
const MODES = ['disable', 'require', 'verify-ca', 'verify-full']
/** Where Debian, Red Hat, SUSE, and Alpine or macOS keep the authorities that the system trusts. */
const SYSTEM_ROOT_FILES = [
  '/etc/ssl/certs/ca-certificates.crt',
  '/etc/pki/tls/certs/ca-bundle.crt',
  '/etc/ssl/ca-bundle.pem',
  '/etc/ssl/cert.pem',
]

/**
 * Returns false for a connection without TLS. `refuse` throws an error about the URL, and a file
 * that cannot be read throws `NOT_FOUND` or `BAD_INPUT`.
 */
export async function tlsOf(
  parameters: Parameters,
  host: string,
  refuse: (problem: string) => never,
): Promise<ConnectionOptions | false> {
  const mode = parameters.get('sslmode') ?? defaultModeOf(parameters, host)
  const root = parameters.get('sslrootcert')
  if (!MODES.includes(mode)) refuse(`has sslmode=${excerpt(mode)}; the supported modes are ${MODES.join(', ')}`)
  if (host.startsWith('/')) return false
  // A public authority certifies anyone's server, so only the check of the name protects anything.
  if (root === 'system' && mode !== 'verify-full')
    refuse(`has sslrootcert=system, which is not safe with sslmode=${mode}; use sslmode=verify-full`)
  if (mode === 'verify-ca' && root === undefined)
    refuse('has sslmode=verify-ca, which needs the certificate of your authority; add sslrootcert=FILE')
  if (mode === 'disable') {
    const unused = ['sslrootcert', 'sslcert', 'sslkey'].find((name) => parameters.has(name))
    if (unused) refuse(`has an ${unused}, but sslmode=disable does not use certificates; use sslmode=verify-full`)
    return false
  }
  // With a root certificate, `require` is the same as `verify-ca`.
  const checksAuthority = mode !== 'require' || root !== undefined
  const rootFile = root === 'system' ? systemRootFile() : root
  return {
    ...(rootFile !== undefined && { ca: await readCertificate(rootFile, 'sslrootcert') }),
    ...(await clientCertificateOf(parameters, refuse)),
    rejectUnauthorized: checksAuthority,
    ...(checksAuthority && mode !== 'verify-full' && { checkServerIdentity: () => undefined }),
  }
}

/** A server on this machine gets TLS only if another parameter needs it. */
function defaultModeOf(parameters: Parameters, host: string): string {
  if (!isThisMachine(host) || parameters.has('sslrootcert')) return 'verify-full'
  return parameters.has('sslcert') || parameters.get('channel_binding') === 'require' ? 'require' : 'disable'
}

/** Returns undefined on a system without such a file, where the list of Node.js serves instead. */
function systemRootFile(): string | undefined {
  return process.env['SSL_CERT_FILE'] || SYSTEM_ROOT_FILES.find((file) => existsSync(file))
}

async function clientCertificateOf(
  parameters: Parameters,
  refuse: (problem: string) => never,
): Promise<Pick<ConnectionOptions, 'cert' | 'key' | 'passphrase'>> {
  const certificateFile = parameters.get('sslcert')
  const keyFile = parameters.get('sslkey')
  const passphrase = parameters.get('sslpassword')
  if (certificateFile === undefined && keyFile === undefined) return {}
  if (certificateFile === undefined || keyFile === undefined)
    refuse('has only one of sslcert and sslkey; a client certificate needs both')
  const cert = await readCertificate(certificateFile, 'sslcert')
  const key = await readPrivateFile(keyFile)
  if (passphrase === undefined && /-----BEGIN ENCRYPTED|Proc-Type: 4,ENCRYPTED/.test(key))
    refuse('has an encrypted sslkey; add its sslpassword')
  return { cert, key, ...(passphrase !== undefined && { passphrase }) }
}

async function readCertificate(file: string, parameter: string): Promise<string> {
  const bytes = await readLimited(file).catch((error: unknown) => {
    throw new MusigError(
      'NOT_FOUND',
      `${file}, the ${parameter} of a postgres sink, cannot be read: ${reasonOf(error)}`,
    )
  })
  return readText(bytes, file, 'give the certificate in its text form (PEM)')
}
