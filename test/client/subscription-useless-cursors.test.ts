/** READ-28: one Byzantine signer of four serves true batches with cursors that do not cover them. */
// runs in CI
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { WebSocket } from 'ws'
import { Subscription } from '../../src/lib/client/subscribing/subscription.js'
import {
  type ReceivedTransaction,
  SubscriptionProgress,
} from '../../src/lib/client/subscribing/subscription-progress.js'
import { type StreamVerification, UNSETTLED_LIMIT } from '../../src/lib/client/subscribing/verified-stream.js'
import { transactionResponse } from '../../src/lib/node/api/reads/response-builders.js'
import { afterTest, cleanUp, honestNode, newBatch, scriptedNode, txIdsOf } from '../node/subscription-fixture.js'
import { until } from '../until.js'

test.after.each(cleanUp)

/**
 * The Byzantine signer serves all batches but the last, and then nothing more. With `isStuck`, it
 * always claims its true first cursor, and withholds the first batch so that witnesses confirm that.
 */
async function subscribe(count: number, arePruned: boolean, isStuck: boolean) {
  const batches = Array.from({ length: count + 1 }, (_, sequence) => newBatch(sequence))
  const archive = await honestNode(batches)
  const others = [await honestNode(batches), await honestNode(batches)]
  if (arePruned) for (const { journal } of others) Object.defineProperty(journal, 'pruned', { value: batches.length })
  const txIds = txIdsOf(...batches)
  const withheld = isStuck && !arePruned ? [txIds[0], txIds.at(-1)] : [txIds.at(-1)]
  let first: object | undefined
  let hasServed = false
  let leave = () => {}
  const byzantine = await scriptedNode((socket) => {
    if (hasServed) return socket.close()
    hasServed = true
    leave = () => socket.close()
    const source = new WebSocket(`ws://${archive.place.url.host}/api/subscribe?after=0-`)
    afterTest(() => source.terminate())
    source.on('message', (text) => {
      const { history, ...message } = JSON.parse(String(text))
      if (message.reached && !arePruned) message.reached = '0-'
      first ??= { reached: message.reached, history }
      if (message.reached && isStuck) Object.assign(message, first)
      if (!withheld.includes(message.txId)) socket.send(JSON.stringify(message))
    })
  })
  const signers = [byzantine, archive.place, ...others.map(({ place }) => place)]
  const verification = {
    isPinned: false,
    nodes: {
      session: { recordUncovered() {}, recordClaim() {} },
      culprits: { has: () => false, report: (_: unknown, reason: string) => new Error(reason) },
      request: async ({ path }: { path: string }) => transactionResponse(archive.state, path.slice(-70, -6)),
    },
    verifier: {
      manifest: { ...archive.state.manifest, n: 4, deltaMs: 0 },
      signers: { find: async () => {}, list: () => signers },
      followClusterFile: async () => {},
      replies: () => ({ needed: 3 }),
      heights: { recordPosition() {} },
    },
  } as unknown as StreamVerification
  const [received, gaps, warnings]: [string[], string[], string[]] = [[], [], []]
  const subscription = new Subscription(
    signers,
    ({ txId }) => received.push(txId) === txIds.length - withheld.length && leave(),
    { after: 'start', missed: ({ message }) => gaps.push(message), warning: ({ message }) => warnings.push(message) },
    { stallCheckMs: 600_000, hiddenBatchCheckMs: 600_000, prunedPatienceMs: 0 },
    verification,
  )
  afterTest(() => subscription.close())
  const refusals = () => warnings.filter((text) => text.includes(`leaves ${archive.place.name}`)).length
  await until('an outcome', () => received.length > count || gaps.length > Number(arePruned) || refusals() > 2, 120_000)
  return { txIds, received, gaps }
}

for (const [name, count, arePruned, isStuck = false] of [
  ['an archive node continues exactly after a few cursors without a history', 20, true],
  ['an archive node may repeat as many batches as an earlier server delivered', 4096, true],
  ['a signer may repeat as many batches as an earlier server delivered', 4096, false],
  ['an archive node may repeat the batches after an old cursor that was adopted', 100, true, true],
  ['a signer may repeat the batches after an old cursor that was confirmed', 100, false, true],
] as const)
  test(name, async () => {
    const limit = { ...UNSETTLED_LIMIT }
    afterTest(() => Object.assign(UNSETTLED_LIMIT, limit))
    if (isStuck) UNSETTLED_LIMIT.batches = 32
    const { txIds, received, gaps } = await subscribe(count, arePruned, isStuck)
    assert.is(received.length, txIds.length)
    const expected = isStuck && !arePruned ? [...txIds.slice(1, -1), txIds[0], txIds.at(-1)] : txIds
    assert.equal(received, expected)
    // Nobody has named the archive node, so the subscriber is told that it relies on one (READ-29).
    assert.equal(
      gaps.map((gap) => gap.includes('a single node sends them')),
      arePruned ? [true] : [],
    )
  })

test('READ-16: a repeat is recognized after its id is forgotten and the cursor has dropped its place', () => {
  const resultAt = (batch: number, index: number) =>
    ({
      txId: `${batch}/${index}`,
      batchId: batch.toString(16).padStart(32, '0').repeat(2),
      index,
      position: { [`key-${batch}`]: 1 },
      verified: true,
    }) as ReceivedTransaction
  const progress = new SubscriptionProgress('start')
  for (let batch = 0; batch < 40; batch++)
    for (let index = 0; index < 512; index++) progress.record(resultAt(batch, index), true)
  assert.not.ok(progress.wasDelivered('0/511'))
  assert.equal(
    [0, 511, 512].map((index) => progress.isRepeat(resultAt(0, index))),
    [true, true, false],
  )
})

test.run()
