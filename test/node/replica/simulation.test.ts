// runs in CI
/** Real replicas on a virtual disk, clock and network. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { formatTraceLine } from '../../../src/lib/simulator/format-event-trace.js'
import { simulateReplicas } from '../../simulation/replicas/run.js'
import { variationOf } from '../../simulation/replicas/variation.js'

async function tracedRun() {
  const lines: string[] = []
  const outcome = await simulateReplicas(variationOf(4), { trace: (line) => lines.push(formatTraceLine(line)) })
  return { outcome, lines }
}

test('a seed gives the same run, with pruning, crashes and state sync', async () => {
  const [first, second] = [await tracedRun(), await tracedRun()]
  assert.equal(first.outcome.violations, [])
  assert.ok(first.outcome.totals?.['state syncs'])
  assert.equal(second.outcome, first.outcome)
  for (const [i, line] of first.lines.entries()) assert.is(second.lines[i], line)
})

test.run()
