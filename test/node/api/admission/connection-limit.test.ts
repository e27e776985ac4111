/** Which connection a full API server gives up, and the limits that follow from the process. */

import { once } from 'node:events'
import { createServer, type IncomingMessage } from 'node:http'
import { type AddressInfo, connect, type Socket } from 'node:net'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../../../src/lib/base/errors.js'
import { connectionOf, limitConnections } from '../../../../src/lib/node/api/admission/connection-limit.js'
import { serviceCaller, userCaller } from '../../../../src/lib/system/caller.js'
import { MIN_DESCRIPTORS, sharesOf } from '../../../../src/lib/system/process-limits.js'

const MIB = 2 ** 20
const UPGRADE = 'Connection: Upgrade\r\nUpgrade: websocket'

/** A server for four connections, which never responds. A path is `/CALLER` or `/CALLER/kept`. */
async function smallServer() {
  const server = createServer()
  limitConnections(server, { apiConnections: 4, linkConnections: 2 })
  const onRequest = (request: IncomingMessage) => {
    const [connection, [, name, isKept]] = [
      present(connectionOf(request), 'a connection'),
      String(request.url).split('/'),
    ]
    if (name)
      connection.caller = name === 'visitor' ? userCaller('page', 'guests', 'address', 'key') : serviceCaller(name)
    try {
      if (isKept) connection.keep(connection.caller)
    } catch (error) {
      assert.match(String(error), 'limit of 3 open requests')
    }
  }
  server.on('request', onRequest).on('upgrade', onRequest)
  const accepted = new Map<string, Socket>()
  const clients: Socket[] = []
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return {
    /** Opens a connection, and returns the names of those that the server closes because of it. */
    async open(name: string, request?: string, header = 'Content-Length: 0'): Promise<string[]> {
      const { port } = server.address() as AddressInfo
      const client = connect({ port, host: '127.0.0.1', allowHalfOpen: true }).on('error', () => {})
      clients.push(client)
      accepted.set(name, (await once(server, 'connection'))[0])
      const closed = [...accepted].flatMap(([other, { destroyed }]) => (destroyed ? [other] : []))
      for (const other of closed) accepted.delete(other)
      if (!request || closed.includes(name)) return closed
      client.write(`${request} HTTP/1.1\r\nHost: a\r\n${header}\r\n\r\n`)
      await once(server, header === UPGRADE ? 'upgrade' : 'request')
      return closed
    },
    close() {
      for (const socket of [...clients, ...accepted.values()]) socket.destroy()
      server.close()
    },
  }
}

/** Opens four connections and then submissions, and expects these to close others in this order. */
function testDisplacement(title: string, first: [string, string?, string?][], expected: string[]): void {
  test(title, async () => {
    const { open, close } = await smallServer()
    try {
      for (const connection of first) assert.equal(await open(...connection), [])
      const closed: string[] = []
      for (const name of expected) closed.push(...(await open(`instead of ${name}`, 'POST /writer/kept')))
      assert.equal(closed, expected)
    } finally {
      close()
    }
  })
}

testDisplacement(
  'a new connection displaces the oldest idle one or the newest read, and never a submission',
  [['old read', 'GET /'], ['idle'], ['slow body', 'POST /', 'Content-Length: 1'], ['new read', 'GET /']],
  ['idle', 'new read', 'slow body', 'old read'],
)

testDisplacement(
  'a server full of reads lets a writer finish its request',
  [['read 1', 'GET /'], ['read 2', 'GET /'], ['read 3', 'GET /'], ['writer']],
  ['read 3', 'read 2', 'writer', 'read 1'],
)

testDisplacement(
  'subscribers stay, but refused subscribers and refused submissions do not',
  [
    ['refused WebSocket', 'GET /', UPGRADE],
    ['refused submission', 'POST /'],
    ['WebSocket', 'GET /writer/kept', UPGRADE],
    ['events', 'GET /writer/kept'],
  ],
  ['refused WebSocket', 'refused submission', 'instead of refused submission'],
)

testDisplacement(
  'connections without a token displace each other, and not an older one of a customer',
  [['customer', 'POST /ann', 'Content-Length: 1'], ['first'], ['second'], ['third']],
  ['first', 'second'],
)

testDisplacement(
  'requests that wait leave room for a new connection, and give way to another caller',
  ['1', '2', '3', 'refused'].map((name) => [name, 'POST /greedy/kept']),
  ['refused', '3'],
)

testDisplacement(
  'newcomers do not displace each other while one visitor holds most connections',
  [...['1', '2', '3'].map((name): [string, string] => [name, 'POST /visitor/kept']), ['newcomer']],
  ['3', '2'],
)

test('connections and workers fit into the descriptors and the memory of the process', () => {
  for (const descriptors of [MIN_DESCRIPTORS, 256, 1024, 65_536]) {
    const shares = sharesOf({ descriptors, memoryBytes: 1280 * MIB, heapBytes: 640 * MIB })
    assert.ok(shares.apiConnections + shares.linkConnections + 12 * shares.workers(0) < descriptors - 100)
  }
  const workersIn = (memoryMiB: number, sandboxMiB: number) =>
    sharesOf({ descriptors: 65_536, memoryBytes: memoryMiB * MIB, heapBytes: 640 * MIB }).workers(sandboxMiB * MIB)
  assert.equal([workersIn(512, 32), workersIn(1280, 32), workersIn(1280, 256), workersIn(4096, 256)], [2, 4, 2, 9])
})

test.run()
