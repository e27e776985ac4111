// time limit: 900 s
/**
 * Kills the signers of a keyed cluster with SIGKILL at random moments under load, one or all at a
 * time. Every receipt that a client got, and every signer's receipts and digest at the end, must be
 * those of a serial execution of the order.
 */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { TemporaryCluster } from '../../../scripts/fault-tests/chaos/temporary-cluster.js'
import { Client, newTransaction, type Receipt, type Transaction, type TransactionResult } from '../../../src/index.js'
import { toHex, utf8 } from '../../../src/lib/base/bytes.js'
import { SeededRandom } from '../../../src/lib/base/prng.js'
import { transactionId } from '../../../src/lib/protocol/model/transaction.js'
import { freshSeed } from '../../fresh-seed.js'
import { randomScript, scriptedMachine, serialMachine } from '../../node/execution/keyed/scripted-machine.js'
import { until } from '../../until.js'

const SIGNERS = [0, 1, 2]
const KILLS = 9
const CLIENTS = 3
/** Clients get this many receipts before each kill, however slow the machine is. */
const RECEIPTS_PER_KILL = 60

const seed = freshSeed()
const source = scriptedMachine()
const cluster = new TemporaryCluster()
test.after(() => cluster.end(false))

/** The transactions that a signer has executed, oldest first. */
async function executedAt(client: Client, from: number): Promise<TransactionResult[]> {
  const all: TransactionResult[] = []
  for (let page = await client.list({ from, limit: 1000 }); page.length > 0; ) {
    all.push(...page)
    page = await client.list({ from, limit: 1000, before: page.at(-1)?.txId })
  }
  return all.filter(({ status }) => status === 'executed').reverse()
}

async function killAtRandom(random: SeededRandom, countReceipts: () => number): Promise<void> {
  for (let kill = 0; kill < KILLS; kill++) {
    const wanted = countReceipts() + RECEIPTS_PER_KILL
    await until('further receipts', () => countReceipts() >= wanted)
    await sleep(random.upTo(2000))
    const [pids, victims] = [await cluster.pids(), kill % 3 === 2 ? SIGNERS : [random.pick(SIGNERS)]]
    for (const signer of victims) {
      const pid = pids.get(signer)
      assert.ok(pid, `signer ${signer} is running`)
      process.kill(pid, 'SIGKILL')
    }
    await until('the end of the processes', async () => (await cluster.pids()).size === pids.size - victims.length)
    await cluster.up()
  }
}

test(`receipts and digests are those of a serial execution across kill -9 (seed ${seed})`, async () => {
  const file = join(cluster.home, 'machine.mjs')
  writeFileSync(file, source)
  await cluster.up(['-n', String(SIGNERS.length), '--allow-unsandboxed', '--machine', file, '--machine-workers', '3'])
  const client = new Client({ clusterFile: cluster.folder.file })
  const manifest = await client.manifest()
  const sent = new Map<string, Transaction>()
  const given = new Map<string, Receipt>()
  let isLoading = true
  const load = async (random: SeededRandom) => {
    while (isLoading) {
      const transactions = Array.from({ length: 1 + random.upTo(40) }, () => {
        const { deps, script } = randomScript(random)
        return newTransaction(manifest, { deps, payload: utf8(JSON.stringify(script)) })
      })
      for (const transaction of transactions) sent.set(transactionId(manifest.clusterId, transaction), transaction)
      const options = { to: random.pick(SIGNERS), timeoutMs: 20_000 }
      for (const result of await client.submitAll(transactions, options).catch(() => sleep(200, [])))
        if (!(result instanceof Error) && result.receipt) given.set(result.txId, result.receipt)
    }
  }
  try {
    const loads = Array.from({ length: CLIENTS }, (_, index) => load(new SeededRandom(`${seed} ${index}`)))
    await killAtRandom(new SeededRandom(seed), () => given.size).finally(() => (isLoading = false))
    await Promise.all(loads)

    const statusOf = (from: number) => client.status({ from })
    await until('equal signers without pending transactions', async () => {
      const latest = await Promise.all(SIGNERS.map((from) => client.list({ from, limit: 1 })))
      const statuses = await Promise.all(SIGNERS.map(statusOf))
      const isSettled = latest.every(([newest]) => newest?.status === 'executed')
      return isSettled && new Set(statuses.map(({ orderDigest }) => orderDigest)).size === 1
    })
    for (const signer of SIGNERS) {
      const serial = await serialMachine(source)
      const receipts = new Map<string, Receipt>()
      for (const { txId, batchId, index, position, receipt } of await executedAt(client, signer)) {
        const transaction = sent.get(txId)
        assert.ok(transaction && batchId !== null && index !== null)
        // A transaction without keys learns nothing of its batch (EXEC-16).
        const place = transaction.deps.length > 0 ? { batchId, index } : { batchId: '0'.repeat(64), index: 0 }
        const expected = serial.apply(transaction, { txId, ...place, heights: new Map(Object.entries(position)) })
        assert.equal(receipt, expected, `the receipt of ${txId} at signer ${signer}`)
        receipts.set(txId, expected)
      }
      for (const [txId, receipt] of given) assert.equal(receipt, receipts.get(txId), `the client's receipt of ${txId}`)
      assert.is((await statusOf(signer)).machineDigest, toHex(serial.digest()), `the digest of signer ${signer}`)
    }
  } finally {
    client.close()
  }
})

test.run()
