// time limit: 240 s
// runs in CI
/**
 * Cluster files: the file defines the cluster, its load, its faults and its checks. An invalid file
 * is rejected with the line and the field. The tests observe the cluster while it runs.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { TransactionResult } from '../../src/lib/protocol/contract/transactions.js'
import type { CheckResult } from '../../src/lib/tools/bench/run-load-with-faults.js'
import { AcknowledgedTransactions, checkDurability } from '../../src/lib/tools/bench/run-load-with-faults.js'
import type { ClusterStatus } from '../../src/lib/tools/cluster/status/collect-status.js'
import { longTest } from '../long-run.js'
import { LiveCluster } from './live-cluster.js'
import { jsonOf } from './musig.js'

const cluster = new LiveCluster()
test.after(() => cluster.end())

const up = (text: string) => ['cluster', 'up', '--file', cluster.file('cluster.yaml', text)]

test('a bad file is refused with line and field, and nothing is started', async () => {
  for (const [text, reason] of [
    ['count: 5\n  seed: 1', /cluster\.yaml:1: Nested mappings are not allowed/],
    ['count: 5\ncount: 6', /cluster\.yaml:2: Map keys must be unique/],
    ['- count', /cluster\.yaml: it needs fields/],
    ['count: 5\n\ncuont: 6', /cluster\.yaml:3: cuont: there is no such field; there are count, /],
    ['constructor: 5', /cluster\.yaml:1: constructor: there is no such field/],
    ['count: many', /cluster\.yaml:1: count: .*integer.*many/],
    ['tree: [random]\nfanout: {a: 1}', /cluster\.yaml:2: fanout: it needs a text, a number/],
    ['explorer: true', /cluster\.yaml:1: explorer: there is no such field/],
    ['seed: a\nload:\n  clients: 0', /cluster\.yaml:3: clients: .*greater than or equal to 1/],
    ['load:\n  cluster: other', /cluster\.yaml:2: cluster: there is no such field; there are seconds, /],
    ['load: 5', /cluster\.yaml:1: load: it needs fields/],
    [
      'regions: [eu, us]\ndistance: {eu: {asia: 5}}',
      /cluster\.yaml:2: asia: “regions” has no such region; it has eu, us/,
    ],
    ['distance: far', /cluster\.yaml:1: distance: it is not a number from 0 to 60000/],
    ['at:\n  soon: heal', /cluster\.yaml:2: soon: it is not a time/],
    ['at:\n  1: down', /cluster\.yaml:2: 1: “down” is not a command that a scenario can run; there are admit, /],
    ['at:\n  1: [heal, kill x]', /cluster\.yaml:2: 1: “x” is not a valid signer or peer/],
    ['count: 4\nat:\n  1: kill 4', /cluster\.yaml:3: 1: there is no signer 4; they are numbered 0 to 3/],
    ['at:\n  1: partition 0/7', /cluster\.yaml:2: 1: there is no signer 7; they are numbered 0 to 6/],
    ['hold:\n  speed: 5', /cluster\.yaml:2: speed: this is not measured; there are executed, /],
    ['hold:\n  errors: few', /cluster\.yaml:2: errors: it is not a number/],
  ] as const)
    await cluster.refused(up(text), 2, 'BAD_INPUT', reason)
  await cluster.refused(['cluster', 'status'], 2, 'NOT_FOUND', /there is no cluster/)
})

const FILE = `
count: 5
seed: file
machine: documents
regions: [near, far]
distance: {near: {far: 10}}
load: {seconds: 4, clients: 4, conflicts: 0.5}
`

longTest('the checks pass although a signer dies and another is cut off for a while', async () => {
  // The load lasts long enough for 20 transactions on a busy machine.
  const longer = FILE.replace('seconds: 4', 'seconds: 15')
  const text = `${longer}at:\n  1: kill 3\n  2: [partition 1, heal]\n  3: restart 3\nhold: {executed: 20, errors: 0}`
  const { held, network } = (await cluster.document(up(text))) as unknown as ClusterStatus & { held: CheckResult[] }
  assert.equal(
    held.filter(({ holds }) => !holds),
    [],
  )
  assert.equal(held.map(({ what }) => what).slice(3), ['executed', 'errors'])
  // Signers alternate between the two regions.
  assert.equal(network.links.length, 2 * 3 * 2)
  assert.ok(network.links.every(({ from, to, delayMs }) => (from - to) % 2 !== 0 && delayMs === 10))
})

test('a failed check is named and gives exit code 1', async () => {
  const outcome = await cluster.musig([
    ...up(`${FILE.replace('seconds: 4', 'seconds: 1')}hold: {executed: 1000000}`),
    '--json',
  ])
  assert.is(outcome.code, 1, outcome.stderr)
  const { held } = jsonOf(outcome) as unknown as { held: CheckResult[] }
  assert.equal(
    held.filter(({ holds }) => !holds).map(({ what, limit }) => [what, limit]),
    [['executed', 1_000_000]],
  )
})

test('an acknowledged transaction that no signer has is reported as missing', async () => {
  const client = cluster.client()
  try {
    const told = new AcknowledgedTransactions()
    const states = new Map([[0, await client.status({ from: 0 })]])
    assert.ok((await checkDurability(client, told, states, 0)).holds)
    told.add([{ txId: 'ab'.repeat(32), batchId: 'cd'.repeat(32), index: 0 } as unknown as TransactionResult])
    const { holds, seen } = await checkDurability(client, told, states, -10)
    assert.equal([holds, seen], [false, `signer 0 lacks ${'ab'.repeat(32)}`])
    assert.match(
      String((await checkDurability(client, told, states, 1_000_000)).seen),
      /^signer 0 has fewer transactions, 2 in all$/,
    )
  } finally {
    client.close()
  }
})

test('the cluster’s status is shown every second until Ctrl-C', async () => {
  /** Interrupts the command once, when it has printed its second status. */
  const afterTwo = (status: RegExp) => {
    let count = 0
    const isSecond = (text: string) => {
      const before = count
      count += text.match(status)?.length ?? 0
      return before < 2 && count >= 2
    }
    return { stopAt: { test: isSecond } as RegExp, stopAfterMs: 0 }
  }
  const [lines, text] = await Promise.all([
    cluster.process(['cluster', 'status', '--watch', '--json'], afterTwo(/^\{/gm)),
    cluster.process(['cluster', 'status', '--watch'], afterTwo(/^Cluster “default”/gm)),
  ])
  assert.equal([lines.code, text.code], [0, 0], lines.stderr + text.stderr)
  const states = lines.stdout
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line) as ClusterStatus)
  assert.ok(states.length >= 2)
  for (const { signers } of states) assert.is(signers.length, 5)
  assert.ok((text.stdout.match(/^Cluster “default”/gm) ?? []).length >= 2)
  assert.match(text.stdout, /^\d{4}-\d\d-\d\dT.*Z · Ctrl-C ends it$/m)
})

test.run()
