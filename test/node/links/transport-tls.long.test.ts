// runs in CI
/**
 * Links over TLS: the transport compliance suite, also on non-loopback addresses, and callers with
 * a wrong key or no key.
 */

import { createPublicKey, randomBytes, X509Certificate } from 'node:crypto'
import type { IncomingMessage } from 'node:http'
import { createServer as createTcpServer, type Socket, connect as tcpConnect } from 'node:net'
import { networkInterfaces } from 'node:os'
import { PassThrough } from 'node:stream'
import { setTimeout as sleep } from 'node:timers/promises'
import { type ConnectionOptions, connect, createServer as createTlsServer, type TLSSocket } from 'node:tls'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { WebSocket } from 'ws'
import { DiallerHandshake, signerIdentity } from '../../../src/lib/node/links/handshake.js'
import { LINK_HEADERS } from '../../../src/lib/protocol/contract/capabilities.js'
import { nodeEd25519 } from '../../../src/lib/system/crypto/ed25519.js'
import { secretKeyObject } from '../../../src/lib/system/crypto/openssl-ed25519.js'
import { linkCertificate } from '../../../src/lib/system/tls/link-certificate.js'
import { skipped } from '../../skip.js'
import { until } from '../../until.js'
import { frame, listen, listenTls, startMesh, startNode, stopAll, type TestNode, testCluster, texts } from './mesh.js'
import { transportCompliance } from './transport-compliance.js'

const test = suite('transport over TLS')
const cluster = testCluster(3)
const timing = { handshakeMs: 2000, probeMs: 150, pingMs: 100, deadMs: 4000, backOffFirstMs: 20, backOffLastMs: 100 }
const nobody = 'http://127.0.0.1:1'

test.after.each(stopAll)
transportCompliance(test, () => ({ tlsHost: '127.0.0.1' }))

function keyOf(signer: number): Uint8Array {
  return cluster.linkSecretKeys[signer] ?? new Uint8Array(32)
}

/**
 * Starts only signer 2, which all other signers dial. Returns it with its address and a count of
 * the requests that reached its HTTP server.
 */
async function target(
  options: Parameters<typeof listenTls>[2] = {},
): Promise<{ node: TestNode; port: number; upgrades: () => number }> {
  const { server, port } = await listenTls(cluster, 2, options)
  let upgrades = 0
  server.on('upgrade', () => upgrades++)
  const node = await startNode(cluster, 2, { server, addresses: [nobody, nobody, `wss://127.0.0.1:${port}`], timing })
  return { node, port, upgrades: () => upgrades }
}

/**
 * Returns the events that a raw TLS client saw until it was closed: `secure`, bytes, an error code,
 * `closed`.
 */
async function knockAt(port: number, options: ConnectionOptions): Promise<string[]> {
  const seen: string[] = []
  const socket = connect({ port, host: '127.0.0.1', rejectUnauthorized: false, ...options }, () => seen.push('secure'))
  socket.write('GET /link HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n')
  socket.on('data', (data) => seen.push(String(data).slice(0, 12)))
  socket.on('error', (error: NodeJS.ErrnoException) => seen.push(error.code ?? error.message))
  await new Promise((resolve) => socket.on('close', resolve))
  return [...seen, 'closed']
}

/** Opens a WebSocket with the given link key. Returns how it ended and what it received. */
function dial(port: number, linkSecretKey: Uint8Array) {
  const webSocket = new WebSocket(`wss://127.0.0.1:${port}/link`, {
    headers: LINK_HEADERS,
    ...linkCertificate(linkSecretKey),
    rejectUnauthorized: false,
  })
  const messages: Uint8Array[] = []
  webSocket.on('message', (data: Buffer) => messages.push(new Uint8Array(data)))
  webSocket.on('error', () => {})
  const ended = new Promise<string>((resolve) => webSocket.on('close', (code, reason) => resolve(`${code} ${reason}`)))
  return { webSocket, messages, ended }
}

function ownAddress(): string | undefined {
  const all = Object.values(networkInterfaces()).flatMap((each) => each ?? [])
  return all.find(({ internal, family }) => !internal && family === 'IPv4')?.address
}

test('a mesh at an address that other machines reach', async () => {
  const host = ownAddress()
  if (!host) return skipped(1, 'this machine has no address but those of its own')
  const { nodes } = await startMesh(testCluster(4), { tlsHost: host })
  nodes[3]?.transport.send(0, frame('from afar'))
  await until('the frame', () => nodes[0]?.received.length === 1)
})

