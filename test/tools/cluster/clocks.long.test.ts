// time limit: 600 s
/**
 * Real signer processes, one of which has a wrong clock: locks, expiries and the reports of skew.
 * A preload script moves `Date.now` of that process alone.
 */
import { renameSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { SeededRandom } from '../../../src/lib/base/prng.js'
import type { Client } from '../../../src/lib/client/client.js'
import type { FaultsData } from '../../../src/lib/inspect/faults/merge-fault-reports.js'
import { newTransaction } from '../../../src/lib/inspect/public/transactions.js'
import type { DocumentChange } from '../../../src/lib/protocol/machines/apply-document-change.js'
import { allPayload } from '../../../src/lib/protocol/machines/json-document-store.js'
import type { ClusterStatus } from '../../../src/lib/tools/cluster/status/collect-status.js'
import { LiveCluster } from '../../commands/live-cluster.js'
import { freshSeed } from '../../fresh-seed.js'
import { until } from '../../until.js'

const YEAR_MS = 365 * 86_400_000
const WRONG = 2
const [BOUND_MS, LEASE_SECONDS, MARGIN_MS] = [1000, 3, 100]

const bench = new LiveCluster()
const errorFile = join(bench.folder, 'clock-error')
const preload = bench.file(
  'wrong-clock.cjs',
  `if (/signer\\.js$/.test(process.argv[1] ?? '')) {
    const read = () => Number(require('fs').readFileSync(${JSON.stringify(errorFile)}, 'utf8'))
    let [now, error] = [Date.now, read()]
    setInterval(() => { error = read() }, 20).unref()
    Date.now = () => now() + error
  }`,
)
let client: Client

test.after.each(async () => {
  client?.close()
  await bench.musig(['cluster', 'rm'])
})
test.after(() => bench.remove())

const setError = (ms: number) => renameSync(bench.file('next-error', String(ms)), errorFile)
const status = async () => (await bench.document(['cluster', 'status'])) as unknown as ClusterStatus
const skews = async () =>
  (await status()).signers.map(({ clockSkewMs }) => clockSkewMs && Math.round(clockSkewMs / YEAR_MS))
const awaitSkews = (...years: number[]) =>
  until('the skew in the status', async () => `${await skews()}` === `${years}`)

/** Starts three signers, and restarts one with a clock that is a year ahead. */
async function start(timeBound: string): Promise<void> {
  await bench.good(['cluster', 'up', '-n', '3', '--pack', '1', '--machine', 'documents', '--time-bound', timeBound])
  setError(YEAR_MS)
  const { code, stderr } = await bench.process(['cluster', 'restart', `${WRONG}`], {
    env: { NODE_OPTIONS: `--require ${preload}` },
  })
  assert.is(code, 0, stderr)
  client = bench.client()
  await awaitSkews(0, 0, 1)
}

async function submit(change: DocumentChange, to: number, expiresIn?: number) {
  const transaction = newTransaction(await client.manifest(), { ...allPayload([change]), expiresIn })
  return (await client.submit(transaction, { to, timeoutMs: 60_000 })).receipt
}

test('a wrong clock is reported, and changes neither expiries nor reads', async () => {
  await start('1s')
  assert.match((await bench.good(['cluster', 'status'])).stdout, /The clock of signer 2 is 365d ahead of cluster time/)
  const { evidence, suspicion } = (await bench.document(['inspect', 'faults'])) as unknown as FaultsData
  const suspects = suspicion
    .filter(({ reason }) => /clock/.test(reason))
    .map(({ signer, isShared }) => [signer, isShared])
  assert.equal([evidence, suspects], [[], [[WRONG, true]]])
  const metrics = await (await fetch(`${(await status()).signers[WRONG]?.url}/metrics`)).text()
  assert.match(metrics, /^musig_clock_skew_seconds\{self="\d"\} 3153\d{4}\b/m)

  const before = Date.now()
  assert.ok((await submit({ op: 'create', id: 'long', document: 1, seconds: 3600 }, WRONG, 600))?.ok)
  const { expiresMs } = (await client.query('doc:long', { from: WRONG })) as { expiresMs: number }
  assert.ok(expiresMs >= before + 3_600_000 - BOUND_MS && expiresMs <= Date.now() + 3_600_000 + BOUND_MS)
  setError(-YEAR_MS)
  await awaitSkews(0, 0, -1)
  await submit({ op: 'create', id: 'short', document: 1, seconds: 1 }, 0)
  await sleep(1000 + BOUND_MS)
  for (const options of [{ from: WRONG }, { fresh: true }, {}])
    assert.equal(await client.query('version:short', options), {
      id: 'short',
      version: 2,
      exists: false,
      expired: true,
    })
  setError(0)
  await awaitSkews(0, 0, 0)
  assert.not.match((await bench.good(['cluster', 'status'])).stdout, /clock/)
})

test('while a clock jumps, no two clients hold a lock at once by the lock rule', async () => {
  await start('1s')
  const errors = [-YEAR_MS, 10 * YEAR_MS, -2500, 2500, 0, -100 * YEAR_MS, 60_000]
  let jumps = 0
  const jumping = setInterval(() => setError(errors[jumps++ % errors.length] ?? 0), 700)
  const leases: { to: number; from: number; until: number }[] = []
  const random = new SeededRandom(freshSeed())
  const contend = async (to: number) => {
    while (leases.filter((lease) => lease.to === to).length < 2) {
      const submittedAt = performance.now()
      const receipt = await submit({ op: 'create', id: 'lock', document: to, seconds: LEASE_SECONDS }, to)
      const heldUntil = submittedAt + 1000 * LEASE_SECONDS - 2 * BOUND_MS - MARGIN_MS
      if (receipt?.ok) leases.push({ to, from: performance.now(), until: heldUntil })
      await sleep(random.upTo(100))
    }
  }
  await Promise.all([0, 1, WRONG].map(contend)).finally(() => clearInterval(jumping))
  const held = leases.filter(({ from, until }) => from < until)
  assert.equal(
    held.filter((a) => held.some((b) => a !== b && a.from < b.until && b.from < a.until)),
    [],
  )
  assert.ok(held.length > 1)
})

test('without a time bound, a signer with a wrong clock sends the client to another signer', async () => {
  await start('off')
  assert.match((await bench.good(['cluster', 'status'])).stdout, /signer 2 is 365d ahead.*no time bound/)
  const payload = allPayload([{ op: 'put', id: 'a', document: 1 }])
  const transaction = newTransaction(await client.manifest(), { ...payload, expiresIn: 600 })
  const { via, receipt } = await client.submit(transaction, { to: WRONG, timeoutMs: 60_000 })
  assert.ok(receipt?.ok)
  assert.ok(via === 0 || via === 1, `via ${via}`)
})

const REPORT = '({ ok: true, result: Object.keys(position).includes("timeMs") ? position.timeMs : "absent" })'
const program = (responses: string) => `#!${process.execPath}
require('readline').createInterface({ input: process.stdin }).on('line', (line) => {
  const { id, call, position = {} } = JSON.parse(line)
  console.log(JSON.stringify({ id, value: ${responses}[call] ?? null }))
})`
const MACHINES = {
  'keyed.js': `export const apply = (transaction, state, position) => ${REPORT}`,
  'whole.js': `export default () => ({ check() {}, query() {}, restore() {}, apply: (transaction, position) => ${REPORT},
    digest: () => new Uint8Array(32), snapshot: () => new Uint8Array() })`,
  keyed: program(`{ describe: { interface: 'keyed' }, apply: { receipt: ${REPORT} } }`),
  whole: program(`{ digest: '0'.repeat(64), snapshot: '', apply: ${REPORT} }`),
}

for (const [name, code] of Object.entries(MACHINES))
  test(`the state machine ${name} gets the time only in a cluster with a time bound`, async () => {
    const resultWith = async (...flags: string[]) => {
      await bench.good([
        'cluster',
        'up',
        '-n',
        '1',
        '--allow-unsandboxed',
        '--machine',
        bench.file(name, code, 0o700),
        ...flags,
      ])
      const { receipt } = await bench.tx(['submit', 'x', '--deps', 'a'])
      await bench.good(['cluster', 'rm'])
      return receipt?.result
    }
    const [before, timeMs] = [Date.now(), Number(await resultWith())]
    assert.ok(timeMs >= before && timeMs <= Date.now(), `${timeMs}`)
    assert.is(await resultWith('--time-bound', 'off'), 'absent')
  })

test.run()
