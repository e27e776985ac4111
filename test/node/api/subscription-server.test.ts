/** The WebSocket of the API, as any client sees it: flow control, cursors and pings. */
import { text } from 'node:stream/consumers'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { type ClientOptions, WebSocket } from 'ws'
import type { Endpoint } from '../../../src/lib/client/connections/endpoints.js'
import { API_LIMITS } from '../../../src/lib/node/api/request-validation.js'
import { historyBits } from '../../../src/lib/protocol/contract/cursor.js'
import { MAX_GAPS } from '../../../src/lib/protocol/model/executed-batches-watermark.js'
import type { Batch } from '../../../src/lib/protocol/model/transaction.js'
import { until } from '../../until.js'
import { afterTest, batchOf, cleanUp, honestNode, newBatch, OTHER_MANIFEST, txIdsOf } from '../subscription-fixture.js'

test.after.each(cleanUp)

/** Subscribes, and resolves when the handshake has been accepted or rejected. */
async function subscribe({ place }: { place: Endpoint }, query: string, options: ClientOptions = {}) {
  const socket = new WebSocket(`ws://${place.url.host}/api/subscribe${query}`, options)
  afterTest(() => socket.terminate())
  const state = { socket, txIds: [] as string[], resume: '', rejection: '', closed: '', pings: 0 }
  socket.on('error', () => {})
  socket.on('ping', () => state.pings++)
  socket.on('close', (code, reason) => {
    state.closed = `${code} ${reason}`
  })
  socket.on('message', (data) => {
    const { txId, reached, history } = JSON.parse(String(data))
    if (txId) state.txIds.push(txId)
    if (reached) state.resume = `?after=${reached}&history=${history}`
  })
  state.rejection = await new Promise<string>((resolve) => {
    socket.on('open', () => resolve(''))
    socket.on('unexpected-response', async (_, response) => {
      const { error } = JSON.parse(await text(response))
      resolve(`${response.statusCode} ${error.reason ?? error.code}`)
    })
  })
  return state
}

async function expectTransactions(subscriber: { txIds: string[] }, expected: string[]): Promise<void> {
  await until('all transactions have arrived', () => subscriber.txIds.length >= expected.length, 60_000, 5)
  assert.equal(subscriber.txIds, expected)
}

/** Returns the query with which a subscriber resumes after everything that a node has executed. */
async function presentCursor(node: { place: Endpoint }): Promise<string> {
  const subscriber = await subscribe(node, '?after=')
  await until('the cursor has arrived', () => subscriber.resume !== '', 60_000, 5)
  return subscriber.resume
}

test('a batch larger than the send buffer arrives completely, and the buffer stays bounded', async () => {
  const node = await honestNode()
  const subscribers = [await subscribe(node, ''), await subscribe(node, '?after=')]
  const batch = newBatch(
    0,
    200,
    Array.from({ length: 60 }, (_, i) => String(i).padEnd(200, 'k')),
  )
  // A corked socket buffers all writes of one turn, as a TLS socket does.
  for (const socket of node.sockets) socket.cork()
  node.execute(batch)
  for (const socket of node.sockets) {
    assert.ok(socket.writableLength > API_LIMITS.subscriberBytes / 2)
    assert.ok(socket.writableLength < 1.1 * API_LIMITS.subscriberBytes)
    socket.uncork()
  }
  for (const subscriber of subscribers) await expectTransactions(subscriber, txIdsOf(batch))
})

test('a cursor resumes at a node that executed the batches in another order', async () => {
  const [a, b, c, d] = [newBatch(0, 2), newBatch(1, 2), newBatch(2), newBatch(3)]
  const cursor = await presentCursor(await honestNode([a, c]))
  const node = await honestNode([b, c, a])
  const subscriber = await subscribe(node, cursor)
  node.execute(d)
  await expectTransactions(subscriber, txIdsOf(b, d))
  assert.is(subscriber.resume, await presentCursor(node))
})

test('a cursor of another history is rejected, however far that history has grown', async () => {
  const backup = newBatch(0)
  const cursor = await presentCursor(await honestNode([backup, newBatch(1), newBatch(2)]))
  const restored = await honestNode([backup])
  for (let sequence = 1; sequence <= 4; sequence++) {
    assert.is((await subscribe(restored, cursor)).rejection, '410 diverged')
    restored.execute(newBatch(sequence))
  }
  const recreated = await honestNode([], { manifest: OTHER_MANIFEST })
  assert.is((await subscribe(recreated, await presentCursor(await honestNode()))).rejection, '410 diverged')
})

