// runs in CI
/** A longer retention period has earlier cut-off times, but a renewal must not go back. */
import { test } from 'uvu'
import { LiveCluster } from './live-cluster.js'

const cluster = new LiveCluster()
test.after(() => cluster.end())

test('a cluster renews directly after its retention period was raised', async () => {
  await cluster.good(['cluster', 'up', '-n', '1', '--delta', '0', '--retention', '30s'])
  for (const flags of [[], ['--retention', '1d'], []]) await cluster.good(['cluster', 'renew', ...flags])
})

test.run()
