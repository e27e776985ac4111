// alone
/**
 * A cluster with fair order serves a burst that is larger than a report. The file runs alone,
 * because one process does the work of four signers within the benchmark's request timeout.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { BenchResult } from '../../../src/lib/tools/bench/benchmark.js'
import { LiveCluster } from '../../commands/live-cluster.js'

test('signers that share a process and its signing thread serve more callers than a report lists', async () => {
  const cluster = new LiveCluster()
  try {
    await cluster.up('append', ['--order', 'fair'])
    const load = ['--clients', '12', '--group', '250', '--seconds', '3', '--warm-up', '0']
    const { executed, errors } = (await cluster.document(['bench', ...load])) as unknown as BenchResult
    assert.equal(errors, {})
    assert.ok(executed >= 3000, `${executed} executed`)
    await cluster.good(['cluster', 'status'])
  } finally {
    await cluster.end()
  }
})

test.run()
