// runs in CI
/**
 * The transport between honest signers on real sockets: dialling, reconnecting, and connections
 * that are cut or drop all data.
 */
import { createServer as createTcpServer, type Socket, type Server as TcpServer, connect as tcpConnect } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { createTransport } from '../../../src/lib/node/links/transport.js'
import { nodeEd25519 } from '../../../src/lib/system/crypto/ed25519.js'
import { until } from '../../until.js'
import { listen, startMesh, startNode, stopAll, testCluster } from './mesh.js'
import { quick, transportCompliance } from './transport-compliance.js'

const test = suite('transport')
/** A timeout that is longer than the time limit of this file. */
const NEVER_MS = 3_600_000

test.after.each(stopAll)
transportCompliance(test, () => ({}))

test('in each pair the smaller index dials, once', async () => {
  const { nodes } = await startMesh(testCluster(4))
  assert.equal(
    nodes.map(({ transport }) => transport.metrics.dials),
    [3, 2, 1, 0],
  )
})

test('a signer that comes up late is dialled at once, not after the back-off', async () => {
  const cluster = testCluster(2)
  const [first, second] = [await listen(), await listen()]
  const addresses = [first, second].map(({ port }) => `http://127.0.0.1:${port}`)
  const a = await startNode(cluster, 0, {
    server: first.server,
    addresses,
    timing: { backOffFirstMs: NEVER_MS, backOffLastMs: NEVER_MS },
  })
  // The server listens, but nothing handles upgrades yet, so the dial hangs.
  await sleep(600)
  assert.equal(a.transport.connected(), [])
  const late = await startNode(cluster, 1, { server: second.server, addresses })
  await until('the knock', () => a.transport.connected().length === 1)
  // The signer is down and dials fail, so `a` backs off.
  await late.transport.stop()
  await until('it to be gone', () => a.transport.connected().length === 0)
  const { dials } = a.transport.metrics
  await sleep(100)
  assert.is(a.transport.metrics.dials, dials)
  await startNode(cluster, 1, { server: second.server, addresses })
  await until('the second knock', () => a.transport.connected().length === 1)
})

test('back-off doubles up to its limit', async () => {
  const cluster = testCluster(2)
  const { server, port } = await listen()
  const free = await listen()
  free.server.close()
  const addresses = [`http://127.0.0.1:${port}`, `http://127.0.0.1:${free.port}`]
  const timing = { ...quick, backOffFirstMs: 20, backOffLastMs: 100 }
  const begun = performance.now()
  const { transport } = await startNode(cluster, 0, { server, addresses, timing })
  // Without the limit, these dials would take minutes.
  await until('16 dials', () => transport.metrics.dials >= 16)
  // 20, 40, 80, then 100 each, with jitter from half of it. A slow machine only dials less often.
  const { dials } = transport.metrics
  assert.ok(dials <= 4 + (performance.now() - begun) / 50, `${dials} dials`)
})

test('a signer that repeatedly closes its link cleanly, as between epochs, is redialled soon each time', async () => {
  const cluster = testCluster(2)
  const [first, second] = [await listen(), await listen()]
  const addresses = [first, second].map(({ port }) => `http://127.0.0.1:${port}`)
  const a = await startNode(cluster, 0, {
    server: first.server,
    addresses,
    timing: { backOffFirstMs: 20, backOffLastMs: 600_000 },
  })
  // A back-off that doubled each time would grow to minutes.
  for (let i = 0; i < 16; i++) {
    // Its dial-back requests reach nobody.
    const { transport } = await startNode(cluster, 1, {
      server: second.server,
      addresses: ['http://127.0.0.1:1', addresses[1] ?? ''],
    })
    await until(`link ${i}`, () => a.transport.connected().length === 1)
    await transport.stop()
  }
})

test('a dial is rejected, not left waiting, before a transport starts and while it stops', async () => {
  const cluster = testCluster(2)
  const [first, second] = [await listen(), await listen()]
  const addresses = [first, second].map(({ port }) => `http://127.0.0.1:${port}`)
  const options = {
    crypto: { ed25519: nodeEd25519 },
    manifest: cluster.manifest,
    linkSecretKey: cluster.linkSecretKeys[1] ?? new Uint8Array(),
  }
  const next = createTransport({ self: 1, ...options, server: second.server, addresses })
  const a = await startNode(cluster, 0, {
    server: first.server,
    addresses,
    timing: { handshakeMs: NEVER_MS, backOffFirstMs: 20, backOffLastMs: 20 },
  })
  // A dial that hangs would be the only one.
  await until('dials', () => a.transport.metrics.dials > 3)
  const stopped = next.stop()
  assert.is(second.server.listenerCount('upgrade'), 1, 'it still refuses')
  await stopped
  assert.is(second.server.listenerCount('upgrade'), 0)
})

/** A proxy between two signers that can be cut, slowed down, or made to drop all data. */
async function wire(to: number): Promise<{ port: number; silence(): void; slowDown(): void; cut(): void }> {
  const sockets = new Map<Socket, Socket>()
  const server: TcpServer = createTcpServer((near) => {
    const far = tcpConnect(to, '127.0.0.1')
    for (const [one, other] of [
      [near, far],
      [far, near],
    ] as const) {
      sockets.set(one, other)
      one.pipe(other)
      one.on('error', () => other.destroy())
      one.on('close', () => other.destroy())
    }
  })
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  server.unref()
  const address = server.address()
  return {
    port: typeof address === 'object' && address ? address.port : 0,
    silence() {
      for (const socket of sockets.keys()) socket.unpipe()
    },
    /** Passes on 1,000 bytes in each direction every 10 ms. */
    slowDown() {
      for (const [one, other] of sockets) {
        one.unpipe()
        const timer = setInterval(() => {
          const chunk: Buffer | null = one.read(Math.min(1000, one.readableLength))
          if (chunk) other.write(chunk)
        }, 10).unref()
        one.on('close', () => clearInterval(timer))
      }
    },
    cut() {
      for (const socket of sockets.keys()) socket.destroy()
      sockets.clear()
      server.close()
    },
  }
}

