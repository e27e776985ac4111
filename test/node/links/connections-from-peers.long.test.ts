// time limit: 120 s
// runs in CI
/**
 * A signer's links to peers. Any peer may connect, up to a limit, and peers are numbered from n.
 * Also covers peers that request too much, read too slowly or impersonate a signer.
 */

import { randomBytes } from 'node:crypto'
import type { Duplex } from 'node:stream'
import { setTimeout as sleep } from 'node:timers/promises'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { type ClientOptions, WebSocket } from 'ws'
import { toHex } from '../../../src/lib/base/bytes.js'
import {
  PeerTransport,
  type PeerTransportOptions,
} from '../../../src/lib/node/links/connections-from-peer-to-signers.js'
import { endorse } from '../../../src/lib/node/links/endorsement.js'
import { PEER_PACK, pack } from '../../../src/lib/node/links/framing.js'
import { DiallerHandshake, peerIdentity, signerIdentity } from '../../../src/lib/node/links/handshake.js'
import { createTransport } from '../../../src/lib/node/links/transport.js'
import type { TransportOptions } from '../../../src/lib/node/links/transport-options.js'
import { Driver } from '../../../src/lib/node/replica/driver.js'
import { LINK_HEADERS } from '../../../src/lib/protocol/contract/capabilities.js'
import type { Effect, Event } from '../../../src/lib/protocol/core/events-and-effects.js'
import { encodeMessage, messageCodec } from '../../../src/lib/protocol/model/message.js'
import { LIMITS } from '../../../src/lib/protocol/model/protocol-limits.js'
import { nodeEd25519 } from '../../../src/lib/system/crypto/ed25519.js'
import { linkCertificate } from '../../../src/lib/system/tls/link-certificate.js'
import { until } from '../../until.js'
import { HeldStore } from '../memory-ports.js'
import { frame, listen, listenTls, startMesh, startNode, stopAll, type TestNode, testCluster, texts } from './mesh.js'

const test = suite('links of peers')
const cluster = testCluster(3)
/** No test here waits for a timeout, and a busy machine must not cause one. */
const timing = {
  handshakeMs: 60_000,
  probeMs: 150,
  pingMs: 100,
  deadMs: 60_000,
  backOffFirstMs: 20,
  backOffLastMs: 100,
}
const nobody = 'http://127.0.0.1:1'
const following: { stop(): Promise<void> }[] = []

test.after.each(async () => {
  for (const each of following.splice(0)) await each.stop()
  await stopAll()
})

/** Starts only signer 2, and returns it with its address. */
async function target(
  options: Pick<TransportOptions, 'peerList' | 'log'> = {},
): Promise<{ node: TestNode; address: string }> {
  const { server, port } = await listen()
  const address = `http://127.0.0.1:${port}`
  return {
    node: await startNode(cluster, 2, { server, addresses: [nobody, nobody, address], timing, ...options }),
    address,
  }
}

interface Stranger {
  webSocket: WebSocket
  /** The messages received after the welcome. */
  messages: Uint8Array[]
  welcomed: Promise<void>
  ended: Promise<string>
}

/**
 * Connects as a peer with a hand-written handshake. `key` is the secret link key, and `path` is the
 * request path.
 */
function stranger(
  address: string,
  key: Uint8Array = Uint8Array.from(randomBytes(32)),
  { path = '/peer', ...options }: ClientOptions & { path?: string } = {},
): Stranger {
  const url = new URL(path, address.replace('wss:', 'https:').replace('http', 'ws'))
  const webSocket = new WebSocket(url, {
    perMessageDeflate: false,
    ...options,
    headers: { ...LINK_HEADERS, ...options.headers },
  })
  const self = peerIdentity(nodeEd25519.publicKey(key))
  const dialler = new DiallerHandshake(
    { self, manifest: cluster.manifest, ed25519: nodeEd25519, linkSecretKey: key },
    2,
  )
  const messages: Uint8Array[] = []
  webSocket.on('error', () => {})
  webSocket.on('open', () => webSocket.send(dialler.hello()))
  let answers = 0
  const welcomed = new Promise<void>((resolve) => {
    webSocket.on('message', (data: Buffer) => {
      answers++
      if (answers === 1) webSocket.send(dialler.proof(new Uint8Array(data)))
      else if (answers === 2) resolve()
      else messages.push(new Uint8Array(data))
    })
  })
  const ended = new Promise<string>((resolve) => {
    webSocket.on('unexpected-response', (_request, response) => {
      resolve(`HTTP ${response.statusCode}`)
      webSocket.terminate()
    })
    webSocket.on('close', (code, reason) => resolve(`${code} ${reason}`.trim()))
  })
  return { webSocket, messages, welcomed, ended }
}

