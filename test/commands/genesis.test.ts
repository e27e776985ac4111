/** `--genesis` without a running cluster: the manifest, deployments, and what is refused. */
import { readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { parseAllDocuments } from 'yaml'
import { toHex } from '../../src/lib/base/bytes.js'
import { writeExportFile } from '../../src/lib/node/execution/state-export-file.js'
import type { ExportHeader } from '../../src/lib/protocol/contract/state-export.js'
import { Ledger } from '../../src/lib/protocol/machines/ledger.js'
import {
  type Manifest,
  makeManifest,
  manifestToJson,
  nextEpochManifest,
  readManifest,
} from '../../src/lib/protocol/model/manifest.js'
import { startCluster } from '../../src/lib/tools/cluster/local/start-cluster.js'
import { settingsOf } from '../../src/lib/tools/cluster/state-export/cluster-settings.js'
import { kubernetesFaults } from '../tools/cluster/deployment-schemas.js'
import { Bench, jsonOf } from './musig.js'

const bench = new Bench()
const at = (...path: string[]) => join(bench.folder, ...path)
const textOf = (...path: string[]) => readFileSync(at(...path), 'utf8')
const digest = toHex(new Ledger().digest())

async function writeExport(name: string, header: Partial<ExportHeader> = {}): Promise<void> {
  const source = { cluster: 'old', clusterId: '11'.repeat(32), epoch: 0, batches: 0, transactions: 0, isCurrent: true }
  const snapshot = new Ledger().snapshot()
  await writeExportFile(at(name), {
    header: { machine: 'ledger', digest, source, ...header },
    type: 'snapshot',
    snapshot,
  })
}

async function good(args: string[]): Promise<Record<string, unknown>> {
  const outcome = await bench.here([...args, '--json'])
  assert.is(outcome.code, 0, outcome.stdout)
  return jsonOf(outcome)
}

const create = (out: string, ...more: string[]) => [
  ...['manifest', 'create', 'bank', `${at('keys', 'a.pub.json')}=wss://a.example:7000`],
  ...['--out', at(out), '--seed', 'same', ...more],
]
const deploy = (target: string, from: string, ...more: string[]) => [
  ...['deploy', target, '--keys', at('keys'), '--out', at(target), ...more],
  ...['--manifest', at(from, 'manifest.json'), '--addresses', at(from, 'addresses.json')],
]

test.before(async () => {
  await good(['keys', 'gen', '--name', 'a', '--insecure', '--out', at('keys')])
  await writeExport('state.jsonl')
  await writeExport('false.jsonl', { digest: '22'.repeat(32) })
  await writeExport('custom.jsonl', { machine: `sha256:${'33'.repeat(32)}` })
  await good(create('made', '--genesis', at('state.jsonl')))
  await good(create('plain', '--machine', 'ledger/1', '--time-bound', '10s'))
})
test.after(() => bench.remove())

test('the manifest names the export and its exact state machine, and its id covers them', async () => {
  const [made, plain] = ['made', 'plain'].map((out) => readManifest(JSON.parse(textOf(out, 'manifest.json'))))
  assert.ok(made && plain)
  const { checksum } = await good(['verify', 'state', at('made', 'genesis.jsonl'), '--allow-unconfirmed'])
  assert.equal([made.machine, made.genesisState], ['ledger', { digest, checksum }])
  assert.not.ok('genesisState' in manifestToJson(plain))
  assert.is.not(made.clusterId, plain.clusterId)
  assert.is(makeManifest({ ...made, genesisState: undefined }).clusterId, plain.clusterId)
  assert.equal(nextEpochManifest(made, made.signers).genesisState, made.genesisState)
})

test('a cluster from an export keeps its order, retention and time bound, even where they are off', async () => {
  const made = readManifest(JSON.parse(textOf('made', 'manifest.json')))
  const rulesOf = ({ order, retentionSeconds, timeBoundMs }: Manifest) => ({ order, retentionSeconds, timeBoundMs })
  const fair = { order: 'fair', retentionSeconds: 604_800, timeBoundMs: 2000 } as const
  const off = { order: undefined, retentionSeconds: undefined, timeBoundMs: undefined }
  for (const [name, rules] of Object.entries({ fair, off })) {
    await writeExport(`${name}-rules.jsonl`, { settings: settingsOf({ ...made, ...rules }) })
    await good(create(name, '--genesis', at(`${name}-rules.jsonl`)))
    assert.equal(rulesOf(readManifest(JSON.parse(textOf(name, 'manifest.json')))), rules)
  }
  const wanted = { genesisFile: at('fair-rules.jsonl') }
  const options = { home: bench.home, name: 'restored', wanted, signal: new AbortController().signal }
  // The first step writes the folder, and only later ones start processes.
  const created = startCluster({ ...options, warn: () => {}, endGenesisEpoch: async () => {} }, async ([prepare]) =>
    prepare?.run(() => {}),
  )
  const { folder, record } = await created
  const manifest = folder.manifest(record)
  assert.equal([rulesOf(manifest), manifest.n, manifest.hasLockRound, manifest.salt?.length], [fair, 4, true, 32])
})

test('an import names each setting that differs, and warns about an unconfirmed export', async () => {
  const made = readManifest(JSON.parse(textOf('made', 'manifest.json')))
  const settings = settingsOf({ ...made, order: 'fair', retentionSeconds: undefined })
  await writeExport('fair.jsonl', { settings, confirmation: { signers: [0], needed: 1 } })
  const { stderr } = await bench.here(
    create('unfair', '--genesis', at('fair.jsonl'), '--order', 'default', '--retention', '1d'),
  )
  assert.equal(stderr.match(/“\w+”|was \w+|UNCONFIRMED/g), ['“order”', 'was fair', '“retentionSeconds”', 'was none'])
  const old = await bench.here(create('unknown', '--genesis', at('state.jsonl')))
  assert.match(old.stderr, /UNCONFIRMED.*does not record the settings/s)
  assert.match((await bench.here(['verify', 'state', at('state.jsonl')])).stdout, /UNCONFIRMED/)
})

test('another state machine and a false digest are refused before anything is created', async () => {
  const other = bench.file('other.mjs', "import 'musig:sandbox'")
  for (const command of [create('no'), ['cluster', 'up']]) {
    const from = (file: string, ...more: string[]) => [...command, '--genesis', at(file), ...more]
    await bench.refused(from('state.jsonl', '--machine', 'append'), 2, 'BAD_INPUT', /ledger\/1, not of append/)
    await bench.refused(from('state.jsonl', '--machine', 'ledger/3'), 2, 'BAD_INPUT', /ledger\/1, not of ledger\/3/)
    await bench.refused(from('custom.jsonl'), 2, 'BAD_INPUT', /but not its code; give that file with --machine/)
    await bench.refused(from('false.jsonl'), 1, 'CHECK_FAILED', /but its snapshot restores to/)
    await bench.refused(from('none.jsonl'), 2, 'NOT_FOUND', /does not exist/)
  }
  await bench.refused(['verify', 'state', at('custom.jsonl'), '--machine', other], 2, 'BAD_INPUT', /that was exported/)
  assert.is((await good(['verify', 'state', at('custom.jsonl'), '--allow-unconfirmed']))['isDigestVerified'], false)
  await bench.refused(['state', 'export', at('state.jsonl')], 2, 'ALREADY_EXISTS', /--force/)
  await bench.refused(['state', 'export', at('keys'), '--force'], 2, 'BAD_INPUT', /not a regular file/)
})

test('each deployment gets the genesis state of its manifest', async () => {
  await bench.refused(deploy('systemd', 'plain', '--genesis', at('state.jsonl')), 2, 'BAD_INPUT', /no genesis state/)
  await bench.refused(deploy('systemd', 'made', '--genesis', at('custom.jsonl')), 2, 'BAD_INPUT', /its machine is/)
  await good(deploy('systemd', 'made'))
  await good(deploy('compose', 'made'))
  rmSync(at('made', 'genesis.jsonl'))
  await bench.refused(deploy('kubernetes', 'made'), 2, 'NOT_FOUND', /give the export with --genesis/)
  const { next } = await good(deploy('kubernetes', 'made', '--genesis', at('state.jsonl')))
  for (const folder of ['systemd/bank-0', 'compose/config', 'kubernetes/config'])
    assert.is(textOf(folder, 'genesis.jsonl'), textOf('state.jsonl'))
  const objects = parseAllDocuments(textOf('kubernetes', 'signers.yaml')).map((document) => document.toJS())
  const signers = objects.find(({ kind }) => kind === 'StatefulSet')
  assert.equal(kubernetesFaults(signers), [])
  assert.is(signers.spec.template.spec.shareProcessNamespace, true)
  assert.ok(signers.spec.template.spec.containers[0].args.includes('--genesis=/var/lib/musig/genesis.jsonl'))
  assert.match(String(next), 'pods.sh start bank-0')
})

test.run()
