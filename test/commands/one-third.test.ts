// runs in CI
/** A cluster moves to the tolerance 1/3 by export and import, and serves with one signer down. */
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { BenchResult } from '../../src/lib/tools/bench/benchmark.js'
import { benchRows } from '../../src/lib/tools/bench/format-benchmark-results.js'
import { LiveCluster } from './live-cluster.js'

const cluster = new LiveCluster()
const SHORT = ['--seconds', '0.5', '--warm-up', '0', '--clients', '4']
const exported = join(cluster.home, 'state.jsonl')

test.before(async () => {
  const old = ['--cluster', 'old']
  await cluster.good(['cluster', 'up', '-n', '1', ...old])
  await cluster.tx(['open', 'alice', '100', ...old])
  await cluster.good(['state', 'export', exported, ...old])
  await cluster.up('ledger', ['--tolerance', '1/3', '--genesis', exported])
  await cluster.good(['cluster', 'kill', '1'])
})
test.after(async () => {
  await cluster.musig(['cluster', 'rm', '--cluster', 'old'])
  await cluster.end()
})

test('three signers verify results on the imported state, and confirm an export', async () => {
  await cluster.tx(['open', 'bob', '0'])
  const { receipt, verified, path } = await cluster.tx(['transfer', 'alice', 'bob', '30'])
  assert.equal([receipt?.ok, verified, path], [true, true, 'slow'])
  assert.match((await cluster.good(['query', 'acct:alice', '--fresh'])).stdout, /\b70\b/)
  assert.is((await cluster.document(['state', 'export', exported, '--force']))['isConfirmed'], true)
})

test('verify manifest names the thresholds that differ from the quorum', async () => {
  const verdict = await cluster.document(['verify', 'manifest', join(cluster.home, 'clusters/default/manifest.json')])
  const names = ['quorum', 'fastQuorum', 'resultThreshold', 'crashBound', 'asyncByzantineBound']
  assert.equal(
    names.map((name) => verdict[name]),
    [3, 4, 3, 1, 1],
  )
})

test('bench names the signer that is down, and neither submits to it nor waits for its metrics', async () => {
  const result = (await cluster.document(['bench', ...SHORT, '--entries', '4'])) as unknown as BenchResult
  assert.equal([result.down, result.errors, result.usageFault], [['signer-1'], {}, null])
  assert.ok(result.executed >= 4)
  assert.is(new Map(benchRows(result)).get('signers that were down'), 'signer-1')
})

test('bench gives the tolerance to its temporary cluster, which refuses a delay bound', () =>
  cluster.refused(['bench', '-n', '4', '--tolerance', '1/3', '--delta', '50'], 2, 'BAD_INPUT', /no synchrony guard/))

test.run()
