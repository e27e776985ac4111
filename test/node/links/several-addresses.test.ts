// runs in CI
/** Nodes reach a distant host whose name has several addresses, of which only one works (protocol/links.md, LINK-25). */
import dns from 'node:dns'
import { once } from 'node:events'
import { type AddressInfo, connect, getDefaultAutoSelectFamilyAttemptTimeout, isIP, type Server } from 'node:net'
import { mock } from 'node:test'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { createApiServer } from '../../../src/lib/node/api/http-server.js'
import { claimedLinkKey } from '../../../src/lib/node/peer/fetch-node-public-key.js'
import { PostgresConnection } from '../../../src/lib/node/replica/sinks/postgres-connection.js'
import { nodeEd25519 } from '../../../src/lib/system/crypto/ed25519.js'
import { LinkAgent } from '../../../src/lib/system/tls/link-agent.js'

const [SECRET, OWN_SECRET] = [new Uint8Array(32).fill(1), new Uint8Array(32).fill(2)]
const KEY = nodeEd25519.publicKey(SECRET)
/** Longer than Node.js waits for an address that is not the last. */
const ROUND_TRIP_MS = getDefaultAutoSelectFamilyAttemptTimeout() + 100
const [DISTANT, REFUSING, SILENT] = ['127.0.0.1', '127.0.0.2', '127.0.0.3']

/** The native part of a socket. */
interface Handle {
  connect(request: object, address: string, port: number): number
  close(...args: unknown[]): void
}

let server: Server
let port: number
let hosts = 0
/** The attempts that have neither been answered nor given up. */
const silentAttempts = new Set<Handle>()

test.before(async () => {
  server = createApiServer(new URL('https://localhost'), SECRET, undefined, [])
  await once(server.listen(0, DISTANT), 'listening')
  port = (server.address() as AddressInfo).port
  const sample = connect(port, DISTANT)
  await once(sample, 'connect')
  const handles: Handle = Object.getPrototypeOf(Reflect.get(sample, '_handle'))
  sample.destroy()
  const { connect: connectNow, close } = handles
  const closed = new WeakSet<Handle>()
  handles.close = function (...args) {
    closed.add(this)
    silentAttempts.delete(this)
    close.apply(this, args)
  }
  handles.connect = function (request, address, to) {
    // Some systems have only one loopback address, but all refuse a connection to port 1 there.
    if (address === REFUSING) return connectNow.call(this, request, DISTANT, 1)
    if (address === SILENT) silentAttempts.add(this)
    else setTimeout(() => closed.has(this) || connectNow.call(this, request, address, to), ROUND_TRIP_MS)
    return 0
  }
})
test.after.each(() => mock.restoreAll())
test.after(() => void server.close())

function hostAt(...addresses: string[]): URL {
  const found = addresses.map((address) => ({ address, family: isIP(address) }))
  mock.method(dns, 'lookup', (_host: string, _options: object, answer: (error: null, all: object[]) => void) =>
    setImmediate(answer, null, found),
  )
  return new URL(`wss://signer-${++hosts}.test:${port}`)
}

function dial(url: URL, limitMs = 30_000): Promise<string> {
  const connection = new LinkAgent(url, OWN_SECRET, KEY, limitMs).connect()
  return connection.then(({ socket }) => socket.resume().end() && 'open', String)
}

test('a link opens at the address that works, and no other attempt stays open', async () => {
  assert.is(await dial(hostAt(DISTANT, REFUSING)), 'open')
  assert.is(await dial(hostAt(REFUSING, SILENT, DISTANT)), 'open')
  assert.is(silentAttempts.size, 0)
})

test('a dial fails once every address has failed, or at its time limit', async () => {
  assert.match(await dial(hostAt(REFUSING, REFUSING)), 'ECONNREFUSED')
  assert.match(await dial(hostAt(SILENT, REFUSING), 50), 'timeout: no connection')
  assert.is(silentAttempts.size, 0)
})

test('a node that looks for the current signers reads the key at the address that works', async () => {
  const key = await claimedLinkKey(hostAt(DISTANT, REFUSING), '', OWN_SECRET, new AbortController().signal)
  assert.equal([...(key ?? [])], [...KEY])
})

test('a sink reaches a distant database', async () => {
  const url = { type: 'given', url: `postgres://${hostAt(DISTANT, REFUSING).host}/db?sslmode=disable` } as const
  const options = { url, passwordFile: undefined, prefix: 'a', name: 'a', clusterId: '', cluster: '' }
  const connection = new PostgresConnection(options, { name: 'a', tables: 'a' })
  let isReached = false
  server.once('connection', () => {
    isReached = true
  })
  // The server is no database, so the login fails.
  await connection.open(() => {}).catch(() => {})
  await connection.close()
  assert.ok(isReached)
})

test.run()
