/** A blocker counts only if it is another, conflicting batch whose value omits the batch. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { Justification } from '../../../src/lib/core/model/certificate.js'
import type { Batch } from '../../../src/lib/core/model/transaction.js'
import { Attack } from '../attack.js'

const ALL = [0, 1, 2, 3, 4, 5]

/** Only signer 0 has the fast certificate of B. In ballot 1, signer 5 names an irrelevant blocker. */
function recoverWith(justify: (story: Attack, b: Batch) => Justification): (string | undefined)[] {
  const story = new Attack({ n: 6, liars: [5] })
  const b = story.batch(5, [1])
  story.isHeld = ({ from, to }) => from === 0 || to === 0
  story.arrive(b, story.honest)
  story.give(story.fast(b, ALL), [0])
  story.helpCoordinator(b, 1, [], { blockers: [justify(story, b)] })
  return story.committed(b)
}

test('a batch on another key is no blocker, so recovery preserves a fast decision', () => {
  const committed = recoverWith((story) => {
    const unrelated = story.batchWith(5, 1, story.cluster.transaction(['other']))
    story.arrive(unrelated, story.honest)
    return { type: 'certificate', certificate: story.fast(unrelated, ALL) }
  })
  assert.equal(committed, ['', '', '', '', ''])
})

test('a batch is no blocker of itself', () => {
  const committed = recoverWith((story, b) => ({ type: 'order', order: story.orderOfVotes(b, story.votes(b, ALL)) }))
  assert.equal(committed, ['', '', '', '', ''])
})

test.run()
