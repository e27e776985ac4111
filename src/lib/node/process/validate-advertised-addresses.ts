/**
 * The rules for the addresses that signers advertise: each must be one that others can connect to,
 * and no two signers may share one. Every command that accepts addresses checks them here. Only the
 * text is examined; names are not resolved, because they may resolve differently on each host.
 */
import { BlockList, isIP } from 'node:net'
import { MusigError } from '../../base/errors.js'
import { isThisMachine } from '../../system/address-validation.js'

/** An advertised address. `owner` names its signer in errors. */
export interface Advertised {
  owner: string
  url: URL
}

/** A socket on which a signer listens. `host` is undefined for all interfaces. */
export interface Listener {
  host: string | undefined
  port: number
}

const WILDCARDS = ['0.0.0.0', '::']
/** Addresses that cannot be the target of a TCP connection. */
const UNREACHABLE = new BlockList()
UNREACHABLE.addSubnet('0.0.0.0', 8)
UNREACHABLE.addSubnet('224.0.0.0', 4)
UNREACHABLE.addAddress('255.255.255.255')
UNREACHABLE.addSubnet('ff00::', 8, 'ipv6')
// A link-local address needs a zone, which a URL cannot contain.
UNREACHABLE.addSubnet('fe80::', 10, 'ipv6')

/** Underscores are allowed, because container runtimes resolve names that contain them. */
const HOST_NAME = /^(?!-)([\w-]{1,63}\.)*[\w-]{1,63}\.?$/
const MAX_HOST_NAME_CHARACTERS = 253

/** Returns the host and port of a URL, in one spelling for all the ways to write them. */
export function socketOf({ hostname, port, protocol }: URL): { host: string; port: number } {
  return {
    host: canonicalHost(hostname),
    port: Number(port || (protocol === 'wss:' || protocol === 'https:' ? 443 : 80)),
  }
}

/** `URL` has already normalized case, international names and the notation of IP addresses. */
function canonicalHost(hostname: string): string {
  const host = hostname.replace(/^\[|\]$|\.+$/g, '')
  // `localhost` may resolve to either loopback address, so all three count as one host.
  if (host === 'localhost' || host === '::1') return '127.0.0.1'
  const mapped = /^::ffff:([0-9a-f]{1,4}):([0-9a-f]{1,4})$/.exec(host)
  if (!mapped) return host
  const groups = mapped.slice(1).map((group) => Number.parseInt(group, 16))
  return groups.flatMap((group) => [group >> 8, group & 0xff]).join('.')
}

/** Whether two URLs lead to the same port of the same host, whatever their schemes. */
export function isSameAddress(a: URL, b: URL): boolean {
  return socketKey(a) === socketKey(b)
}

function socketKey(url: URL): string {
  const { host, port } = socketOf(url)
  return `${host} ${port}`
}

/** Whether only programs on the same host can connect to this address. */
export function isLoopbackAddress(url: URL): boolean {
  return isThisMachine(socketOf(url).host)
}

/** Throws `BAD_INPUT` unless an advertised address is one that other nodes can connect to. */
export function checkConnectable({ owner, url }: Advertised): void {
  const { host, port } = socketOf(url)
  const subject = `the address of ${owner}, ${url.origin},`
  if (port === 0) throw new MusigError('BAD_INPUT', `${subject} has port 0; give a port from 1 to 65535`)
  const family = isIP(host)
  if (
    host === '' ||
    WILDCARDS.includes(host) ||
    (family !== 0 && UNREACHABLE.check(host, family === 4 ? 'ipv4' : 'ipv6'))
  )
    throw new MusigError(
      'BAD_INPUT',
      `${subject} does not identify a host; give the name or IP address at which others reach this signer`,
    )
  if (family === 0 && (host.length > MAX_HOST_NAME_CHARACTERS || !HOST_NAME.test(url.hostname)))
    throw new MusigError(
      'BAD_INPUT',
      `the host in ${subject} is not a valid host name; use at most ${MAX_HOST_NAME_CHARACTERS} characters, in parts of 1 to 63 letters, digits or hyphens that single dots separate`,
    )
}

/**
 * Validates the addresses of one signer set. Throws `BAD_INPUT` if an address is not connectable or
 * is used twice.
 */
export function checkAddresses(addresses: readonly Advertised[]): void {
  const taken = new Map<string, Advertised>()
  for (const address of addresses) {
    checkConnectable(address)
    const other = taken.get(socketKey(address.url))
    if (other) throw addressTaken(address, other)
    taken.set(socketKey(address.url), address)
  }
}

/** The error for an address that another signer already has. */
export function addressTaken({ owner, url }: Advertised, other: Advertised): MusigError {
  const spelling = other.url.origin === url.origin ? '' : ` (as ${other.url.origin})`
  return new MusigError(
    'BAD_INPUT',
    `two signers listen at ${url.origin}: ${owner} and ${other.owner}${spelling}; give each signer its own host or port`,
  )
}

/** Throws `BAD_INPUT` unless a signer's API and links can both listen on their sockets. */
export function checkListeners(api: Listener, links: Listener | undefined): void {
  if (api.port === 0) throw new MusigError('BAD_INPUT', 'the API address has port 0; give a port from 1 to 65535')
  if (api.port !== links?.port) return
  // Only two different IP addresses are certain to be different interfaces.
  const [apiHost, linksHost] = [api.host ?? '', links.host ?? ''].map(canonicalHost)
  if (apiHost !== linksHost && [apiHost, linksHost].every((host = '') => isIP(host) !== 0 && !WILDCARDS.includes(host)))
    return
  throw new MusigError(
    'BAD_INPUT',
    `the links and the API of this signer would both listen on port ${api.port}; give --api another port`,
  )
}
