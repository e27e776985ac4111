/**
 * Enforces the rule that only TLS connections leave this machine: which addresses a node may dial
 * or listen on, and which callers it accepts without TLS.
 */
import { MusigError } from '../base/errors.js'

const HOSTS = ['127.0.0.1', '[::1]', 'localhost']
const LOOPBACK_IPV4 = /^127(\.(25[0-5]|2[0-4]\d|1\d\d|[1-9]?\d)){3}$/

/**
 * Parses `http://127.0.0.1:port` (or `[::1]`, `localhost`). Throws `BAD_INPUT` for any other scheme
 * or host, and if the URL has a path, query or password.
 */
export function loopbackUrl(address: string, what = 'address'): URL {
  if (!URL.canParse(address))
    throw new MusigError('BAD_INPUT', `${what} “${address}” is not a URL; use the form http://127.0.0.1:7000`)
  const url = new URL(address)
  if (url.protocol !== 'http:' || !isBare(url))
    throw new MusigError('BAD_INPUT', `${what} “${address}” is not of the form http://127.0.0.1:port`)
  if (!HOSTS.includes(url.hostname)) {
    throw new MusigError(
      'BAD_INPUT',
      `${what} “${address}” is not on this machine; only 127.0.0.1, [::1] and localhost are dialled`,
    )
  }
  return url
}

/**
 * Parses the address of an API: plain HTTP on this machine, or `https://host:port` on any host.
 * Throws `BAD_INPUT` for anything else.
 */
export function apiUrl(address: string, what = 'address'): URL {
  const url = URL.canParse(address) ? new URL(address) : undefined
  if (url && !['http:', 'https:'].includes(url.protocol))
    throw new MusigError(
      'BAD_INPUT',
      `${what} “${address}” is not of the form https://host:port, or http://127.0.0.1:port on this machine`,
    )
  if (url?.protocol !== 'https:') return loopbackUrl(address, what)
  if (isBare(url)) return url
  throw new MusigError('BAD_INPUT', `${what} “${address}” is not of the form https://host:port`)
}

/**
 * Parses the address of a signer's links: an unencrypted address on this machine, or
 * `wss://host:port` on any host. Throws `BAD_INPUT` for anything else, including unencrypted
 * addresses of other machines.
 */
export function linkUrl(address: string, what = 'address'): URL {
  const url = URL.canParse(address) ? new URL(address) : undefined
  if (url?.protocol === 'wss:') {
    if (isBare(url)) return url
    throw new MusigError('BAD_INPUT', `${what} “${address}” is not of the form wss://host:port`)
  }
  if (!url) return loopbackUrl(address, what)
  if (!['http:', 'ws:'].includes(url.protocol))
    throw new MusigError(
      'BAD_INPUT',
      `${what} “${address}” is not of the form wss://host:port, or http://127.0.0.1:port on this machine`,
    )
  if (isBare(url) && !HOSTS.includes(url.hostname))
    throw new MusigError(
      'BAD_INPUT',
      `${what} “${address}” is not on this machine; links between machines need TLS: give wss://${url.host}`,
    )
  return loopbackUrl(address, what)
}

function isBare(url: URL): boolean {
  return url.pathname === '/' && url.search === '' && url.hash === '' && url.username === '' && url.password === ''
}

/** The host of an address, without the brackets around an IPv6 address. */
export function hostOf({ hostname }: URL): string {
  return hostname.replace(/^\[|\]$/g, '')
}

/** Whether a host is this machine, judged without a DNS lookup. `127.example.com` is not. */
export function isThisMachine(host: string): boolean {
  return host === 'localhost' || host === '::1' || host === '[::1]' || LOOPBACK_IPV4.test(host)
}

/** Whether the other end of a socket is on this machine. */
export function isLoopback(remoteAddress: string | undefined): boolean {
  return remoteAddress !== undefined && (remoteAddress === '::1' || /^(::ffff:)?127\./.test(remoteAddress))
}
