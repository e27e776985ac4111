/** Requests wait for a connection, also while TLS handshakes are in progress. */
import { once } from 'node:events'
import { createServer as createHttpsServer } from 'node:https'
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net'
import { mock } from 'node:test'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { createAgents, send } from '../../src/lib/client/platform/node-http.js'
import { PARTS_TYPE } from '../../src/lib/protocol/contract/api-constants.js'
import { nodeEd25519 } from '../../src/lib/system/crypto/ed25519.js'
import { awaitHandshakeTurn, HANDSHAKES_PER_TURN } from '../../src/lib/system/tls/handshake-pacing.js'
import { LinkAgent, tlsOptionsFor } from '../../src/lib/system/tls/link-agent.js'
import { until } from '../until.js'

const SECRET = new Uint8Array(32).fill(1)
const stops: (() => void)[] = []
test.after.each(() => {
  for (const stop of stops.splice(0)) stop()
})

async function connectTo(server: Server, connections: number) {
  const sockets: Socket[] = []
  server.on('connection', (socket) => sockets.push(socket.on('error', () => {})))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const url = new URL(`https://127.0.0.1:${(server.address() as AddressInfo).port}`)
  const { agent } = createAgents({ url, name: 'signer 0', linkKey: nodeEd25519.publicKey(SECRET), connections })
  stops.push(() => {
    agent.destroy()
    server.close()
  })
  /** Makes 100 calls at once, and returns their different outcomes. */
  const burst = async (timeoutMs = 600_000) => {
    const call = () =>
      send({ url, agent, method: 'GET', timeoutMs }).then(
        () => 'ok',
        ({ code, mayHaveArrived }) => code ?? (mayHaveArrived ? 'lost' : 'unsent'),
      )
    return [...new Set(await Promise.all(Array.from({ length: 100 }, call)))]
  }
  return { url, sockets, agent, burst }
}

test('a burst of requests stays within the limit of connections', async () => {
  const server = createHttpsServer(tlsOptionsFor(SECRET), (_, response) => response.end('{}'))
  const { sockets, burst } = await connectTo(server, 4)
  assert.equal(await burst(), ['ok'])
  assert.ok(sockets.length <= 4, `${sockets.length} connections`)
})

test('waiting requests fail together if no connection can be made', async () => {
  const { sockets, burst } = await connectTo(
    createServer((socket) => socket.destroy()),
    64,
  )
  assert.equal(await burst(), ['unsent'])
  assert.ok(sockets.length <= 8, `${sockets.length} connections`)
})

test('requests behind stalled handshakes end with their timeout, or with the agent', async () => {
  const { sockets, agent, burst } = await connectTo(
    createServer((socket) => socket.resume()),
    64,
  )
  assert.equal(await burst(20), ['TIMED_OUT'])
  const waiting = burst()
  agent.destroy()
  assert.equal(await waiting, ['unsent'])
  await until('no connection is left', () => sockets.every(({ destroyed }) => destroyed))
  assert.ok(sockets.length <= 8, `${sockets.length} connections`)
})

test('a handshake outlasts the time limit of either side while a call waits for it', async () => {
  const signer = createHttpsServer(tlsOptionsFor(SECRET), (_, response) => response.end('{}'))
  const busy = createServer({ pauseOnConnect: true }, (socket) => {
    // The signer gives up on the first handshake, and is late with the second.
    setTimeout(() => (sockets.length === 1 ? socket.destroy() : signer.emit('connection', socket)), 200)
  })
  const { url, sockets } = await connectTo(busy, 1)
  const agent = new LinkAgent(url, undefined, nodeEd25519.publicKey(SECRET), 50)
  stops.push(() => agent.destroy())
  assert.equal(await send({ url, agent, method: 'GET', timeoutMs: 600_000 }), {})
  assert.ok(sockets.length >= 2)
})

test('many clients start their handshakes a few at a time, and skip those that were given up', async () => {
  const server = createHttpsServer(tlsOptionsFor(SECRET), (_, response) => response.end('{}'))
  const { url, sockets } = await connectTo(server, 1)
  const call = (signal: AbortSignal) => {
    const agent = new LinkAgent(url, undefined, nodeEd25519.publicKey(SECRET), 600_000)
    stops.push(() => agent.destroy())
    return send({ url, agent, method: 'GET', timeoutMs: 600_000, signal })
  }
  const ends = Array.from({ length: 4 * HANDSHAKES_PER_TURN }, () => new AbortController())
  const calls = ends.map(({ signal }) => call(signal))
  for (const end of ends.slice(HANDSHAKES_PER_TURN, 2 * HANDSHAKES_PER_TURN)) end.abort()
  const answered = (await Promise.allSettled(calls)).filter(({ status }) => status === 'fulfilled')
  assert.equal([answered.length, sockets.length], [3 * HANDSHAKES_PER_TURN, 3 * HANDSHAKES_PER_TURN])
})

test('an agent says whether a wanted connection waits for its turn', async () => {
  const { url } = await connectTo(
    createServer((socket) => socket.resume()),
    1,
  )
  await new Promise((resolve) => setImmediate(resolve))
  const agents = Array.from({ length: HANDSHAKES_PER_TURN + 2 }, () => {
    return new LinkAgent(url, undefined, nodeEd25519.publicKey(SECRET), 600_000)
  })
  const awaited = new Set(agents)
  for (const agent of agents) {
    stops.push(() => agent.destroy())
    agent.createConnection({ isAwaited: () => awaited.has(agent) })
  }
  awaited.delete(agents[HANDSHAKES_PER_TURN] as LinkAgent)
  await new Promise((resolve) => process.nextTick(resolve))
  assert.equal(
    agents.slice(-3).map(({ isQueued }) => isQueued),
    [false, false, true],
  )
  await until('all have had their turn', () => !agents.some(({ isQueued }) => isQueued))
})

test('the fake timers of a program’s tests do not stop later handshakes', async () => {
  await new Promise((resolve) => setImmediate(resolve))
  let started = 0
  mock.timers.enable({ apis: ['setImmediate'] })
  for (let i = 0; i <= HANDSHAKES_PER_TURN; i++) void awaitHandshakeTurn(() => true).then(() => started++)
  mock.timers.reset()
  await new Promise((resolve) => setImmediate(resolve))
  assert.is(started, HANDSHAKES_PER_TURN + 1)
})

test('a call that is aborted at the last part of its response causes no unhandled error', async () => {
  const server = createHttpsServer(tlsOptionsFor(SECRET), (_, response) =>
    response.writeHead(200, { 'content-type': PARTS_TYPE }).end('{}\n'),
  )
  const { url, agent, burst } = await connectTo(server, 1)
  const closing = new AbortController()
  const onPart = () => closing.abort()
  await send({ url, agent, method: 'GET', timeoutMs: 600_000, signal: closing.signal, onPart }).catch(() => {})
  assert.equal(await burst(), ['ok'])
})

test('a call that follows the last part of a response uses the same connection', async () => {
  const server = createHttpsServer(tlsOptionsFor(SECRET), (_, response) =>
    response.writeHead(200, { 'content-type': PARTS_TYPE }).end('{}\n'),
  )
  const { url, agent, sockets } = await connectTo(server, 64)
  const calls: Promise<unknown>[] = []
  for (const _ of [1, 2, 3])
    await new Promise((onPart) => calls.push(send({ url, agent, method: 'GET', timeoutMs: 600_000, onPart })))
  await Promise.all(calls)
  assert.is(sockets.length, 1)
})

test.run()
