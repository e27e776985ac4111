// time limit: 240 s
/**
 * Signers that prune their stores on disk: status, restart from a snapshot, receipts of pruned
 * transactions, and bounded store size.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Client } from '../../../src/lib/client/client.js'
import type { RunningSigner } from '../../../src/lib/node/signer/running-signer.js'
import { openStore } from '../../../src/lib/node/storage/leveldb-record-store.js'
import type { SignerStatusResponse } from '../../../src/lib/protocol/contract/status.js'
import { type Transaction, transactionId } from '../../../src/lib/protocol/model/transaction.js'
import { until } from '../../until.js'
import { type ClusterFiles, clusterFiles, putDocument, TOKEN } from '../cluster-fixture.js'
import { startSigner } from '../signers-fixture.js'

const N = 5
const EVERY = 20
const test = suite('signers that prune')

let files: ClusterFiles
let client: Client
const signers: (RunningSigner | undefined)[] = []
const submitted: Transaction[] = []

const status = (from: number): Promise<SignerStatusResponse> => client.status({ from })
const start = async (index: number): Promise<void> => {
  signers[index] = await startSigner(files, index)
}
const stop = async (index: number): Promise<void> => {
  await signers[index]?.stop()
  signers[index] = undefined
}

async function work(batches: number, to: readonly number[]): Promise<void> {
  for (let i = 0; i < batches; i++) {
    const transaction = putDocument(files.manifest, `d${submitted.length % 7}`, { i: 'x'.repeat(2000) })
    const result = await client.submit(transaction, { to: to[i % to.length] ?? 0, timeoutMs: 60_000 })
    assert.is(result.receipt?.ok, true)
    submitted.push(transaction)
  }
}

async function agreed(indices: readonly number[]): Promise<boolean> {
  const states = await Promise.all(indices.map(status))
  return (
    new Set(states.map(({ orderDigest, machineDigest, executed }) => `${orderDigest} ${machineDigest} ${executed}`))
      .size === 1
  )
}

const connected = async (count: number): Promise<boolean> => {
  const up = signers.flatMap((signer) => (signer ? [signer.index] : []))
  return (await Promise.all(up.map(status))).every((one) => one.connected.length === count - 1)
}

test.before(async () => {
  files = await clusterFiles(N, 'pruning')
  files.configs = files.configs.map((config) => ({ ...config, snapshotEvery: EVERY }))
  client = new Client({ addresses: files.addresses, token: TOKEN, verify: false })
  for (let i = 0; i < N; i++) await start(i)
  await until('all are connected', () => connected(N))
})

test.after(async () => {
  client?.close()
  for (const signer of signers) await signer?.stop()
  files?.remove()
})

test('all signers prune the batches that all of them hold, and agree on everything', async () => {
  await until(
    'all have pruned',
    async () => {
      await work(10, [0, 1, 2, 3, 4])
      return (await Promise.all([0, 1, 2, 3, 4].map(status))).every(({ pruned }) => pruned >= EVERY)
    },
    120_000,
  )
  await until('equal digests', () => agreed([0, 1, 2, 3, 4]))
})

test('a signer restarted from its snapshot has the same state, keeps receipts of pruned transactions, and executes nothing twice', async () => {
  const before = await status(1)
  await stop(1)
  await start(1)
  await until('all are connected', () => connected(N))
  const after = await status(1)
  for (const field of ['orderDigest', 'machineDigest', 'executed', 'transactions'] as const)
    assert.is(after[field], before[field], field)
  // The signer may have pruned again between the two requests.
  assert.ok(after.pruned >= before.pruned, `${after.pruned} batches are pruned, and ${before.pruned} were`)
  const [first] = submitted
  assert.ok(first)
  const shown = await client.show(transactionId(files.manifest.clusterId, first), { from: 1 })
  assert.equal(
    [shown.status, shown.position, shown.receipt],
    ['executed', { 'doc:d0': 1 }, { ok: true, result: { id: 'd0', version: 1 } }],
  )
  const again = await client.submit(first, { to: 1, timeoutMs: 60_000 })
  assert.equal(again.receipt, shown.receipt)
  await until(
    'it prunes on',
    async () => {
      await work(10, [1, 2])
      return (await status(1)).pruned > after.pruned
    },
    60_000,
  )
  await until('equal digests', () => agreed([0, 1, 2, 3, 4]))
  assert.is((await status(1)).transactions, submitted.length)
})

test('the store size is bounded by the snapshot, the batch summaries and the later records', async () => {
  const { executed } = await status(2)
  await stop(2)
  const config = files.configs[2]
  assert.ok(config)
  const publicKey = files.manifest.signers[2]?.publicKey ?? new Uint8Array()
  const store = await openStore(config.store, { clusterId: files.manifest.clusterId, publicKey })
  const records = await store.load()
  const base = store.takeBase()
  const outlines = [...(base?.summaries ?? [])]
  await store.close()
  await start(2)
  const kept = executed - outlines.length
  assert.ok(records.length < 8 * kept, `${records.length} records of ${kept} batches`)
  const bytes = outlines.reduce((sum, outline) => sum + outline.length, 0) / outlines.length
  console.log(
    `${bytes.toFixed(0)} bytes are left of a pruned batch; ${base?.journal.length} of the journal; ${records.length} records of ${kept} batches`,
  )
  assert.ok(bytes < 400)
  await until('all are connected', () => connected(N))
})

test.run()
