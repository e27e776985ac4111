/** Bounds the work that a chain of waiting certificates, or a request for them, can cause. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../../../src/lib/base/errors.js'
import { Liars, view } from '../../model/evidence-samples.js'
import { Attack } from '../attack.js'
import { FAKE, SmallCluster } from '../small-cluster.js'

const BATCHES = 20
const { stackTraceLimit } = Error
test.after.each(() => void Object.assign(Error, { stackTraceLimit }))

for (const deltaMs of [0, 50])
  test(`the stack does not grow with the number of waiting certificates: Δ = ${deltaMs}`, () => {
    const story = new Attack({ n: 5, liars: [4], deltaMs })
    const { cluster } = story
    story.isHeld = () => true
    const [first, ...rest] = Array.from({ length: BATCHES }, (_, height) => {
      const batch = story.batchWith(4, height, cluster.transaction(['k']))
      const vote = view([], height > 0 ? [['k', height]] : [])
      const votes = new Liars(FAKE, cluster).votes(
        batch.id,
        [1, 2, 3, 4].map((signer) => [signer, vote]),
      )
      return { type: 'have', batch, certificate: { type: 'fast', epoch: 0, batchId: batch.id, votes } } as const
    })
    for (const message of rest) cluster.inject(4, 0, message)
    const { journal } = present(cluster.signers[0], 'a signer')
    const apply = journal.apply.bind(journal)
    const depths: number[] = []
    Error.stackTraceLimit = Number.POSITIVE_INFINITY
    journal.apply = (record, reference) => {
      if (record.type === 'certificate') depths.push(new Error().stack?.split('\n').length ?? 0)
      return apply(record, reference)
    }
    cluster.inject(4, 0, present(first, 'the first batch'))
    cluster.run(3 * deltaMs)
    assert.is(depths.length, BATCHES)
    assert.ok(Math.max(...depths) - Math.min(...depths) < BATCHES, `${depths}`)
  })

test('a FETCH that repeats an id gets one response', () => {
  const cluster = new SmallCluster({ n: 4 })
  const { id } = cluster.propose(0, ['k'])
  assert.ok(cluster.settle(id))
  cluster.forget()
  cluster.inject(3, 0, { type: 'fetch', ids: [id, id, id] })
  assert.is(cluster.sentOf('have', id).length, 1)
})

test.run()
