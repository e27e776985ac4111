/** What every transport must do, whatever carries the frames of its links. */
import { randomBytes } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Test } from 'uvu'
import * as assert from 'uvu/assert'
import { maxMessageBytes } from '../../../src/lib/protocol/model/cluster-size-limits.js'
import { LIMITS } from '../../../src/lib/protocol/model/protocol-limits.js'
import { until } from '../../until.js'
import {
  frame,
  type MeshOptions,
  startMesh,
  startNode,
  type TestCluster,
  type TestNode,
  testCluster,
  texts,
} from './mesh.js'

export const quick = { handshakeMs: 500, pingMs: 50, deadMs: 200, probeMs: 100, backOffFirstMs: 10, backOffLastMs: 200 }

interface TestMesh {
  cluster: TestCluster
  nodes: TestNode[]
  addresses: string[]
  options: MeshOptions
}

/** `linked` links the transports of `n` signers in the way under test. */
export function transportCompliance(test: Test, linked: (n: number) => MeshOptions): void {
  const mesh = async (n: number, also: MeshOptions = {}): Promise<TestMesh> => {
    const cluster = testCluster(n)
    const options = { ...linked(n), ...also }
    return { cluster, options, ...(await startMesh(cluster, options)) }
  }

  test('four signers make a mesh; each pair has one link, and frames name their sender', async () => {
    const { nodes } = await mesh(4)
    for (const [i, node] of nodes.entries()) {
      for (const [j] of nodes.entries()) if (j !== i) node.transport.send(j, frame(`${i} to ${j}`))
    }
    await until('all frames', () => nodes.every((node) => node.received.length === 3))
    for (const [i, node] of nodes.entries()) {
      for (const { from, frame: received } of node.received)
        assert.is(new TextDecoder().decode(received), `${from} to ${i}`)
      assert.equal(node.transport.metrics.connects, 3)
      assert.is(node.transport.metrics.disconnects, 0)
    }
  })

  test('frames of one turn leave in one message, in order; order holds on a link', async () => {
    const { nodes } = await mesh(2)
    const [a, b] = nodes
    assert.ok(a && b)
    for (let i = 0; i < 100; i++) a.transport.send(1, frame(String(i)))
    await until('100 frames', () => b.received.length === 100)
    assert.is(a.transport.metrics.messagesOut, 1)
    assert.is(b.transport.metrics.messagesIn, 1)
    for (let i = 100; i < 1000; i++) {
      a.transport.send(1, new Uint8Array([...frame(`${i} `), ...randomBytes(i % 7 === 0 ? 100_000 : 10)]))
      if (i % 10 === 0) await sleep(0)
    }
    await until('1000 frames', () => b.received.length === 1000)
    assert.equal(
      texts(b).map((text) => Number.parseInt(text, 10)),
      Array.from({ length: 1000 }, (_, i) => i),
    )
  })

  test('a paused link stays open, also a new one is paused, and resuming reports the end of what was held back', async () => {
    const { nodes } = await mesh(2, { timing: quick })
    const [a, b] = nodes
    assert.ok(a && b)
    a.transport.reopen?.(1)
    await until('the end of the link', () => b.links.length > 1)
    b.transport.pause?.(0)
    await until('a new link', () => nodes.every(({ transport }) => transport.metrics.connects === 2))
    for (let i = 0; i < 100; i++) a.transport.send(1, new Uint8Array(50_000).fill(1))
    await sleep(3 * quick.deadMs)
    assert.is(b.received.length, 0)
    const arrived = await new Promise((resolve) => b.transport.resume?.(0, 600_000, () => resolve(b.received.length)))
    assert.equal([arrived, b.transport.metrics.disconnects], [100, 1])
  })

  test('a ping ends behind the earlier frames, and also if the transport stops meanwhile', async () => {
    const { nodes } = await mesh(2)
    const [a, b] = nodes
    assert.ok(a && b)
    const ping = () => new Promise((resolve) => b.transport.ping?.(0, 600_000, () => resolve(b.received.length)))
    for (let i = 0; i < 100; i++) a.transport.send(1, new Uint8Array(50_000).fill(1))
    await sleep(1)
    assert.is(await ping(), 100)
    await Promise.all([ping(), b.transport.stop()])
  })

  test('either end can reopen a link, also both at once', async () => {
    const { nodes } = await mesh(2)
    for (const [round, ends] of [[0], [1], [0, 1]].entries()) {
      for (const end of ends) nodes[end]?.transport.reopen?.(1 - end)
      await until('a new link', () => nodes.every(({ transport }) => transport.metrics.connects === round + 2))
      for (const [end, { transport }] of nodes.entries()) transport.send(1 - end, frame('again'))
      await until('both frames', () => nodes.every(({ received }) => received.length === round + 1))
    }
  })

  test('when a link is cut both ends are notified and no frame passes, and it works again once restored', async () => {
    const { nodes } = await mesh(3)
    const [a, b, c] = nodes
    assert.ok(a && b && c)
    const cut = (signer: number) => [{ signer, cut: true, delayMs: 0, lossPerMille: 0 }]
    a.transport.setFaults(cut(1))
    assert.equal(a.transport.connected(), [2])
    assert.equal(await a.transport.responsiveSigners(1000), [2])
    assert.equal(a.links.at(-1), '-1')
    a.transport.send(1, frame('into the void'))
    // This end has not noticed yet, and its frames are not received.
    b.transport.send(0, frame('unheard'))
    b.transport.send(2, frame('to the third'))
    await until('the frame to the third', () => c.received.length === 1)
    await until('both lost frames', () => a.transport.metrics.droppedFaulty === 2)
    b.transport.setFaults(cut(0))
    assert.equal(b.links.at(-1), '-0')
    for (const node of [a, b]) node.transport.setFaults([])
    assert.equal([a.links.at(-1), b.links.at(-1)], ['+1', '+0'])
    a.transport.send(1, frame('again'))
    b.transport.send(0, frame('again'))
    await until('frames both ways', () => texts(a, 1).length > 0 && texts(b, 0).length > 0)
    assert.equal([texts(a, 1), texts(b, 0)], [['again'], ['again']])
  })

  test('a signer that is cut off from the start sees no link until the link is restored', async () => {
    const cluster = testCluster(2)
    const options = { ...linked(2) }
    const { nodes, addresses } = await startMesh(cluster, options)
    const [a, b] = nodes
    assert.ok(a && b)
    a.transport.setFaults([{ signer: 1, cut: true, delayMs: 0, lossPerMille: 0 }])
    await b.transport.stop()
    await until('the link to close', () => a.transport.metrics.disconnects === 1)
    const again = await startNode(cluster, 1, { ...options, server: b.server, addresses })
    await until('the link at both ends', () => again.links.length > 0 && a.transport.metrics.connects === 2)
    assert.equal(a.links, ['+1', '-1'], 'neither the end of the hidden link nor the new one is told')
    assert.equal(a.transport.connected(), [])
    a.transport.setFaults([])
    assert.equal(a.links, ['+1', '-1', '+1'])
  })

  test('a delayed link delivers its frames later and in order, and does not delay other links', async () => {
    const { nodes } = await mesh(2)
    const [a, b] = nodes
    assert.ok(a && b)
    a.transport.setFaults([{ signer: 1, cut: false, delayMs: 80, lossPerMille: 0 }])
    const begun = performance.now()
    for (let i = 0; i < 20; i++) a.transport.send(1, frame(String(i)))
    await until('late frames', () => b.received.length === 20)
    assert.ok(performance.now() - begun >= 79)
    assert.equal(
      texts(b),
      Array.from({ length: 20 }, (_, i) => String(i)),
    )
    a.transport.setFaults([{ signer: 1, cut: false, delayMs: 60_000, lossPerMille: 0 }])
    a.transport.send(1, frame('much later'))
    b.transport.send(0, frame('at once'))
    await until('the way back', () => a.received.length === 1)
    assert.is(b.received.length, 20)
  })

  test('a frame of the largest size arrives although it exceeds its queue, and an oversized or empty frame is an internal error', async () => {
    const { nodes } = await mesh(2)
    const [a, b] = nodes
    assert.ok(a && b)
    const largest = Uint8Array.from(randomBytes(maxMessageBytes(2)))
    a.transport.send(1, largest)
    await until('the frame', () => b.received.length === 1)
    assert.ok(Buffer.from(b.received[0]?.frame ?? []).equals(largest))
    assert.throws(() => a.transport.send(1, new Uint8Array(LIMITS.largeMessageBytes + 1)), /invariant/)
    assert.throws(() => a.transport.send(1, new Uint8Array(0)), /invariant/)
  })

  test('a frame to an unknown signer or to the sender itself is dropped and counted, and a frame to a disconnected peer is dropped', async () => {
    const { nodes } = await mesh(2)
    const [a] = nodes
    assert.ok(a)
    for (const to of [0, 2, -1]) a.transport.send(to, frame('x'))
    assert.is(a.transport.metrics.droppedUnconnected, 2)
  })

  test('a signer that stops and comes back is connected again, whichever side dials', async () => {
    const { cluster, nodes, addresses, options } = await mesh(3, { timing: quick })
    for (const back of [0, 2]) {
      const node = nodes[back]
      assert.ok(node)
      await node.transport.stop()
      const others = nodes.filter((other) => other !== node)
      await until('links closed', () => others.every((other) => !other.transport.connected().includes(back)))
      assert.ok(others.every((other) => other.links.includes(`-${back}`)))
      const again = await startNode(cluster, back, { ...options, server: node.server, addresses })
      nodes[back] = again
      await until('the mesh again', () => nodes.every((each) => each.transport.connected().length === 2))
      again.transport.send(1, frame(`back ${back}`))
      await until('a frame', () => texts(nodes[1] ?? again, back).includes(`back ${back}`))
    }
  })

  test('the cap over all links holds, and a queue that empties takes frames again', async () => {
    const { nodes } = await mesh(3, { caps: { totalQueueBytes: 1_000_000 } })
    const [a, b, c] = nodes
    assert.ok(a && b && c)
    for (let i = 0; i < 20; i++) a.transport.send(1 + (i % 2), new Uint8Array(100_000).fill(1 + i))
    assert.is(a.transport.metrics.droppedFull, 11)
    await until('those that fitted', () => b.received.length + c.received.length === 9)
    await until('empty queues', () => a.transport.queuedBytes(1) + a.transport.queuedBytes(2) === 0)
    a.transport.send(1, frame('again'))
    await until('the next frame', () => texts(b).includes('again'))
  })

  test('a link with an empty queue takes a frame although another link fills the cap over all', async () => {
    const { nodes } = await mesh(3, { caps: { totalQueueBytes: 1_000_000 } })
    const [a, , c] = nodes
    assert.ok(a && c)
    a.transport.send(1, new Uint8Array(999_990))
    a.transport.send(2, frame('not crowded out'))
    assert.is(a.transport.metrics.droppedFull, 0)
    await until('the frame', () => texts(c).includes('not crowded out'))
  })

  test('stop closes all links, notifies the other signers, and delivers no more frames', async () => {
    const { nodes } = await mesh(3)
    const [a, b, c] = nodes
    assert.ok(a && b && c)
    await a.transport.stop()
    await a.transport.stop()
    await until('the others to notice', () => b.links.includes('-0') && c.links.includes('-0'))
    assert.equal(a.transport.connected(), [])
    assert.equal(a.links.sort(), ['+1', '+2'])
    a.transport.send(1, frame('x'))
    assert.is(a.transport.metrics.droppedUnconnected, 1)
  })

  test('each receiver owns its frame: changes to the bytes of the sender or another receiver do not affect it', async () => {
    const { nodes } = await mesh(3)
    const [a, b, c] = nodes
    assert.ok(a && b && c)
    const sent = frame('as sent')
    for (const to of [1, 2]) a.transport.send(to, sent)
    await until('the frame', () => b.received.length === 1 && c.received.length === 1)
    sent.fill(0)
    b.received[0]?.frame.fill(0)
    assert.equal(texts(c), ['as sent'])
  })

  test('no frame is delivered during a send call', async () => {
    const { nodes } = await mesh(2)
    const [a, b] = nodes
    assert.ok(a && b)
    a.transport.send(1, frame('later'))
    assert.equal(b.received, [])
    await Promise.resolve()
    assert.equal(b.received, [])
    await until('the frame', () => b.received.length === 1)
  })

  test('frames sent before a stop arrive before the link closes', async () => {
    const { nodes } = await mesh(2)
    const [a, b] = nodes
    assert.ok(a && b)
    a.transport.send(1, frame('last words'))
    // Stop as a driver does: queued frames have been sent by the end of the turn.
    await Promise.resolve()
    await a.transport.stop()
    await until('the end of the link', () => b.links.includes('-0'))
    assert.equal(texts(b), ['last words'])
    assert.is(a.transport.queuedBytes(1), 0)
  })
}
