// time limit: 600 s
/** Proofs with slow and held transactions, hot keys, epoch changes, restarts and pruning. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { utf8 } from '../../../../src/lib/base/bytes.js'
import { newTransaction } from '../../../../src/lib/inspect/public/transactions.js'
import { readMachineCode } from '../../../../src/lib/node/execution/machine-code.js'
import { installMachineFile } from '../../../../src/lib/node/execution/machine-files.js'
import { ManifestCache } from '../../../../src/lib/node/process/manifest-cache.js'
import { loadConfig } from '../../../../src/lib/node/signer/signer-config.js'
import type { ValuesResponse } from '../../../../src/lib/protocol/contract/proofs.js'
import type { SignerStatusResponse } from '../../../../src/lib/protocol/contract/status.js'
import type { Manifest } from '../../../../src/lib/protocol/model/manifest.js'
import {
  approve,
  makeReconfigurationTransaction,
  manifestAfter,
  type ReconfigurationStep,
} from '../../../../src/lib/protocol/model/reconfiguration.js'
import { type Transaction, transactionId } from '../../../../src/lib/protocol/model/transaction.js'
import { loadCrypto } from '../../../../src/lib/system/crypto/load-crypto.js'
import { until } from '../../../until.js'
import { startPooled } from '../../execution/keyed/runtime-bench.js'
import {
  assertProvedResult,
  assertProvedValues,
  assertProves,
  type Cluster,
  get,
  keyedMachineName,
  type ProvedResult,
  post,
  receiptFacts,
  startCluster,
  submit,
  subscribe,
} from './proof-fixture.js'

const crypto = loadCrypto()

/** A counter for each key. The payload can make it fail, exit, or wait until a file exists. */
const counter = (exits: boolean, more = '') => `
import { existsSync } from 'node:fs'
export function apply({ deps, payload }, state) {
  const text = new TextDecoder().decode(payload)
  if (text === 'fail') return { ok: false, reason: 'as asked' }
  if (text === 'exit' && ${exits}) process.exit(1)
  while (text.startsWith('/') && !existsSync(text)) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 20)
  for (const key of deps) state.set(key, (state.get(key) ?? 0) + 1)
  return { ok: true, result: deps.map((key) => state.get(key)) }
}
${more}`

function on({ manifest }: Cluster, key: string, text = ''): Transaction {
  return newTransaction(manifest, { deps: key ? [key] : [], payload: utf8(text), expiresIn: 55 })
}

const statusOf = (url: string) => get<SignerStatusResponse>(url, '/api/status?brief')
const valuesAt = (url: string, key: string) =>
  get<ValuesResponse>(url, `/api/values?key=${key}&fresh&timeoutMs=60000&prove`)

function withCluster(name: string, start: () => Promise<Cluster>, check: (cluster: Cluster) => Promise<void>): void {
  test(name, async () => {
    const cluster = await start()
    try {
      await check(cluster)
    } finally {
      await cluster.stop()
    }
  })
}

const counters = () => startCluster({}, { source: counter(true), machineWorkers: 2 })

/** Lets a call take minutes, so that a slow transaction does not become fatal on a busy machine. */
const patientCounters = () =>
  startCluster({}, { source: counter(true) }, async ({ name, file = '', openValues }) =>
    startPooled(await readMachineCode(name, file), { values: await openValues(), limits: { callMs: 300_000 } }),
  )

/** Installs a version, and submits the step. Returns its result and the next manifest. */
async function order({ files, urls }: Cluster, manifest: Manifest, source: string, transactions?: string[]) {
  const file = join(files.folder, 'next.mjs')
  writeFileSync(file, source)
  for (const { store } of files.configs) await installMachineFile(store, file)
  const machine = keyedMachineName(source)
  const step: ReconfigurationStep = transactions
    ? { type: 'repair', machine, transactions }
    : { type: 'upgrade', machine }
  const loaded = await Promise.all(files.configs.map((one) => loadConfig(one, crypto, new ManifestCache(crypto))))
  const approvals = new Map(loaded.map(({ key }, i) => [i, approve(crypto.bls, manifest, step, key.secretKey, 2)]))
  const transaction = makeReconfigurationTransaction(crypto, manifest, step, approvals, new Uint8Array(16), 2)
  return { result: await submit(urls[0], transaction as Transaction), next: manifestAfter(manifest, step) }
}

withCluster('a slow transaction delays no proof on another key', patientCounters, async (cluster) => {
  const { manifest, urls, files } = cluster
  const gate = join(files.folder, 'gate')
  const [slow, beside] = [on(cluster, 'a', gate), on(cluster, 'c')]
  const idOf = (transaction: Transaction) => transactionId(manifest.clusterId, transaction)
  await post(urls[0], [slow, beside], '&wait=none')
  const sameBatch = await get<ProvedResult>(urls[0], `/api/transactions/${idOf(beside)}?timeoutMs=60000&prove`)
  assert.equal([sameBatch.status, sameBatch.proof], ['executed', null])
  assert.match(sameBatch.unproved ?? '', 'slow or held')
  for (const count of [1, 2]) {
    assertProvedResult(manifest, await submit(urls[1], on(cluster, 'b')))
    const read = await valuesAt(urls[2], 'b')
    assertProvedValues(manifest, read)
    assert.equal(read.values, [{ key: 'b', epoch: 0, height: count, text: String(count) }])
  }
  assertProvedValues(manifest, await valuesAt(urls[0], 'c'))
  assert.is((await statusOf(urls[1])).executed, 0, 'no batch has committed')
  const waiting = valuesAt(urls[0], 'a')
  writeFileSync(gate, '')
  assert.is((await waiting).values[0]?.text, '1')
  assertProvedResult(manifest, await get<ProvedResult>(urls[0], `/api/transactions/${idOf(slow)}?prove`))
})

