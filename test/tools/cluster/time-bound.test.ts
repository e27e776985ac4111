/** The time bound and the state machine version that a new cluster gets. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { newestName } from '../../../src/lib/protocol/machines/state-machine-versions.js'
import { readTimeBound } from '../../../src/lib/tools/cli/time-bound-flag.js'
import { timeBoundFields } from '../../../src/lib/tools/cluster/time-bound.js'

const fieldsOf = (machine: string, timeBoundMs?: number, distanceMs = 0) =>
  timeBoundFields({ machine, timeBoundMs, distanceMs }, newestName(machine), false)

test('a time bound is a duration or off', () => {
  assert.equal(['1s', '2m', '1d', 'OFF'].map(readTimeBound), [1000, 120_000, 86_400_000, 0])
  for (const typed of ['0s', '10', '2d', '']) assert.throws(() => readTimeBound(typed), /is not a time bound/)
})

test('the default is ten seconds, and grows with the distance between signers', () => {
  assert.equal(fieldsOf('documents'), { machine: 'documents/6', timeBoundMs: 10_000 })
  assert.is(fieldsOf('ledger/4').timeBoundMs, 10_000)
  assert.is(fieldsOf('ledger', undefined, 1010).timeBoundMs, 21_000)
})

test('a cluster without a time bound gets no version that needs one', () => {
  assert.equal(fieldsOf('documents', 0), { machine: 'documents/5' })
  assert.equal(fieldsOf('ledger/1'), { machine: 'ledger', timeBoundMs: 10_000 })
  assert.equal(fieldsOf('documents/4', 2000), { machine: 'documents/4', timeBoundMs: 2000 })
  assert.throws(() => fieldsOf('documents/6', 0), /documents\/6 needs a time bound/)
  assert.throws(() => timeBoundFields({ timeBoundMs: 0, distanceMs: 0 }, 'documents/6', true), /needs a time bound/)
})

test.run()
