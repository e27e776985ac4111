// runs in CI
// time limit: 300 s
/** The library's client against the API of simulated replicas. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { MusigError } from '../../../src/lib/base/errors.js'
import { Client } from '../../../src/lib/client/client.js'
import { ListMachine } from '../../../src/lib/client/watching/list-machine.js'
import { formatTraceLine } from '../../../src/lib/simulator/format-event-trace.js'
import { simulateReplicas } from '../../simulation/replicas/run.js'
import { type Variation, variationOf, withClientFocus } from '../../simulation/replicas/variation.js'
import { replaceProperties } from '../../simulation/replicas/virtual-globals.js'

/** The final outage outlasts the time for which a watch may be stale, whatever else the seed chooses. */
const RUN: Variation = {
  ...withClientFocus(variationOf(1)),
  ...{ n: 4, tolerance: '1/3', isFair: false, timeBoundMs: 10_000, retentionSeconds: 3600 },
  ...{ lateShare: 0, stallShare: 0, endsWithOutage: true },
}

async function tracedRun() {
  const lines: string[] = []
  const outcome = await simulateReplicas(RUN, {
    trace: (line) => lines.push(formatTraceLine(line)),
  })
  return { outcome, lines }
}

test('a seed gives the same run, with every request and outcome of its clients', async () => {
  const [first, second] = [await tracedRun(), await tracedRun()]
  assert.equal(first.outcome.violations, [])
  for (const name of ['successful calls', 'failed calls', 'watched values', 'pages of lists'])
    assert.ok(first.outcome.totals?.[name], name)
  for (const [i, line] of first.lines.entries()) assert.is(second.lines[i], line)
  assert.equal(second.outcome, first.outcome)
})

const { submit } = Client.prototype
const FAULTS: [found: RegExp, methods: Partial<Client>][] = [
  [/after close/, { close() {} }],
  [
    /took effect after the definite error/,
    {
      async submit(this: Client, transaction, options) {
        const result = await submit.call(this, transaction, options)
        // The last client of a run must be served, and gives only a timeout.
        if (!options?.wait) return result
        throw new MusigError('REJECTED', 'a false rejection')
      },
    },
  ],
]

for (const [found, methods] of FAULTS)
  test(`a run finds a faulty client: ${found.source}`, async () => {
    const restore = replaceProperties(Client.prototype, methods)
    const { violations } = await simulateReplicas(RUN).finally(restore)
    assert.match(violations[0] ?? '', found)
  })

test('a run finds a list that is stale without a warning', async () => {
  const { step } = ListMachine.prototype
  const restore = replaceProperties(ListMachine.prototype, {
    step(this: ListMachine, ...input: Parameters<ListMachine['step']>) {
      return step.apply(this, input).filter(({ type }) => type !== 'report')
    },
  })
  const { violations } = await simulateReplicas(RUN).finally(restore)
  assert.match(violations[0] ?? '', /the list .* is stale for \d+ ms without a warning/)
})

test.run()