withCluster('a key that is written all the time is proved at every read', counters, async (cluster) => {
  const { manifest, urls } = cluster
  let isWriting = true
  const writers = ['', '', 'fail', ''].map(async (text) => {
    while (isWriting) await submit(urls[0], on(cluster, 'hot', text))
  })
  const heights = new Set<number | undefined>()
  try {
    for (let i = 0; heights.size < 40; i++) {
      const read = await get<ValuesResponse>(urls[i % 3] as string, '/api/values?key=hot&prove')
      assertProvedValues(manifest, read)
      heights.add(read.values[0]?.height)
    }
  } finally {
    isWriting = false
    await Promise.all(writers)
  }
})

withCluster('a halted cluster proves a repair, and later values have their epochs', counters, async (cluster) => {
  const { manifest, urls } = cluster
  const early = await submit(urls[0], on(cluster, 'cold'))
  const fatal = on(cluster, 'a', 'exit')
  const txId = transactionId(manifest.clusterId, fatal)
  await post(urls[0], fatal, '&wait=none')
  await cluster.awaitHealth('halted')
  assert.is((await fetch(`${urls[0]}/api/values?key=a`)).status, 500)
  const repair = await order(cluster, manifest, counter(false), [txId])
  assertProvedResult(repair.result.proof?.epoch === 0 ? manifest : repair.next, repair.result)
  await cluster.awaitHealth('ready')
  assertProvedResult(repair.next, await get(urls[1], `/api/transactions/${txId}?timeoutMs=60000&prove`))

  const migrating = counter(false, 'export const migrate = (key, value) => [[key, value + 100]]')
  const { result, next } = await order(cluster, repair.next, migrating)
  assertProvedResult(result.proof?.epoch === 1 ? repair.next : next, result)
  const read = await valuesAt(urls[2], 'cold')
  assertProvedValues(next, read)
  assert.equal(read.values, [{ key: 'cold', epoch: 2, height: 1, text: '101' }])
  assertProvedResult(next, await get(urls[2], `/api/transactions/${early.txId}?prove`))
})

withCluster('receipts and values are proved after all signers have restarted', counters, async (cluster) => {
  const { manifest, urls } = cluster
  const [{ txId }, keyless] = [await submit(urls[0], on(cluster, 'a')), await submit(urls[0], on(cluster, ''))]
  assertProvedResult(manifest, keyless)
  for (const index of [0, 1, 2]) await cluster.restart(index)
  await cluster.awaitHealth('ready')
  for (const id of [txId, keyless.txId])
    assertProvedResult(manifest, await get(urls[1], `/api/transactions/${id}?prove`))
  assertProvedValues(manifest, await valuesAt(urls[1], 'a'))
})

withCluster('a subscription proves batches that consist of duplicates', counters, async (cluster) => {
  const { manifest, urls } = cluster
  const { batches, socket } = await subscribe(urls[2])
  const isDuplicates = ({ results, end }: (typeof batches)[number]) => results.length === 0 && end.repeated.length > 0
  await until('two signers have proposed the same transactions', async () => {
    const both = [on(cluster, 'a'), on(cluster, '')]
    await Promise.all(urls.map((url) => post(url, both)))
    return batches.some(isDuplicates)
  })
  socket.close()
  for (const { results, end } of batches) {
    const repeated = end.repeated.map((one) => ({ ...one, batchId: end.batch.batchId, position: {}, receipt: null }))
    assertProves(manifest, end, receiptFacts([end.batch], [...results, ...repeated]))
    assert.is(end.batch.receipts, results.length + repeated.length)
  }
})

withCluster(
  'a pruned receipt has no proof, but its value has, also at a peer that started from a snapshot',
  () => startCluster({}, { source: counter(true), snapshotEvery: 2 }),
  async (cluster) => {
    const { manifest, urls } = cluster
    const { txId, receipt } = await submit(urls[0], on(cluster, 'old'))
    await until('all signers prune', async () => {
      await submit(urls[0], on(cluster, 'new'))
      return (await Promise.all(urls.map(statusOf))).every(({ pruned }) => pruned > 0)
    })
    await cluster.restart(0)
    await cluster.awaitHealth('ready')
    const pruned = await get<ProvedResult>(urls[0], `/api/transactions/${txId}?prove`)
    assert.equal([pruned.receipt, pruned.proof], [receipt, null])
    const peer = await cluster.addPeer({ fromSnapshot: true, machineFile: join(cluster.files.folder, 'machine.mjs') })
    for (const url of [urls[0], peer]) {
      const read = await valuesAt(url, 'old')
      assertProvedValues(manifest, read)
      assert.is(read.values[0]?.height, 1)
    }
  },
)

withCluster(
  'proofs go on across the automatic epochs of retention',
  () => startCluster({ retentionSeconds: 4 }, { source: counter(true) }),
  async (cluster) => {
    const { manifest, urls } = cluster
    const provedEpochs = new Set<number | undefined>()
    await until(
      'values of four epochs are proved',
      async () => {
        const result = await submit(urls[0], on(cluster, 'busy'))
        const read = await valuesAt(urls[1], 'busy')
        if (result.proof) assertProvedResult(manifest, result)
        if (read.proof) assertProvedValues(manifest, read)
        if (result.proof && read.proof) provedEpochs.add(read.values[0]?.epoch)
        return provedEpochs.size >= 4
      },
      120_000,
      100,
    )
    for (const url of urls) assert.is((await statusOf(url)).machine.divergence, null)
  },
)

test.run()