/**
 * Starts a real peer transport that dials these signers, and records each received frame with its
 * sender.
 */
async function peer(
  addresses: readonly string[],
  follow: number[],
  {
    linkSecretKey = Uint8Array.from(randomBytes(32)),
    log,
  }: Partial<Pick<PeerTransportOptions, 'linkSecretKey' | 'log'>> = {},
): Promise<{ transport: PeerTransport; received: string[]; links: string[] }> {
  const transport = new PeerTransport({
    manifest: cluster.manifest,
    crypto: { ed25519: nodeEd25519 },
    linkSecretKey,
    addresses,
    follow,
    timing,
    log,
  })
  following.push(transport)
  const [received, links]: [string[], string[]] = [[], []]
  await transport.start({
    message: (from, bytes) => received.push(`${from} ${new TextDecoder().decode(bytes)}`),
    connected: (signer) => links.push(`+${signer}`),
    disconnected: (signer) => links.push(`-${signer}`),
  })
  return { transport, received, links }
}

function send({ webSocket }: Stranger, ...frames: Uint8Array[]): void {
  for (const message of pack(frames, PEER_PACK)) webSocket.send(message)
}

for (const tlsHost of [undefined, '127.0.0.1'])
  test(`a peer dials the signers that it follows and is numbered from n on; frames go both ways, signers stay by themselves (${tlsHost ? 'TLS' : 'plain'})`, async () => {
    const { nodes, addresses } = await startMesh(cluster, { ...(tlsHost && { tlsHost }), timing })
    const first = await peer(addresses, [0, 2])
    await until('two links', () => first.links.length === 2)
    const second = await peer(addresses, [0, 1, 2])
    await until('three links', () => second.links.length === 3)
    const [a, , c] = nodes
    assert.ok(a && c)
    assert.equal(
      a.links.filter((link) => ['+3', '+4'].includes(link)),
      ['+3', '+4'],
    )
    first.transport.send(2, frame('from a peer'))
    await until('the frame of the peer', () => texts(c, 3).length === 1)
    c.transport.send(4, frame('to the second'))
    c.transport.send(3, frame('to the first'))
    await until('frames to the peers', () => first.received.length + second.received.length === 2)
    assert.equal([first.received, second.received], [['2 to the first'], ['2 to the second']])
    // A peer counts neither as a responsive signer nor as a connected one.
    assert.equal([a.transport.connected(), a.transport.peers], [[1, 2], 2])
    assert.equal(await a.transport.responsiveSigners(1000), [1, 2])
    await second.transport.stop()
    await until('the end of a link', () => a.links.includes('-4'))
    assert.is(a.transport.peers, 1)
    assert.equal(a.transport.connected(), [1, 2])
  })

test('a signer that comes back is dialled again, and its peer has another number then', async () => {
  const { nodes, addresses } = await startMesh(cluster, { timing })
  const { links } = await peer(addresses, [2])
  await until('the link', () => links.includes('+2'))
  const port = Number(new URL(addresses[2] ?? '').port)
  await nodes[2]?.transport.stop()
  nodes[2]?.server.close()
  nodes[2]?.server.closeAllConnections()
  await until('the loss', () => links.includes('-2'))
  const { server } = await listen(port)
  const again = await startNode(cluster, 2, { server, addresses, timing })
  await until('the link again', () => links.filter((link) => link === '+2').length === 2)
  assert.ok(again.links.includes('+3'))
})

