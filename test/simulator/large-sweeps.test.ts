// runs in CI
/** The sweeps combine the lock round with the rules of large clusters and with every kind of tree. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../src/lib/base/errors.js'
import type { TraceLine } from '../../src/lib/simulator/format-event-trace.js'
import { runSweep } from '../simulation/sweep-runner.js'
import { SWEEPS } from '../simulation/sweeps.js'

const CASES = [
  {
    name: 'byzantine',
    first: 10_000_000_000,
    seeds: 12,
    reached: ['flat trees', 'trees that follow the size of a batch'],
  },
  { name: 'large', first: 10_000_000_014, seeds: 3, reached: ['19 signers', '31 signers'] },
]

for (const { name, first, seeds, reached } of CASES)
  test(`the sweep ${name} recovers along a tree, and has ${reached.join(' and ')}`, async () => {
    let isForwarded = false
    const trace = ({ what, data }: TraceLine) => {
      isForwarded ||= what === 'message' && (data as { type: string }).type === 'forwarded'
    }
    const options = { first, seeds, isOneThird: true, trace }
    const { failures, traits } = await runSweep(present(SWEEPS[name], 'a sweep'), { ...options, priority: 'epoch' })
    assert.equal(failures, [])
    for (const trait of reached) assert.ok(traits[trait], trait)
    assert.ok(isForwarded, 'no ballot ran along a tree')
  })

test.run()
