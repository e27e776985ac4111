// runs in CI
/** `--initial-values` without a running cluster: the manifest, deployments, and what is refused. */

import { rejects } from 'node:assert/strict'
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { Manifest } from '../../src/lib/protocol/model/manifest.js'
import { readManifest } from '../../src/lib/protocol/model/manifest.js'
import { checkSameGenesis } from '../../src/lib/tools/cluster/state-export/import-state.js'
import { Bench, jsonOf } from './musig.js'

const bench = new Bench()
const at = (...path: string[]) => join(bench.folder, ...path)
const machine = bench.file('app.mjs', "import 'musig:sandbox'\nexport const apply = () => ({ ok: true })")
let [count, ann] = [0, '']

async function good(args: string[]): Promise<Record<string, unknown>> {
  const outcome = await bench.here([...args, '--json'])
  assert.is(outcome.code, 0, outcome.stdout)
  assert.not.match(outcome.stderr, /export/)
  return jsonOf(outcome)
}

const command = (name: string, content: string, flags: string[]) => [
  ...['manifest', 'create', 'bank', `${at('keys', 'a.pub.json')}=wss://a.example:7000`],
  ...['--out', at(`out${++count}`), '--seed', 'same', '--initial-values', bench.file(name, content), ...flags],
]

async function create(name: string, content: string, ...flags: string[]) {
  await good(command(name, content, flags))
  const folder = at(`out${count}`)
  const lines = readFileSync(join(folder, 'genesis.jsonl'), 'utf8').trim().split('\n')
  const manifest = readManifest(JSON.parse(readFileSync(join(folder, 'manifest.json'), 'utf8')))
  return { folder, manifest, entries: lines.slice(1, -1).map((line) => Object.values(JSON.parse(line))) }
}

test.before(async () => {
  await good(['keys', 'gen', '--name', 'a', '--insecure', '--out', at('keys')])
  await good(['keys', 'gen', '--name', 'ann', '--kind', 'client', '--insecure'])
  ann = JSON.parse(readFileSync(join(bench.home, 'keys/ann.pub.json'), 'utf8')).publicKey
})
test.after(() => bench.remove())

test('JSON and YAML give the same cluster, whose id covers the values', async () => {
  const yaml = `\ufeff007: "yes"\r\nb: &b { z: 1.5, a: [!publicKey ann] }\r\nc: { <<: *b, z: 2 }\r\n__proto__: !publicKey home/keys/ann.pub.json\r\n`
  const json = `{"c": {"z": 2, "a": ["${ann}"]}, "b": {"a": ["${ann}"], "z": 1.5}, "__proto__": "${ann}", "007": "yes"}`
  const { manifest, entries, folder } = await create('v.yaml', yaml, '--machine', machine)
  assert.equal(entries, [
    ['007', 'yes'],
    ['__proto__', ann],
    ['b', { a: [ann], z: 1.5 }],
    ['c', { a: [ann], z: 2 }],
  ])
  assert.match(manifest.machine, '-4001024/keyed')
  assert.is((await create('v.json', json, '--machine', machine)).manifest.clusterId, manifest.clusterId)
  const other = await create('v.json', json.replace('yes', 'no'), '--machine', machine)
  assert.is.not(other.manifest.clusterId, manifest.clusterId)
  const { digest, checksum } = await good(['verify', 'state', join(folder, 'genesis.jsonl')])
  assert.equal(manifest.genesisState, { digest, checksum })
})

test('text about a genesis state names the real engine, and JSON keeps the name of the manifest', async () => {
  const { folder, manifest } = await create('e.yaml', 'a: 1', '--machine', machine)
  const verify = ['verify', 'state', join(folder, 'genesis.jsonl')]
  const engine = /quickjs4-\d+-\d+-1024\/keyed/
  assert.match((await bench.here(verify)).stdout, engine)
  assert.is((await good(verify))['machine'], manifest.machine)
  await bench.refused(
    [...verify, '--machine', bench.file('other.mjs', "import 'musig:sandbox'")],
    2,
    'BAD_INPUT',
    engine,
  )
})

test('a cluster that an earlier engine created from initial values accepts the same values again', async () => {
  const { folder, manifest } = await create('o.yaml', 'a: 1', '--machine', machine)
  const check = (changed: object) =>
    checkSameGenesis(join(folder, 'genesis.jsonl'), {
      name: 'old',
      genesisState: { ...manifest.genesisState, ...changed },
    } as Manifest)
  await check({ checksum: 'ab'.repeat(32) })
  await rejects(check({ digest: 'ab'.repeat(32) }), /was not created from/)
})

test('a public key can be a name, and what is written out is kept', async () => {
  const yaml = 'a:\n  !publicKey ann: [1,2,0.0000001,null,""]'
  assert.equal((await create('n.yaml', yaml, '--machine', machine)).entries, [['a', { [ann]: [1, 2, 1e-7, null, ''] }]])
})