test('a peer beyond the limit is told why, and is admitted once a slot is free', async () => {
  const { node, address } = await target()
  const all = Array.from({ length: LIMITS.peers }, () => stranger(address))
  await Promise.all(all.map(({ welcomed }) => welcomed))
  assert.is(node.transport.peers, LIMITS.peers)
  assert.match(await stranger(address).ended, /^4000 this signer serves 64 peers already; follow another one$/)
  const waiting = await peer([nobody, nobody, address], [2])
  await sleep(300)
  assert.equal(waiting.links, [])
  all[0]?.webSocket.close()
  await until('the free place', () => waiting.links.includes('+2'))
  // Signers are not kept out by any number of peers.
  const { server } = await listen()
  const honest = await startNode(cluster, 0, { server, addresses: [nobody, nobody, address], timing })
  await until('the link of a signer', () => honest.links.includes('+2'))
})

const newKey = () => Uint8Array.from(randomBytes(32))
const publicHex = (secret: Uint8Array) => toHex(nodeEd25519.publicKey(secret))
const refusal = (secret: Uint8Array) =>
  `4000 refused: not listed; run musig access add NAME --peer ${publicHex(secret)}`
const outcome = ({ welcomed, ended }: Stranger) => Promise.race([welcomed.then(() => 'welcomed'), ended])

function endorsement(key: Uint8Array, owner: Uint8Array, manifest = cluster.manifest): Record<string, string> {
  const self = peerIdentity(nodeEd25519.publicKey(key))
  return endorse({ self, manifest, ed25519: nodeEd25519, linkSecretKey: key }, owner)
}

function temporaryLink(address: string, owner: Uint8Array, key = newKey()): Stranger {
  return stranger(address, key, { headers: endorsement(key, owner) })
}

test('a signer that needs a snapshot gets a link, whoever occupies the connections for peers', async () => {
  const { node, address } = await target()
  const [faulty = newKey(), honest = newKey()] = cluster.linkSecretKeys
  const ofFaulty = [0, 1].map(() => temporaryLink(address, faulty))
  await Promise.all(ofFaulty.map(outcome))
  await Promise.all(Array.from({ length: LIMITS.peers }, () => outcome(stranger(address))))
  for (let i = 0; i < 6; i++) assert.is(await outcome(temporaryLink(address, honest)), 'welcomed')
  assert.is(node.transport.peers, LIMITS.peers)
  assert.match(await outcome(stranger(address)), 'serves 64 peers already')
  assert.ok(ofFaulty.every(({ webSocket }) => webSocket.readyState === WebSocket.OPEN))
})

test('signers cannot occupy all connections for peers, and so keep another signer from a snapshot', async () => {
  const large = testCluster(18)
  const { server, port } = await listen()
  const addresses = Array<string>(18).fill(`http://127.0.0.1:${port}`)
  const node = await startNode(large, 17, { server, addresses: addresses.map(() => undefined), timing })
  const follow = async (ownerSecretKey: Uint8Array) => {
    const transport = new PeerTransport({
      ...{ manifest: large.manifest, crypto: { ed25519: nodeEd25519 }, addresses, follow: [17], timing },
      ...{ linkSecretKey: newKey(), ownerSecretKey },
    })
    following.push(transport)
    await transport.start({ message() {}, connected() {}, disconnected() {} })
    return transport
  }
  const [honest = newKey(), ...faulty] = large.linkSecretKeys.slice(0, 17)
  for (const owner of faulty) for (let i = 0; i < 4; i++) await follow(owner)
  await until('all connections to be occupied', () => node.transport.peers === LIMITS.peers)
  const links = [await follow(honest), await follow(honest), await follow(honest)]
  await until('the links of the honest signer', () => links.every((link) => link.connected().length === 1), 15_000)
  await sleep(300)
  for (const { metrics } of links) assert.is(metrics.disconnects, 0)
})

