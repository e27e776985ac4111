// runs in CI
/** Runs of the sweep `colluding`, and a control that shows that its deadline can fail. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { type ColludingPlan, colludingSweep } from '../simulation/core/colluding-sweep.js'
import { runSweep, type SweepOptions, type SweepSummary } from '../simulation/sweep-runner.js'

const LARGE_STOCK: ColludingPlan = {
  n: 10,
  dealers: 3,
  copies: 2,
  stock: 108,
  numbers: 'ascending',
  decoys: 0,
  hidesNumbers: false,
  renews: false,
}

function run(plan: ColludingPlan, options: Partial<SweepOptions> = {}): Promise<SweepSummary> {
  return runSweep(
    colludingSweep(() => plan),
    { first: 1, seeds: 1, priority: 'epoch', ...options },
  )
}

for (const [plan, attack] of [
  [LARGE_STOCK, 'deal far more batches than their windows allow'],
  [{ ...LARGE_STOCK, copies: 1, stock: 15, hidesNumbers: true, renews: true }, 'try to hide their numbers'],
  [{ ...LARGE_STOCK, copies: 1, stock: 36, numbers: 'descending', renews: true }, 'count downwards'],
] as const)
  test(`a write finishes although three of ten signers ${attack}`, async () => {
    const { failures, verdicts } = await run(plan)
    assert.equal([failures, verdicts.ok], [[], 1])
  })

test('the large stock holds up the write if missing numbers do not count', async () => {
  const { failures } = await run(LARGE_STOCK, { without: 'missingNumbersCounted' })
  assert.match(String(failures[0]?.violations), 'after 30 s')
})

test.run()
