/**
 * Chooses the local address on which a server listens. It can differ from the advertised address,
 * which is the one that others connect to.
 */
import { lookup } from 'node:dns/promises'
import { BlockList, isIP, isIPv6 } from 'node:net'
import { MusigError } from '../../base/errors.js'
import { excerpt } from '../../base/normalize-user-input.js'
import { hostOf } from '../../system/address-validation.js'

/** A local address. Without a `host` it stands for all interfaces. */
export interface ListenAddress {
  host: string | undefined
  port: number
}

/** Returns the IP addresses of a host, or none if the host is unknown. */
export type Resolver = (host: string) => Promise<string[]>

const DEFAULT_PORTS: Readonly<Record<string, number>> = { 'http:': 80, 'ws:': 80, 'https:': 443, 'wss:': 443 }
const MAX_PORT = 65_535
/** The names that mean loopback on every host: those of RFC 6761 and of stock hosts files. */
const LOOPBACK_NAME = /^((.+\.)?localhost|localhost[46]?(\.localdomain[46]?)?|ip6-(localhost|loopback))\.?$/

const LOOPBACK = new BlockList()
LOOPBACK.addSubnet('127.0.0.0', 8)
LOOPBACK.addAddress('::1', 'ipv6')

/**
 * Parses the value of a listen flag: `IP:PORT`, `IP` for the advertised port, or `:PORT` for all
 * interfaces. Throws `BAD_INPUT` if the value is invalid or the advertised address does not use
 * TLS.
 */
export function parseListenAddress(typed: string, advertised: URL, flag: string): ListenAddress {
  const given = `${flag} “${excerpt(typed)}”`
  if (!usesTls(advertised))
    throw new MusigError(
      'BAD_INPUT',
      `${given} cannot be used with ${advertised.origin}: without TLS a node listens only on that loopback address; remove ${flag}, or use a wss:// or https:// address`,
    )
  const match = /^(?:\[([^\]]+)\]|([^:[\]]*))(?::(\d{1,5}))?$/.exec(typed)
  const host = isIPv6(typed) ? typed : (match?.[1] ?? match?.[2])
  if (typed === '' || host === undefined || (host !== '' && isIP(host) === 0))
    throw new MusigError(
      'BAD_INPUT',
      `${given} is not a listen address; give an IP address of this host, a port, or both, as in 10.0.0.5, :7000, 0.0.0.0:7000 or [::]:7000`,
    )
  const port = match?.[3] === undefined ? portOf(advertised) : Number(match[3])
  if (port < 1 || port > MAX_PORT)
    throw new MusigError('BAD_INPUT', `${given} has port ${port}; give a port from 1 to ${MAX_PORT}`)
  return { host: host === '' ? undefined : host, port }
}

/**
 * The address to listen on when the operator has given none. An IP address stands for itself, and
 * `localhost` for loopback. Any other name is narrowed to one interface only if it resolves to a
 * single address that other hosts can use. In particular, installers map a host's own name to a
 * loopback address, which says nothing about where other hosts connect.
 *
 * `signers` are the advertised addresses of all signers.
 */
export async function defaultListenAddress(
  advertised: URL,
  signers: readonly URL[] = [],
  resolve: Resolver = resolveHost,
): Promise<ListenAddress> {
  const host = hostOf(advertised)
  const port = portOf(advertised)
  if (isIP(host) !== 0) return { host, port }
  const addresses = await resolve(host)
  const loopback = addresses.find(isLoopbackIp)
  if (!usesTls(advertised) || LOOPBACK_NAME.test(host)) return { host: loopback ?? '127.0.0.1', port }
  if (loopback === undefined) return { host: addresses.length === 1 ? addresses[0] : undefined, port }
  return { host: (await areLoopbackAliases(signers, resolve)) ? loopback : undefined, port }
}

/** Whether the signers have several names that all lead to loopback, as in a trial on one host. */
async function areLoopbackAliases(signers: readonly URL[], resolve: Resolver): Promise<boolean> {
  const hosts = [...new Set(signers.map(hostOf))].filter((host) => !LOOPBACK_NAME.test(host))
  if (hosts.filter((host) => isIP(host) === 0).length < 2) return false
  for (const host of hosts) {
    const addresses = isIP(host) === 0 ? await resolve(host) : [host]
    if (addresses.length === 0 || !addresses.every(isLoopbackIp)) return false
  }
  return true
}

async function resolveHost(host: string): Promise<string[]> {
  const found = await lookup(host, { all: true }).catch(() => [])
  return [...new Set(found.map(({ address }) => address))]
}

/** Whether an IP address is a loopback address, in any notation. */
export function isLoopbackIp(address: string): boolean {
  return LOOPBACK.check(address, isIPv6(address) ? 'ipv6' : 'ipv4')
}

/** Whether connections to an address use TLS. */
export function usesTls({ protocol }: URL): boolean {
  return protocol === 'wss:' || protocol === 'https:'
}

/** An address in the notation of the listen flags. */
export function formatListenAddress({ host = '', port }: ListenAddress): string {
  return `${isIPv6(host) ? `[${host}]` : host}:${port}`
}

function portOf({ port, protocol }: URL): number {
  return Number(port || DEFAULT_PORTS[protocol])
}
