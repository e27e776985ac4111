/** Finds free ports on this machine. */
import { createHash } from 'node:crypto'
import { createServer } from 'node:net'
import { MusigError } from '../../../base/errors.js'
import { systemCode } from '../../../system/private-files.js'

/**
 * The range that is searched. It is below the ports that systems use for outgoing connections (from
 * 32768 on Linux, from 49152 elsewhere), because otherwise one of the cluster's own links could
 * occupy the port of a restarting signer.
 */
const FIRST = 12_000
const LAST = 32_700
const HIGHEST = 65_535
const HOST = '127.0.0.1'

const LISTEN_PROBLEMS = new Map([
  [
    'EADDRNOTAVAIL',
    `this machine lacks that loopback address, which a local cluster needs; as root, run: ip address add ${HOST}/8 dev lo && ip link set lo up`,
  ],
  ['EACCES', 'this user may not use that port; choose a --base-port above 1023, or leave it out'],
])

/** Whether the port is free now. Throws `BAD_INPUT` if something other than a listener prevents its use. */
export function isFree(port: number): Promise<boolean> {
  return new Promise((resolve, reject) => {
    const server = createServer()
    server.once('error', (error) =>
      systemCode(error) === 'EADDRINUSE' ? resolve(false) : reject(listenFailure(port, error)),
    )
    server.listen({ host: HOST, port, exclusive: true }, () => server.close(() => resolve(true)))
  })
}

function listenFailure(port: number, cause: Error): MusigError {
  const code = systemCode(cause) ?? cause.message
  const problem = LISTEN_PROBLEMS.get(code) ?? code
  return new MusigError('BAD_INPUT', `cannot listen on port ${port} of ${HOST}: ${problem}`, { cause })
}

/**
 * Returns `count` consecutive ports, starting at `base`. Throws `BAD_INPUT` if one of them is in
 * use.
 */
export async function portsFrom(base: number, count: number): Promise<number[]> {
  if (base + count - 1 > HIGHEST)
    throw new MusigError(
      'BAD_INPUT',
      `${count} signers need the ports ${base} to ${base + count - 1}, but the highest is ${HIGHEST}`,
    )
  const ports = Array.from({ length: count }, (_, i) => base + i)
  for (const port of ports)
    if (!(await isFree(port)))
      throw new MusigError(
        'BAD_INPUT',
        `port ${port} is in use by another process; choose another --base-port, or leave it out`,
      )
  return ports
}

/**
 * Returns `count` free ports that are not in `taken`, consecutive if possible. A hash of `name`
 * selects where the search starts. Throws `BUSY` if too few ports are free.
 */
export async function freePorts(count: number, taken: ReadonlySet<number>, name: string): Promise<number[]> {
  const range = LAST - FIRST + 1
  const start = createHash('sha256').update(name).digest().readUInt32BE(0) % range
  const found: number[] = []
  for (let i = 0; i < range && found.length < count; i++) {
    const port = FIRST + ((start + i) % range)
    if (!taken.has(port) && (await isFree(port))) found.push(port)
  }
  if (found.length < count)
    throw new MusigError(
      'BUSY',
      `there are only ${found.length} free ports for ${count} signers between ${FIRST} and ${LAST}`,
    )
  return found
}
