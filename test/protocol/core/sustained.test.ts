// runs in CI
/**
 * Tests an endless stream of batches on one key. Four signers are in two regions, and each batch
 * travels to the other region while the next batch starts there, so consecutive batches arrive in
 * opposite orders. The components that are executed together must not grow with the length of the
 * stream.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { componentsOf } from '../../../src/lib/protocol/core/ordering/dependency-graph.js'
import type { Rules } from '../../../src/lib/protocol/core/rules-that-tests-can-disable.js'
import { isLongRun, longTest } from '../../long-run.js'
import { SmallCluster } from './small-cluster.js'

const [NEAR_MS, FAR_MS] = [5, 200]

function told<T extends { largest: number; executed: number }>(result: T): T {
  console.log(`${result.largest} batches in the largest component, ${result.executed} executed before the end`)
  return result
}

/**
 * Submits a transaction every `everyMs` to the signers in turn, for `forMs`. Returns the final
 * sizes of the components, and how much was executed before the stream ended.
 */
function stream(
  rules: Partial<Rules>,
  everyMs: number,
  forMs: number,
): { largest: number; executed: number; windows: number } {
  const cluster = new SmallCluster({
    n: 4,
    rules,
    // A signer sends directly to all other signers, so the tree has no influence.
    fanout: 3,
    delay: ({ from, to }) => (from % 2 === to % 2 ? NEAR_MS : FAR_MS),
  })
  for (let i = 0; i * everyMs < forMs; i++) {
    cluster.submit(i % 4, cluster.transaction(['k']))
    cluster.run(everyMs)
  }
  const executed = cluster.orderAt(0).length
  const batches = cluster.signers.flatMap((_, signer) =>
    cluster.recordsOf(signer, 'batch').map(({ batch }) => batch.id),
  )
  assert.ok(cluster.settle(...new Set(batches)))
  const predecessors = new Map((cluster.executed[0] ?? []).map(({ batch, value }) => [batch.id, value.predecessors]))
  const components = componentsOf([...predecessors.keys()], (id) => predecessors.get(id) ?? [])
  const largest = Math.max(...components.map(({ length }) => length))
  return { largest, executed, windows: 4 * cluster.manifest.window }
}

for (const forMs of isLongRun ? [2000, 4000] : [2000])
  test(`without “putOff” and “holdBack” one component absorbs all batches while the stream lasts: ${forMs} ms`, () => {
    const { largest, executed } = told(stream({ putOff: false, holdBack: false }, 75, forMs))
    // There is about one batch every 75 ms, after an initial period in which the stream settles.
    assert.ok(largest > (forMs - 1000) / 75)
    assert.ok(executed <= 16)
  })

longTest(
  'with “putOff” alone components stay smaller than all windows together, if the stream fills the windows',
  () => {
    const { largest, executed, windows } = told(stream({ holdBack: false }, 40, 4000))
    assert.ok(largest <= windows)
    assert.ok(executed > windows)
  },
)

test('with “putOff” alone a slower stream, which never fills the windows, keeps one component open', () => {
  const { largest, windows } = told(stream({ holdBack: false }, 133, 4000))
  assert.ok(largest > windows)
})

for (const everyMs of isLongRun ? [75, 133] : [133])
  test(`with “holdBack” components stay small however long the stream lasts: one transaction every ${everyMs} ms`, () => {
    const [short, long] = [stream({}, everyMs, 4000), stream({}, everyMs, 8000)].map(told)
    // Each signer contributes two batches: the batch that it sent before it learned of another
    // batch's phase 3, and the batch that it held back.
    assert.ok((short?.largest ?? 0) <= 8 && (long?.largest ?? 0) <= 8)
    assert.ok((long?.executed ?? 0) >= 1.5 * (short?.executed ?? 0))
  })

test.run()
