/** Binds a node's server to its listen address, and writes the node's PID file. */
import { writeFileSync } from 'node:fs'
import type { Server } from 'node:http'
import { MusigError } from '../../base/errors.js'
import { systemCode } from '../../system/private-files.js'
import type { LinkServer } from '../links/transport-options.js'
import {
  defaultListenAddress,
  formatListenAddress,
  isLoopbackIp,
  type ListenAddress,
  usesTls,
} from './listen-address.js'

/** The error codes for binding an IP address that this host does not have. */
const NOT_LOCAL = ['EADDRNOTAVAIL', 'EAFNOSUPPORT']
const BACKLOG = 1024

export interface ListenOptions {
  /** The address that the operator gave. The server listens there or fails. */
  address?: ListenAddress | undefined
  /** The flag that sets the address, for error messages. */
  flag?: string
  /** The advertised addresses of all signers. */
  signers?: readonly URL[]
}

/**
 * Makes `server` listen for connections to the `advertised` address, and returns the listen
 * address. Behind NAT or an ingress, a TLS address leads to this host without belonging to it; the
 * server then listens on all interfaces. Throws `BUSY` if the port is in use, and `BAD_INPUT` on
 * other failures.
 */
export async function listen(
  server: Server | LinkServer,
  advertised: URL,
  { address: given, flag, signers }: ListenOptions = {},
): Promise<ListenAddress> {
  let address = given ?? (await defaultListenAddress(advertised, signers))
  let error = await tryToListen(server, address)
  const mayWiden = !given && usesTls(advertised) && address.host !== undefined && !isLoopbackIp(address.host)
  if (mayWiden && NOT_LOCAL.includes(systemCode(error) ?? '')) {
    address = { host: undefined, port: address.port }
    error = await tryToListen(server, address)
  }
  if (error) throw listenFailure(address, error, usesTls(advertised) ? flag : undefined)
  return address
}

function tryToListen(server: Server | LinkServer, { host, port }: ListenAddress): Promise<Error | undefined> {
  return new Promise((resolve) => {
    server.once('error', resolve)
    server.listen({ host, port, backlog: BACKLOG }, () => resolve(undefined))
  })
}

function listenFailure(address: ListenAddress, cause: Error, flag: string | undefined): MusigError {
  const code = systemCode(cause) ?? cause.message
  const advice = flag === undefined ? '' : `; choose an address and a port of this host with ${flag}`
  if (code !== 'EADDRINUSE')
    return new MusigError('BAD_INPUT', `cannot listen on ${formatListenAddress(address)}: ${code}${advice}`, { cause })
  const where = `port ${address.port} on ${address.host ?? 'this host'}`
  return new MusigError('BUSY', `${where} is in use by another process${advice}`, { cause })
}

/** Writes a PID file, which identifies this process and its address: `{pid, startedAt, url}`. */
export function writePidFile(path: string, url: URL): void {
  writeFileSync(path, `${JSON.stringify({ pid: process.pid, startedAt: Date.now(), url: url.origin })}\n`, {
    mode: 0o600,
  })
}
