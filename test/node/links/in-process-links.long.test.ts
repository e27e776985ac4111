// runs in CI
/** Links in memory between signers of one process, alone and beside links on sockets. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { toHex } from '../../../src/lib/base/bytes.js'
import { LocalLinks } from '../../../src/lib/node/links/in-process-links.js'
import { LocalEnd } from '../../../src/lib/node/links/local-end.js'
import { createTransport } from '../../../src/lib/node/links/transport.js'
import { newMetrics } from '../../../src/lib/node/links/websocket-link.js'
import { nodeEd25519 } from '../../../src/lib/system/crypto/ed25519.js'
import { until } from '../../until.js'
import { frame, listen, startMesh, startNode, stopAll, type TestCluster, testCluster, texts } from './mesh.js'
import { quick, transportCompliance } from './transport-compliance.js'

const test = suite('links within a process')

/** The public keys of these signers, by which a process recognizes its own signers. */
const keysOf = ({ manifest }: TestCluster, signers: readonly number[]) =>
  signers.map((i) => toHex(manifest.signers[i]?.publicKey ?? new Uint8Array()))

test.after.each(stopAll)
transportCompliance(test, (n) => ({ local: new LocalLinks(keysOf(testCluster(n), [...Array(n).keys()])) }))

test('two processes of two signers: in memory within, on sockets between; frames of all pairs arrive', async () => {
  const cluster = testCluster(4)
  const processes = [new LocalLinks(keysOf(cluster, [0, 2])), new LocalLinks(keysOf(cluster, [1, 3]))] as const
  const listening = await Promise.all([0, 1, 2, 3].map(() => listen()))
  const addresses = listening.map(({ port }) => `http://127.0.0.1:${port}`)
  const nodes = await Promise.all(
    listening.map(({ server }, i) =>
      startNode(cluster, i, {
        server,
        addresses,
        timing: { handshakeMs: 60_000, deadMs: 60_000 },
        local: processes[i % 2 === 0 ? 0 : 1],
      }),
    ),
  )
  await until('a full mesh', () => nodes.every((node) => node.transport.connected().length === 3))
  assert.equal(
    nodes.map(({ transport }) => transport.metrics.dials),
    [2, 1, 1, 0],
    'who is in the same process is not dialled',
  )
  for (const [i, node] of nodes.entries())
    for (const j of [0, 1, 2, 3]) if (i !== j) node.transport.send(j, frame(`${i} to ${j}`))
  await until('all frames', () => nodes.every((node) => node.received.length === 3))
  for (const [i, node] of nodes.entries()) {
    for (const { from, frame: received } of node.received)
      assert.is(new TextDecoder().decode(received), `${from} to ${i}`)
    assert.is(node.links.length, 3, 'each link once')
  }
})

test('a signer that leaves the process is then reached over sockets, whichever side dials', async () => {
  for (const mover of [0, 1]) {
    const cluster = testCluster(2)
    const local = new LocalLinks(keysOf(cluster, [0, 1]))
    const listening = await Promise.all([0, 1].map(() => listen()))
    const addresses = listening.map(({ port }) => `http://127.0.0.1:${port}`)
    const [first, second] = await Promise.all(
      listening.map(({ server }, i) => startNode(cluster, i, { server, addresses, timing: quick, local })),
    )
    if (!first || !second) throw new Error('two signers were started')
    await until('the link in memory', () => first.links.length === 1 && second.links.length === 1)
    const [gone, stays] = mover === 0 ? [first, second] : [second, first]
    await gone.transport.stop()
    local.moveOut(keysOf(cluster, [mover])[0] ?? '')
    const again = await startNode(cluster, mover, { server: gone.server, addresses, timing: quick })
    await until(
      'the link on a socket',
      () => stays.transport.connected().length === 1 && again.transport.connected().length === 1,
    )
    again.transport.send(1 - mover, frame('from outside'))
    await until('a frame', () => stays.received.length === 1)
  }
})

test('a signer that leaves the process while another is about to start is still dialled by it', async () => {
  const cluster = testCluster(2)
  const local = new LocalLinks(keysOf(cluster, [0, 1]))
  const [inside, outside] = [await listen(), await listen()]
  const addresses = [inside, outside].map(({ port }) => `http://127.0.0.1:${port}`)
  const moved = await startNode(cluster, 1, { server: outside.server, addresses, timing: quick })
  const { manifest, linkSecretKeys } = cluster
  const linkSecretKey = linkSecretKeys[0] ?? new Uint8Array()
  const stays = createTransport({
    self: 0,
    manifest,
    crypto: { ed25519: nodeEd25519 },
    linkSecretKey,
    addresses,
    timing: quick,
    local,
    server: inside.server,
  })
  local.moveOut(keysOf(cluster, [1])[0] ?? '')
  await stays.start({ message() {}, connected() {}, disconnected() {} })
  try {
    await until('the link', () => stays.connected().length === 1 && moved.transport.connected().length === 1)
  } finally {
    await stays.stop()
    inside.server.close()
  }
})

