/** Tests the checks that repeat at common moments. */
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { checkEvery } from '../../src/lib/system/periodic-check.js'
import { until } from '../until.js'

test('a check repeats until it is cancelled, even by itself', async () => {
  let checks = 0
  const cancel = checkEvery(5, () => ++checks === 3 && cancel())
  await until('three checks', () => checks >= 3)
  await sleep(30)
  assert.is(checks, 3)
})

test.run()
