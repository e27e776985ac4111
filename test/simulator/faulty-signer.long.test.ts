// runs in CI
// time limit: 300 s
/**
 * One slow or Byzantine signer of seven leaves at least half of the simulated throughput at the
 * tolerance 1/2, and does not make a lone transaction wait for the recovery timeout.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { measureSlowestLoneMs, measureThroughput } from '../../scripts/benchmarks/faulty-signer-run.js'
import { quantile } from '../../src/lib/simulator/quantile.js'
import { timingFor } from '../../src/lib/tools/cluster/default-timeouts.js'

const FAULTS_BY_ORDER = [
  ['default', ['slow-links', 'abandon', 'split', 'boast', 'censor', 'front-run', 'false-time']],
  ['fair', ['censor-client']],
] as const

for (const [order, faults] of FAULTS_BY_ORDER) {
  const throughputWith = (fault: string) => {
    // The races of `front-run` make single seeds differ by a third.
    const seeds = fault === 'front-run' ? [1, 2, 3] : [1]
    const rates = seeds.map((seed) => measureThroughput({ n: 7, tolerance: '1/2', seed, seconds: 6, order, fault }))
    return quantile(rates, 0.5)
  }
  const faultFree = throughputWith('none')
  for (const fault of faults)
    test(`${fault} leaves half of the throughput`, () => {
      const left = throughputWith(fault)
      assert.ok(left > faultFree / 2, `${left} of ${faultFree} transactions a second`)
    })
}

for (const tolerance of ['1/2', '1/3'])
  for (const fault of ['bad-share', 'lie-subtree', 'boast', 'censor', 'silent'])
    test(`with ${fault} at the tolerance ${tolerance}, no lone transaction waits for the recovery timeout`, () => {
      const slowestMs = measureSlowestLoneMs({ n: 7, tolerance, seed: 1, order: 'default', fault })
      assert.ok(slowestMs < timingFor(7).recoveryTimeoutMs, `${slowestMs} ms of virtual time`)
    })

test.run()