test('a response sent during frame delivery arrives after the current turn, so handlers are not re-entered', async () => {
  const cluster = testCluster(2)
  const local = new LocalLinks(keysOf(cluster, [0, 1]))
  const addresses = ['http://127.0.0.1:1', 'http://127.0.0.1:2']
  const transports = cluster.linkSecretKeys.map((linkSecretKey, self) =>
    createTransport({
      self,
      manifest: cluster.manifest,
      crypto: { ed25519: nodeEd25519 },
      linkSecretKey,
      addresses,
      local,
    }),
  )
  let depth = 0
  let deepest = 0
  let frames = 0
  const busy = (work: () => void) => {
    deepest = Math.max(deepest, ++depth)
    work()
    depth--
  }
  for (const [self, transport] of transports.entries()) {
    const reply = () => busy(() => frames++ < 100 && transport.send(1 - self, frame('again')))
    await transport.start({ message: reply, connected: reply, disconnected() {} })
  }
  await until('the rally', () => frames > 100)
  assert.is(deepest, 1)
  for (const transport of transports) await transport.stop()
})

test('a connection cannot act as a signer of the same process, even with its key', async () => {
  const cluster = testCluster(2)
  const local = new LocalLinks(keysOf(cluster, [0, 1]))
  const [inside, outside] = [await listen(), await listen()]
  const addresses = [outside, inside].map(({ port }) => `http://127.0.0.1:${port}`)
  const signer = await startNode(cluster, 1, { server: inside.server, addresses, timing: quick, local })
  const other = await startNode(cluster, 0, { server: outside.server, addresses, timing: quick })
  await until('the refusals', () => signer.transport.metrics.refused >= 2)
  assert.equal(signer.links, [])
  assert.equal(other.links, [])
})

/** The end of signer `key`, whose epoch has the signers `known`. It adds the links that open to `opened`. */
function endOf(key: string, known: readonly string[], opened: string[] = []): LocalEnd {
  return new LocalEnd({
    key,
    indexes: new Map(known.map((other, index) => [other, index])),
    queueBytes: 1000,
    total: { bytes: 0, cap: 1000 },
    metrics: newMetrics(),
    paused: new Set(),
    votesFor: () => true,
    opened: (signers) => opened.push(...signers.map((signer) => `${key}-${known[signer]}`)),
    frame() {},
    closed() {},
    movedOut() {},
  })
}

test('an unexpected or already present signer cannot join', async () => {
  const local = new LocalLinks(['a', 'b'])
  local.join(endOf('b', ['a', 'b']))
  try {
    local.join(endOf('b', ['a', 'b']))
    assert.unreachable()
  } catch (error) {
    assert.is((error as { code?: string }).code, 'BUSY')
  }
  assert.throws(() => local.join(endOf('c', ['a', 'b'])), /invariant|not expected/)
})

test('a signer is not linked to another signer whose epoch does not include it', async () => {
  const local = new LocalLinks(['a', 'b', 'c'])
  const opened: string[] = []
  const epochs = { a: ['a', 'b'], b: ['a', 'b', 'c'], c: ['a', 'b', 'c'] }
  for (const [key, known] of Object.entries(epochs)) local.join(endOf(key, known, opened))
  await new Promise((resolve) => setImmediate(resolve))
  assert.equal(opened.sort(), ['a-b', 'b-a', 'b-c', 'c-b'])
})

test('a signer that stops in the turn in which it started gets no link', async () => {
  const local = new LocalLinks(['a', 'b'])
  const opened: string[] = []
  const [a, b] = [endOf('a', ['a', 'b'], opened), endOf('b', ['a', 'b'], opened)]
  local.join(a)
  local.join(b)
  await local.leave(b)
  assert.equal(opened, [])
})

test('a frame that was sent to a closed end does not arrive on the next link', async () => {
  const cluster = testCluster(2)
  const { nodes } = await startMesh(cluster, { local: new LocalLinks(keysOf(cluster, [0, 1])) })
  const [a, b] = nodes
  assert.ok(a && b)
  a.transport.reopen?.(1)
  b.transport.send(0, frame('old'))
  await until('a new link', () => b.transport.metrics.reconnects === 1)
  b.transport.send(0, frame('new'))
  await until('a frame', () => a.received.length > 0)
  assert.equal(texts(a), ['new'])
})

test.run()
