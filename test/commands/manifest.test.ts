// runs in CI
/** `musig manifest`: several operators create a cluster from their public keys. */
import { readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { readAddresses } from '../../src/lib/node/process/config-files.js'
import { loadManifest } from '../../src/lib/protocol/model/manifest.js'
import { loadCrypto } from '../../src/lib/system/crypto/load-crypto.js'
import { longTest } from '../long-run.js'
import { installedServices } from '../tools/cluster/deployment-targets.js'
import { Bench, jsonOf } from './musig.js'

const bench = new Bench()
test.after(() => bench.remove())

const keys = join(bench.home, 'operators')
const half = (name: string) => join(keys, `${name}.pub.json`)
const distant = ['a', 'b', 'c', 'd'].map((name, i) => `${half(`bank-${i}`)}=wss://${name}.example:7000`)
const far = [...distant, '--distance', '0']

test.before(async () => {
  const made = await bench.musig(['keys', 'gen', '-n', '4', '--name', 'bank', '--insecure', '--out', keys])
  assert.is(made.code, 0, made.stderr)
  const client = await bench.musig(['keys', 'gen', '--kind', 'client', '--name', 'alice', '--insecure', '--out', keys])
  assert.is(client.code, 0, client.stderr)
})

const create = (...args: string[]) => bench.musig(['manifest', 'create', 'bank', ...args])

test('a proposal of schema 1, with its two steps, is shown but not approved', async () => {
  const out = join(bench.home, 'replaced')
  assert.is((await create(...far, '--out', out)).code, 0)
  const manifest = JSON.parse(readFileSync(join(out, 'manifest.json'), 'utf8'))
  const [signer] = manifest.signers
  const steps = [
    { type: 'evict', publicKey: signer.publicKey },
    { type: 'admit', signer },
  ]
  const file = bench.file('schema-1.json', JSON.stringify({ schema: 1, why: 'moved', steps, addresses: [], manifest }))
  const { stdout } = await bench.musig(['manifest', 'show', file])
  assert.match(stdout, /leaves.*joins.*Reason: moved.*Afterwards: 4 signers.*no approval counts/s)
  await bench.refused(['manifest', 'approve', file, '--keys', keys, '--all'], 2, 'BAD_ENCODING', /propose it again/)
})

test('a manifest for distant signers has longer timeouts, and an address for each signer', async () => {
  const out = join(bench.home, 'far')
  const made = await create(...distant, '--distance', '80', '--out', out, '--json')
  assert.is(made.code, 0, made.stderr + made.stdout)
  const { files, clusterId, deltaMs, timing } = jsonOf(made) as {
    files: { manifest: string; addresses: string }
    clusterId: string
    deltaMs: number
    timing: { hopTimeoutMs: number }
  }
  const manifest = loadManifest(JSON.parse(readFileSync(files.manifest, 'utf8')), loadCrypto().bls)
  assert.is(manifest.clusterId, clusterId)
  assert.is(manifest.test, false)
  assert.equal([deltaMs, manifest.crashBound, manifest.asyncByzantineBound], [0, 1, 1])
  assert.ok(timing.hopTimeoutMs > 2 * 80)
  const addresses = await readAddresses(files.addresses, manifest)
  for (const [i, { name }] of manifest.signers.entries())
    assert.is(addresses[i], `wss://${'abcd'[Number(name.at(-1))]}.example:7000`)
  const shown = await bench.musig(['manifest', 'show', files.manifest])
  assert.is(shown.code, 0)
  assert.match(shown.stdout, new RegExp(`^“bank”, cluster id ${clusterId}\n4 signers, 3 are a quorum\n`))
  for (const { name } of manifest.signers) assert.match(shown.stdout, new RegExp(` ${name} `))
})

test('four signers get a warning only with the tolerance 1/2', async () => {
  const plain = await create(...far, '--out', join(bench.home, 'plain'))
  assert.equal([plain.code, plain.stderr], [0, ''])
  const { stderr } = await create(...far, '--tolerance', '1/2', '--out', join(bench.home, 'advice'))
  assert.match(stderr, /stops if one signer is lost/)
})

test('a forgotten --distance is refused, unless all signers are on one host', async () => {
  const out = join(bench.home, 'forgotten')
  await bench.refused(
    ['manifest', 'create', 'bank', ...distant, '--out', out],
    2,
    'BAD_INPUT',
    /on 4 hosts.*--distance/,
  )
  const near = distant.map((signer, i) => signer.replace(/\w\.example:7000/, `a.example:700${i}`))
  const together = await create(...near, '--out', out)
  assert.equal([together.code, together.stderr], [0, ''])
})

test('the same arguments give another cluster id each time, unless they have a seed', async () => {
  const made = []
  for (const [i, seed] of [[], [], ['--seed=a'], ['--seed=b'], ['--seed=a']].entries())
    made.push(jsonOf(await create(...far, ...seed, '--out', join(bench.home, `salted-${i}`), '--json')))
  const ids = made.map(({ clusterId }) => clusterId)
  assert.equal([new Set(ids).size, ids[2]], [4, ids[4]])
  // The other operators compute both values from the archive.
  const shown = await bench.musig(['manifest', 'show', join(bench.home, 'salted-0', 'bank.cluster.tar'), '--json'])
  for (const field of ['clusterId', 'fingerprint']) assert.is(jsonOf(shown)[field], made[0]?.[field])
})

test('a manifest has a priority, even without a time bound', async () => {
  const { stdout } = await create(...far, '--time-bound', 'off', '--out', join(bench.home, 'priority'))
  assert.match(stdout, /^Coordinators and ties follow a priority list/m)
})

test('a manifest has a time bound of ten seconds by default, which deploy checks', async () => {
  const out = (name: string) => ['--out', join(bench.home, name)]
  assert.match((await create(...far, ...out('bounded'))).stdout, /^Time bound 10s: /m)
  assert.match((await create(...far, '--time-bound', 'off', ...out('unbounded'))).stdout, /^Time bound off: /m)
  const files = ['manifest', 'addresses'].flatMap((name) => [`--${name}`, join(bench.home, 'bounded', `${name}.json`)])
  const deploy = ['deploy', 'systemd', '--keys', keys, ...files, ...out('no'), '--time-bound', '2s']
  await bench.refused(deploy, 2, 'BAD_INPUT', /has the time bound 10s, not 2s/)
})

test('a manifest has fair order on request, which needs a time bound and which deploy checks', async () => {
  const out = (name: string) => ['--out', join(bench.home, name)]
  assert.match((await create(...far, '--order', 'fair', ...out('fair'))).stdout, /^Fair order: /m)
  const unbounded = await create(...far, '--order', 'fair', '--time-bound', 'off', ...out('no'))
  assert.match(unbounded.stderr, /--order fair needs a time bound/)
  const files = ['manifest', 'addresses'].flatMap((name) => [`--${name}`, join(bench.home, 'fair', `${name}.json`)])
  const deploy = ['deploy', 'systemd', '--keys', keys, ...files, ...out('no'), '--order', 'default']
  await bench.refused(deploy, 2, 'BAD_INPUT', /has the fair order, not the default one/)
})

test('a manifest has a retention period of one day by default, which deploy checks', async () => {
  const deploy = (name: string, out: string, ...more: string[]) => [
    ...['deploy', 'systemd', '--keys', keys, '--out', join(bench.home, out), ...more],
    ...['--manifest', join(bench.home, name, 'manifest.json'), '--addresses', join(bench.home, name, 'addresses.json')],
  ]
  assert.match((await create(...far, '--out', join(bench.home, 'day'))).stdout, /^Retention 1d: /m)
  await bench.refused(deploy('day', 'no', '--retention', '7d'), 2, 'BAD_INPUT', /has retention 1d, not 7d/)
  await bench.refused(deploy('day', 'no', '--archive', 'eve'), 2, 'BAD_INPUT', /eve is not the key of a deployed/)
  const deployed = await bench.musig(deploy('day', 'archived', '--retention', '24h', '--archive', 'bank-1', '--json'))
  const { signers } = jsonOf(deployed) as { signers: { name: string; key: string }[] }
  const isArchive = ({ name }: { name: string }) =>
    readFileSync(join(bench.home, 'archived', name, 'environment'), 'utf8').includes('--archive')
  assert.equal(
    signers.filter(isArchive).map(({ key }) => key),
    ['bank-1'],
  )
  assert.match((await create(...far, '--retention', 'off', '--out', join(bench.home, 'off'))).stdout, /^Retention off/m)
  assert.match((await bench.musig(deploy('off', 'warned'))).stderr, /no retention period/)
  assert.not.match((await bench.musig(deploy('off', 'silent', '--retention', 'off'))).stderr, /no retention period/)
})

test('the deploy command that show suggests has a file for a custom state machine', async () => {
  const out = join(bench.home, 'suggested')
  const machine = bench.file('suggested.mjs', 'export const apply = () => ({ ok: true, result: null })')
  assert.is((await create(far[0] ?? '', '--machine', machine, '--allow-unsandboxed', '--out', out)).code, 0)
  const [manifest, approval] = [join(out, 'manifest.json'), join(out, 'approval.json')]
  await bench.musig(['manifest', 'approve', manifest, '--keys', keys, '--key', 'bank-0', '--out', approval])
  const { stdout } = await bench.musig(['manifest', 'show', manifest, approval])
  assert.match(stdout, /musig deploy systemd .* --machine-file FILE\n/)
})

longTest('deploy includes every version of a custom state machine', async () => {
  const files = [1, 2].map((version) => join(bench.home, `version-${version}.mjs`))
  for (const file of files) writeFileSync(file, `// ${file}\nexport const apply = () => ({ ok: true, result: null })`)
  const [first = '', second = ''] = files
  const own = join(bench.home, 'own')
  assert.is((await create(...far, '--machine', first, '--allow-unsandboxed', '--out', own)).code, 0)
  const deploy = (target: string, ...given: string[]) => [
    ...['deploy', target, '--keys', keys, '--out', join(own, target), '--allow-unsandboxed'],
    ...['--manifest', join(own, 'manifest.json'), '--addresses', join(own, 'addresses.json')],
    ...given.flatMap((file) => ['--machine-file', file]),
  ]
  await bench.refused(deploy('systemd', second), 2, 'BAD_INPUT', /give that file with --machine-file/)
  await bench.refused(deploy('kubernetes', second), 2, 'BAD_INPUT', /give that file with --machine-file/)
  for (const [target, settings, config] of [
    ['systemd', 'bank-0/environment', 'bank-0'],
    ['compose', 'compose.yaml', 'config'],
  ] as const) {
    assert.is((await bench.musig(deploy(target, first, second))).code, 0)
    const flags = readFileSync(join(own, target, settings), 'utf8').matchAll(/--machine-file=\S+\/(machines\/\S+)/g)
    const included = [...flags].map(([, path = '']) => readFileSync(join(own, target, config, path), 'utf8'))
    assert.equal(new Set(included), new Set(files.map((file) => readFileSync(file, 'utf8'))))
  }
  const [service] = installedServices(join(own, 'systemd'), join(own, 'host')).services
  const installed = service?.args.flatMap((arg) => /^--machine-file=(.*)/.exec(arg)?.[1] ?? [])
  assert.equal(
    installed?.map((path) => statSync(path).mode & 0o777),
    [0o700, 0o700],
  )
})

test('errors name the invalid input from the operators', async () => {
  const near = `${half('bank-1')}=http://127.0.0.1:7001`
  for (const [args, reason] of [
    [[half('bank-0')], /is not of the form FILE=ADDRESS; write alice/],
    [[`${half('alice')}=wss://a.example:7000`], /alice\.pub\.json is the public key of a client/],
    [[`${half('nobody')}=wss://a.example:7000`], /nobody\.pub\.json cannot be read: no such file or directory/],
    [[`${keys}=wss://a.example:7000`], /operators cannot be read: it is a folder/],
    [[`${half('bank-0')}=http://a.example:7000`], /not on this machine; links between machines need TLS/],
    [[`${half('bank-0')}=a.example:7000`], /“a\.example:7000” is not of the form wss:\/\/host:port/],
    [[`${join(keys, 'bank-0.json')}=wss://a.example:7000`], /bank-0\.json is a secret key, .* give its \.pub\.json/],
    [[far[0] ?? '', `${half('bank-1')}=wss://A.example.:7000/`], /two signers listen at .*: bank-1 and bank-0/],
    [[`${half('bank-0')}=wss://[::]:7000`], /bank-0, wss:\/\/\[::\]:7000, does not identify a host/],
    [[`${half('bank-0')}=wss://a.example:0`], /has port 0/],
    [[far[0] ?? '', near], /bank-1 listens at http:\/\/127\.0\.0\.1:7001, which other machines cannot reach/],
    [[far[0] ?? '', `${half('bank-1')}=wss://a.example:7000`], /two signers listen at wss:\/\/a\.example:7000/],
    [[far[0] ?? '', `${half('bank-0')}=wss://b.example:7000`], /two signers are called “bank-0”/],
    [[far[0] ?? '', '--tolerance', '2/5'], /below 1\/2/],
  ] as const) {
    const { code, stderr } = await create(...args, '--out', join(bench.home, 'never'))
    assert.is(code, 2, stderr)
    assert.match(stderr, reason)
  }
})

test('names that look the same give the same manifest, and a file with unnormalized names causes a warning', async () => {
  const ids = []
  for (const [i, [accent, region]] of [
    ['é', 'é'],
    ['e\u0301', ' e\u0301 '],
  ].entries()) {
    const key = join(bench.home, `zoe-${i}.pub.json`)
    writeFileSync(key, JSON.stringify({ ...JSON.parse(readFileSync(half('bank-0'), 'utf8')), region }))
    const out = join(bench.home, `zoe-${i}`)
    const made = await bench.musig([
      'manifest',
      'create',
      `Zo${accent}`,
      '--seed=same',
      `${key}=http://127.0.0.1:7000`,
      '--out',
      out,
      '--json',
    ])
    assert.is(made.code, 0, made.stderr)
    ids.push(jsonOf(made)['clusterId'])
  }
  assert.is(ids[0], ids[1])
  const file = join(bench.home, 'zoe-0', 'manifest.json')
  assert.is((await bench.musig(['manifest', 'show', file])).stderr, '')
  writeFileSync(file, readFileSync(file, 'utf8').normalize('NFD'))
  for (const command of ['show', 'verify'])
    assert.match(
      (await bench.musig(command === 'show' ? ['manifest', 'show', file] : ['verify', 'manifest', file])).stderr,
      /^Warning: “Zoe\u0301” has decomposed letters.* may have another cluster id\n$/,
    )
})

test('the region of a key is trimmed and Unicode-normalized', async () => {
  const region = async (typed: string) => {
    const args = ['keys', 'gen', '--insecure', '--region', typed, '--out', keys, '--json']
    return bench.musig(args)
  }
  assert.match((await region(' Zoe\u0301 ')).stdout, /"region": "Zoé"/)
})

test('an existing manifest is never overwritten', async () => {
  const out = join(bench.home, 'twice')
  assert.is((await create(far[0] ?? '', '--out', out)).code, 0)
  const again = await create(far[1] ?? '', '--out', out)
  assert.is(again.code, 2)
  assert.match(again.stderr, /manifest\.json already exists; remove it, or give another folder with --out/)
})

test.run()
