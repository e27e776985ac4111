// time limit: 1200 s
/** A cluster with fair order loses and repeats no write while it prunes or changes its epoch. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { until } from '../../until.js'
import { FairCluster, KEYS } from './fair-cluster.js'

async function withLoad(flags: string[], work: (cluster: FairCluster) => Promise<void>): Promise<void> {
  const cluster = new FairCluster()
  try {
    await cluster.start(...flags)
    cluster.startLoad()
    await cluster.awaitResults()
    await work(cluster)
  } finally {
    await cluster.end()
  }
}

test('signers are admitted and evicted, and the state machine is upgraded', () =>
  withLoad(['-n', '3'], async (cluster) => {
    for (const command of [
      ['cluster', 'admit'],
      ['cluster', 'evict', '0'],
      ['machine', 'upgrade', '--allow-unsandboxed', cluster.machineFile(2)],
    ]) {
      await cluster.good(command)
      await cluster.awaitResults()
    }
    await cluster.checkLoad([1, 2, 3])
    for (const key of KEYS)
      assert.match(
        cluster
          .countedOn(key)
          .map(({ version }) => version)
          .join(''),
        /^1+2+$/,
      )
    assert.is((await cluster.document(['cluster', 'status']))['order'], 'fair')
  }))

test('signers prune, and a new peer and a new signer start from a snapshot', () =>
  withLoad(['-n', '3', '--snapshot-every', '10'], async (cluster) => {
    const first = cluster.results[0]?.result.txId ?? ''
    const isPruned = async (from: number) => (await cluster.connection.show(first, { from })).ballot === null
    for (const signer of [0, 1, 2]) await until('pruning', () => isPruned(signer))
    await cluster.checkLoad([0, 1, 2])
    // Pruning this often could remove the batches after a snapshot before a slow node has them.
    await cluster.good(['cluster', 'down'])
    await cluster.good(['cluster', 'up', '--snapshot-every', '100000'])
    cluster.startLoad()
    await cluster.good(['cluster', 'up', '--peers', '1'])
    await cluster.good(['cluster', 'admit'])
    await cluster.checkLoad([0, 1, 2, 3, { peer: 0 }])
  }))

test('under retention, epochs pass by themselves', () =>
  withLoad(['-n', '3', '--retention', '20s'], async (cluster) => {
    await until('three epochs', async () => (await cluster.connection.briefStatus()).epoch >= 3, 300_000, 500)
    await cluster.good(['cluster', 'restart', '2'])
    await cluster.checkLoad([0, 1, 2])
  }))

test.run()
