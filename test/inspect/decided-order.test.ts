/** An order diagram shows the executed order, also if its signer lacks the votes that decided it. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { orderDataOf } from '../../src/lib/inspect/batch/build-diagram-data.js'
import { describeBatch } from '../../src/lib/protocol/diagnostics/batch-description.js'
import { SmallCluster } from '../protocol/core/small-cluster.js'

/** Orders four conflicting batches with some long delays, and describes them at every signer. */
function contend(n: number, seed: number, longestDelayMs: number) {
  let state = seed * 7919
  const random = () => {
    state = (state * 48271) % 2147483647
    return state / 2147483647
  }
  const cluster = new SmallCluster({ n, deltaMs: 50 })
  cluster.run(500)
  cluster.delay = () => 1 + Math.floor(random() ** 4 * longestDelayMs)
  for (let signer = 0; signer < 4; signer++) {
    cluster.submit(signer, cluster.transaction(['l']))
    cluster.run(Math.floor(random() * 10))
  }
  cluster.run(3000)
  cluster.delay = () => 1
  cluster.run(5000)
  return cluster.signers.flatMap((running, signer) => {
    assert.ok(running)
    const { journal } = running
    const executed = cluster.orderAt(signer)
    const described = executed
      .flatMap((id) => journal.get(id) ?? [])
      .map((known) => describeBatch(cluster.manifest, journal, known, undefined, executed))
    assert.is(executed.length, 4)
    assert.equal(orderDataOf(described, cluster.manifest).order, executed, `signer ${signer}`)
    return described
  })
}

test('a signer that received a certificate before its ORDER message draws the executed order', () => {
  // Any further message changes the delays, so the test looks for a seed that reaches the case.
  const seeds = Array.from({ length: 200 }, (_, i) => 87 + i)
  assert.ok(seeds.some((seed) => contend(4, seed, 400).some(({ path, votes }) => path === 'slow' && !votes)))
})

test('a ballot that repeats an earlier value is drawn with the vote counts of that value', () => {
  const described = contend(6, 80, 900)
  assert.ok(
    described.some(
      ({ votes, tallies }) =>
        votes && tallies && votes.entries.flatMap(({ signers }) => signers).length !== tallies.votes,
    ),
  )
})

test.run()