test('a cut link is detected at once and an unresponsive one by pings, and both are redialled', async () => {
  const cluster = testCluster(2)
  const [first, second] = [await listen(), await listen()]
  const between = await wire(second.port)
  const addresses = [`http://127.0.0.1:${first.port}`, `http://127.0.0.1:${between.port}`]
  const a = await startNode(cluster, 0, { server: first.server, addresses, timing: quick })
  const b = await startNode(cluster, 1, { server: second.server, addresses, timing: quick })
  await until('a link', () => a.transport.connected().length === 1)
  await sleep(400)
  assert.equal(a.links, ['+1'], 'an idle link lives')
  between.silence()
  await until('both sides to notice', () => a.links.includes('-1') && b.links.includes('-0'))
  assert.ok(a.transport.metrics.dead + b.transport.metrics.dead >= 1)
  await until('a new link', () => a.transport.connected().length === 1 && b.transport.connected().length === 1)
  assert.ok(a.transport.metrics.reconnects >= 1)
  const timeouts = () => a.transport.metrics.dead + b.transport.metrics.dead
  const before = timeouts()
  between.cut()
  await until('both sides to notice', () => a.links.at(-1) === '-1' && b.links.at(-1) === '-0')
  assert.is(timeouts(), before, 'the cut was noticed without the keep-alive timeout')
})

test('a message arrives although its transfer takes longer than the keep-alive timeout', async () => {
  const cluster = testCluster(2)
  const [first, second] = [await listen(), await listen()]
  const between = await wire(second.port)
  const addresses = [`http://127.0.0.1:${first.port}`, `http://127.0.0.1:${between.port}`]
  const timing = { pingMs: 200, deadMs: 1000 }
  const a = await startNode(cluster, 0, { server: first.server, addresses, timing })
  const b = await startNode(cluster, 1, { server: second.server, addresses, timing })
  await until('a link', () => a.links.length > 0 && b.links.length > 0)
  between.slowDown()
  a.transport.send(1, new Uint8Array(200_000))
  await until('the message or a closed link', () => b.received.length > 0 || a.links.length > 1)
  assert.equal([a.links, b.received.length], [['+1'], 1])
})

test('a reader that does not read: the queue stops at its cap, the newest frames are dropped, the order holds', async () => {
  const cluster = testCluster(2)
  const linkQueueBytes = 9 * 1024 * 1024
  const [first, second] = [await listen(), await listen()]
  const between = await wire(second.port)
  const addresses = [`http://127.0.0.1:${first.port}`, `http://127.0.0.1:${between.port}`]
  const a = await startNode(cluster, 0, {
    server: first.server,
    addresses,
    caps: { linkQueueBytes },
    timing: { deadMs: 1500, pingMs: 100 },
  })
  const b = await startNode(cluster, 1, { server: second.server, addresses })
  await until('a link', () => a.transport.connected().length === 1)
  await until('a link', () => b.transport.connected().length === 1)
  between.silence()
  for (let i = 0; i < 60; i++) {
    a.transport.send(1, new Uint8Array(1_000_000).fill(i))
    // Few pauses, so that they cannot add up to the keep-alive timeout, which forgives long ones.
    if (i % 12 === 0) await sleep(1)
  }
  const { droppedFull } = a.transport.metrics
  assert.ok(droppedFull > 30, `${droppedFull} dropped`)
  assert.ok(a.transport.queuedBytes(1) <= linkQueueBytes)
  assert.ok(a.transport.queuedBytes(1) > linkQueueBytes / 2)
  await until('the dead link', () => a.links.includes('-1'))
  assert.is(a.transport.queuedBytes(1), 0)
})

test('addresses that are not on this machine, and foreign link keys, are rejected', () => {
  const { manifest, linkSecretKeys } = testCluster(2)
  const make = (address: string, key = linkSecretKeys[0] ?? new Uint8Array(32)) =>
    createTransport({
      self: 0,
      manifest,
      crypto: { ed25519: nodeEd25519 },
      linkSecretKey: key,
      addresses: ['http://127.0.0.1:1', address],
    })
  for (const good of ['http://127.0.0.1:7000', 'http://localhost:7000/', 'http://[::1]:7000']) make(good)
  for (const [bad, words] of [
    ['http://10.0.0.1:7000', /address of signer 1 .*not on this machine/],
    ['http://example.org:7000', /not on this machine/],
    ['http://127.0.0.1.example.org:7000', /not on this machine/],
    ['http://0.0.0.0:7000', /not on this machine/],
    ['https://127.0.0.1:7000', /not of the form/],
    ['ws://127.0.0.1:7000', /not of the form/],
    ['http://me:pw@127.0.0.1:7000', /not of the form/],
    ['http://127.0.0.1:7000/other', /not of the form/],
    ['127.0.0.1:7000', /not a URL|not of the form/],
    ['', /not a URL/],
  ] as const) {
    try {
      make(bad)
      assert.unreachable(bad)
    } catch (error) {
      assert.is((error as { code?: string }).code, 'BAD_INPUT', bad)
      assert.match((error as Error).message, words)
    }
  }
  assert.throws(() => make('http://127.0.0.1:1', linkSecretKeys[1]), /does not belong to signer 0/)
})

test.run()
