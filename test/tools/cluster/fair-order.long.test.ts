// time limit: 900 s
/** What clients can do with a cluster that has fair order, with one process for each signer. */
import { execFile } from 'node:child_process'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { toJson } from '../../../src/lib/base/codec.js'
import { MusigError } from '../../../src/lib/base/errors.js'
import { readToken } from '../../../src/lib/client/platform/cluster-file.js'
import { reportsOf } from '../../../src/lib/protocol/model/fair-order.js'
import { readOrderFile } from '../../../src/lib/protocol/model/order-file.js'
import { transactionCodec, transactionId } from '../../../src/lib/protocol/model/transaction.js'
import { until } from '../../until.js'
import { type Counted, FairCluster, KEYS, PATIENT } from './fair-cluster.js'

const SIGNERS = [0, 1, 2, 3, 4]
const NODES = [...SIGNERS, { peer: 0 }]
const FAIR_MESSAGES = 'report-request|report|bodies-request|bodies|relay'

const cluster = new FairCluster()
const sink = join(cluster.folder, 'executed.jsonl')
test.before(() => cluster.start('-n', '5', '--tolerance', '1/2', '--peers', '1', '--sink', `jsonl:${sink}`))
test.after(() => cluster.end())

/** Returns the root signer of the latest result, which most likely builds the next batch too. */
async function currentRoot(): Promise<number> {
  return (await cluster.connection.batch(cluster.results.at(-1)?.result.txId ?? '')).initiator
}

test('the order is shown, and cannot be changed or combined with --time-bound off', async () => {
  assert.is((await cluster.document(['cluster', 'status']))['order'], 'fair')
  assert.match(
    (await cluster.good(['manifest', 'show', cluster.clusterFolder.resolve('manifest.json')])).stdout,
    /Fair order/,
  )
  await cluster.refused(['cluster', 'up', '--order', 'default'], 2, 'BAD_INPUT', /exists with --order fair/)
  const other = ['cluster', 'up', '--cluster', 'other', '--order', 'fair']
  await cluster.refused([...other, '--time-bound', 'off'], 2, 'BAD_INPUT', /leave out --time-bound off/)
})

test('commands submit, and receipts and values have proofs', async () => {
  const { txId, verified, receipt } = await cluster.tx(['submit', '', '--deps', 'proved', '--timeout', '60000'])
  assert.ok(verified)
  const [file, genesis] = [join(cluster.folder, 'proof.json'), cluster.clusterFolder.resolve('manifest.json')]
  const verdict = () => cluster.document(['verify', 'proof', file, '--manifest', genesis])
  await cluster.good(['tx', 'show', txId, '--proof', file])
  assert.equal((await verdict())['receipt'], receipt)
  await cluster.good(['query', 'proved', '--fresh', '--proof', file])
  assert.match(JSON.stringify((await verdict())['values']), /"count":1/)
})

test('the application’s check rejects a transaction at all signers', async () => {
  const error = await cluster.connection.submit({ ...cluster.count('x'), deps: ['x', 'y'] }, PATIENT).catch((e) => e)
  assert.ok(error instanceof MusigError && error.code === 'REJECTED' && !error.definite)
  assert.match(error.message, /give one key/)
})

test('a plain request to one signer is relayed and executed', async () => {
  const [before, { signers }] = [await cluster.messages('relay'), cluster.clusterFolder.read()]
  const response = await fetch(`${signers[3]?.url}/api/transactions?timeoutMs=60000`, {
    method: 'POST',
    headers: {
      authorization: `Bearer ${readToken(cluster.clusterFolder.resolve('token'))}`,
      'content-type': 'application/json',
    },
    body: JSON.stringify({ transaction: toJson(transactionCodec, cluster.count('plain')) }),
  })
  assert.is(((await response.json()) as { status: string }).status, 'executed')
  assert.ok((await cluster.messages('relay')) > before)
})

test('each transaction is executed at its own majority time', async () => {
  const transactions = Array.from({ length: 300 }, (_, i) => cluster.count(`timed-${i}`))
  const results = await cluster.connection.submitAll(transactions, PATIENT)
  const { epochs } = readOrderFile((await cluster.connection.exportOrder({ batches: 400 })).file, 'the export')
  const batches = new Map(epochs.flatMap(({ batches }) => batches.map(({ batch }) => [batch.id, batch])))
  for (const result of results) {
    assert.ok(!(result instanceof Error) && result.receipt?.ok)
    const batch = batches.get(result.batchId ?? '')
    assert.ok(batch)
    const arrivalsUs = (reportsOf(batch) ?? []).flatMap(
      ({ txIds, timesUs }) => timesUs[txIds.indexOf(result.txId)] ?? [],
    )
    const [, , thirdUs = 0] = arrivalsUs.sort((a, b) => a - b)
    assert.is((result.receipt.result as Counted).timeMs, Math.floor(thirdUs / 1000))
  }
})

