// runs in CI
/** The commands bring the token to a new local cluster, and a stored one requires it on request. */
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { ClusterFolder } from '../../src/lib/cluster/cluster-folder.js'
import { LiveCluster } from '../commands/live-cluster.js'
import { unpackStoredCluster } from '../stored-clusters.js'
import { fetchWithToken } from './fetch-with-token.js'

async function statusCodes(home: string, name = 'default'): Promise<number[][]> {
  const { signers, peers } = new ClusterFolder(home, name).read()
  const urls = [signers[0], peers[0]].map((node) => `${node?.url}/api/status?brief`)
  return Promise.all(
    urls.map(async (url) => [(await fetch(url)).status, (await fetchWithToken(home, url, name)).status]),
  )
}

const PRIVATE = [
  [401, 200],
  [401, 200],
]

test('a new cluster and its peer serve only the holder of the token', async () => {
  const cluster = new LiveCluster()
  try {
    await cluster.good(['cluster', 'up', '-n', '1', '--peers', '1'])
    assert.equal(await statusCodes(cluster.home), PRIVATE)
    assert.is(new ClusterFolder(cluster.home, 'default').read().peers[0]?.confirm, 1, 'the peer asks f + 1 signers')
    assert.not.match((await cluster.good(['cluster', 'status'])).stdout, '--require-token')
  } finally {
    await cluster.end()
  }
})

test('a stored cluster keeps its open reads, and its status names the step that ends them', async () => {
  const cluster = new LiveCluster()
  const run = (...words: string[]) => cluster.good(['cluster', ...words, '--cluster', 'guarded'])
  unpackStoredCluster(10, 'guarded', join(cluster.home, 'clusters'))
  try {
    await run('up', '--peers', '1')
    assert.equal((await statusCodes(cluster.home, 'guarded')).flat(), [200, 200, 200, 200])
    assert.match((await run('status')).stdout, '--require-token')
    await run('down')
    await run('up', '--require-token')
    assert.equal(await statusCodes(cluster.home, 'guarded'), PRIVATE)
    assert.not.match((await run('status')).stdout, '--require-token')
  } finally {
    await run('rm')
    cluster.remove()
  }
})

test.run()