test('a signer that starts late sends a dial-back request over TLS, and is dialled at once', async () => {
  const [first, second] = [await listenTls(cluster, 0), await listenTls(cluster, 1)]
  const addresses = [`wss://127.0.0.1:${first.port}`, `wss://127.0.0.1:${second.port}`, nobody]
  const slow = { ...timing, handshakeMs: 600_000, backOffFirstMs: 600_000, backOffLastMs: 600_000 }
  const refused = new Promise((resolve) =>
    second.server.once('upgrade', (_request, socket) => socket.destroy().once('close', resolve)),
  )
  const a = await startNode(cluster, 0, { server: first.server, addresses, timing: slow })
  await refused
  await startNode(cluster, 1, { server: second.server, addresses, timing: slow })
  await until('the knock to help', () => a.links.includes('+1'))
})

test('a certificate holds the key of the manifest, is signed by it, and is the same whenever it is made', () => {
  const seed = keyOf(1)
  const { cert, key } = linkCertificate(seed)
  const certificate = new X509Certificate(cert)
  assert.ok(certificate.verify(certificate.publicKey))
  assert.ok(certificate.checkPrivateKey(secretKeyObject(seed)))
  const der = createPublicKey(key).export({ format: 'der', type: 'spki' })
  assert.equal(new Uint8Array(der.subarray(-32)), cluster.manifest.signers[1]?.linkKey)
  assert.ok(certificate.publicKey.export({ format: 'der', type: 'spki' }).equals(der))
  assert.is(linkCertificate(seed).cert, cert)
})

test('nothing is read from a caller with no key, this signer’s own key or an older TLS version; a foreign key gets no signer link', async () => {
  const { node, port, upgrades } = await target()
  const strangers: [string, ConnectionOptions][] = [
    ['no certificate', {}],
    ['its own key', linkCertificate(keyOf(2))],
    ['TLS 1.2', { ...linkCertificate(keyOf(0)), maxVersion: 'TLSv1.2' }],
  ]
  // The count is a lower bound: another test file may still dial an earlier owner of this port.
  const { metrics } = node.transport
  for (const [what, options] of strangers) {
    const before = metrics.refused
    const seen = await knockAt(port, options)
    assert.not.ok(
      seen.some((each) => each.startsWith('HTTP')),
      `${what}: ${seen}`,
    )
    if (what === 'TLS 1.2') assert.not.ok(seen.includes('secure'), `${what}: ${seen}`)
    await until(`a refusal of ${what}, after ${seen}`, () => metrics.refused > before)
  }
  assert.is(upgrades(), 0)
  const before = metrics.refused
  const foreign = await knockAt(port, linkCertificate(Uint8Array.from(randomBytes(32))))
  assert.ok(foreign.includes('HTTP/1.1 403'), `${foreign}`)
  assert.ok(metrics.refused > before)
  assert.equal(node.links, [])
  const honest = await knockAt(port, { ...linkCertificate(keyOf(0)), timeout: 1 })
  assert.ok(honest.includes('HTTP/1.1 400'), `${honest}`)
  assert.is(upgrades(), 2)
})

test('plain WebSockets, plain HTTP and garbage on the TLS port are disconnected', async () => {
  const { node, port } = await target()
  const webSocket = new WebSocket(`ws://127.0.0.1:${port}/link`)
  const error = await new Promise<string>((resolve) => webSocket.on('error', ({ message }) => resolve(message)))
  assert.match(error, /hang up|ECONNRESET|Parse Error/)
  for (const bytes of [Buffer.from('GET / HTTP/1.1\r\n\r\n'), randomBytes(1000), Buffer.alloc(0)]) {
    const socket = tcpConnect(port, '127.0.0.1')
    socket.on('error', () => {})
    socket.resume()
    socket.end(bytes)
    await new Promise((resolve) => socket.on('close', resolve))
  }
  await until('four refusals', () => node.transport.metrics.refused >= 4)
  assert.equal(node.links, [])
})

test('a remote caller without TLS is rejected first, also for a dial-back request that would make this signer dial', async () => {
  const { server } = await listen()
  const node = await startNode(cluster, 0, {
    server,
    addresses: [nobody, nobody, nobody],
    timing: { ...timing, backOffFirstMs: 600_000, backOffLastMs: 600_000 },
  })
  await until('a dial of each', () => node.transport.metrics.dials === 2)
  const answerTo = (remoteAddress: string, path: string) => {
    const socket = new PassThrough()
    const request = { url: path, headers: {}, socket: { remoteAddress } } as unknown as IncomingMessage
    assert.ok(node.transport.handleUpgrade(request, socket, Buffer.alloc(0)))
    return String(socket.read()).split('\r\n')[0]
  }
  for (const far of ['10.0.0.7', '192.0.2.1', '::ffff:10.0.0.7', '2001:db8::1'])
    for (const path of ['/link?knock=1', '/link'])
      assert.is(answerTo(far, path), 'HTTP/1.1 403 Forbidden', `${far} ${path}`)
  await sleep(200)
  assert.is(node.transport.metrics.dials, 2)
  assert.is(node.transport.metrics.refused, 8)
  assert.is(answerTo('127.0.0.1', '/link?knock=1'), 'HTTP/1.1 204 No Content')
  await until('the knock of this machine to help', () => node.transport.metrics.dials === 3)
})

