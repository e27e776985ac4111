/**
 * Admits a signer to a local cluster. `epochs-under-load.long.test.ts` adds evictions, load and
 * crashes.
 */
import { readFileSync } from 'node:fs'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../../src/lib/base/errors.js'
import { ClusterFolder } from '../../../src/lib/tools/cluster/cluster-folder.js'
import { LiveCluster } from '../../commands/live-cluster.js'

const cluster = new LiveCluster()
test.after(() => cluster.end())

test('an admitted signer takes the next number, and commits a transaction', async () => {
  await cluster.good(['cluster', 'up', '-n', '2'])
  const { epoch, signer, n } = await cluster.document(['cluster', 'admit', '--name', 'eve'])
  assert.equal([epoch, signer, n], [1, 2, 3])
  const { status, votes } = await cluster.tx(['open', 'alice', '--to', '2', '--timeout', '60000'])
  assert.equal([status, votes], ['executed', 3])
})

test('the admitted signer’s port follows its cluster’s ports, so clusters with one name do not compete', () => {
  const { signers } = new ClusterFolder(cluster.home, 'default').read()
  const [first = 0, , admitted = 0] = signers.map(({ url }) => Number(new URL(url).port))
  // The search wraps around after 20,701 ports, and skips ports that are in use.
  assert.ok((admitted - first + 20_701) % 20_701 < 100, `ports ${first} and ${admitted}`)
})

test('the admitted signer labels its log and its metrics with its number', async () => {
  const folder = new ClusterFolder(cluster.home, 'default')
  const { log, url } = present(folder.read().signers[2], 'the admitted signer')
  const metrics = await (await fetch(new URL('/metrics', url), { headers: { connection: 'close' } })).text()
  assert.equal([...new Set(metrics.match(/self="[^"]*"/g))], ['self="2"'])
  assert.equal([...new Set(readFileSync(folder.resolve(log), 'utf8').match(/"self":[^,]*/g))], ['"self":2'])
})

test.run()
