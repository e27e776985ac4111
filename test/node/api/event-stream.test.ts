// runs in CI
/** Server-Sent Events, and the filters and content that they share with the WebSocket. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { WebSocket } from 'ws'
import { toHex, utf8 } from '../../../src/lib/base/bytes.js'
import type { Endpoint } from '../../../src/lib/client/connections/endpoints.js'
import { API_LIMITS } from '../../../src/lib/node/api/request-validation.js'
import type { Transaction } from '../../../src/lib/protocol/model/transaction.js'
import { until } from '../../until.js'
import { openEvents } from '../event-stream.js'
import { afterTest, batchOf, cleanUp, honestNode, newBatch, OTHER_MANIFEST, txIdsOf } from '../subscription-fixture.js'

test.after.each(cleanUp)

async function events({ place }: { place: Endpoint }, query: string, lastId?: string) {
  const stream = await openEvents(new URL(`/api/events?${query}`, place.url), lastId ? { 'last-event-id': lastId } : {})
  afterTest(() => stream.response.destroy())
  return stream
}

let nonces = 0
function on(key: string, payload = utf8('{"a": 1}')): Transaction {
  return { deps: [key], payload, client: null, nonce: utf8(`n${nonces++}`), expiry: 7, signature: null }
}

test('every event id resumes exactly, also at a node that executed the batches in another order', async () => {
  const [a, b, c] = [newBatch(0, 3), newBatch(1, 3), newBatch(2, 3)]
  const nodes = [await honestNode([a, b, c]), await honestNode([c, b, a])] as const
  const all = txIdsOf(a, b, c)
  const first = await events(nodes[0], 'after=start')
  assert.equal(await first.awaitTxIds(9), all)
  for (const [seen, { id }] of first.events.entries()) {
    // The header takes precedence, because an EventSource keeps its URL.
    const second = await events(nodes[1], 'after=start', id)
    const rest = txIdsOf(c, b, a).filter((txId) => all.indexOf(txId) >= seen)
    assert.equal(await second.awaitTxIds(9 - seen), rest)
    if (rest.length < 2) continue
    // This id may lie inside two batches at once.
    const third = await events(nodes[0], '', second.transactions()[0]?.id)
    assert.equal(
      await third.awaitTxIds(8 - seen),
      all.slice(seen).filter((txId) => txId !== rest[0]),
    )
  }
})

test('without a cursor the stream starts at the present, and says what each transaction was', async () => {
  const node = await honestNode([newBatch(0)])
  const [full, brief] = [await events(node, ''), await events(node, 'brief')]
  const transaction = on('k')
  const batch = batchOf(1, [transaction, on('k', utf8('{"a": 1, "a": 2}'))])
  node.execute(batch)
  for (const stream of [full, brief]) assert.equal(await stream.awaitTxIds(2), txIdsOf(batch))
  const [{ keys, client, nonce, expiry, payload, payloadBytes, json, time } = {}, ambiguous = {}] = full
    .transactions()
    .map(({ data }) => data)
  assert.equal(
    [keys, client, nonce, expiry, payload, payloadBytes, json, time],
    [['k'], null, toHex(transaction.nonce), 7, toHex(transaction.payload), 8, { a: 1 }, 0],
  )
  assert.ok('payload' in ambiguous && !('json' in ambiguous))
  assert.ok(brief.transactions().every(({ data }) => !('payload' in data || 'keys' in data)))
})

test('both transports filter by keys and prefixes, and report the cursor past other keys', async () => {
  const mixed = batchOf(0, [on('é'), on('éa'), on('doc:1'), on('x')])
  const node = await honestNode([mixed, batchOf(1, [on('x')])])
  const query = `after=start&key=${encodeURIComponent('e\u0301')}&prefix=doc:`
  const stream = await events(node, query)
  const messages: { txId?: string; reached?: string }[] = []
  const socket = new WebSocket(`ws://${node.place.url.host}/api/subscribe?${query}`)
  afterTest(() => socket.terminate())
  socket.on('message', (data) => messages.push(JSON.parse(String(data))))
  await until('the cursors have arrived', () => stream.events.length === 4 && messages.length === 4, 60_000, 5)
  assert.equal(stream.txIds(), [mixed.txIds[0], mixed.txIds[2]])
  assert.equal(
    messages.map(({ reached }) => reached),
    ['0-', undefined, '0-1', '0-2'],
  )
  assert.equal(
    stream.events.map(({ data }) => data),
    messages,
  )
})

test('with proofs, only the end of a batch moves the id, and a filter skips whole batches', async () => {
  const mixed = batchOf(1, [on('a'), on('b'), on('a')])
  const node = await honestNode([batchOf(0, [on('b')]), mixed])
  const stream = await events(node, 'after=start&key=a&prove')
  await until('the batch has ended', () => stream.events.some(({ type }) => type === 'proof'), 60_000, 5)
  const [before, one, two, end] = stream.events.slice(-4)
  assert.equal(stream.txIds(), [mixed.txIds[0], mixed.txIds[2]])
  assert.equal([one?.id, two?.id], [before?.id, before?.id])
  assert.equal(end?.data.batch, { batchId: mixed.id, epoch: 0, initiator: 0, sequence: 1, receipts: 3 })
  assert.match(end?.id ?? '', /^0-2~\w+$/)
})

test('invalid filters and cursors are rejected, as are those of another history and pruned ones', async () => {
  const node = await honestNode([newBatch(0), newBatch(1)])
  const statusOf = async (query: string, id?: string) => (await events(node, query, id)).response.statusCode
  for (const query of ['key=', `prefix=${'k'.repeat(129)}`, 'key=k&'.repeat(65)]) assert.is(await statusOf(query), 400)
  assert.is(await statusOf('', 'nonsense'), 400)
  const foreign = await events(await honestNode([], { manifest: OTHER_MANIFEST }), '')
  await until('the cursor has arrived', () => foreign.events.length > 0, 60_000, 5)
  assert.is(await statusOf('', foreign.events[0]?.id), 410)
  assert.is(await statusOf('after=start'), 200)
  node.journal.prune(1)
  assert.is(await statusOf('after=start'), 410)
})

test('the buffer of a slow reader stays bounded, and nothing is lost', async () => {
  const node = await honestNode()
  const stream = await events(node, '')
  const batch = batchOf(
    0,
    Array.from({ length: 100 }, () => on('k', new Uint8Array(10_000))),
  )
  const [socket] = node.sockets
  socket?.cork()
  node.execute(batch)
  const buffered = socket?.writableLength ?? 0
  assert.ok(buffered > API_LIMITS.subscriberBytes / 2 && buffered < 1.1 * API_LIMITS.subscriberBytes, `${buffered}`)
  socket?.uncork()
  assert.equal(await stream.awaitTxIds(100), txIdsOf(batch))
})

test('a reader gets heartbeats and the reason for the end, and one that takes nothing is dropped', async () => {
  const node = await honestNode([], { pingMs: 20 })
  const [stuck, reading] = [await events(node, ''), await events(node, '')]
  node.sockets[0]?.cork()
  await until('one stream is dropped', () => stuck.isEnded && reading.pings > 3, 60_000, 5)
  node.subscribers.close()
  await until('the other has ended', () => reading.isEnded, 60_000, 5)
  assert.equal(reading.events.at(-1)?.data, { reason: 'unavailable', message: 'the node is stopping' })
})

test('event streams count towards the limit of subscribers until they close', async () => {
  const node = await honestNode()
  const [first] = await Promise.all(Array.from({ length: API_LIMITS.subscribers }, () => events(node, '')))
  assert.is((await events(node, '')).response.statusCode, 503)
  first?.response.destroy()
  await until('there is room', async () => (await events(node, '')).response.statusCode === 200, 60_000, 5)
})

test.run()
