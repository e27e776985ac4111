/** A node that keeps opening peer links, or subscribes, cannot use up the budget of the other peers (LINK-24). */
import { once } from 'node:events'
import type { Socket } from 'node:net'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { WebSocket } from 'ws'
import { DiallerHandshake, peerIdentity } from '../../../src/lib/node/links/handshake.js'
import { Probes } from '../../../src/lib/node/links/probes.js'
import { PeerScheduler } from '../../../src/lib/node/links/rate-limit-requests-from-peers.js'
import { createTransport } from '../../../src/lib/node/links/transport.js'
import { LINK_HEADERS } from '../../../src/lib/protocol/contract/capabilities.js'
import { nodeEd25519 as ed25519 } from '../../../src/lib/system/crypto/ed25519.js'
import { until } from '../../until.js'
import { listen, startNode, stopAll, testCluster } from './mesh.js'

const cluster = testCluster(3)
const { manifest, linkSecretKeys } = cluster

async function connect(port: number): Promise<WebSocket> {
  const linkSecretKey = new Uint8Array(32).fill(7)
  const self = peerIdentity(ed25519.publicKey(linkSecretKey))
  const dialler = new DiallerHandshake({ self, manifest, ed25519, linkSecretKey }, 2)
  const webSocket = new WebSocket(`ws://127.0.0.1:${port}/peer`, { headers: LINK_HEADERS })
  await once(webSocket, 'open')
  webSocket.send(dialler.hello())
  const [answer] = await once(webSocket, 'message')
  webSocket.send(dialler.proof(new Uint8Array(answer)))
  await once(webSocket, 'message')
  return webSocket.on('error', () => {})
}

test('a new link is not read while no peer gets a turn', async () => {
  const { server, port } = await listen()
  const transport = createTransport({
    self: 2,
    manifest,
    crypto: { ed25519 },
    linkSecretKey: linkSecretKeys[2] ?? new Uint8Array(),
    addresses: [undefined, undefined, undefined],
    server,
    timing: { handshakeMs: 60_000 },
  })
  let isBacklogged = true
  let served = 0
  const ignored = () => {}
  const serve = () => {
    served++
    return [].values()
  }
  const peers = { isBacklogged: () => isBacklogged, serve }
  await transport.start({ message: ignored, connected: ignored, disconnected: ignored, peers })
  try {
    for (let i = 0; i < 5; i++) (await connect(port)).send(Uint8Array.of(0, 0, 0, 1, 7))
    assert.is(served, 0)
    isBacklogged = false
    await until('the frame on the latest link', () => served > 0)
  } finally {
    await transport.stop()
    await stopAll()
  }
})

test('responses use up the budget of the peers, but pushed batches do not', async () => {
  const { server, port } = await listen()
  const { transport } = await startNode(cluster, 2, { server, addresses: [undefined, undefined, undefined] })
  const { sent } = PeerScheduler.prototype
  const charged: number[] = []
  PeerScheduler.prototype.sent = (_, bytes) => void charged.push(bytes)
  try {
    await connect(port)
    transport.send(manifest.n, new Uint8Array(100), true)
    transport.send(manifest.n, new Uint8Array(10))
    assert.equal(charged, [14])
  } finally {
    PeerScheduler.prototype.sent = sent
    await stopAll()
  }
})

for (const cause of ['malformed', 'replaced'])
  test(`a ${cause} link is not read while it closes`, async () => {
    const { server, port } = await listen()
    const sockets: Socket[] = []
    server.on('connection', (socket: Socket) => sockets.push(socket))
    const { transport } = await startNode(cluster, 2, { server, addresses: [undefined, undefined, undefined] })
    const { onPong } = Probes.prototype
    let pongs = 0
    Probes.prototype.onPong = () => void pongs++
    try {
      const webSocket = await connect(port)
      webSocket.pause()
      await until('the first turn', () => !sockets[0]?.isPaused())
      if (cause === 'malformed') webSocket.send(Uint8Array.of(0))
      else (await connect(port)).pause()
      await until('the link is closed', () => transport.listPeers().length === (cause === 'malformed' ? 0 : 1))
      for (let i = 0; i < 100; i++) webSocket.pong()
      await until('the socket is closed', () => sockets[0]?.closed === true)
      await stopAll()
      assert.is(pongs, 0)
    } finally {
      Probes.prototype.onPong = onPong
      await stopAll()
    }
  })

test.run()