test('only a listed peer gets a link, and removing it closes its links, also those of temporary keys', async () => {
  const [listed, kept, unlisted] = [newKey(), newKey(), newKey()]
  const peerList = new Set([listed, kept].map(publicHex))
  const { node, address } = await target({ peerList })
  assert.is(await outcome(stranger(address, unlisted)), refusal(unlisted))
  assert.equal(node.links, [])
  const links = [stranger(address, listed), temporaryLink(address, listed)]
  for (const link of [...links, stranger(address, kept)]) assert.is(await outcome(link), 'welcomed')
  peerList.delete(publicHex(listed))
  await until('the links are closed', () => node.transport.peers === 1)
  for (const { ended } of links) assert.is(await ended, refusal(listed))
})

test('a temporary key is admitted only if a current signer has endorsed it for this cluster', async () => {
  const { address } = await target({ peerList: new Set() })
  const [signer = newKey()] = cluster.linkSecretKeys
  const [key, outsider] = [newKey(), newKey()]
  assert.is(await outcome(temporaryLink(address, signer)), 'welcomed')
  assert.is(await outcome(temporaryLink(address, outsider)), refusal(outsider))
  for (const headers of [
    endorsement(newKey(), signer),
    endorsement(key, signer, { ...cluster.manifest, clusterId: 'ab'.repeat(32) }),
    { 'musig-endorsement': `${publicHex(signer)}.${'0'.repeat(128)}` },
    { 'musig-endorsement': `${'f'.repeat(64)}.${'f'.repeat(128)}` },
    { 'musig-endorsement': publicHex(signer) },
  ])
    assert.is(await outcome(stranger(address, key, { headers })), refusal(key))
})

test('one node cannot occupy more than four links with temporary keys', async () => {
  const owner = newKey()
  const { node, address } = await target({ peerList: new Set([publicHex(owner)]) })
  await Promise.all(Array.from({ length: 9 }, () => outcome(temporaryLink(address, owner))))
  assert.is(node.transport.peers, 4)
})

test('the log has the key and address of each peer, and a limited number of refusals', async () => {
  const [listed, unlisted] = [newKey(), newKey()]
  const [infos, warnings]: [object[], object[]] = [[], []]
  const { address } = await target({
    peerList: new Set([publicHex(listed)]),
    log: {
      debug: () => {},
      info: (fields) => infos.push(fields),
      warn: (fields) => 'key' in fields && warnings.push(fields),
    },
  })
  for (const key of [listed, unlisted, unlisted]) await outcome(stranger(address, key))
  assert.equal(infos, [{ peer: 3, key: publicHex(listed), address: '127.0.0.1' }])
  assert.equal(warnings, [{ key: publicHex(unlisted), address: '127.0.0.1' }])
  await Promise.all(Array.from({ length: 20 }, () => outcome(stranger(address))))
  assert.is(warnings.length, 16)
})

test('the newer session of a key replaces the older one', async () => {
  const { node, address } = await target()
  const key = Uint8Array.from(randomBytes(32))
  const older = stranger(address, key)
  await older.welcomed
  const newer = stranger(address, key)
  await newer.welcomed
  assert.match(await older.ended, /^4003 replaced by a newer session/)
  await until('the end of the older', () => node.links.includes('-3'))
  assert.equal(node.links, ['+3', '-3', '+4'])
})

test('two peers with one key cause a warning at the signer and at both peers', async () => {
  const warned = new Set<string>()
  const logOf = (name: string) => ({
    debug: () => {},
    info: () => {},
    warn: (_: object, message: string) => void (message.includes('same key') && warned.add(name)),
  })
  const { address } = await target({ log: logOf('signer') })
  const linkSecretKey = Uint8Array.from(randomBytes(32))
  for (const name of ['first', 'copy']) await peer([nobody, nobody, address], [2], { linkSecretKey, log: logOf(name) })
  await until('all three warn', () => warned.size === 3)
})

