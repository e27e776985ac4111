// runs in CI
// time limit: 300 s
/** One slow or Byzantine signer of seven leaves at least half of the simulated throughput. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { measureThroughput } from '../../scripts/benchmarks/faulty-signer-run.js'

const FAULTS_BY_ORDER = [
  ['default', ['slow-links', 'abandon', 'split', 'boast', 'censor', 'front-run', 'false-time']],
  ['fair', ['censor-client']],
] as const

for (const [order, faults] of FAULTS_BY_ORDER) {
  const throughputWith = (fault: string) => measureThroughput({ n: 7, seed: 1, seconds: 6, order, fault })
  const faultFree = throughputWith('none')
  for (const fault of faults)
    test(`${fault} leaves half of the throughput`, () => {
      const left = throughputWith(fault)
      assert.ok(left > faultFree / 2, `${left} of ${faultFree} transactions a second`)
    })
}

test.run()
