/** A subscriber finds out that it lacks a batch whose sequence number its cursor already covers. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { Endpoint } from '../../src/lib/client/connections/endpoints.js'
import { watchForHiddenBatches } from '../../src/lib/client/subscribing/subscription-hidden-batch-check.js'
import { SubscriptionProgress } from '../../src/lib/client/subscribing/subscription-progress.js'
import { presentCursor } from '../../src/lib/node/api/streams/subscription-resume-point.js'
import type { Batch } from '../../src/lib/protocol/model/transaction.js'
import { afterTest, cleanUp, honestNode, newBatch, scriptedNode } from '../node/subscription-fixture.js'
import { until } from '../until.js'

test.after.each(cleanUp)

/** Returns whether six checks for a subscriber that has received these batches find a hidden one. */
async function isFound(received: Batch[], others: Endpoint[]): Promise<boolean> {
  const progress = new SubscriptionProgress(presentCursor((await honestNode(received)).state))
  let [checks, found] = [0, false]
  const countedOthers = () => {
    checks++
    return others
  }
  const options = { others: countedOthers, progress: () => progress, intervalMs: 1, listenMs: 600_000 }
  afterTest(
    watchForHiddenBatches(options, () => {
      found = true
    }),
  )
  await until('the checks are over', () => found || checks > 7, 60_000, 5)
  return found
}

async function twoNodes(batches: Batch[]): Promise<Endpoint[]> {
  return [(await honestNode(batches)).place, (await honestNode(batches)).place]
}

const [first, twin, second, newest] = [newBatch(0), newBatch(0, 2), newBatch(1), newBatch(2)]

test('two nodes reveal a withheld batch with a repeated number, but a new batch is no such sign', async () => {
  assert.ok(await isFound([first, second], await twoNodes([first, twin, second, newest])))
  assert.not.ok(await isFound([first, twin, second], await twoNodes([first, twin, second, newest])))
})

test('a cursor whose history two nodes cannot explain counts too', async () => {
  assert.ok(await isFound([twin, second], await twoNodes([first, second, newest])))
})

test('one node that claims a hidden batch, or sends nonsense, is not believed', async () => {
  const { place } = await honestNode([first, second])
  for (const message of [JSON.stringify({ txId: twin.txIds[0], reached: '0-1' }), 'null']) {
    const liar = await scriptedNode((socket) => socket.send(message))
    assert.not.ok(await isFound([first], [liar, place]))
  }
})

test.run()
