/** Tests how a node judges whether its main thread is saturated. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Saturation } from '../../../src/lib/node/replica/saturation.js'
import { systemClock } from '../../../src/lib/system/clock.js'

test('the verdict follows the utilization of whole periods', () => {
  let [now, utilization] = [0, 0]
  const saturation = new Saturation({ ...systemClock, now: () => now, measureUtilization: () => () => utilization })
  const checkAt = (ms: number, busy: number) => {
    now = ms
    utilization = busy
    return saturation.check()
  }
  assert.equal(
    [checkAt(0, 1), checkAt(100, 1), checkAt(250, 0.5), checkAt(300, 0), checkAt(500, 0.3)],
    [false, false, true, true, false],
  )
})

test.run()
