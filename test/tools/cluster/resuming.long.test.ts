// time limit: 900 s
/**
 * Signers are killed under load at arbitrary moments while they write their state. A signer ends up
 * with the same state as the others, whether it resumes from its stored state or executes
 * everything again.
 */
import { readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { ClusterStatus } from '../../../src/lib/tools/cluster/status/collect-status.js'
import { LiveCluster } from '../../commands/live-cluster.js'
import { until } from '../../until.js'

const KILLED = 1
const cluster = new LiveCluster()
const folder = join(cluster.home, 'clusters', 'default')

test.after(() => cluster.end())

async function isLevel(): Promise<boolean> {
  const { signers } = (await cluster.document(['cluster', 'status'])) as unknown as ClusterStatus
  const [first] = signers
  return signers.every(
    ({ orderDigest, machineDigest }) =>
      orderDigest && orderDigest === first?.orderDigest && machineDigest === first?.machineDigest,
  )
}

/**
 * From the killed signer's last start: the number of replayed records and the total number of
 * executed batches.
 */
function lastStart(): { records: number; executed: number } {
  const lines = readFileSync(join(folder, 'logs', `${KILLED}.log`), 'utf8').split('\n')
  assert.ok(!lines.some((line) => line.includes('is unusable')), 'a state was refused')
  return JSON.parse(lines.filter((line) => line.includes('"signer started"')).at(-1) ?? '{}')
}

const load = [
  '--cluster',
  'default',
  '--clients',
  '16',
  '--group',
  '250',
  '--entries',
  '1',
  '--seconds',
  '12',
  '--warm-up',
  '0',
]

test('after a clean shutdown a signer re-executes almost nothing', async () => {
  await cluster.document(['cluster', 'up', '-n', '5', '--tolerance', '1/2', '--pack', '1', '--machine', 'append'])
  await cluster.document(['bench', ...load])
  await until('all have the same', isLevel, 120_000)
  await cluster.good(['cluster', 'down'])
  await cluster.good(['cluster', 'up'])
  const { records, executed } = lastStart()
  // Each batch has at least a record of its arrival.
  assert.ok(records < executed, `${records} records, ${executed} batches`)
  await until('all have the same', isLevel, 120_000)
})

test('a signer that is killed under load resumes from its stored state and matches the others', async () => {
  for (const afterMs of [5_000, 7_000, 9_500]) {
    const bench = cluster.document(['bench', ...load])
    await new Promise((resolve) => setTimeout(resolve, afterMs))
    await cluster.good(['cluster', 'kill', String(KILLED)])
    await bench
    await cluster.good(['cluster', 'restart', String(KILLED)])
    await until('all have the same', isLevel, 120_000)
  }
})

test('a signer that re-executes everything also matches the others', async () => {
  await cluster.good(['cluster', 'kill', String(KILLED)])
  rmSync(join(folder, 'signers', String(KILLED), 'store', 'checkpoint'))
  await cluster.good(['cluster', 'restart', String(KILLED)])
  const { records, executed } = lastStart()
  assert.ok(records > executed)
  await until('all have the same', isLevel, 120_000)
})

test.run()