test('a cursor without a history still resumes, and is rejected if it is ahead of the cluster', async () => {
  const [a, b] = [newBatch(0), newBatch(1)]
  const node = await honestNode([a, b])
  const subscriber = await subscribe(node, '?after=0-1')
  await expectTransactions(subscriber, txIdsOf(b))
  assert.is(subscriber.resume, await presentCursor(node))
  assert.is((await subscribe(node, '?after=0-3')).rejection, '410 diverged')
  for (const query of ['?after=x', '?after=0-1&history=x', `?history=${'0'.repeat(32)}`])
    assert.is((await subscribe(node, query)).rejection, '400 BAD_INPUT', query)
})

test('a node that is behind the cursor catches up first, and gives no verdict if it cannot', async () => {
  const [a, b] = [newBatch(0), newBatch(1)]
  const cursor = await presentCursor(await honestNode([a]))
  const cutOff = await honestNode([], { awaitCaughtUp: async () => false })
  assert.is((await subscribe(cutOff, cursor)).rejection, '503 UNREACHABLE')
  const behind = await honestNode([], {
    awaitCaughtUp: async () => {
      behind.execute(a, b)
      return true
    },
  })
  await expectTransactions(await subscribe(behind, cursor), txIdsOf(b))
})

test('batches for which a Byzantine signer reused a sequence number are delivered once each', async () => {
  const [a, twin, triplet, b] = [newBatch(0), newBatch(0), newBatch(0), newBatch(1)]
  const first = await honestNode([a])
  const cursor = await presentCursor(first)
  const live = await subscribe(first, cursor)
  first.execute(twin)
  await expectTransactions(live, txIdsOf(twin))
  await expectTransactions(await subscribe(await honestNode([twin, a, b, triplet]), cursor), txIdsOf(twin, b, triplet))
})

test('a cursor resumes exactly, although a hundred batches repeat a number, or many follow them', async () => {
  const many = (length: number, make: (i: number) => Batch) => Array.from({ length }, (_, i) => make(i))
  const gapped = many(MAX_GAPS + 1, (i) => newBatch(2 * i + 1))
  for (const [received, missed] of [
    [[newBatch(0)], many(100, () => newBatch(0))],
    [many(50, () => newBatch(0, 1, ['shared'])), many(50, () => newBatch(0, 1, ['shared']))],
    [[newBatch(0)], [newBatch(0), ...many(70, (i) => newBatch(1 + Math.floor(i / 2)))]],
    // The watermark has stopped tracking the gap at 0.
    [gapped, [newBatch(0), ...many(70, () => newBatch(1))]],
  ] satisfies [Batch[], Batch[]][]) {
    const node = await honestNode(received)
    const cursor = await presentCursor(node)
    node.execute(...missed)
    const subscriber = await subscribe(node, cursor)
    await expectTransactions(subscriber, txIdsOf(...missed))
    assert.is(subscriber.resume, await presentCursor(node))
  }
})

test('a cursor resumes although it covers a batch but not an earlier twin on the same key', async () => {
  const onSharedKey = (sequence: number) => newBatch(sequence, 1, ['shared'])
  const [a, twin, b, twinOfB] = [onSharedKey(0), onSharedKey(0), onSharedKey(1), onSharedKey(1)]
  for (const later of [[], [twinOfB]]) {
    const cursor = await presentCursor(await honestNode([a, b]))
    const node = await honestNode([a, twin, b, ...later])
    const subscriber = await subscribe(node, cursor)
    assert.is(subscriber.rejection, '')
    await expectTransactions(subscriber, txIdsOf(twin, ...later))
    assert.is(subscriber.resume, await presentCursor(node))
  }
})

