// time limit: 600 s
/** Order files of a real cluster verify across reconfigurations, and pruning is explained. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { OrderedBatch } from '../../../src/pure.js'
import { LiveCluster, type TxDocument } from '../../commands/live-cluster.js'
import { until } from '../../until.js'

const clusters = [new LiveCluster(), new LiveCluster(), new LiveCluster()] as const
test.after(() => Promise.all(clusters.map((cluster) => cluster.end())).then(() => {}))

test('a range across two reconfigurations verifies, also after the cluster has stopped', async () => {
  const [cluster] = clusters
  await cluster.up('ledger', ['--order', 'fair'])
  await cluster.refused(['tx', 'export', '-'], 2, 'NOT_FOUND', /no executed batch with transactions/)
  const sent: TxDocument[] = [await cluster.tx(['open', 'zoe', '100']), await cluster.tx(['open', 'bob', '5'])]
  for (const step of [
    ['admit', '--force'],
    ['evict', '0'],
  ]) {
    await cluster.good(['cluster', ...step])
    sent.push(await cluster.tx(['transfer', 'zoe', 'bob', '1']))
  }
  const ids = sent.map(({ txId }) => txId) as [string, string, string, string]
  await until(
    'the last batch',
    async () => (await cluster.musig(['tx', 'export', '-', '--last', ids[3], '--from', '1'])).code === 0,
  )
  const file = join(cluster.folder, 'order.json')
  const verified = async () => {
    const batches = (await cluster.document(['verify', 'order', file]))['batches'] as OrderedBatch[]
    return batches.flatMap(({ epoch, transactions }) =>
      transactions.flatMap(({ txId, duplicateOf }) => (duplicateOf ? [] : `${epoch}:${ids.indexOf(txId)}`)),
    )
  }
  const ranges: [string[], string[]][] = [
    [['--last', ids[3].slice(0, 8), '--batches', '1'], ['2:3']],
    [['--first', ids[1], '--batches', '1'], ['0:1']],
    [
      ['--first', ids[1], '--last', ids[2]],
      ['0:1', '1:2'],
    ],
    [[], ['0:0', '0:1', '1:2', '2:3']],
  ]
  for (const [range, expected] of ranges) {
    const { batches } = await cluster.document(['tx', 'export', file, '--from', '1', ...range])
    if (range.includes('--batches')) assert.is(batches, 1)
    // A concurrent batch may repeat a transaction from before the range.
    const listed = (await verified()).filter((one) => one >= (expected[0] as string))
    assert.equal(listed, expected)
  }
  await cluster.refused(['tx', 'export', '-', '--first', ids[2], '--last', ids[0]], 2, 'BAD_INPUT', /swap them/)
  await cluster.refused(['tx', 'export', '-', '--last', 'abcdef12'], 2, 'NOT_FOUND', /abcdef12/)
  assert.equal((await cluster.document(['inspect', 'faults']))['evidence'], [])
  await cluster.good(['cluster', 'down'])
  assert.match((await cluster.good(['verify', 'order', '-'], readFileSync(file))).stdout, /^Valid +4 transactions/m)
})

test('a pruned batch cannot be exported, and the error names the way out', async () => {
  const [, cluster] = clusters
  await cluster.up('ledger', ['--order', 'fair', '--snapshot-every', '2'])
  const { txId } = await cluster.tx(['open', 'zoe', '100'])
  const command = ['tx', 'export', '-', '--from', '0']
  let accounts = 0
  await until('the first batch to be pruned', async () => {
    await cluster.tx(['open', `other${accounts++}`, '1'])
    return /pruned/.test((await cluster.musig([...command, '--first', txId])).stderr)
  })
  await cluster.refused([...command, '--first', txId], 2, 'NOT_FOUND', /pruned it; query an archive node/)
  assert.match((await cluster.musig([...command, '--batches', '1000'])).stderr, /has pruned the/)
})

test('a cluster without fair order has nothing to export', async () => {
  const [, , cluster] = clusters
  await cluster.up()
  await cluster.refused(['tx', 'export', '-'], 2, 'BAD_INPUT', /was not created with --order fair/)
})

test.run()
