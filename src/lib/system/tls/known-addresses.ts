/**
 * Remembers the address at which each signer was last reached, for times when DNS fails
 * (protocol/links.md, LINK-25). Every new epoch opens all links again, so an outage would otherwise
 * stop the cluster. The memory belongs to the process, because agents last only for one epoch. A
 * stale address is harmless, because TLS proves the signer's key.
 */
import dns, { type LookupAddress } from 'node:dns'
import { isIP } from 'node:net'
import { dropOldest, getOrAdd } from '../../base/collections.js'

/** A name server that is down usually gives no answer at all, for longer than a dial may take. */
const PATIENCE_MS = 500
const MAX_REMEMBERED = 4096

/** By `host:port`. */
const remembered = new Map<string, LookupAddress[]>()
/** The lookups in flight. Each occupies a thread, so repeated dials must not add more of them. */
const lookups = new Map<string, Promise<LookupAddress[]>>()

/** Finds the addresses of a host for one connection. */
export class AddressFinder {
  /** Why the name could not be resolved, if that is known. */
  failure: Error | undefined
  readonly #name: string

  constructor(
    private readonly host: string,
    port: number,
  ) {
    this.#name = `${host}:${port}`
  }

  /** Call this once the signer has proved its key at an address. */
  remember(address: string): void {
    remembered.delete(this.#name)
    dropOldest(remembered.set(this.#name, [{ address, family: isIP(address) }]), MAX_REMEMBERED)
  }

  /** Resolves with at least one address. */
  async find(): Promise<LookupAddress[]> {
    const [host, name] = [this.host, this.#name]
    if (isIP(host) !== 0) return [{ address: host, family: isIP(host) }]
    const found = getOrAdd(lookups, name, () => resolveName(host).finally(() => lookups.delete(name)))
    const last = remembered.get(name)
    if (!last) return found
    return new Promise((resolve) => {
      const timer = setTimeout(() => {
        resolve(last)
        // Otherwise a slow name server could never tell this process that the signer has moved.
        found.then(
          (late) => remembered.set(name, late),
          () => {},
        )
      }, PATIENCE_MS).unref()
      const useLast = (error: Error) => {
        this.failure = error
        resolve(last)
      }
      void found.then(resolve, useLast).finally(() => clearTimeout(timer))
    })
  }
}

function resolveName(host: string): Promise<LookupAddress[]> {
  // Like a socket of Node.js, this asks only for the families that this machine has.
  const hints = process.platform === 'win32' ? 0 : dns.ADDRCONFIG
  return new Promise((resolve, reject) =>
    dns.lookup(host, { hints, all: true }, (error, addresses) => (error ? reject(error) : resolve(addresses))),
  )
}