test('a twin is not skipped because other twins explain the cursor too', async () => {
  const [a, twin, last] = [newBatch(0, 1, ['shared']), newBatch(0, 1, ['shared']), newBatch(2)]
  // A client adds a proved batch of duplicates to its cursor without asking witnesses.
  const duplicates = batchOf(1, a.transactions)
  const cursor = await presentCursor(await honestNode([a, duplicates]))
  const others = Array.from({ length: 150 }, () => newBatch(0))
  const subscriber = await subscribe(await honestNode([a, twin, duplicates, ...others, last]), cursor)
  await until('the last batch has arrived', () => subscriber.txIds.at(-1) === last.txIds[0], 60_000, 5)
  assert.equal(
    txIdsOf(twin, ...others).filter((txId) => !subscriber.txIds.includes(txId)),
    [],
  )
})

test('batches whose ids cancel each other in the history are not skipped', async () => {
  // Gaussian elimination finds such a set among any 129 ids.
  const rows: { bits: bigint; batches: Set<Batch> }[] = []
  while (rows.at(-1)?.bits !== 0n) {
    const batch = newBatch(0)
    const row = { bits: historyBits(batch.id), batches: new Set([batch]) }
    for (const { bits, batches } of rows) {
      if ((row.bits ^ bits) > row.bits) continue
      row.bits ^= bits
      for (const other of batches) if (!row.batches.delete(other)) row.batches.add(other)
    }
    rows.push(row)
  }
  const hidden = [...(rows.at(-1)?.batches ?? [])]
  const node = await honestNode([newBatch(0)])
  const cursor = await presentCursor(node)
  const last = newBatch(1)
  node.execute(...hidden, last)
  const subscriber = await subscribe(node, cursor)
  await until('the last batch has arrived', () => subscriber.txIds.at(-1) === last.txIds[0], 60_000, 5)
  assert.equal(subscriber.txIds, txIdsOf(...hidden, last))
  assert.is(subscriber.resume, await presentCursor(node))
})

test('a cursor without a history gets both batches with a number that it does not cover', async () => {
  const [a, b, twin, c] = [newBatch(0), newBatch(1), newBatch(1), newBatch(2)]
  const subscriber = await subscribe(await honestNode([a, b, twin, c]), '?after=0-1')
  await until('the last batch has arrived', () => subscriber.txIds.at(-1) === c.txIds[0], 60_000, 5)
  assert.equal(subscriber.txIds, txIdsOf(b, twin, c))
})

test('a batch of duplicates delivers nothing, and leaves the cursor valid', async () => {
  const [a, b, c] = [newBatch(0), newBatch(2), newBatch(3)]
  const node = await honestNode()
  const subscriber = await subscribe(node, '?after=')
  node.execute(a, batchOf(1, a.transactions))
  node.journal.prune(2)
  node.execute(b)
  await expectTransactions(subscriber, txIdsOf(a, b))
  node.execute(c)
  await expectTransactions(subscriber, txIdsOf(a, b, c))
  assert.is(subscriber.resume, await presentCursor(node))
})

test('a pruned cursor is rejected, and a subscriber that pruning overtakes is told so', async () => {
  const node = await honestNode()
  const cursor = await presentCursor(node)
  const slow = await subscribe(node, cursor)
  node.sockets.at(-1)?.cork()
  node.execute(
    newBatch(
      0,
      100,
      Array.from({ length: 60 }, (_, i) => String(i).padEnd(200, 'p')),
    ),
    newBatch(1),
  )
  node.journal.prune(2)
  node.sockets.at(-1)?.uncork()
  assert.is((await subscribe(node, cursor)).rejection, '410 pruned')
  await until('the subscription has ended', () => slow.closed !== '', 60_000, 5)
  assert.match(slow.closed, /^4410 this node pruned/)
})

test('subscribers are pinged, and one that never responds is dropped', async () => {
  const node = await honestNode([], { pingMs: 50 })
  const alive = await subscribe(node, '')
  const vanished = await subscribe(node, '', { autoPong: false })
  await until('the silent subscriber is dropped', () => vanished.closed !== '' && alive.pings > 3, 60_000, 5)
  assert.is(alive.closed, '')
  assert.ok(API_LIMITS.subscriberPingMs < 60_000)
})

test('a long reason is shortened to fit into the close frame', async () => {
  const node = await honestNode()
  const subscriber = await subscribe(node, '')
  node.subscribers.end('ä'.repeat(100))
  await until('the subscription has ended', () => subscriber.closed !== '', 60_000, 5)
  assert.is(subscriber.closed, `1001 ${'ä'.repeat(61)}`)
})

test.run()
