/**
 * Submits 20,000 transactions with `tx submit --batch` on a busy machine. Each is executed once, or
 * reported as not accepted. The test compares the payloads that the signers executed, so a line
 * that was resent as a different transaction would appear twice.
 */
// time limit: 1800 s
import { type ChildProcess, spawn } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { fromHex, fromUtf8 } from '../../../src/lib/base/bytes.js'
import type { Client } from '../../../src/lib/client/client.js'
import { LiveCluster } from '../../commands/live-cluster.js'

const LINES = 20_000
const BUSY_PROCESSES = 4
/** The number of input lines that share a key. */
const ON_A_KEY = 20
/** An upper bound on the duration of a command in this test. */
const AT_MOST_S = 1500

interface Line {
  line: number
  txId: string
  status?: string
  error?: { code: string; message: string; definite: boolean }
}

const cluster = new LiveCluster()
let others: ChildProcess[] = []
test.before(() => cluster.up('append'))
test.after(async () => {
  for (const other of others) other.kill()
  await cluster.end()
})

/** The payloads of all transactions that a signer has executed, once per execution. */
async function executedAt(client: Client, from: number): Promise<Map<string, number>> {
  const batches = new Map<string, Set<string>>()
  for (let before: string | undefined; ; ) {
    const page = await client.list({ from, limit: 1000, before })
    for (const { txId, batchId, status } of page) {
      assert.is(status, 'executed')
      batches.set(batchId ?? '', (batches.get(batchId ?? '') ?? new Set()).add(txId))
    }
    before = page.at(-1)?.txId
    if (before === undefined) break
  }
  const payloads = new Map<string, number>()
  for (const [batchId, txIds] of batches)
    for (const { txId, transaction } of (await client.batch(batchId, { from })).transactions) {
      const payload = fromUtf8(fromHex((transaction as { payload: string }).payload)) ?? ''
      if (txIds.has(txId)) payloads.set(payload, (payloads.get(payload) ?? 0) + 1)
    }
  return payloads
}

test('each of 20,000 lines is executed once, or reported as not accepted', async () => {
  others = Array.from({ length: BUSY_PROCESSES }, () =>
    spawn(process.execPath, ['-e', `for (const end = Date.now() + ${1000 * AT_MOST_S}; Date.now() < end; );`]),
  )
  const input = Array.from({ length: LINES }, (_, i) =>
    JSON.stringify({ deps: [`key${Math.floor(i / ON_A_KEY)}`], payload: `line ${i + 1}` }),
  )
  const rest = join(cluster.folder, 'rest.jsonl')
  const file = cluster.file('batch.jsonl', input.join('\n'))
  const { stdout } = await cluster.process(['tx', 'submit', '--batch', file, '--rest', rest, '--json'], {
    limitMs: 1000 * AT_MOST_S,
  })
  for (const other of others) other.kill()
  const lines = stdout
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line) as Line & { summary?: unknown })
  const summary = lines.pop()?.summary
  console.log(summary)
  assert.equal(
    lines.map(({ line }) => line).sort((a, b) => a - b),
    input.map((_, i) => i + 1),
  )
  const client = cluster.client()
  const check = async () => {
    for (const from of [0, 1, 2, 3]) {
      const executed = await executedAt(client, from)
      for (const { line, error } of lines) {
        const times = executed.get(`line ${line}`) ?? 0
        if (!error) assert.is(times, 1, `line ${line} at signer ${from}`)
        else if (error.definite) assert.is(times, 0, `line ${line}, which is said not to be taken, at signer ${from}`)
        else assert.ok(times <= 1, `line ${line} at signer ${from}`)
      }
    }
  }
  await check()
  // The remaining lines are resubmitted from their file, and each is executed once in total.
  const left = lines.filter(({ error }) => error)
  if (left.length > 0) {
    assert.is(readFileSync(rest, 'utf8').trim().split('\n').length, left.length)
    await cluster.good(['tx', 'submit', '--batch', rest, '--rest', rest])
    for (const line of lines) delete line.error
    await check()
  }
  client.close()
})

test.run()
