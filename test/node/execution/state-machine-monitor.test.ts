/** What a signer reports of its state machine. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { MachineMonitor } from '../../../src/lib/node/execution/state-machine-monitor.js'

test('slow transactions are counted, and the slowest is named, until ten minutes after the last one', () => {
  const watch = new MachineMonitor('test')
  const slowAt = (minutes: number) => watch.report(minutes * 60_000).slow
  watch.applied('a', 250, 0)
  assert.is(slowAt(0), null)
  watch.applied('b', 400, 0)
  watch.applied('c', 300, 5 * 60_000)
  assert.equal(slowAt(14), { txId: 'b', ms: 400, count: 2 })
  assert.is(slowAt(15), null)
  watch.applied('d', 260, 20 * 60_000)
  assert.equal(slowAt(20), { txId: 'd', ms: 260, count: 1 })
})

test.run()
