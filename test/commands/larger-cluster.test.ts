// runs in CI
/** A new cluster with retention, shared processes and `--fanout auto`, through its commands. */
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { newTransaction } from '../../src/index.js'
import { LiveCluster } from './live-cluster.js'

const cluster = new LiveCluster()
const UP = 'cluster up -n 11 --pack 11 --tolerance 1/3 --retention 1d --machine append --fanout auto'.split(' ')

test.before(async () => void (await cluster.good(UP)))
test.after(() => cluster.end())

test('the first transaction waits for no epoch, and a repeated cluster up starts none', async () => {
  const client = cluster.client()
  try {
    assert.is((await client.status()).epoch, 1)
    await cluster.tx(['submit', 'small', '--deps', 'k'])
    await cluster.good(UP)
    assert.is((await client.status()).epoch, 1)
  } finally {
    client.close()
  }
})

test('the tree, the timeline and the offline tree agree on the deep tree of a large batch', async () => {
  const client = cluster.client()
  try {
    const manifest = await client.manifest()
    const large = () => newTransaction(manifest, { deps: ['k'], payload: new Uint8Array(32_000) })
    const results = await Promise.all(Array.from({ length: 12 }, () => client.submit(large())))
    const { batchId, initiator, batchBytes, tree } = await client.description(results[6]?.txId ?? '')
    assert.ok(tree.depth > 1, `the tree of ${batchBytes} bytes is flat`)
    const edgesOf = (nodes: unknown) =>
      (nodes as typeof tree.nodes).map(({ parent, signer }) => `${parent} ${signer}`).sort()
    const offline = [
      'tree',
      batchId,
      '--manifest',
      join(cluster.home, 'clusters/default/manifest.json'),
      '--root',
      `${initiator}`,
    ]
    for (const words of [
      ['tree', batchId],
      ['timeline', batchId],
      [...offline, '--batch-bytes', `${batchBytes}`],
    ]) {
      const shown = await cluster.document(['inspect', ...words])
      assert.equal(edgesOf(shown['nodes'] ?? shown['signers']), edgesOf(tree.nodes), words.join(' '))
    }
    assert.match((await cluster.musig(['inspect', ...offline])).stderr, /give --batch-bytes/)
  } finally {
    client.close()
  }
})

test.run()
