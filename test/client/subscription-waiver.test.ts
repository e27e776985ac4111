/** READ-21: two Byzantine signers of seven force a restart, and then offer a cursor that covers a gap. */
// runs in CI
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { WebSocket } from 'ws'
import { utf8 } from '../../src/lib/base/bytes.js'
import type { StreamVerification } from '../../src/lib/client/subscribing/verified-stream.js'
import { Subscription } from '../../src/lib/client/subscription.js'
import { historyBits, historyText } from '../../src/lib/contract/cursor.js'
import { formatWatermark } from '../../src/lib/contract/session-token.js'
import { ExecutedWatermark } from '../../src/lib/core/model/executed-batches-watermark.js'
import type { Batch } from '../../src/lib/core/model/transaction.js'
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

for (const [when, isOld, isLast] of [
  ['in an ordinary round', false, false],
  ['in a round that has a waiver', true, false],
  ['at the end of a round that would earn a waiver', true, true],
] as const)
  test(`the first cursor is checked after a restart ${when}`, async () => {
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
    const coversGap = {
      reached: formatWatermark(new ExecutedWatermark(0, [[4]])),
      history: historyText(batches.reduce((bits, { id }) => bits ^ historyBits(id), historyBits(manifest.clusterId))),
    }
    const results = new Map<string, object>()
    const source = new WebSocket(`ws://${archive.place.url.host}/api/subscribe?after=0-`)
    afterTest(() => source.terminate())
    source.on('message', (text) => results.set(JSON.parse(String(text)).txId, JSON.parse(String(text))))
    await until('the results are known', () => txIdsOf(...batches).every((txId) => results.has(txId)))
    let leave = () => {}
    /** Sends the next batch of its list to each subscription that has a cursor. */
    const liar = (script: (Batch | undefined)[], claimsToBeOld = false) =>
      scriptedNode((socket, query) => {
        if (query.get('after') === '') return socket.send(JSON.stringify(coversGap))
        const txId = query.has('prove') && script.shift()?.txIds[0]
        if (!txId) return socket.close()
        leave = () => socket.close()
        for (const message of [start, { ...results.get(txId), ...start }]) socket.send(JSON.stringify(message))
      }, claimsToBeOld)
    const places = honest.map(({ place }) => place)
    const signers = isLast
      ? [await liar([second], isOld), ...places, await liar([undefined, first])]
      : [await liar([second, first]), await liar([], isOld), ...places]
    const verification = {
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
    const [received, gaps]: [string[], string[]] = [[], []]
    const subscription = new Subscription(
      signers,
      ({ txId }) => received.push(txId) === 1 && leave(),
      { after: 'start', missed: ({ message }) => gaps.push(message), warning() {} },
      { firstPauseMs: 1, prunedPatienceMs: 600_000, witnessPatienceMs: 1_000 },
      verification,
    )
    afterTest(() => subscription.close())
    await until('the subscription has restarted', () => gaps.length > 1, 10_000)
    assert.match(gaps[1] ?? '', 'arrived after a later one')
    const filler = newBatch(2)
    for (const node of honest) node.execute(filler)
    await until('the batch in the gap has arrived', () => received.length > 1, 5_000)
    assert.equal(received, txIdsOf(second, filler))
  })

test.run()
