// runs in CI
/** Without the synchrony guard, the cost of an incident grows far more slowly than the cluster. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { measureCost } from '../../scripts/benchmarks/busiest-signer.js'
import { isLongRun } from '../long-run.js'

const INCIDENTS = ['a lone batch', 'four conflicting batches', 'a dead root'] as const

for (const incident of isLongRun ? INCIDENTS : INCIDENTS.slice(0, 1))
  test(`${incident}: with three times the signers, messages and pairings grow by at most a half`, () => {
    const small = measureCost({ incident, n: 20, deltaMs: 0 })
    const large = measureCost({ incident, n: 60, deltaMs: 0 })
    for (const count of ['sent', 'received', 'pairings'] as const)
      assert.ok(small[count] > 0 && large[count] <= 1.5 * small[count], `${count}: ${small[count]}, ${large[count]}`)
  })

test('the synchrony guard adds nothing to a lone batch, and a NOTICE to all signers to each slow batch', () => {
  const n = 20
  const sent = (incident: 'a lone batch' | 'four conflicting batches', deltaMs: number) =>
    measureCost({ incident, n, deltaMs }).sent
  assert.is(sent('a lone batch', 50), sent('a lone batch', 0))
  assert.ok(sent('four conflicting batches', 50) >= sent('four conflicting batches', 0) + n - 1)
})

test.run()
