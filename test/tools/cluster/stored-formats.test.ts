// runs in CI
// time limit: 300 s
/** Clusters of earlier releases start unchanged. `sandbox-engines.long` has the formats 4 and 5. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { ClusterStatus } from '../../../src/lib/tools/cluster/status/collect-status.js'
import { unpackStoredCluster } from '../../stored-clusters.js'
import { withCounters } from './reconfiguration/counter-cluster.js'
import { bench } from './reconfiguration-fixture.js'

test.after(() => bench.remove())

for (const [format, name, transaction] of [
  [1, 'changed', ['open', 'later', '1']],
  [2, 'own', ['submit', 'later', '--deps', 'counter:later']],
  [3, 'imported', ['open', 'later', '1']],
  [6, 'timed', ['submit', 'later', '--deps', 'tally:later']],
  [7, 'granting', ['submit', 'later', '--deps', 'tally:later,musig:reader:all']],
  [8, 'renewed', ['submit', 'later', '--deps', 'tally:later,musig:reader:all']],
  [9, 'replaced', ['submit', 'later', '--deps', 'tally:later,musig:reader:all']],
  [10, 'guarded', ['open', 'later', '1']],
  [11, 'published', ['submit', 'later', '--deps', 'tally:later,musig:reader:all']],
  [12, 'salted', ['open', 'later', '1']],
] as const)
  test(`a cluster of format ${format} has its digests and values, and executes a new transaction`, () =>
    withCounters(name, async (cluster) => {
      const stored = unpackStoredCluster(format, name, `${bench.home}/clusters`)
      await cluster.musig('cluster', 'up')
      const { signers } = await cluster.musig<ClusterStatus>('cluster', 'status')
      const digests = signers
        .filter(({ evictedIn }) => evictedIn === null)
        .map(({ index, executed, orderDigest, machineDigest }) => ({ index, executed, orderDigest, machineDigest }))
      assert.equal(digests, stored.signers)
      assert.equal((await cluster.musig<{ value: unknown }>('query', stored.path)).value, stored.value)
      assert.is((await cluster.musig<{ status: string }>('tx', ...transaction)).status, 'executed')
    }))

test.run()
