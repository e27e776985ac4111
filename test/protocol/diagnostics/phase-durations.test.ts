/** Tests how the duration of phase 3 at one signer is computed from its timeline events. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { phase3MsOf, type TimelineEvent } from '../../../src/lib/protocol/diagnostics/batch-timeline.js'

const BEGUN: TimelineEvent[] = [
  { what: 'proposed', at: 100 },
  { what: 'voted', at: 101 },
]

test('phase 3 lasts from the order to the decision, in the ballot that decided', () => {
  const ordered: TimelineEvent = { what: 'ordered', at: 110, ballot: 0 }
  assert.is(
    phase3MsOf([
      ...BEGUN,
      ordered,
      { what: 'accepted', at: 111, ballot: 0 },
      { what: 'certified', at: 256.04, ballot: 0 },
    ]),
    146,
  )
  const recovered: TimelineEvent[] = [
    ...BEGUN,
    ordered,
    { what: 'ordered', at: 500, ballot: 2 },
    { what: 'locked', at: 520, ballot: 2 },
  ]
  assert.is(phase3MsOf(recovered), 20)
})

test('no duration is reported if phase 3 did not run, or its events are not remembered', () => {
  assert.is(phase3MsOf(undefined), null)
  assert.is(phase3MsOf(null), null)
  assert.is(phase3MsOf(BEGUN), null)
  // The batch was decided by votes alone, so its certificate has no ballot.
  assert.is(phase3MsOf([...BEGUN, { what: 'ordered', at: 110, ballot: 0 }, { what: 'certified', at: 120 }]), null)
  // This signer received only the certificate, or the order of another ballot.
  assert.is(phase3MsOf([...BEGUN, { what: 'certified', at: 120, ballot: 0 }]), null)
  assert.is(
    phase3MsOf([...BEGUN, { what: 'ordered', at: 110, ballot: 0 }, { what: 'certified', at: 300, ballot: 1 }]),
    null,
  )
})

test.run()
