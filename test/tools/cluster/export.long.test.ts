/**
 * Export and import on real processes: the commands of the manual, each kind of state machine, and
 * each way in which a node gets the genesis state.
 */
// time limit: 1200 s
import { spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { utf8 } from '../../../src/lib/base/bytes.js'
import { Client, type NodeRef } from '../../../src/lib/client/client.js'
import { newTransaction } from '../../../src/lib/inspect/public/transactions.js'
import { LiveCluster } from '../../commands/live-cluster.js'
import { BIN } from '../../commands/musig.js'
import { pageOf } from '../../docs/rows.js'
import { freePorts } from '../../free-ports.js'
import { until } from '../../until.js'

const WHOLE_STATE = `
import { createHash } from 'node:crypto'
export default class {
  counts = {}
  check() {}
  apply({ deps: [key] }) {
    if (key === 'fatal') process.exit(1)
    return { ok: true, result: (this.counts[key] = (this.counts[key] ?? 0) + 1) }
  }
  query(path) { return this.counts[path] }
  digest() { return createHash('sha256').update(this.snapshot()).digest() }
  snapshot() { return Buffer.from(JSON.stringify(Object.entries(this.counts).sort())) }
  restore(snapshot) { this.counts = Object.fromEntries(JSON.parse(Buffer.from(snapshot))) }
}`
const KEYED = `
export function apply({ deps: [key] }, state) {
  if (key === 'fatal') process.exit(1)
  state.set(key, (state.get(key) ?? 0) + 1)
  return { ok: true, result: state.get(key) }
}`

let bench: LiveCluster
const fileOf = (name: string) => join(bench.folder, name)
const folderOf = (cluster: string, ...path: string[]) => join(bench.home, 'clusters', cluster, ...path)
const run = (cluster: string, ...args: string[]) => bench.document([...args, '--cluster', cluster])

test.before.each(() => {
  bench = new LiveCluster()
})
test.after.each(async () => {
  for (const name of ['old', 'new', 'bank', 'bank2', 'fork']) await bench.musig(['cluster', 'rm', '--cluster', name])
  bench.remove()
})

async function withClient<T>(cluster: string, work: (client: Client) => Promise<T>): Promise<T> {
  const client = new Client({ clusterFile: folderOf(cluster, 'cluster.json') })
  return work(client).finally(() => client.close())
}

/** Waits until these nodes report the digest. */
function awaitDigest(cluster: string, nodes: readonly NodeRef[], digest: unknown): Promise<void> {
  return withClient(cluster, async (client) => {
    for (const from of nodes)
      await until(
        `${JSON.stringify(from)} of ${cluster} has the digest`,
        async () => (await client.incrementalStatus({ from })).machineDigest === digest,
      )
  })
}

const exportOf = (cluster: string, ...more: string[]) =>
  run(cluster, 'state', 'export', fileOf(`${cluster}.jsonl`), '--force', ...more)

test('the commands of the manual do what it says', () => {
  const blocks = [...pageOf('operating/backups.md').matchAll(/^```sh\n(.*?)^```$/gms)].map(([, code]) => code)
  mkdirSync(fileOf('bin'))
  bench.file('bin/musig', `#!/bin/sh\nexec '${process.execPath}' '${BIN}' "$@"\n`, 0o700)
  const env = { ...process.env, MUSIG_HOME: bench.home, PATH: `${fileOf('bin')}${delimiter}${process.env['PATH']}` }
  const options = { cwd: bench.folder, env, encoding: 'utf8' } as const
  const { status, stdout, stderr } = spawnSync('bash', ['-e', '-c', blocks.join('')], options)
  assert.is(status, 0, stdout + stderr)
  const balances = [...stdout.matchAll(/^ +"balance": (\d+)/gm)].map(([, balance]) => Number(balance))
  assert.equal(balances, [70, 100, 10])
  const [last, other] = ['last', 'other'].map((name) => readFileSync(fileOf(`${name}.jsonl`), 'utf8').split('\n'))
  assert.equal(last?.slice(1), other?.slice(1))
})

/** The arguments of `musig tx` that build a state and that change it later, and paths to read. */
interface Workload {
  before: string[][]
  after: string[]
  paths: string[]
}

const count = (key: string) => ['submit', '{}', '--deps', key]
const LEDGER: Workload = {
  before: [
    ['open', 'alice', '100'],
    ['open', 'bob', '1'],
  ],
  after: ['transfer', 'alice', 'bob', '7'],
  paths: ['acct:alice', 'acct:bob', 'accounts'],
}
const DOCUMENTS: Workload = {
  before: [
    ['put', 'kept', '{"text":"é\\n","n":1.5}'],
    ['put', 'gone', '{}'],
    ['delete', 'gone'],
  ],
  after: ['put', 'gone', '{"again":true}'],
  paths: ['doc:kept', 'version:gone', 'docs:', 'documents'],
}
const COUNTERS: Workload = { before: ['a', 'b', 'a'].map(count), after: count('a'), paths: ['a', 'b'] }
const KINDS: [machine: string, workload: Workload, code?: string][] = [
  ['ledger/4', LEDGER],
  ['ledger/1', LEDGER],
  ['documents/6', { ...DOCUMENTS, before: [...DOCUMENTS.before, ['put', 'lease', '1', '--seconds', '3600']] }],
  ['documents/5', DOCUMENTS],
  ['documents/2', DOCUMENTS],
  ['append', { ...COUNTERS, paths: ['log:a', 'logs'] }],
  ['whole-state.mjs', COUNTERS, WHOLE_STATE],
  ['keyed.mjs', COUNTERS, KEYED],
]

for (const [machine, { before, after, paths }, code] of KINDS)
  test(`${machine}: an imported cluster has the same digest and answers, and needs the file once`, async () => {
    const own = code === undefined ? [] : ['--machine', bench.file(machine, code)]
    await run(
      'old',
      'cluster',
      'up',
      '-n',
      '2',
      '--allow-unsandboxed',
      ...(code === undefined ? ['--machine', machine] : own),
    )
    for (const args of before) await run('old', 'tx', ...args)
    const exported = await exportOf('old', '--from', '1')
    assert.is(exported['isDigestVerified'], true)
    await awaitDigest('old', [0, 1], exported['digest'])

    await run(
      'new',
      'cluster',
      'up',
      '-n',
      '3',
      '--peers',
      '1',
      '--genesis',
      fileOf('old.jsonl'),
      '--allow-unsandboxed',
      ...own,
    )
    const nodes = [0, 1, 2, { peer: 0 }]
    await awaitDigest('new', nodes, exported['digest'])
    const answers = (cluster: string) => withClient(cluster, (client) => Promise.all(paths.map((p) => client.query(p))))
    assert.equal(await answers('new'), await answers('old'))
    const again = await exportOf('new')
    for (const field of ['machine', 'digest', 'checksum']) assert.is(again[field], exported[field])

    const { receipt } = await run('new', 'tx', ...after)
    assert.equal(receipt, (await run('old', 'tx', ...after))['receipt'])
    const { digest } = await exportOf('new')
    assert.is.not(digest, exported['digest'])
    rmSync(folderOf('new', 'genesis.jsonl'))
    await run('new', 'cluster', 'kill', '0')
    await run('new', 'cluster', 'down')
    await run('new', 'cluster', 'up')
    await awaitDigest('new', nodes, digest)
  })

for (const machine of ['ledger/3', 'ledger/4'])
  test(`${machine}: new signers and lost stores use the file, or a snapshot once it is gone`, async () => {
    await run('old', 'cluster', 'up', '-n', '2', '--machine', machine)
    for (const args of LEDGER.before) await run('old', 'tx', ...args)
    await exportOf('old')
    await run('new', 'cluster', 'up', '-n', '4', '--tolerance', '1/2', '--pack', '1', '--genesis', fileOf('old.jsonl'))
    await run('new', 'tx', ...LEDGER.after)
    await run('new', 'cluster', 'admit', '--force')
    await awaitDigest('new', [4], (await exportOf('new', '--from', '0'))['digest'])

    const loseStore = async (signer: string) => {
      await run('new', 'cluster', 'kill', signer)
      rmSync(folderOf('new', 'signers', signer, 'store'), { recursive: true })
    }
    const recover = async (signer: number) => {
      await run('new', 'cluster', 'restart', `${signer}`, '--accept-lost-history')
      await withClient('new', (client) =>
        until('the signer votes', async () => (await client.health({ from: signer })).status === 'ready'),
      )
      await run('new', 'tx', ...LEDGER.after, '--to', `${signer}`)
      await awaitDigest('new', [signer], (await exportOf('new', '--from', '0'))['digest'])
    }
    await loseStore('1')
    await recover(1)
    await loseStore('2')
    rmSync(folderOf('new', 'genesis.jsonl'))
    const refused = await bench.musig(['cluster', 'restart', '2', '--cluster', 'new'])
    assert.match(refused.stderr, /starts from a genesis state, but .*genesis.jsonl does not exist/)
    await recover(2)
  })

for (const machine of ['ledger/3', 'ledger/4'])
  test(`${machine}: a node refuses another export, and deletes its copy after pruning`, async () => {
    await run('old', 'cluster', 'up', '-n', '2', '--machine', machine)
    for (const args of LEDGER.before) await run('old', 'tx', ...args)
    await exportOf('old')
    await run('new', 'cluster', 'up', '-n', '2', '--snapshot-every', '2', '--genesis', fileOf('old.jsonl'))
    await run('old', 'tx', ...LEDGER.after)
    await exportOf('old')
    const genesis = folderOf('new', 'genesis.jsonl')
    await bench.refused(
      ['cluster', 'up', '--cluster', 'new', '--genesis', fileOf('old.jsonl')],
      ...[2, 'BAD_INPUT', /already exists, and was not created from/],
    )
    const files = ['manifest', 'addresses'].flatMap((name) => [`--${name}`, folderOf('new', `${name}.json`)])
    const peer = [
      'peer',
      'start',
      ...files,
      '--store',
      fileOf('peer'),
      '--api',
      `http://127.0.0.1:${(await freePorts(1))[0]}`,
    ]
    const other = await bench.process([...peer, '--genesis', fileOf('old.jsonl')])
    assert.is(other.code, 2)
    assert.match(other.stderr, /is not the genesis state of “new”: its digest is/)
    // An export that claims the digest of the manifest, with the content of another state.
    const [header] = readFileSync(genesis, 'utf8').split('\n')
    writeFileSync(fileOf('forged.jsonl'), readFileSync(fileOf('old.jsonl'), 'utf8').replace(/^.*/, `${header}`))
    const forged = await bench.process([...peer, '--genesis', fileOf('forged.jsonl')])
    assert.match(forged.stderr, /its checksum is|its entries have the digest/)
    await bench.refused(['verify', 'state', fileOf('forged.jsonl')], 1, 'CHECK_FAILED', /states the digest/)
    assert.not.ok(existsSync(fileOf('peer/genesis.jsonl')))

    const inStore = (file: string) => existsSync(folderOf('new', 'signers', '0', 'store', file))
    const copy = folderOf('new', 'signers', '0', 'store', 'genesis.jsonl')
    await run('new', 'cluster', 'down')
    writeFileSync(copy, readFileSync(copy).subarray(0, -40))
    for (const name of ['values', 'checkpoint']) rmSync(join(copy, '..', name), { recursive: true, force: true })
    await run('new', 'cluster', 'up')
    assert.equal(readFileSync(copy), readFileSync(genesis), 'a damaged copy is replaced')
    // The number of transfers depends on the machine's speed, so they must not empty an account.
    await until('the signer has pruned', async () => {
      await run('new', 'tx', 'transfer', 'alice', 'bob', '7')
      await run('new', 'tx', 'transfer', 'bob', 'alice', '7')
      return inStore('base')
    })
    const { digest } = await exportOf('new')
    renameSync(genesis, fileOf('elsewhere.jsonl'))
    await run('new', 'cluster', 'down')
    await run('new', 'cluster', 'up', '--peers', '1')
    await awaitDigest('new', [0, 1, { peer: 0 }], digest)
    assert.not.ok(inStore('genesis.jsonl'))
  })

test('an upgraded cluster is exported with its current version, and an imported one can be upgraded', async () => {
  const [first = '', second = ''] = [1, 2].map((version) =>
    bench.file(`v${version}.mjs`, `${WHOLE_STATE}// ${version}`),
  )
  await run('old', 'cluster', 'up', '-n', '2', '--allow-unsandboxed', '--machine', first)
  await run('old', 'tx', ...count('a'))
  await run('old', 'machine', 'upgrade', '--allow-unsandboxed', second)
  assert.is((await exportOf('old'))['isDigestVerified'], true)
  const up = ['cluster', 'up', '-n', '2', '--genesis', fileOf('old.jsonl'), '--allow-unsandboxed', '--machine']
  await bench.refused([...up, first, '--cluster', 'new'], 2, 'BAD_INPUT', /leave --machine out/)
  await run('new', ...up, second)
  const migration = 'export const migrateSnapshot = (snapshot) => JSON.parse(Buffer.from(snapshot))'
  await run('new', 'machine', 'upgrade', '--allow-unsandboxed', bench.file('v3.mjs', `${KEYED}\n${migration}`))
  await run('new', 'cluster', 'down')
  await run('new', 'cluster', 'up', '--peers', '1')
  assert.equal((await run('new', 'tx', ...count('a')))['receipt'], { ok: true, result: 2 })
  const { entries, digest } = await exportOf('new')
  assert.is(entries, 1)
  await awaitDigest('new', [0, 1, { peer: 0 }], digest)
})

/** Halts a new cluster with one batch of transactions on these keys. Returns the earlier export. */
async function halt(cluster: string, code: string, keys: readonly string[]): Promise<Record<string, unknown>> {
  await run(cluster, 'cluster', 'up', '-n', '2', '--allow-unsandboxed', '--machine', bench.file(`${cluster}.mjs`, code))
  await run(cluster, 'tx', ...count('a'))
  const before = await exportOf(cluster)
  await withClient(cluster, async (client) => {
    const manifest = await client.manifest()
    const transactions = keys.map((key) => newTransaction(manifest, { deps: [key], payload: utf8('{}') }))
    await client.submitAll(transactions, { wait: 'none' })
    for (const from of [0, 1])
      await until('the signer halts', async () => (await client.health({ from })).status === 'halted')
  })
  return before
}

test('a halted node exports the state before the fatal batch, as long as it has that state', async () => {
  const keyed = await halt('old', KEYED, ['b', 'fatal', 'c'])
  assert.is((await exportOf('old'))['checksum'], keyed['checksum'])
  await run('old', 'cluster', 'restart', '0')
  assert.is((await exportOf('old', '--from', '0'))['checksum'], keyed['checksum'])

  const whole = await halt('fork', WHOLE_STATE, ['fatal'])
  assert.is((await exportOf('fork'))['checksum'], whole['checksum'])

  await halt('new', WHOLE_STATE, ['b', 'fatal', 'c'])
  const earlier = readFileSync(fileOf('new.jsonl'), 'utf8')
  const args = ['state', 'export', fileOf('new.jsonl'), '--force', '--cluster', 'new']
  await bench.refused(args, 4, 'MACHINE_FAILED', /halted/)
  assert.is(readFileSync(fileOf('new.jsonl'), 'utf8'), earlier)
})

test.run()
