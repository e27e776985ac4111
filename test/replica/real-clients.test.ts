// runs in CI
// time limit: 300 s
/** The library's client against the API of simulated replicas. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { formatTraceLine } from '../../src/lib/simulator/format-event-trace.js'
import { simulateReplicas, sweptVariation } from './simulation/run.js'

async function tracedRun() {
  const lines: string[] = []
  const outcome = await simulateReplicas(sweptVariation(4000000029), {
    trace: (line) => lines.push(formatTraceLine(line)),
  })
  return { outcome, lines }
}

test('a seed gives the same run, with every request and outcome of its clients', async () => {
  const [first, second] = [await tracedRun(), await tracedRun()]
  assert.equal(first.outcome.violations, [])
  for (const name of ['successful calls', 'failed calls', 'watched values'])
    assert.ok(first.outcome.totals?.[name], name)
  for (const [i, line] of first.lines.entries()) assert.is(second.lines[i], line)
  assert.equal(second.outcome, first.outcome)
})

test.run()