test('the TLS key must belong to the signer in the handshake', async () => {
  const { node, port } = await target()
  const login = async (tls: number, self: number) => {
    const attacker = dial(port, keyOf(tls))
    await new Promise((resolve) => attacker.webSocket.on('open', resolve))
    const dialler = new DiallerHandshake(
      {
        self: signerIdentity(cluster.manifest, self),
        manifest: cluster.manifest,
        ed25519: nodeEd25519,
        linkSecretKey: keyOf(self),
      },
      2,
    )
    attacker.webSocket.send(dialler.hello())
    await until('the answer', () => attacker.messages.length === 1)
    attacker.webSocket.send(dialler.proof(attacker.messages[0] ?? new Uint8Array(0)))
    return attacker
  }
  const thief = await login(0, 1)
  await until('an end of it', () => thief.webSocket.readyState === WebSocket.CLOSED || node.links.length > 0)
  assert.equal(node.links, [])
  assert.match(await thief.ended, /^4000 handshake refused: the TLS key does not belong to signer 1/)
  await login(1, 1)
  await until('the honest one', () => node.links.includes('+1'))
})

test('a dialler accepts only the intended signer: no man in the middle, no other signer, no older TLS version', async () => {
  const { port: honestPort, node } = await target()
  const heard: string[] = []
  const impostors: [string, Parameters<typeof createTlsServer>[0]][] = [
    ['a man in the middle with a key of its own', linkCertificate(Uint8Array.from(randomBytes(32)))],
    ['another signer of the manifest', linkCertificate(keyOf(1))],
    ['an old TLS', { ...linkCertificate(keyOf(2)), maxVersion: 'TLSv1.2' }],
  ]
  for (const [what, options] of impostors) {
    let met = 0
    const sockets = new Set<Socket>()
    const middle = createTlsServer({ ...options, requestCert: true, rejectUnauthorized: false }, (near: TLSSocket) => {
      const far = connect({
        ...linkCertificate(keyOf(1)),
        port: honestPort,
        host: '127.0.0.1',
        rejectUnauthorized: false,
      })
      near.on('data', (data) => heard.push(`${what}: ${data}`))
      for (const socket of [near, far]) socket.on('error', () => {})
      near.pipe(far).pipe(near)
      sockets.add(far)
    })
    middle.on('connection', (socket) => {
      met++
      sockets.add(socket)
    })
    middle.on('tlsClientError', () => {})
    await new Promise<void>((resolve) => middle.listen(0, '127.0.0.1', resolve))
    const { port } = middle.address() as { port: number }
    const { server } = await listen()
    const reasons: unknown[] = []
    const log = {
      debug: (fields: object) => reasons.push(fields),
      info: () => {},
      warn: (fields: object) => reasons.push(fields),
    }
    const dialler = await startNode(cluster, 0, {
      server,
      addresses: [nobody, nobody, `wss://127.0.0.1:${port}`],
      timing,
      log,
    })
    await until(`three dials to ${what}`, () => met >= 3)
    await until('a reason', () => reasons.length > 0)
    assert.match(
      JSON.stringify(reasons),
      what === 'an old TLS' ? /protocol version|unsupported protocol/i : /TLS refused: the key does not belong to/,
    )
    assert.equal(dialler.links, [])
    await dialler.transport.stop()
    for (const socket of sockets) socket.destroy()
    middle.close()
  }
  assert.equal(heard, [], 'not a byte was said to any of them')
  assert.equal(node.links, [])
})

test('a link works through a TCP proxy, because TLS is between signers, not machines', async () => {
  const { node, port } = await target()
  const relay = createTcpServer((near) => {
    const far = tcpConnect(port, '127.0.0.1')
    for (const socket of [near, far]) socket.on('error', () => {})
    near.pipe(far).pipe(near)
  })
  await new Promise<void>((resolve) => relay.listen(0, '127.0.0.1', resolve))
  relay.unref()
  const { server } = await listen()
  const addresses = [nobody, nobody, `wss://127.0.0.1:${(relay.address() as { port: number }).port}`]
  const dialler = await startNode(cluster, 0, { server, addresses, timing })
  await until('the link', () => dialler.links.includes('+2') && node.links.includes('+0'))
  dialler.transport.send(2, frame('through the relay'))
  await until('the frame', () => texts(node).includes('through the relay'))
  relay.close()
})

