/**
 * Builds the DER-encoded X.509 certificate (RFC 5280) of a link key, self-signed by the Ed25519 key
 * (RFC 8410) that the manifest lists. The same key and hosts always produce the same bytes.
 *
 * Nodes and the library's client check only the certificate's key (`link-tls.ts`). Its host names
 * are for other programs, which are configured to trust the certificate.
 *
 * The DER is written here because nodes and clients need a certificate at their start. Loading
 * `@peculiar/x509` takes over 30 ms, and it needs a global polyfill for `Reflect`.
 */
import { createPublicKey, sign } from 'node:crypto'
import { isIPv4, isIPv6 } from 'node:net'
import { concat, fromHex, toHex, utf8 } from '../../base/bytes.js'
import { secretKeyObject } from '../crypto/openssl-ed25519.js'

const TAG = {
  boolean: 0x01,
  integer: 0x02,
  bitString: 0x03,
  octetString: 0x04,
  oid: 0x06,
  utf8String: 0x0c,
  utcTime: 0x17,
  generalizedTime: 0x18,
  sequence: 0x30,
  set: 0x31,
  dnsName: 0x82,
  ipAddress: 0x87,
  version: 0xa0,
  extensions: 0xa3,
} as const

const ED25519 = element('sequence', element('oid', fromHex('2b6570')))
/** The certificate must outlive its cluster, so it expires at the last second that X.509 allows. */
const VALIDITY = element(
  'sequence',
  element('utcTime', utf8('700101000000Z')),
  element('generalizedTime', utf8('99991231235959Z')),
)
const SERIAL = element('integer', Uint8Array.of(1))
const VERSION_3 = element('version', element('integer', Uint8Array.of(2)))
/** Critical basic constraints: a program that trusts this certificate trusts none that it signs. */
const NOT_AN_AUTHORITY = element(
  'sequence',
  element('oid', fromHex('551d13')),
  element('boolean', Uint8Array.of(0xff)),
  element('octetString', element('sequence')),
)
/** The names in every certificate. `musig` is for callers that use changing IP addresses. */
const COMMON_HOSTS = ['musig', 'localhost', '127.0.0.1', '::1']
const WILDCARD_ADDRESSES = ['0.0.0.0', '::']

/**
 * Returns the certificate and private key, in PEM, for the secret seed of a link key. `hosts` are
 * the names and IP addresses at which the node is reached.
 */
export function linkCertificate(
  linkSecretKey: Uint8Array,
  hosts: readonly string[] = [],
): { cert: string; key: string } {
  const secretKey = secretKeyObject(linkSecretKey)
  const publicKey = Uint8Array.from(createPublicKey(secretKey).export({ format: 'der', type: 'spki' }))
  // OpenSSL looks up trusted certificates by subject, so the subjects of signers must differ.
  const name = commonName(`musig ${toHex(publicKey.subarray(-8))}`)
  const extensions = element('extensions', element('sequence', NOT_AN_AUTHORITY, alternativeNames(hosts)))
  const content = element('sequence', VERSION_3, SERIAL, ED25519, name, VALIDITY, name, publicKey, extensions)
  const signature = element('bitString', Uint8Array.of(0), Uint8Array.from(sign(null, content, secretKey)))
  const base64 = Buffer.from(element('sequence', content, ED25519, signature)).toString('base64')
  return {
    cert: `-----BEGIN CERTIFICATE-----\n${base64}\n-----END CERTIFICATE-----\n`,
    key: secretKey.export({ format: 'pem', type: 'pkcs8' }).toString(),
  }
}

function commonName(name: string): Uint8Array {
  const attribute = element('sequence', element('oid', fromHex('550403')), element('utf8String', utf8(name)))
  return element('sequence', element('set', attribute))
}

function alternativeNames(hosts: readonly string[]): Uint8Array {
  const distinct = new Set([...hosts, ...COMMON_HOSTS].map((host) => host.replace(/\.$/, '')))
  const names = [...distinct].filter((host) => !WILDCARD_ADDRESSES.includes(host)).map(alternativeName)
  return element('sequence', element('oid', fromHex('551d11')), element('octetString', element('sequence', ...names)))
}

/** An IPv6 address must be in the notation of URLs, which has only hexadecimal groups. */
function alternativeName(host: string): Uint8Array {
  if (isIPv4(host)) return element('ipAddress', Uint8Array.from(host.split('.'), Number))
  if (!isIPv6(host)) return element('dnsName', utf8(host))
  const [head = [], tail = []] = host.split('::').map((part) => part.split(':').filter((group) => group !== ''))
  const groups = [...head, ...Array<string>(8 - head.length - tail.length).fill('0'), ...tail]
  return element('ipAddress', fromHex(groups.map((group) => group.padStart(4, '0')).join('')))
}

/** Encodes a DER element smaller than 64 KiB. Lengths use the shortest form, which Go requires. */
function element(tag: keyof typeof TAG, ...parts: Uint8Array[]): Uint8Array {
  const content = concat(...parts)
  const { length } = content
  const lengthBytes = length < 0x80 ? [length] : length < 0x100 ? [0x81, length] : [0x82, length >> 8, length & 0xff]
  return concat(Uint8Array.of(TAG[tag], ...lengthBytes), content)
}
