/** Batch pacing and the latency probes each need a timer of their own. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { SmallCluster } from '../small-cluster.js'

test('WAIT-1: a saturated root signer probes about as often as the others', () => {
  const cluster = new SmallCluster({ n: 4, tolerance: '1/3', fanout: 3, delay: () => 5 })
  cluster.crash(3)
  cluster.isSaturated = true
  for (let i = 0; i < 200; i++) {
    cluster.submitAll(
      0,
      Array.from({ length: 5 }, () => cluster.transaction(['k'])),
    )
    cluster.run(10)
  }
  const probesOf = (signer: number) => cluster.sentOf('heads-request').filter(({ from }) => from === signer).length
  assert.ok(probesOf(0) > probesOf(1) / 2, `${probesOf(0)} probes beside ${probesOf(1)}`)
})

test.run()
