/** A signer does not imitate a reference view that lags far behind its logs (VIEW-6). */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../../../src/lib/base/errors.js'
import { LIMITS } from '../../../../src/lib/protocol/model/protocol-limits.js'
import { Attack } from '../attack.js'

const { heightsBack } = LIMITS
test.before(() => void Object.assign(LIMITS, { heightsBack: 8 }))
test.after(() => void Object.assign(LIMITS, { heightsBack }))

const HEIGHT = 20
const KEYS = ['a', 'b']

/** Returns the heights of a signer's vote, and how many log entries it has read for that vote. */
function voteWith(heights: Record<string, number>) {
  const story = new Attack({ n: 4, liars: [3], tolerance: '1/3' })
  const { cluster } = story
  const { journal } = present(cluster.signers[0], 'a signer')
  for (let i = 0; i < HEIGHT; i++) {
    const { id } = cluster.propose(0, KEYS)
    assert.ok(cluster.runUntil(() => journal.isExecuted(id)))
  }
  cluster.run(cluster.manifest.timing.reachBackMs)
  const batchAt = journal.logs.batchAt.bind(journal.logs)
  let reads = 0
  journal.logs.batchAt = (key, height) => {
    reads++
    return batchAt(key, height)
  }
  const batch = story.batchWith(3, 0, cluster.transaction(KEYS))
  const reference = { heights: new Map(Object.entries(heights)), pending: [] }
  cluster.inject(3, 0, { type: 'propose', batch, reference })
  return { heights: Object.fromEntries(present(journal.get(batch.id)?.vote, 'a vote').view.heights), reads }
}

test('a signer imitates a reference view that lags a little', () => {
  const heights = { a: HEIGHT - LIMITS.heightsBack, b: HEIGHT - 1 }
  assert.equal(voteWith(heights).heights, heights)
})

test('an empty reference view does not make a signer read its whole logs', () => {
  const { reads } = voteWith({})
  assert.ok(reads <= LIMITS.heightsBack, `${reads} entries`)
})

test('a reference view that leaves out one key does not make an honest vote stale', () => {
  assert.equal(voteWith({ a: HEIGHT }).heights, { a: HEIGHT, b: HEIGHT })
})

test.run()