test('a built-in state machine takes values in its stored form, and a deployment carries them', async () => {
  const { folder, entries } = await create('bank.yml', 'acct:ann: { balance: 5, owner: !publicKey ann }')
  assert.equal(entries, [['acct:ann', { balance: 5, owner: ann }]])
  await good([
    ...['deploy', 'systemd', '--keys', at('keys'), '--out', at('deployed')],
    ...['--manifest', join(folder, 'manifest.json'), '--addresses', join(folder, 'addresses.json')],
  ])
  assert.ok(existsSync(at('deployed', 'bank-0', 'genesis.jsonl')))
  const document = 'doc:a: { document: 1, expires: null, version: 1 }'
  const untimed = await create('d.yml', document, '--machine', 'documents', '--time-bound', 'off')
  assert.is(untimed.manifest.machine, 'documents/5')
})

test('a file that could be misread is refused, and nothing is written', async () => {
  const cases: [name: string, content: string, reason: RegExp, code?: string][] = [
    ['a.yaml', '', /at least one key/],
    ['a.json', '[1]', /at least one key/],
    ['a.json', '{"a": 1, "a": 2}', /twice/],
    ['a.json', '{"a": 9007199254740993}', /cannot be kept/],
    ['a.yaml', 'a: 1\nb: { c: 1, c: 2 }', /a.yaml:2: the name “c” appears twice/],
    ['a.yaml', 'no:\n  isAdmin: No', /a.yaml:2: No would become a text .*write true or false/],
    ['a.yaml', 'a: 1,500', /1,500 would become a text/],
    ['a.yaml', 'a: 007', /a.yaml:1: the number 007/],
    ['a.yaml', `a: ${'1'.repeat(64)}`, /in quotes/],
    ['a.yaml', 'a: null', /“a” is null/],
    ['a.yaml', 'a:', /a.yaml:1: “a” has no value/],
    ['a.yaml', 'a: 1\nb: { most: 2,500 }', /a.yaml:2: “500” has no value in “b: { most: 2,500 }”/],
    ['a.yaml', 'a: [{ most:7 }]', /“most:7” has no value/],
    ['a.yaml', 'a:\n  b:\n    color: #fff', /a.yaml:3: “color” has no value/],
    ['a.yaml', 'a:\n  - 1\n  -\n  - 2', /a.yaml:3: an item of a list has no value/],
    ['a.yaml', 'a: [1,500, 2,500]', /a comma splits a number/],
    ['a.yaml', 'a: { version: 1.10 }', /1.10 would become 1.1 /],
    ['a.yaml', 'a: 12e3', /12e3 would become 12000/],
    ['a.yaml', '[a, b]: 1', /a name is not a text in “\[a, b\]: 1”/],
    ['a.yaml', 'a: &x b\n*x : 1', /a.yaml:2: a name is not a text/],
    ['a.yaml', 'acct:!publicKey ann: 1', /cannot be a part of a text/],
    ['a.yaml', `!publicKey ann: 1\n"${ann}": 2`, /a.yaml:2: .*appears twice/],
    ['a.yaml', 'a: !!binary aGk=', /must be JSON/],
    ['a.yaml', `a: &x 1\nb: [${'*x,'.repeat(1001)}]`, /a.yaml:2: .*more than 1000 aliases/],
    ['a.yaml', 'a: !pubkey ann', /a.yaml:1: .*!pubkey/],
    ['a.yaml', 'a: 1\n---\nb: 2', /multiple documents; remove/],
    ['a.yaml', 'a: !publicKey bob', /a.yaml:1: .*keys gen --kind client --name bob/, 'NOT_FOUND'],
    ['a.yaml', 'a: !publicKey keys/a.pub.json', /a signer’s key/],
    ['a.yaml', 'a: !publicKey home/keys/ann.json', /not a public key file/],
    ['a.yaml', 'musig:epoch: 1', /reserved/],
    ['a.yaml', `${'k'.repeat(129)}: 1`, /129 bytes/],
    ['a.yaml', 'admin: 1', /not an account of the ledger.*--machine/],
  ]
  for (const [name, content, reason, code = 'BAD_INPUT'] of cases) {
    await bench.refused(command(name, content, []), 2, code, reason)
    assert.not.ok(existsSync(at(`out${count}`)))
  }
  const spellings = command('a.json', '{"\u00e9": 1, "e\u0301": 2}', ['--machine', machine])
  await bench.refused(spellings, 2, 'BAD_INPUT', /twice, in different spellings/)
  await bench.refused(command('a.yaml', 'a: 1', ['--machine', 'append']), 2, 'BAD_INPUT', /need a keyed state machine/)
  await bench.refused(command('a.yaml', 'a: 1', ['--genesis', machine]), 2, 'BAD_INPUT', /cannot also be provided/)
})

test.run()
