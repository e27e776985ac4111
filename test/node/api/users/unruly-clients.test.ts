// runs in CI
/** Clients that use HTTP and WebSockets in ways that no rate limit counts. */
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { once } from 'node:events'
import type { ServerResponse } from 'node:http'
import { connect, type Socket } from 'node:net'
import { setTimeout as sleep, setImmediate as yieldToEventLoop } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Revocations } from '../../../../src/lib/node/api/access/token-revocation.js'
import { Admission } from '../../../../src/lib/node/api/admission/admission.js'
import { HttpError } from '../../../../src/lib/node/api/request-validation.js'
import { ValueFeed } from '../../../../src/lib/node/api/streams/value-feed.js'
import { until } from '../../../until.js'
import { TOKEN } from '../../cluster-fixture.js'
import { grantOwn, startUserCluster, type UserCluster } from './user-cluster.js'

const CHUNKED = ['Content-Type: application/json', 'Transfer-Encoding: chunked']
let cluster: UserCluster
const sockets: Socket[] = []

test.before(async () => {
  cluster = await startUserCluster(1)
  await cluster.run(grantOwn('ann'), ['set', 'ann:small', 1])
})
test.after.each(() => {
  for (const socket of sockets.splice(0)) socket.destroy()
})
test.after(() => cluster.stop())

function open(): Socket {
  const socket = connect(Number(new URL(String(cluster.addresses[0])).port), '127.0.0.1').on('error', () => {})
  sockets.push(socket)
  return socket
}

function headOf(line: string, headers: string[] = [], token = cluster.credentialOf('ann')): string {
  const { host } = new URL(String(cluster.addresses[0]))
  return [`${line} HTTP/1.1`, `Host: ${host}`, `Authorization: Bearer ${token}`, ...headers, '', ''].join('\r\n')
}

const awaitDisconnect = (socket: Socket) => until('the node disconnects', () => socket.resume().destroyed, 10_000)

test('a user who floods its watch with frames is disconnected', async () => {
  const socket = open()
  const key = `Sec-WebSocket-Key: ${Buffer.alloc(16).toString('base64')}`
  const upgrade = ['Connection: Upgrade', 'Upgrade: websocket', 'Sec-WebSocket-Version: 13', key]
  socket.write(headOf('GET /api/watch?key=ann:small', upgrade))
  assert.match(String(await once(socket, 'data')), 'HTTP/1.1 101')
  socket.write(Buffer.alloc(60_000, Buffer.of(0x82, 0x80, 0, 0, 0, 0)))
  await awaitDisconnect(socket)
})

test('only a service may send a body in thousands of tiny chunks, also after the response', async () => {
  const chunks = `${'1\r\n \r\n'.repeat(5000)}2\r\n{}\r\n0\r\n\r\n`
  const [user, stranger, service] = [open(), open(), open()]
  user.write(headOf('POST /api/transactions', CHUNKED) + chunks)
  await awaitDisconnect(user)
  stranger.write(headOf('GET /healthz', CHUNKED, 'none'))
  await once(stranger, 'data')
  stranger.write(chunks)
  await awaitDisconnect(stranger)
  service.write(headOf('POST /api/transactions', CHUNKED, TOKEN) + chunks)
  assert.match(String(await once(service, 'data')), 'HTTP/1.1 400')
})

test('a connection outlives a large body that the node has not read', async () => {
  const socket = open()
  let received = ''
  socket.on('data', (data) => (received += data))
  socket.write(headOf('POST /api/dry-run', ['Content-Length: 500000']) + ' '.repeat(500_000))
  await until('the refusal arrives', () => received.includes('HTTP/1.1 403'))
  socket.write(headOf('GET /api/manifest'))
  await until('the next response arrives', () => received.includes('HTTP/1.1 200'))
})

test('requests with an unknown expectation cannot be pipelined', async () => {
  const socket = open()
  socket.write(headOf('GET /', ['Expect: nothing'], 'none').repeat(10))
  await awaitDisconnect(socket)
})

test('a watch behind unread responses does not outlive its connection', async () => {
  await cluster.run(['set', 'ann:large', 'x'.repeat(10_000)])
  const { add, remove } = ValueFeed.prototype
  const watchers = new Set()
  ValueFeed.prototype.add = (watcher) => void watchers.add(watcher)
  ValueFeed.prototype.remove = (watcher) => void watchers.delete(watcher)
  const socket = open().pause()
  const responses: ServerResponse[] = []
  const record = (message: unknown) => responses.push(Object(message).response)
  const credential = cluster.credentialOf('ann')
  const send = async (path: string) => {
    const index = responses.length
    socket.write(headOf(`GET ${path}`, [], credential))
    const deadline = performance.now() + 500
    while (!responses[index]?.headersSent && performance.now() < deadline) await yieldToEventLoop()
    return responses[index]
  }
  subscribe('http.server.request.start', record)
  try {
    // This fills the buffers of the operating system.
    while ((await send('/api/values?key=ann:large'))?.writableFinished);
    await send('/healthz')
    await send('/api/watch?key=ann:small')
    socket.destroy()
    await until('no watcher is left', () => watchers.size === 0, 10_000)
  } finally {
    unsubscribe('http.server.request.start', record)
    Object.assign(ValueFeed.prototype, { add, remove })
  }
})

test('a stream that begins while the refusal of its revoked token waits does not crash the node', async () => {
  const [{ watch }, { delayRefusal }] = [Revocations.prototype, Admission.prototype]
  const socket = open()
  let checks = 0
  Revocations.prototype.watch = (_request, revoked) => {
    if (++checks === 2) revoked(new HttpError(401, 'revoked'))
    return () => {}
  }
  Admission.prototype.delayRefusal = () => once(socket, 'data').then(() => {})
  try {
    socket.write(headOf('GET /api/watch?key=a', [`Origin: ${new URL(String(cluster.addresses[0])).origin}`], TOKEN))
    await awaitDisconnect(socket)
    assert.is(checks, 3)
  } finally {
    Revocations.prototype.watch = watch
    Admission.prototype.delayRefusal = delayRefusal
  }
})

test('a user’s partial read proves the other keys if keysOf is slow for one', async () => {
  cluster.replica.executor.runtime.isDefaultPath = async (path, signal) =>
    path !== 'ann:slow' || sleep(60_000, true, { signal })
  const { status, text } = await cluster.ask('ann', '/api/values?key=ann:small&key=ann:slow&partial&asPath&prove')
  assert.is(status, 200, text)
  const { values, proof } = JSON.parse(text)
  assert.ok(values.length === 1 && proof)
})

test.run()
