// time limit: 900 s
/** Recovers from a stray `print` in Python, as reference/outside-the-sandbox.md describes. */
import { spawnSync } from 'node:child_process'
import { mkdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { MachineChange } from '../../../../src/lib/tools/cluster/reconfiguration/change-local-state-machine.js'
import { skipped } from '../../../skip.js'
import { until } from '../../../until.js'
import { bench } from '../reconfiguration-fixture.js'
import { COUNTERS, type CounterCluster, withCounters } from './counter-cluster.js'

const CALLS = {
  keyed: `
def apply(transaction, values, position):
    key = transaction["deps"][0]
    receipt = receipt_of(transaction, values.get(key, 0) + 1)
    return {"receipt": receipt, "writes": {key: receipt["result"]["count"]}}
calls = {"apply": apply, "describe": lambda: {"interface": "keyed"}}`,
  'whole-state': `
counts = {}
def apply(transaction, position):
    key = transaction["deps"][0]
    counts[key] = counts.get(key, 0) + 1
    return receipt_of(transaction, counts[key])
def restore(snapshot):
    global counts
    counts = json.loads(bytes.fromhex(snapshot))
dump = lambda: json.dumps(counts, sort_keys=True).encode()
calls = {"apply": apply, "restore": restore, "check": lambda transaction: None, "query": lambda path: counts.get(path),
         "snapshot": lambda: dump().hex(), "digest": lambda: hashlib.sha256(dump()).hexdigest()}`,
}

/** The receipts name the version, so that executing history on the fixed one would show. */
function program(kind: keyof typeof CALLS, version: string, prints: boolean): string {
  const text = `#!/usr/bin/env python3
import hashlib, json, sys
def receipt_of(transaction, count):
    if transaction["payload"]:
        print("debugging", file=sys.${prints ? 'stdout' : 'stderr'}, flush=True)
    return {"ok": True, "result": {"version": "${version}", "count": count}}
${CALLS[kind]}
for line in sys.stdin:
    call = json.loads(line)
    number, name = call.pop("id"), call.pop("call")
    response = {"value": calls[name](**call)} if name in calls else {"error": "unknown call"}
    print(json.dumps({"id": number, **response}), flush=True)
`
  return bench.file(`${kind}-${version}.py`, text, 0o700)
}

const SIGNERS = [0, 1, 2]

function awaitFatal(cluster: CounterCluster, from: number): Promise<void> {
  return until(`signer ${from} names a fatal transaction`, async () => {
    const { health, machine } = await cluster.client.briefStatus({ from })
    return health === 'halted' && (machine.fatal?.length ?? 0) > 0
  })
}

/** Orders two fatal transactions on different keys, and one that depends on the first. */
async function halt(cluster: CounterCluster): Promise<string[]> {
  const transactions = await Promise.all([
    cluster.transaction('counter:0', 'print'),
    cluster.transaction('counter:0'),
    cluster.transaction('counter:1', 'print'),
  ])
  const results = await cluster.client.submitAll(transactions, { wait: 'none' })
  for (const from of SIGNERS) await awaitFatal(cluster, from)
  return results.map((result) => ('txId' in result ? result.txId : ''))
}

/** Checks the held transactions, and that all receipts survive a restart and reach a new peer. */
async function checkRecovery(cluster: CounterCluster, held: readonly string[]): Promise<void> {
  const results = await Promise.all(held.map((txId) => cluster.client.wait(txId, { timeoutMs: 60_000 })))
  assert.equal(
    results.map(({ receipt }) => receipt),
    [2, 3, 2].map((count) => ({ ok: true, result: { version: 'fixed', count } })),
  )
  cluster.results.push(...results.map((result) => ({ ...result, key: '' })))
  assert.equal((await cluster.count('counter:2', 'print')).receipt, {
    ok: true,
    result: { version: 'fixed', count: 2 },
  })
  await cluster.awaitOneState(SIGNERS)
  await cluster.checkReceipts(SIGNERS)

  await cluster.musig('cluster', 'down')
  await cluster.musig('cluster', 'up', '--peers', '2')
  cluster.reconnect()
  const nodes = [...SIGNERS, { peer: 0 }, { peer: 1 }]
  await cluster.awaitOneState(nodes)
  await cluster.checkReceipts(nodes)
  assert.is(await cluster.client.query('counter:0', { from: { peer: 1 } }), 3)
}

test.after(() => bench.remove())

const hasPython = spawnSync('python3', ['--version']).status === 0
if (!hasPython) skipped(3, 'there is no python3 on this machine', 'python3')

for (const kind of hasPython ? (['keyed', 'whole-state'] as const) : [])
  test(`a local cluster recovers from a print in a ${kind} program`, () =>
    withCounters(kind, async (cluster) => {
      await cluster.musig('cluster', 'up', '-n', '3', '--peers', '1', '--machine', program(kind, 'first', true))
      for (const key of COUNTERS) await cluster.count(key)
      const held = await halt(cluster)
      const status = await bench.musig(['cluster', 'status', '--cluster', kind])
      assert.ok(status.stdout.includes(`${held[0]} is fatal`), status.stdout + status.stderr)
      await cluster.refused(['tx', 'submit', 'x', '--deps', 'counter:2'], 4, 'MACHINE_FAILED', /halted/)
      // A halted signer starts again, and halts again.
      await bench.musig(['cluster', 'restart', '1', '--cluster', kind])
      await awaitFatal(cluster, 1)

      const other = program(kind === 'keyed' ? 'whole-state' : 'keyed', 'other', false)
      await cluster.refused(['machine', 'repair', other], 1, 'CHECK_FAILED', /must have the same interface/)
      await cluster.refused(['machine', 'repair', program(kind, 'unfixed', true)], 1, 'CHECK_FAILED', /debugging/)
      assert.is((await cluster.client.briefStatus({ from: 0 })).epoch, 0)
      const { repaired } = await cluster.musig<MachineChange>('machine', 'repair', program(kind, 'fixed', false))
      assert.equal(new Set(repaired), new Set([held[0], held[2]]))
      await checkRecovery(cluster, held)
    }))

if (hasPython)
  test('operators who each reach one signer repair a cluster, and refuse to list a healthy transaction', () =>
    withCounters('operators', async (cluster) => {
      await cluster.musig('cluster', 'up', '-n', '3', '--machine', program('keyed', 'first', true))
      for (const key of COUNTERS) await cluster.count(key)
      const held = await halt(cluster)
      await until(
        'both are fatal',
        async () => (await cluster.client.briefStatus({ from: 0 })).machine.fatal?.length === 2,
      )
      const [fixed, proposal] = [program('keyed', 'fixed', false), join(bench.folder, 'repair.json')]
      await cluster.musig('manifest', 'propose', '--machine', fixed, '--repair', '--out', proposal, ...cluster.apiOf(0))

      const approvals = join(bench.folder, 'approvals')
      mkdirSync(approvals)
      const approve = (file: string, signer: number) => [
        ...['manifest', 'approve', file, '--keys', cluster.path('signers', `${signer}`), '--key', 'key'],
        ...['--out', join(approvals, `${signer}.json`), ...cluster.apiOf(signer)],
      ]
      const forged = JSON.parse(readFileSync(proposal, 'utf8'))
      forged.steps[0].transactions = [cluster.results[0]?.txId]
      const refused = approve(bench.file('forged.json', JSON.stringify(forged)), 1)
      await bench.refused(refused, 1, 'CHECK_FAILED', /does not report the transaction \w+ as fatal/)
      for (const signer of SIGNERS) {
        await bench.musig(['machine', 'install', fixed, '--store', cluster.path('signers', `${signer}`, 'store')])
        assert.match((await bench.musig(approve(proposal, signer))).stdout, `Fatal transaction: ${held[0]}`)
      }
      const next = join(bench.folder, 'next.json')
      await cluster.musig('manifest', 'change', proposal, approvals, '--out', next, ...cluster.apiOf(2))
      for (const txId of held) assert.ok((await cluster.client.wait(txId, { timeoutMs: 60_000 })).receipt?.ok)
      await cluster.awaitOneState(SIGNERS)
      await cluster.checkReceipts(SIGNERS)
    }))

test.run()
