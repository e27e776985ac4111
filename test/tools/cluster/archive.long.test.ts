// time limit: 600 s
/**
 * Batches that signers have evicted from memory, tested through the built command line: a new
 * signer receives all of them, and queries about them still work.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { BatchResponse } from '../../../src/lib/protocol/contract/batches.js'
import type { ClusterStatus } from '../../../src/lib/tools/cluster/status/collect-status.js'
import { LiveCluster } from '../../commands/live-cluster.js'
import { until } from '../../until.js'
import { fetchWithToken } from './fetch-with-token.js'

const cluster = new LiveCluster()

test.after(() => cluster.end())

async function status(): Promise<ClusterStatus> {
  return (await cluster.document(['cluster', 'status'])) as unknown as ClusterStatus
}

/** Whether all nodes have executed the same batches. */
function isLevel({ signers, peers }: ClusterStatus): boolean {
  const all = [...signers, ...peers]
  return all.every(
    ({ orderDigest, machineDigest }) => orderDigest === all[0]?.orderDigest && machineDigest === all[0]?.machineDigest,
  )
}

let first: BatchResponse | undefined

async function answered(batchId: string, signer: number): Promise<BatchResponse> {
  const { url } = (await status()).signers[signer] ?? {}
  return (await (await fetchWithToken(cluster.home, `${url}/api/batches/${batchId}`)).json()) as BatchResponse
}

test('signers execute more than they keep in memory', async () => {
  await cluster.document(['cluster', 'up', '-n', '4', '--tolerance', '1/2', '--machine', 'append'])
  const { batchId } = await cluster.tx(['submit', 'one', '--deps', 'first'])
  assert.ok(batchId)
  first = await answered(batchId, 0)
  // A cluster with very many keys cannot change its signers.
  const keys = ['--conflicts', '1', '--hot-keys', '500', '--entries', '1']
  const load = ['--clients', '16', '--group', '250', '--payload', '1024', '--seconds', '10', '--warm-up', '0']
  await cluster.document(['bench', '--cluster', 'default', ...keys, ...load])
  await until('all have executed it', async () => isLevel(await status()))
})

test('the details of the first batch are read back unchanged', async () => {
  assert.ok(first)
  const { phases, totalMs, ...known } = await answered(first.batchId, 0)
  const { phases: _, totalMs: __, ...before } = first
  assert.equal(known, before)
})

test('a new peer and a new signer receive every batch', async () => {
  await cluster.document(['cluster', 'up', '--peers', '1'])
  await until('the peer has it', async () => isLevel(await status()), 120_000)
  await cluster.document(['cluster', 'admit', '--force'])
  await until(
    'the new signer has it',
    async () => (await status()).signers.length === 5 && isLevel(await status()),
    120_000,
  )
})

test('the results are the same after a restart', async () => {
  const before = (await status()).signers[0]
  await cluster.good(['cluster', 'down'])
  await cluster.document(['cluster', 'up'])
  const after = await status()
  assert.ok(isLevel(after))
  assert.equal(
    [after.signers[0]?.orderDigest, after.signers[0]?.machineDigest],
    [before?.orderDigest, before?.machineDigest],
  )
})

test.run()
