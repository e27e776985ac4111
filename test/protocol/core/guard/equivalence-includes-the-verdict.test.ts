/** Three of six signers can force a value that nobody has accepted, with any verdict on the timestamp. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { treeOf } from '../../../../src/lib/protocol/model/aggregation-tree.js'
import type { Batch } from '../../../../src/lib/protocol/model/transaction.js'
import type { Value } from '../../../../src/lib/protocol/model/vote-tally.js'
import { Attack } from '../attack.js'

const DELTA_MS = 50

/** Returns a batch of signer 3 whose ballot 1 is coordinated by signer 4. */
function batchOn(story: Attack, keys: string[]): Batch {
  for (;;) {
    const batch = story.batchWith(3, 0, story.cluster.transaction(keys))
    if (treeOf(batch.id, 3, story.cluster.manifest).permutation[1] === 4) return batch
  }
}

function isCertified(keys: string[], timeBoundMs: number, verdict: Pick<Value, 'untimely'>): boolean {
  const story = new Attack({ n: 6, liars: [3, 4, 5], deltaMs: DELTA_MS, timeBoundMs })
  const batch = batchOn(story, keys)
  story.arrive(batch, story.honest)
  for (const signer of story.honest) story.cluster.cut(3, signer)
  story.prepare(batch, 1, [1, 2])
  const proof = { type: 'votes', votes: story.votes(batch, [1, 2, 3, 4, 5]) } as const
  const accepted = story.forged(batch, { base: new Map(), predecessors: [], tallies: null, ...verdict }, proof)
  const order = story.orderOfPromises(batch, 1, [], { accepted })
  assert.is(order.value.untimely, verdict.untimely)
  story.order(order, [1, 2], 3 * DELTA_MS)
  return story.certified(order) !== undefined
}

test('TIME-5: a forced value cannot make a batch untimely in a cluster without a time bound', () => {
  assert.ok(isCertified(['k'], 0, {}))
  assert.not.ok(isCertified(['k'], 0, { untimely: true }))
})

test('TIME-5: a forced value cannot make a batch without keys untimely', () => {
  assert.ok(isCertified([], 10_000, {}))
  assert.not.ok(isCertified([], 10_000, { untimely: true }))
})

test('TIME-5: a forced value of a checked batch keeps its verdict', () => {
  assert.ok(isCertified(['k'], 10_000, { untimely: true }))
})

test.run()
