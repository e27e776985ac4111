// time limit: 400 s
import { mkdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { MachineChange } from '../../../../src/lib/tools/cluster/reconfiguration/change-local-state-machine.js'
import { jsonOf } from '../../../commands/musig.js'
import { unpackStoredCluster } from '../../../stored-clusters.js'
import { until } from '../../../until.js'
import { bench } from '../reconfiguration-fixture.js'
import { COUNTERS, type CounterCluster, withCounters } from './counter-cluster.js'

/** Each version keeps a count under another field, so a missed migration loses the count. */
function keyed(version: number, migration = ''): string {
  return bench.file(
    `keyed-${version}.mjs`,
    `export function apply({ deps: [key] }, state) {
      const count = (state.get(key)?.v${version} ?? 0) + 1
      state.set(key, { v${version}: count })
      return { ok: true, result: { version: ${version}, count } }
    }
    ${migration}`,
  )
}

const migrating = (to: number) => `export const migrate = (key, value) => [[key, { v${to}: value.v${to - 1} }]]`

/** The successor of the stored cluster's state machine. Its snapshot is a list, not an object. */
const WHOLE_STATE_2 = `import { createHash } from 'node:crypto'
const [encode, decode] = [(json) => Buffer.from(JSON.stringify(json)), (bytes) => JSON.parse(Buffer.from(bytes))]
export default class {
  counts = new Map()
  check() {}
  apply({ deps: [key] }) {
    this.counts.set(key, (this.counts.get(key) ?? 0) + 1)
    return { ok: true, result: { version: 2, count: this.counts.get(key) } }
  }
  query(key) { return this.counts.get(key) }
  snapshot() { return encode([...this.counts].sort()) }
  digest() { return createHash('sha256').update(this.snapshot()).digest() }
  restore(bytes) { this.counts = new Map(decode(bytes)) }
  migrate(bytes) { return encode(Object.entries(decode(bytes))) }
}`
const FROM_SNAPSHOT =
  'export const migrateSnapshot = (bytes) => JSON.parse(Buffer.from(bytes)).map(([key, v3]) => [key, { v3 }])'

/**
 * Upgrades a cluster of five signers twice under load, the first time while a signer is down, and
 * then gives it two peers. `initial` is each count before the load.
 */
async function upgradeTwice(cluster: CounterCluster, files: readonly [string, string], initial: number): Promise<void> {
  const { clusterId } = await cluster.client.manifest()
  cluster.startLoad()
  await cluster.awaitResults(18)
  await cluster.musig('cluster', 'kill', '3')
  assert.match(
    (await cluster.musig('machine', 'upgrade', '--allow-unsandboxed', files[0])).stderr,
    /signer-3 did not respond/,
  )
  await cluster.awaitResults(18)
  await cluster.musig('cluster', 'restart', '3')
  const { machine, rehearsal } = await cluster.musig<MachineChange>(
    'machine',
    'upgrade',
    '--allow-unsandboxed',
    files[1],
  )
  assert.is(rehearsal?.after?.entries, COUNTERS.length)
  await cluster.awaitResults(18)
  await cluster.stopLoad()

  await cluster.musig('cluster', 'up', '--peers', '2')
  cluster.reconnect()
  const nodes = [0, 1, 2, 3, 4, { peer: 0 }, { peer: 1 }]
  const status = await cluster.awaitOneState(nodes)
  assert.equal([status.id, status.machine.name], [clusterId, machine])
  await cluster.checkReceipts([0, 3, { peer: 1 }])
  for (const key of COUNTERS) {
    const results = cluster.results
      .flatMap(({ key: own, receipt }) => (own === key && receipt?.ok ? [receipt.result] : []))
      .map((result) => (typeof result === 'number' ? { version: 1, count: result } : result) as Counted)
      .sort((a, b) => a.count - b.count)
    assert.equal(
      results.map(({ count }) => count),
      results.map((_, i) => initial + i + 1),
    )
    assert.match(results.map(({ version }) => version).join(''), /^1+2+3+$/)
    for (const from of nodes) assert.equal(await cluster.client.query(key, { from }), { v3: initial + results.length })
  }

  const { machineDigest } = await cluster.client.status({ from: 0 })
  await cluster.musig('cluster', 'down')
  await cluster.musig('cluster', 'up')
  cluster.reconnect()
  await cluster.awaitOneState(nodes)
  assert.is((await cluster.client.status({ from: 3 })).machineDigest, machineDigest)
  await cluster.checkReceipts([3])
}

interface Counted {
  version: number
  count: number
}

test.after(() => bench.remove())

test('a keyed state machine goes from version 1 to 3 under load, and later signers get all versions', () =>
  withCounters('keyed', async (cluster) => {
    await cluster.musig(
      'cluster',
      'up',
      '-n',
      '5',
      '--tolerance',
      '1/2',
      '--peers',
      '1',
      '--allow-unsandboxed',
      '--machine',
      keyed(1),
    )
    await upgradeTwice(cluster, [keyed(2, migrating(2)), keyed(3, migrating(3))], 0)

    await cluster.musig('cluster', 'replace', '4')
    cluster.reconnect()
    await cluster.awaitOneState([0, 1, 2, 3, 5])
    await cluster.musig('cluster', 'kill', '1')
    rmSync(cluster.path('signers', '1', 'store'), { recursive: true })
    await cluster.musig('cluster', 'restart', '1', '--accept-lost-history')
    await cluster.count('counter:0')
    await cluster.awaitOneState([0, 1, 2, 3, 5])
  }))

test('so does a stored cluster of release 2db75db7, from whole state to keyed state', () =>
  withCounters('own', async (cluster) => {
    unpackStoredCluster(2, 'own', join(bench.home, 'clusters'))
    // This cluster prunes every five batches, so it could leave a peer behind that restarts at an
    // epoch change. Both of its peers are added after the upgrades.
    await cluster.musig('cluster', 'up')
    // Four signers with the tolerance 1/2 cannot spare one. A fifth lowers their fault bound, and needs force.
    await cluster.musig('cluster', 'admit', '--force')
    cluster.reconnect()
    const healthOfNewSigner = () => cluster.client.health({ from: 4 }).catch(() => undefined)
    await until('the new signer votes', async () => (await healthOfNewSigner())?.status === 'ready', 120_000)
    await upgradeTwice(cluster, [bench.file('whole-2.mjs', WHOLE_STATE_2), keyed(3, FROM_SNAPSHOT)], 4)
  }))

test('a failed rehearsal orders nothing, and a migration that fails unrehearsed is repaired', () =>
  withCounters('failing', async (cluster) => {
    const first = keyed(1)
    await cluster.musig('cluster', 'up', '-n', '3', '--allow-unsandboxed', '--machine', first)
    for (const key of COUNTERS) await cluster.count(key)
    const broken = keyed(4, `export function migrate(key) { throw new Error('no such field') }`)
    await cluster.refused(
      ['machine', 'upgrade', '--allow-unsandboxed', broken],
      1,
      'CHECK_FAILED',
      /nothing was ordered: .*no such field/,
    )
    await cluster.refused(
      ['machine', 'upgrade', '--allow-unsandboxed', first],
      2,
      'BAD_INPUT',
      /already; nothing would change/,
    )
    await cluster.refused(
      ['machine', 'upgrade', '--allow-unsandboxed', bench.file('w.mjs', WHOLE_STATE_2)],
      2,
      'BAD_INPUT',
      /whole-state/,
    )
    await cluster.refused(['machine', 'repair', '--allow-unsandboxed', broken], 2, 'BAD_INPUT', /nothing to repair/)
    const second = keyed(2, migrating(2))
    const { rehearsal } = await cluster.musig<MachineChange>(
      'machine',
      'upgrade',
      '--allow-unsandboxed',
      second,
      '--dry-run',
    )
    const before = await cluster.client.status({ from: 0 })
    assert.equal([before.epoch, before.machineFiles?.length], [0, 1])
    assert.equal(rehearsal?.before, { entries: 3, digest: before.machineDigest })

    const unrehearsed = ['machine', 'upgrade', '--allow-unsandboxed', broken, '--skip-rehearsal']
    await cluster.refused(unrehearsed, 4, 'MACHINE_FAILED', /no such field.*musig machine repair FILE/)
    await cluster.refused(
      ['machine', 'upgrade', '--allow-unsandboxed', second],
      2,
      'BAD_INPUT',
      /repair the state machine first/,
    )
    await cluster.musig('machine', 'repair', '--allow-unsandboxed', second)
    await cluster.awaitOneState([0, 1, 2])
    assert.is((await cluster.client.status({ from: 0 })).machineDigest, rehearsal?.after?.digest)
    assert.equal((await cluster.count('counter:0')).receipt, { ok: true, result: { version: 2, count: 2 } })
  }))

test('operators upgrade a built-in state machine under retention, and a signer waits for the file', () =>
  withCounters('operators', async (cluster) => {
    await cluster.musig('cluster', 'up', '-n', '3', '--machine', 'ledger/4', '--retention', '1h')
    await cluster.musig('tx', 'open', 'alice', '100')
    const [file, proposal, approvals] = [keyed(1), join(bench.folder, 'upgrade.json'), join(bench.folder, 'approvals')]
    mkdirSync(approvals)
    const install = (signer: number) =>
      bench.musig(['machine', 'install', file, '--store', cluster.path('signers', `${signer}`, 'store')])
    const approve = (signer: number) => [
      ...[
        'manifest',
        'approve',
        proposal,
        '--allow-unsandboxed',
        '--keys',
        cluster.path('signers', `${signer}`),
        '--key',
        'key',
      ],
      ...['--out', join(approvals, `${signer}.json`), ...cluster.apiOf(signer)],
    ]
    const proposed = await cluster.musig(
      'manifest',
      'propose',
      '--allow-unsandboxed',
      '--machine',
      file,
      '--out',
      proposal,
    )
    assert.match(proposed.stderr, /is missing at signer-0, signer-1,? (and )?signer-2/)
    await bench.refused(approve(0), 2, 'NOT_FOUND', /your signer lacks the file/)
    for (const signer of [0, 1]) {
      await install(signer)
      assert.match((await bench.musig(approve(signer))).stdout, `New state machine:     ${proposed['machine']}`)
    }
    assert.is((await bench.musig([...approve(2), '--force'])).code, 0)
    const change = ['manifest', 'change', proposal, approvals, '--out', join(bench.folder, 'next.json')]
    await cluster.refused(change, 2, 'NOT_FOUND', /is missing at signer-2;/)
    await cluster.musig(...change, '--force')

    const { txId } = await cluster.client.submit(await cluster.transaction('counter:0'), { to: 0, timeoutMs: 60_000 })
    await until('signer 2 halts', async () => (await cluster.client.briefStatus({ from: 2 })).health === 'halted')
    assert.is(jsonOf(await bench.musig(['manifest', 'show', proposal, approvals, '--json']))['missing'], 0)
    await install(2)
    await cluster.awaitOneState([0, 1, 2])
    assert.equal((await cluster.client.show(txId, { from: 2 })).receipt, { ok: true, result: { version: 1, count: 1 } })
    assert.ok(await cluster.client.query('acct:alice', { from: 2 }))
  }))

test.run()