test('a transaction is executed while an earlier one on another key still runs', async () => {
  const [{ connection, manifest }, gate] = [cluster, join(cluster.folder, 'gate')]
  const blocked = cluster.count('slow', gate)
  const slow = connection.submit(blocked, PATIENT)
  const txId = transactionId(manifest.clusterId, blocked)
  await until('the decision', async () => (await connection.show(txId)).status === 'committed')
  await connection.submit(cluster.count('quick'), PATIENT)
  assert.is((await connection.show(txId)).status, 'committed')
  writeFileSync(gate, '')
  assert.ok((await slow).receipt?.ok)
})

test('a fresh read of another client includes each acknowledged write', async () => {
  const reader = cluster.client()
  for (let count = 1; count <= 10; count++) {
    await cluster.connection.submit(cluster.count('fresh'), PATIENT)
    assert.is(((await reader.query('fresh', { fresh: true, ...PATIENT })) as Counted).count, count)
  }
  reader.close()
})

test('subscribers, the sink and the peer get every write while signers and the root restart', async () => {
  const received: string[] = []
  const unsubscribe = await cluster.connection.subscribe(({ txId, position }) => {
    if (KEYS.some((key) => key in position)) received.push(txId)
  })
  cluster.startLoad()
  for (const distanceFromRoot of [2, 0]) {
    await cluster.awaitResults()
    const signer = String(((await currentRoot()) + distanceFromRoot) % SIGNERS.length)
    await cluster.good(['cluster', 'kill', signer])
    await cluster.awaitResults()
    await cluster.good(['cluster', 'restart', signer])
  }
  await cluster.checkLoad(NODES)
  const written = cluster.results.map(({ result }) => result.txId).sort()
  const inSink = () =>
    readFileSync(sink, 'utf8')
      .split('\n')
      .slice(1, -1)
      .map((line) => JSON.parse(line) as { txId: string; keys: string[] })
      .flatMap(({ txId, keys }) => (KEYS.includes(keys[0] ?? '') ? txId : []))
  await until('all deliveries', () => existsSync(sink) && Math.min(received.length, inSink().length) >= written.length)
  unsubscribe()
  assert.equal([received.sort(), inSink().sort()], [written, written])
})

test('a hung signer neither stops the load nor keeps a program alive', async () => {
  const hung = ((await currentRoot()) + 2) % SIGNERS.length
  await cluster.good(['cluster', 'pause', String(hung)])
  cluster.startLoad()
  await cluster.awaitResults(100)
  // The program waits at another signer, and must have nothing left to wait for after its result.
  const program = `import { Client, newTransaction } from '${new URL('../../../dist/index.js', import.meta.url)}'
    const client = new Client({ clusterFile: ${JSON.stringify(cluster.clusterFolder.file)}, verify: false })
    const manifest = await client.manifest({ from: ${(hung + 1) % SIGNERS.length} })
    for (let isClear = false; !isClear; ) {
      const transaction = newTransaction(manifest, { deps: ['alone'], payload: new Uint8Array() })
      while (client.presentSigner === ${hung}) await new Promise((resolve) => setTimeout(resolve, 100))
      await client.submit(transaction, { timeoutMs: 60000 })
      await new Promise((resolve) => setTimeout(resolve, 100))
      isClear = !process.getActiveResourcesInfo().some((name) => /TCP/.test(name))
      if (!isClear && performance.now() > 60000) process.exit(1)
    }`
  await promisify(execFile)(process.execPath, ['--input-type=module', '-e', program])
  await cluster.good(['cluster', 'resume', String(hung)])
  await cluster.checkLoad(NODES)
})

test('an idle cluster sends no messages of fair order', async () => {
  // Signers exchange their progress periodically, which measures time without a clock.
  const isSilent = async () => {
    const [fair, all] = [await cluster.messages(FAIR_MESSAGES), await cluster.messages('[a-z-]+')]
    assert.ok(fair > 0)
    await until(
      'two periods',
      async () => (await cluster.messages('[a-z-]+')) >= all + 10 * SIGNERS.length,
      90_000,
      500,
    )
    return (await cluster.messages(FAIR_MESSAGES)) === fair
  }
  // Messages about the previous test's transactions may still be in flight at first.
  assert.ok((await isSilent()) || (await isSilent()))
})

test('the times are the same after a restart from checkpoints, and after a replay', async () => {
  await cluster.good(['cluster', 'down'])
  await cluster.good(['cluster', 'up'])
  await cluster.checkValues(NODES)
  await cluster.good(['cluster', 'up', '--peers', '2'])
  await cluster.checkValues([{ peer: 1 }])
  cluster.startLoad()
  await cluster.checkLoad([...NODES, { peer: 1 }])
})

test.run()
