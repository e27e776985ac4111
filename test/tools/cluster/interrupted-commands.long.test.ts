// time limit: 300 s
/** Interrupted reconfigurations, and the settings that must survive into a later epoch. */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { evictSigner } from '../../../src/lib/tools/cluster/reconfiguration/reconfigure-local-cluster.js'
import type { ClusterStatus } from '../../../src/lib/tools/cluster/status/collect-status.js'
import { bench, cluster } from './reconfiguration-fixture.js'

test.after(async () => {
  for (const name of ['broken', 'stuck']) await bench.musig(['cluster', 'rm', '--cluster', name])
  bench.remove()
})

test('an eviction that is interrupted while it still queries the signers evicts no signer', async () => {
  await cluster('up', '--cluster', 'broken', '-n', '4', '--tolerance', '1/2')
  const stop = new AbortController()
  setTimeout(() => stop.abort(), 5)
  await evictSigner(bench.home, 'broken', 3, stop.signal).catch(() => {})
  assert.is((await cluster<ClusterStatus>('status', '--cluster', 'broken')).epoch, 0)
  await cluster('rm', '--cluster', 'broken')
})

test('a cluster restarts after an eviction that its record lacks, and a partition persists in a later epoch', async () => {
  await cluster('up', '--cluster', 'stuck', '-n', '4', '--tolerance', '1/2')
  const file = join(bench.home, 'clusters', 'stuck', 'cluster.json')
  const before = readFileSync(file, 'utf8')
  await cluster('evict', '3', '--cluster', 'stuck')
  const after = readFileSync(file, 'utf8')
  // As after a kill -9, or a Ctrl-C while there was no quorum.
  writeFileSync(file, before)
  await cluster('down', '--cluster', 'stuck')
  await cluster('up', '--cluster', 'stuck')
  assert.ok((await cluster<ClusterStatus>('status', '--cluster', 'stuck')).ready)

  await cluster('down', '--cluster', 'stuck')
  writeFileSync(file, after)
  await cluster('up', '--cluster', 'stuck')
  await cluster('partition', '0/1-2', '--cluster', 'stuck')
  await cluster('down', '--cluster', 'stuck')
  await cluster('up', '--cluster', 'stuck')
  const { network, signers } = await cluster<ClusterStatus>('status', '--cluster', 'stuck')
  assert.equal(network.partition, [[0], [1, 2], [3]])
  assert.equal(
    signers.map(({ state }) => state),
    ['partitioned', 'partitioned', 'partitioned', 'evicted'],
  )
})

test.run()