test('a peer key cannot open a signer link, and a signer key cannot open a peer link', async () => {
  const { node, address } = await target()
  assert.match(
    await stranger(address, undefined, { path: '/link' }).ended,
    /^4000 .*links of role “peer” are not served here/,
  )
  assert.match(await stranger(address, cluster.linkSecretKeys[0]).ended, /^4000 .*the peer’s key belongs to signer 0/)
  const webSocket = new WebSocket(new URL('/peer', address))
  const context = {
    self: signerIdentity(cluster.manifest, 0),
    manifest: cluster.manifest,
    ed25519: nodeEd25519,
    linkSecretKey: cluster.linkSecretKeys[0] ?? new Uint8Array(),
  }
  webSocket.on('open', () => webSocket.send(new DiallerHandshake(context, 2).hello()))
  const reason = await new Promise<string>((resolve) => webSocket.on('close', (_code, words) => resolve(String(words))))
  assert.match(reason, /links of role “signer” are not served here/)
  assert.match(await stranger(address, undefined, { headers: { origin: 'http://evil.example' } }).ended, /HTTP 403/)
  assert.equal(node.links, [])
})

test('over TLS the handshake key must match the TLS key, and a peer cannot open a signer link', async () => {
  const { server, port } = await listenTls(cluster, 2)
  const address = `wss://127.0.0.1:${port}`
  const node = await startNode(cluster, 2, { server, addresses: [nobody, nobody, address], timing })
  const [own, other] = [Uint8Array.from(randomBytes(32)), Uint8Array.from(randomBytes(32))]
  const tls = (key: Uint8Array) => ({ ...linkCertificate(key), rejectUnauthorized: false })
  const url = `https://127.0.0.1:${port}`
  assert.match(
    await stranger(url, own, tls(other)).ended,
    /^4000 handshake refused: the TLS key does not belong to the peer/,
  )
  assert.match(await stranger(url, own, { ...tls(own), path: '/link' }).ended, /HTTP 403/)
  assert.match(await stranger(url, own, { rejectUnauthorized: false }).ended, /^1006/)
  assert.match(await stranger(url, own, tls(cluster.linkSecretKeys[0] ?? own)).ended, /HTTP 403/)
  assert.equal(node.links, [])
  await stranger(url, own, tls(own)).welcomed
  assert.equal(node.links, ['+3'])
})

test('a peer message that is too large or has too many frames closes the link', async () => {
  const { node, address } = await target()
  const large = stranger(address)
  await large.welcomed
  large.webSocket.send(new Uint8Array(PEER_PACK.bytes + 1))
  assert.match(await large.ended, /^1009|^1006/)
  const crowded = stranger(address)
  await crowded.welcomed
  for (const message of pack(Array.from({ length: PEER_PACK.frames + 1 }, () => frame('x'))))
    crowded.webSocket.send(message)
  assert.match(await crowded.ended, /^4001 .*holds more than 16 frames/)
  assert.equal(node.received, [])
})

test('a peer that does not read gets no responses and is disconnected when its queue is full; other nodes are unaffected', async () => {
  const { node, address } = await target()
  const slow = stranger(address)
  await slow.welcomed
  slow.webSocket.pause()
  const quick = stranger(address)
  await quick.welcomed
  send(slow, frame('before'))
  await until('the first question', () => texts(node, 3).length === 1)
  const feed = new Uint8Array(1024 * 1024)
  const received = () => quick.messages.reduce((sum, { length }) => sum + length, 0)
  for (let i = 0; i < 60 && !node.links.includes('-3'); i++) {
    for (const peerNumber of [3, 4]) node.transport.send(peerNumber, feed)
    if (i === 10) send(slow, frame('unanswered'))
    await until('the quick one has read it', () => received() >= (i + 1) * feed.length)
  }
  assert.ok(node.links.includes('-3'), 'cut off')
  assert.equal(texts(node, 3), ['before'])
  assert.ok(received() >= 17 * feed.length)
  assert.not.ok(node.links.includes('-4'))
  assert.is(node.transport.metrics.droppedFull, 0, 'of what is for signers nothing was dropped')
})

