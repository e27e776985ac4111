// time limit: 600 s
/**
 * A garbage-collection epoch with real processes. Expired transactions are removed from disk and
 * memory, transactions that could be resubmitted are kept, and none is executed twice.
 * `garbage-collection.long.test.ts` adds load and kill -9.
 */
import { readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { PeerStatusResponse } from '../../../src/lib/protocol/contract/status.js'
import type { Transaction } from '../../../src/lib/protocol/model/transaction.js'
import type { ClusterRecord } from '../../../src/lib/tools/cluster/cluster-folder.js'
import {
  type SignerSetChange,
  startGcEpoch,
} from '../../../src/lib/tools/cluster/reconfiguration/reconfigure-local-cluster.js'
import type { ClusterStatus } from '../../../src/lib/tools/cluster/status/collect-status.js'
import { until } from '../../until.js'
import { fetchWithToken } from './fetch-with-token.js'
import { bench, clientOf, cluster, ready } from './reconfiguration-fixture.js'

const NAME = 'renew'
const COUNT = 4

test.after(async () => {
  await bench.musig(['cluster', 'rm', '--cluster', NAME])
  bench.remove()
})

let made = 0
function transaction(key: string, expiry: number | null = null): Transaction {
  return {
    deps: [key],
    payload: Uint8Array.of(1),
    client: null,
    nonce: Uint8Array.of(1 + made++),
    expiry,
    signature: null,
  }
}

test('garbage collection removes expired transactions and keeps the others, also after a restart', async () => {
  await cluster(
    'up',
    '-n',
    String(COUNT),
    '--tolerance',
    '1/2',
    '--snapshot-every',
    '2',
    '--machine',
    'append',
    '--cluster',
    NAME,
  )
  const client = clientOf(NAME)
  const [short, lasting] = [transaction('a', Math.floor(Date.now() / 1000) + 60), transaction('a')]
  const [gone, stays] = [await client.submit(short), await client.submit(lasting)]
  const counts = [gone, stays].map(({ receipt }) => receipt?.ok && receipt.result)
  assert.equal(counts, [{ counts: [1] }, { counts: [2] }])

  const state = async (txId: string, to: number) =>
    client.show(txId, { from: to }).then(
      ({ status, receipt }) => [status, receipt],
      () => 'unknown',
    )
  // Pretend that the transaction has expired. Its result stays available until the
  // garbage-collection epoch after the one that lets signers drop it.
  const time = (short.expiry ?? 0) + 1
  let epoch = 0
  const isForgotten = async () => {
    const renewed = await startGcEpoch(bench.home, NAME, new AbortController().signal, time)
    assert.equal([renewed.epoch, renewed.n], [++epoch, COUNT])
    for (let i = 0; i < 5; i++) await client.submit(transaction('b'))
    const told = []
    for (let to = 0; to < COUNT; to++) told.push(await state(gone.txId, to))
    return told.every((one) => one === 'unknown')
  }
  await until('all have forgotten it', isForgotten, 90_000, 4_000)
  assert.ok(epoch > 1)

  const same = async () => {
    for (let to = 0; to < COUNT; to++) assert.equal(await state(stays.txId, to), ['executed', stays.receipt])
    assert.equal((await client.submit(lasting)).receipt, stays.receipt)
    assert.match(await client.submit(short).then(() => 'taken', String), /past its expiry/)
  }
  await same()
  const digests = ({ signers }: ClusterStatus) =>
    signers.map(({ executed, orderDigest, machineDigest }) => [executed, orderDigest, machineDigest])
  let before = digests(await ready(NAME))
  await until('all have executed the same', async () => {
    before = digests(await ready(NAME))
    return new Set(before.map(String)).size === 1
  })
  await cluster('down', '--cluster', NAME)
  await cluster('up', '--cluster', NAME)
  assert.equal(digests(await ready(NAME)), before)
  await same()
  // Heights continue to increase.
  const { position } = await client.submit(transaction('a'))
  assert.equal(position, { a: 3 })

  // A node that starts now can obtain only the data that garbage collection kept.
  const epochOfLoss = (await ready(NAME)).signers[0]?.epoch ?? 0
  await cluster('kill', '1', '--cluster', NAME)
  rmSync(join(bench.home, 'clusters', NAME, 'signers', '1', 'store'), { recursive: true })
  await cluster('restart', '1', '--accept-lost-history', '--accept-fork-risk', '--cluster', NAME)
  // The admission needs all four votes, and waits only briefly for a signer that is recovering.
  const allSign = async () =>
    (await ready(NAME)).signers.every(({ state, epoch }) => state === 'ready' && (epoch ?? 0) > epochOfLoss)
  await until('signer 1 signs again, and the epoch of its loss has ended', allSign, 90_000)
  assert.is((await cluster<SignerSetChange>('admit', '--force', '--cluster', NAME)).n, COUNT + 1)
  await cluster('up', '--peers', '1', '--cluster', NAME)
  await until('all sign again', allSign, 90_000)
  await same()
  assert.equal((await client.submit(transaction('a'))).position, { a: 4 })
  await until('all have executed the same', async () => {
    const { signers, peers } = await ready(NAME)
    return new Set([...signers, ...peers].map(({ machineDigest }) => machineDigest)).size === 1
  })

  // The peer was configured with only the initial signers.
  const { peers } = JSON.parse(
    readFileSync(join(bench.home, 'clusters', NAME, 'cluster.json'), 'utf8'),
  ) as ClusterRecord
  const links = async () => {
    const answer = await fetchWithToken(bench.home, new URL('/api/status', peers[0]?.url), NAME).then(
      (response) => response.json() as Promise<PeerStatusResponse>,
      () => undefined,
    )
    return answer?.connected.length
  }
  await until('the peer is linked to all signers', async () => (await links()) === COUNT + 1)
  await cluster('evict', '0', '--cluster', NAME)
  await until('the peer is linked to those who are left', async () => (await links()) === COUNT)
  client.close()
})

test.run()
