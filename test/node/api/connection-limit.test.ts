/** Which connection a full API server gives up, and the limits that follow from the process. */
import { once } from 'node:events'
import { createServer } from 'node:http'
import { type AddressInfo, connect, type Socket } from 'node:net'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { limitConnections } from '../../../src/lib/node/api/connection-limit.js'
import { MIN_DESCRIPTORS, sharesOf } from '../../../src/lib/system/process-limits.js'
import { until } from '../../until.js'

const MIB = 2 ** 20

test('a new connection displaces idle ones, then the newest read, and never a submission', async () => {
  const server = createServer()
  limitConnections(server, { apiConnections: 4, linkConnections: 2 })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const clients = new Map<string, Socket>()
  const closed: string[] = []
  async function open(name: string, method?: string, missingBytes = 0): Promise<void> {
    const socket = connect((server.address() as AddressInfo).port, '127.0.0.1').resume()
    clients.set(
      name,
      socket.on('error', () => {}).once('close', () => closed.push(name)),
    )
    if (method) socket.write(`${method} / HTTP/1.1\r\nHost: a\r\nContent-Length: ${missingBytes}\r\n\r\n`)
    await once(server, method ? 'request' : 'connection')
  }
  await open('old read', 'GET')
  await open('idle')
  await open('slow body', 'POST', 1)
  await open('new read', 'GET')
  for (const name of ['a', 'b', 'c', 'd', 'refused']) {
    const before = closed.length
    await open(name, name === 'refused' ? undefined : 'POST')
    await until(`the connection that ${name} displaces`, () => closed.length > before)
  }
  assert.equal(closed, ['idle', 'slow body', 'new read', 'old read', 'refused'])
  for (const socket of clients.values()) socket.destroy()
  server.close()
})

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
