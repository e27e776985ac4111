/** READ-21: Byzantine signers, up to three of seven, force a restart, and then offer a cursor that covers a gap. */
// runs in CI
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { WebSocket } from 'ws'
import { utf8 } from '../../src/lib/base/bytes.js'
import type { Endpoint } from '../../src/lib/client/connections/endpoints.js'
import { Subscription } from '../../src/lib/client/subscribing/subscription.js'
import type { StreamVerification } from '../../src/lib/client/subscribing/verified-stream.js'
import { historyBits, historyText } from '../../src/lib/protocol/contract/cursor.js'
import { formatWatermark } from '../../src/lib/protocol/contract/session-token.js'
import { ExecutedWatermark } from '../../src/lib/protocol/model/executed-batches-watermark.js'
import type { Batch } from '../../src/lib/protocol/model/transaction.js'
import {
  afterTest,
  batchOf,
  cleanUp,
  honestNode,
  newBatch,
  scriptedNode,
  txIdsOf,
} from '../node/subscription-fixture.js'
import { until } from '../until.js'

test.after.each(cleanUp)

/** Returns the cursor after these batches. With `coversGaps`, it also covers the numbers that none of them has. */
function cursorAfter(clusterId: string, batches: readonly Batch[], coversGaps: boolean) {
  const reached = coversGaps
    ? new ExecutedWatermark(0, [[1 + Math.max(...batches.map(({ sequence }) => sequence))]])
    : batches.reduce((watermark, batch) => watermark.with(batch), new ExecutedWatermark(0))
  const history = batches.reduce((bits, { id }) => bits ^ historyBits(id), historyBits(clusterId))
  return { reached: formatWatermark(reached), history: historyText(history) }
}

function verificationBy(signers: readonly Endpoint[], manifest: object, results = new Map<string, object>()) {
  return {
    isPinned: false,
    nodes: {
      session: { recordUncovered() {}, recordClaim() {} },
      culprits: { has: () => false, report: (_: unknown, reason: string) => new Error(reason) },
      request: async ({ path }: { path: string }) => results.get(path.slice(-70, -6)),
    },
    verifier: {
      manifest: { ...manifest, n: 7, deltaMs: 0 },
      signers: { find: async () => {}, list: () => signers },
      followClusterFile: async () => {},
      replies: () => ({ needed: 4 }),
      heights: { recordPosition() {} },
    },
  } as unknown as StreamVerification
}

test('the first cursor is checked after a restart in an ordinary round', async () => {
  const first = newBatch(0)
  const second = batchOf(
    1,
    first.transactions.map((transaction) => ({ ...transaction, nonce: utf8('second') })),
  )
  const batches = [first, second, newBatch(3)]
  const archive = await honestNode(batches)
  const honest = await Promise.all(Array.from({ length: 5 }, () => honestNode(batches)))
  for (const { journal } of honest) Object.defineProperty(journal, 'pruned', { value: 2 })
  const { manifest } = archive.state
  const start = { reached: '0-', history: historyText(historyBits(manifest.clusterId)) }
  const coversGap = cursorAfter(manifest.clusterId, batches, true)
  const results = new Map<string, object>()
  const source = new WebSocket(`ws://${archive.place.url.host}/api/subscribe?after=0-`)
  afterTest(() => source.terminate())
  source.on('message', (text) => results.set(JSON.parse(String(text)).txId, JSON.parse(String(text))))
  await until('the results are known', () => txIdsOf(...batches).every((txId) => results.has(txId)))
  let leave = () => {}
  /** Sends the next batch of its list to each subscription that has a cursor. */
  const liar = (script: Batch[]) =>
    scriptedNode((socket, query) => {
      if (query.get('after') === '') return socket.send(JSON.stringify(coversGap))
      const txId = query.has('prove') && script.shift()?.txIds[0]
      if (!txId) return socket.close()
      leave = () => socket.close()
      for (const message of [start, { ...results.get(txId), ...start }]) socket.send(JSON.stringify(message))
    })
  const signers = [await liar([second, first]), await liar([]), ...honest.map(({ place }) => place)]
  const [received, gaps]: [string[], string[]] = [[], []]
  const subscription = new Subscription(
    signers,
    ({ txId }) => received.push(txId) === 1 && leave(),
    { after: 'start', missed: ({ message }) => gaps.push(message), warning() {} },
    { firstPauseMs: 1, prunedPatienceMs: 600_000, witnessPatienceMs: 1_000 },
    verificationBy(signers, manifest, results),
  )
  afterTest(() => subscription.close())
  await until('the subscription has restarted', () => gaps.length > 1, 10_000)
  assert.match(gaps[1] ?? '', 'arrived after a later one')
  const filler = newBatch(2)
  for (const node of honest) node.execute(filler)
  await until('the batch in the gap has arrived', () => received.length > 1, 5_000)
  assert.equal(received, txIdsOf(second, filler))
})

// A first cursor that covers a gap earns the waiver. The signers then prune the batches after the accepted cursor.
for (const [when, hasWaiver] of [
  ['in a round that has a waiver', true],
  ['at the end of a round that would earn a waiver', false],
] as const)
  test(`the first cursor is checked after a restart ${when}`, async () => {
    const batches = [newBatch(0), newBatch(1), newBatch(3)]
    const reachable = await honestNode(batches)
    const honest = [reachable, ...(await Promise.all(Array.from({ length: 3 }, () => honestNode(batches))))]
    const { manifest } = reachable.state
    let [isPruned, leave] = [false, () => {}]
    const down = await scriptedNode((socket) => socket.close())
    const server = { ...reachable.place, url: down.url }
    /** Offers a first cursor, and keeps a subscription that has one without sending it a batch. */
    const liar = (coversGaps: () => boolean) =>
      scriptedNode((socket, query) => {
        if (!query.has('prove')) return socket.close()
        leave = () => socket.close()
        socket.send(JSON.stringify(cursorAfter(manifest.clusterId, batches, coversGaps())))
      })
    const [a, b, c] = await Promise.all([liar(() => true), liar(() => true), liar(() => hasWaiver || isPruned)])
    const [received, gaps]: [string[], string[]] = [[], []]
    const subscription = new Subscription(
      hasWaiver ? [a, server, b, c] : [a, c, server, b],
      ({ txId }) => received.push(txId),
      { missed: ({ message }) => gaps.push(message), warning() {} },
      { firstPauseMs: 1, prunedPatienceMs: 600_000, archivePeriodMs: 0, witnessPatienceMs: 1_000 },
      verificationBy([a, b, c, ...honest.map(({ place }) => place)], manifest),
    )
    afterTest(() => subscription.close())
    await subscription.opened
    const later = [newBatch(4), newBatch(5)]
    batches.push(...later)
    for (const node of honest) {
      node.execute(...later)
      Object.defineProperty(node.journal, 'pruned', { value: batches.length })
    }
    isPruned = true
    server.url = reachable.place.url
    leave()
    await until('the subscription has restarted', () => gaps.length > 0, 30_000)
    assert.match(gaps[0] ?? '', 'no node has led it to the present in time')
    const filler = newBatch(2)
    for (const node of honest) node.execute(filler)
    await until('the batch in the gap has arrived', () => received.length > 0, 10_000)
    assert.equal(received, txIdsOf(filler))
  })

test.run()