test('a response is built only as fast as it is sent, also while it waits for an append', async () => {
  const { manifest, linkSecretKeys } = cluster
  const { clusterId } = manifest
  const bytes = new Uint8Array(LIMITS.batchBytes / 4)
  const ids = Array.from({ length: 24 }, (_, i) => i.toString(16).padStart(64, '0'))
  const served: string[] = []
  const step = (event: Event): Effect[] => {
    if (event.type === 'start') return [{ type: 'persist', record: { type: 'epoch' } }]
    if (event.type !== 'message' || event.message.type !== 'fetch') return []
    served.push(...event.message.ids)
    return event.message.ids.map((snapshot) => ({
      type: 'send',
      to: event.from,
      message: { type: 'part', snapshot, at: 0, bytes },
    }))
  }
  const { server, port } = await listen()
  const address = `http://127.0.0.1:${port}`
  const transport = createTransport({
    self: 2,
    manifest,
    crypto: { ed25519: nodeEd25519 },
    linkSecretKey: linkSecretKeys[2] ?? new Uint8Array(),
    addresses: [undefined, undefined, address],
    server,
    timing,
  })
  following.push(transport)
  const store = new HeldStore()
  await new Driver({
    steppable: { step, wakeAt: undefined },
    clusterId,
    peersFrom: manifest.n,
    store,
    transport,
    executed: () => {},
    failed: (error) => assert.unreachable(error.message),
  }).start()
  const greedy = stranger(address)
  await greedy.welcomed
  const request = encodeMessage(messageCodec(clusterId), { type: 'fetch', ids })
  send(greedy, request, request)
  await until('the first MiB of the response', () => served.length >= 4)
  await sleep(100)
  assert.equal([served.length, greedy.messages.length], [4, 0])
  store.appends[0]?.resolve()
  const received = () => greedy.messages.reduce((sum, { length }) => sum + length, 0)
  await until('both responses', () => received() >= 2 * ids.length * bytes.length)
  assert.equal(served, [...ids, ...ids])
})

test('an honest peer is served during floods of pings, fragments and requests', async () => {
  const { node, address } = await target()
  const floods = Array.from({ length: 6 }, () => stranger(address))
  await Promise.all(floods.map(({ welcomed }) => welcomed))
  let isOver = false
  const flooding = floods.map(async ({ webSocket }, i) => {
    while (!isOver && webSocket.readyState === webSocket.OPEN) {
      // Keep the socket full, but do not pile up data in this process.
      for (let j = 0; j < 200 && webSocket.bufferedAmount === 0; j++) {
        if (i % 3 === 0) webSocket.ping()
        else if (i % 3 === 1) webSocket.send(pack([frame('?')], PEER_PACK)[0] ?? '')
        else webSocket.send(new Uint8Array(1), { fin: j % 100 === 99 })
      }
      await sleep(5)
    }
  })
  try {
    const honest = await peer([nobody, nobody, address], [2])
    await until('the honest link', () => honest.links.includes('+2'))
    const honestNumber = cluster.manifest.n + floods.length
    for (let i = 0; i < 20; i++) {
      honest.transport.send(2, frame(`question ${i}`))
      await until(`question ${i}`, () => texts(node, honestNumber).includes(`question ${i}`))
    }
  } finally {
    isOver = true
    await Promise.all(flooding)
  }
})

test('the pongs for a peer that pings without reading are limited', async () => {
  const { node, address } = await target()
  const upgraded = new Promise<Duplex>((resolve) => node.server.once('upgrade', (_request, socket) => resolve(socket)))
  const { webSocket, welcomed } = stranger(address)
  await welcomed
  const socket = await upgraded
  // Nothing leaves a corked socket, as if the buffers of the operating system were full.
  socket.cork()
  for (let i = 0; i < 1000; i++) webSocket.ping(new Uint8Array(125))
  webSocket.send(pack([frame('done')], PEER_PACK)[0] ?? '')
  await until('the frame behind the pings', () => texts(node).includes('done'))
  const queued = socket.writableLength
  socket.uncork()
  assert.ok(queued < 200 * 127, `${queued} bytes`)
})

test.run()