test('TLS sessions are never resumed, so each connection proves its key again', async () => {
  const { port } = await target()
  const sessions: Buffer[] = []
  const open = async (session?: Buffer) => {
    const socket = connect({
      ...linkCertificate(keyOf(0)),
      port,
      host: '127.0.0.1',
      rejectUnauthorized: false,
      ...(session && { session }),
    })
    socket.on('session', (each) => sessions.push(each))
    socket.on('error', () => {})
    await new Promise((resolve) => socket.on('secureConnect', resolve))
    const isReused = socket.isSessionReused()
    socket.end('GET / HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n')
    socket.resume()
    await new Promise((resolve) => socket.on('close', resolve))
    return isReused
  }
  assert.is(await open(), false)
  for (const session of sessions.slice(0, 2)) assert.is(await open(session), false)
})

test('pending TLS handshakes are capped and time out, the oldest are dropped, and an honest signer still connects', async () => {
  const { node, port } = await target({ handshakes: 20, handshakeMs: 3000 })
  const flood: Socket[] = []
  let closed = 0
  for (let i = 0; i < 60; i++) {
    const socket = tcpConnect(port, '127.0.0.1')
    socket.on('error', () => {})
    socket.on('close', () => closed++)
    // The beginning of a ClientHello that never ends.
    socket.write(Uint8Array.of(22, 3, 1, 2, 0, 1))
    flood.push(socket)
  }
  await until('40 pushed out', () => node.transport.metrics.refused >= 40)
  const { server } = await listen()
  const dialler = await startNode(cluster, 0, {
    server,
    addresses: [nobody, nobody, `wss://127.0.0.1:${port}`],
    timing,
  })
  await until('the honest link', () => dialler.links.includes('+2'))
  await until('all to run out of time', () => closed === 60)
})

test('a signer cannot end a slow dial with a dial-back request in the name of another', async () => {
  const [first, second] = [await listenTls(cluster, 0), await listenTls(cluster, 1)]
  const dials: Socket[] = []
  second.server.on('upgrade', (request) => dials.push(request.socket.on('error', () => {})))
  const addresses = [`wss://127.0.0.1:${first.port}`, `wss://127.0.0.1:${second.port}`, nobody]
  await startNode(cluster, 0, { server: first.server, addresses, timing: { ...timing, handshakeMs: 600_000 } })
  await until('the dial', () => dials.length === 1)
  await sleep(600)
  const knockAs = async (signer: number) => {
    const options = { port: first.port, host: '127.0.0.1', rejectUnauthorized: false }
    const socket = connect({ ...options, ...linkCertificate(keyOf(signer)) }).on('error', () => {})
    socket.write('GET /link?knock=1 HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n')
    await new Promise((resolve) => socket.resume().on('close', resolve))
  }
  try {
    await knockAs(2)
    await sleep(300)
    assert.is(dials.length, 1)
    await knockAs(1)
    await until('a new dial', () => dials.length === 2)
  } finally {
    for (const socket of dials) socket.destroy()
  }
})

test('a flood of handshakes by one signer does not displace the handshake of another', async () => {
  const { node, port } = await target()
  const opened = async (signer: number) => {
    const caller = dial(port, keyOf(signer))
    await new Promise((resolve) => caller.webSocket.on('open', resolve))
    return caller
  }
  await node.transport.stop()
  const addresses = [nobody, nobody, `wss://127.0.0.1:${port}`]
  const patient = { ...timing, handshakeMs: 600_000 }
  await startNode(cluster, 2, { server: node.server, addresses, timing: patient, caps: { unauthenticated: 6 } })
  const [honest, oldest] = [await opened(0), await opened(1)]
  for (let i = 0; i < 6; i++) await opened(1)
  await oldest.ended
  assert.is(honest.webSocket.readyState, WebSocket.OPEN)
})

test('a flood of TLS connections from one address does not displace a connection from another', async () => {
  if (process.platform !== 'linux') return skipped(1, 'only Linux has further loopback addresses by default')
  const { port } = await target({ handshakes: 4, handshakeMs: 600_000 })
  const sockets: Socket[] = []
  for (const localAddress of ['127.0.0.1', ...Array.from({ length: 6 }, () => '127.0.0.2')]) {
    const socket = tcpConnect({ port, host: '127.0.0.1', localAddress }).on('error', () => {})
    sockets.push(socket.resume())
    await new Promise((resolve) => socket.on('connect', resolve))
  }
  const closed = () => sockets.flatMap((socket, i) => (socket.destroyed ? [i] : []))
  await until('three to be displaced', () => closed().length === 3)
  const displaced = closed()
  for (const socket of sockets) socket.destroy()
  assert.equal(displaced, [1, 2, 3])
})

test.run()
