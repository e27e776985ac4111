// time limit: 300 s
/**
 * The output of `musig deploy`: the deployment targets accept it, and signers start from it
 * unchanged.
 */
import { spawnSync } from 'node:child_process'
import {
  appendFileSync,
  chmodSync,
  copyFileSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { dirname, join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { parse, parseAllDocuments } from 'yaml'
import { Bench, BIN, jsonOf } from '../../../commands/musig.js'
import { freePorts } from '../../../free-ports.js'
import { skipped } from '../../../skip.js'
import { until } from '../../../until.js'
import { composeFaults, kubernetesFaults } from '../deployment-schemas.js'
import {
  composeServices,
  installedServices,
  kubernetesServices,
  type Service,
  Services,
} from '../deployment-targets.js'
import { KubernetesApi } from '../kubernetes-api.js'

const N = 5
/** The user id in containers (`nobody`). */
const NOBODY = 65_534
const bench = new Bench()
const services = new Services()
const kubernetesApi = new KubernetesApi(join(bench.folder, 'kubernetes-api'))
const keys = join(bench.home, 'keys')
const at = (...path: string[]) => join(bench.folder, ...path)
let links: number[] = []
let apis: number[] = []

async function good(args: readonly string[]): Promise<Record<string, unknown>> {
  const outcome = await bench.musig([...args, '--json'])
  assert.is(outcome.code, 0, `${args.join(' ')}: ${outcome.stdout}${outcome.stderr}`)
  return jsonOf(outcome)
}

const founded = (name: string, ...more: string[]) => [
  ...['--manifest', at(name, 'manifest.json'), '--addresses', at(name, 'addresses.json')],
  ...more,
]

test.before(async () => {
  const ports = await freePorts(2 * N)
  links = ports.slice(0, N)
  apis = ports.slice(N)
  await good(['keys', 'gen', '-n', String(N), '--name', 'bank', '--insecure'])
  const halves = links.map((port, i) => `${join(keys, `bank-${i}.pub.json`)}=wss://127.0.0.1:${port}`)
  await good(['manifest', 'create', 'The Bank', ...halves, '--out', at('founded')])
})

test.after(async () => {
  await services.end()
  await kubernetesApi.end()
  bench.remove()
})

/** Replaces the signers' addresses in the generated files with their local ports. */
function moveAddresses(folder: string): void {
  const read = (file: string) => JSON.parse(readFileSync(file, 'utf8')) as { index: number; url: string }[]
  const given = read(at('founded', 'addresses.json'))
  const inside = read(join(folder, 'config', 'addresses.json'))
  assert.equal(
    inside.map(({ index }) => index),
    given.map(({ index }) => index),
  )
  writeFileSync(join(folder, 'config', 'addresses.json'), JSON.stringify(given))
  const reached = read(join(folder, 'api.json')).map((one) => ({ ...one, url: `https://127.0.0.1:${apis[one.index]}` }))
  writeFileSync(join(folder, 'api.json'), JSON.stringify(reached))
}

/** Uses the cluster as the last of the printed next steps describes. */
async function used(folder: string, name: string): Promise<void> {
  const token = ['--token-file', join(folder, 'secrets', 'token')]
  const config = join(folder, 'config', 'manifest.json')
  await good(['cluster', 'connect', name, '--manifest', config, '--addresses', join(folder, 'api.json'), ...token])
  assert.is((await good(['tx', 'open', 'alice', '10', '--cluster', name])).status, 'executed')
}

async function allReady(all: readonly Service[]): Promise<void> {
  for (const { name, isReady } of all) await until(() => `${name} is ready\n${services.log}`, isReady, 60_000, 100)
}

test('signers under Compose and Kubernetes come up, and are upgraded one by one under load', async () => {
  const [compose, kubernetes] = [at('compose'), at('kubernetes')]
  const { next } = await good(['deploy', 'compose', ...founded('founded', '--out', compose)])
  assert.match((next as string[])[0] ?? '', /^docker build --tag musig:\S+ --file \S+templates\/Dockerfile /)
  const { name, mayBeAway } = await good(['deploy', 'kubernetes', ...founded('founded', '--out', kubernetes)])
  assert.equal([name, mayBeAway], ['the-bank', 1])
  for (const folder of [compose, kubernetes]) {
    assert.is(statSync(folder).mode & 0o777, 0o700)
    moveAddresses(folder)
  }
  for (const file of [join(compose, 'compose.yaml'), join(kubernetes, 'kustomization.yaml')])
    assert.not.match(readFileSync(file, 'utf8'), /secrets\/token|\.\/secrets:/, 'no container can read the token')
  const credentials = apis.map((_, i) => `keys/the-bank-${i}.credential`)
  assert.is(new Set(credentials.map((file) => readFileSync(join(compose, file), 'utf8'))).size, N)
  for (const file of credentials) copyFileSync(join(compose, file), join(kubernetes, file))
  // Users other than root may be unable to read the folders of the test and the package.
  for (const folder of [bench.folder, at('pods')]) {
    mkdirSync(folder, { recursive: true })
    chmodSync(folder, 0o711)
  }
  const user = { uid: NOBODY, gid: NOBODY }
  const isRoot = process.getuid?.() === 0 && spawnSync(process.execPath, [BIN, '--version'], user).status === 0
  if (!isRoot) skipped(1, 'the test cannot run signers as nobody')
  const containers = composeServices(compose, at('containers'), apis)
  const pods = kubernetesServices(kubernetes, at('pods'), apis, isRoot)
  assert.equal([containers.length, pods.length], [N, N])
  for (const { args } of [...containers, ...pods]) assert.ok(args.includes('--listed-peers-only'))
  assert.is(parse(readFileSync(join(compose, 'compose.yaml'), 'utf8')).services['the-bank-0'].init, true)
  // The services of both targets form one cluster, because they have the same configuration.
  const upgraded = pods.slice(3)
  const all = [...containers.slice(0, 3), ...upgraded]
  for (const service of all) services.start(service)
  await allReady(all)
  await used(compose, 'deployed')
  for (const service of upgraded.toReversed()) {
    assert.is(await services.stop(service), 0)
    const [meanwhile] = await Promise.all([
      good(['tx', 'open', service.name, '--cluster', 'deployed']),
      services.start(service),
    ])
    assert.is(meanwhile.status, 'executed')
    await allReady([service])
  }
  assert.equal(await Promise.all(all.map((service) => services.stop(service))), Array(N).fill(0))
})

test('the deployment targets know every generated field', () => {
  const file = at('compose', 'compose.yaml')
  assert.equal(composeFaults(file), [])
  mkdirSync(at('spoiled'))
  const spoiled = at('spoiled', 'compose.yaml')
  writeFileSync(spoiled, readFileSync(file, 'utf8').replace('healthcheck:', 'healthchecks:'))
  assert.match(composeFaults(spoiled).join(), /must NOT have additional properties/)
  const objects = parseAllDocuments(readFileSync(at('kubernetes', 'signers.yaml'), 'utf8')).map((one) => one.toJS())
  assert.equal(objects.flatMap(kubernetesFaults), [])
  const [service] = objects
  assert.equal(kubernetesFaults({ ...service, spec: { ...service.spec, ips: [] } }), ['unknown: spec.ips'])
})

test('Compose limits the logs, and pods request the memory that catching up needs', () => {
  const compose = parse(readFileSync(at('compose', 'compose.yaml'), 'utf8'))
  assert.equal(compose.services['the-bank-4'].logging.options, { 'max-size': '10m', 'max-file': '5' })
  const objects = parseAllDocuments(readFileSync(at('kubernetes', 'signers.yaml'), 'utf8')).map((one) => one.toJS())
  const [container] = objects.find(({ kind }) => kind === 'StatefulSet').spec.template.spec.containers
  assert.ok(Number(/^(\d+)Mi$/.exec(container.resources.requests.memory)?.[1]) > 1024)
})

test('with --namespace, the objects go there and api.json has names that resolve in other namespaces', async () => {
  // YAML 1.1 reads this name as a boolean unless it is quoted.
  await good(['deploy', 'kubernetes', ...founded('founded', '--out', at('namespaced'), '--namespace', 'on')])
  const read = (file: string) => readFileSync(at('namespaced', file), 'utf8')
  assert.is(parse(read('kustomization.yaml'), { version: '1.1' }).namespace, 'on')
  assert.match(read('alerts.yml'), 'alert: MusigDiskSpace')
  assert.is(JSON.parse(read('api.json'))[2].url, 'https://the-bank-2.the-bank.on.svc:7443')
  const wrong = (namespace: string) => founded('founded', '--out', at('strange'), '--namespace', namespace)
  await bench.refused(['deploy', 'kubernetes', ...wrong('a.b')], 2, 'BAD_INPUT', /“a\.b” is not a valid namespace/)
  await bench.refused(['deploy', 'systemd', ...wrong('a')], 2, 'BAD_INPUT', /applies only to kubernetes/)
})

/** Runs a checker on the output and asserts that it reports nothing. */
function checked(program: string, ...args: string[]): void {
  const { status, stdout, stderr } = spawnSync(program, args, { encoding: 'utf8' })
  assert.equal([status, stderr], [0, ''], stdout)
}

// Compose 1 is not the `docker compose` that the manual uses, and rejects a project name in the file.
const composeVersion = spawnSync('docker-compose', ['version', '--short'], { encoding: 'utf8' })
if (composeVersion.error || composeVersion.stdout.startsWith('1.'))
  skipped(1, 'there is no docker-compose of version 2 or later on this machine', 'docker-compose')
else
  test('Compose itself accepts the generated file', () => {
    checked('docker-compose', '--file', at('compose', 'compose.yaml'), 'config', '--quiet')
  })

if (spawnSync('systemd-analyze', ['--version']).error)
  skipped(1, 'there is no systemd on this machine', 'systemd-analyze')
else
  test('systemd itself reads the units', () => {
    const units = ['signer', 'peer'].map((name) => join(dirname(BIN), `../templates/musig-${name}@.service`))
    checked('systemd-analyze', 'verify', '--man=no', ...units)
    const spoiled = at('musig-spoiled@.service')
    writeFileSync(spoiled, readFileSync(units[0] ?? '', 'utf8').replace('StateDirectoryMode', 'StateFolderMode'))
    assert.match(spawnSync('systemd-analyze', ['verify', spoiled], { encoding: 'utf8' }).stderr, /StateFolderMode/)
  })

const kubectl = ['kustomize', at('kubernetes')]
if (spawnSync('kubectl', ['version', '--client']).error) skipped(1, 'there is no kubectl on this machine', 'kubectl')
else
  test('kubectl puts the files of the signers into its objects', () => {
    const env = { ...process.env, KUBECONFIG: '/dev/null', HOME: bench.folder }
    const { stdout, stderr, status } = spawnSync('kubectl', kubectl, { encoding: 'utf8', env })
    assert.is(status, 0, stderr)
    const objects = parseAllDocuments(stdout).map((one) => one.toJS())
    const named = (kind: string) => objects.filter((one) => one.kind === kind)
    const { template } = named('StatefulSet')[0].spec
    const { projected } = template.spec.volumes.find(({ name }: { name: string }) => name === 'config')
    const sources = projected.sources.map((source: { configMap: { name: string } }) => source.configMap.name)
    assert.equal(
      named('ConfigMap')
        .map(({ metadata }) => metadata.name)
        .sort(),
      sources.sort(),
    )
  })

if (!KubernetesApi.isHere) skipped(1, 'there is no Kubernetes on this machine', 'kube-apiserver')
else
  test('Kubernetes itself accepts the generated objects, and a second apply changes nothing', async () => {
    await kubernetesApi.start()
    const applied = () => kubernetesApi.kubectl('apply', '--validate=strict', '-k', at('kubernetes'))
    const { stdout, stderr } = applied()
    assert.equal([stderr, stdout.match(/ created$/gm)?.length], ['', 8])
    applied()
    const revision = ['get', 'statefulset', 'the-bank', '--output', 'jsonpath={.metadata.generation}']
    assert.is(kubernetesApi.kubectl(...revision).stdout, '1')
    const file = bench.file(
      'spoiled.yaml',
      readFileSync(at('kubernetes', 'signers.yaml'), 'utf8').replace('replicas', 'count'),
    )
    assert.match(kubernetesApi.kubectl('apply', '--validate=strict', '-f', file).stderr, /unknown field "spec.count"/)
  })

test('systemd: the services are installed, and a signer with an encrypted key comes up', async () => {
  const [port = 0, api = 0] = await freePorts(2)
  const passphrase = ['--passphrase-file', bench.file('passphrase', 'correct horse battery\n')]
  await good(['keys', 'gen', '--name', 'home', '--out', at('home-keys'), ...passphrase])
  const half = `${at('home-keys', 'home.pub.json')}=wss://127.0.0.1:${port}`
  await good(['manifest', 'create', 'home', half, '--out', at('home-founded')])
  const out = at('systemd')
  const deployed = founded('home-founded', '--keys', at('home-keys'), '--out', out)
  await bench.refused(['deploy', 'systemd', ...deployed], 2, 'BAD_INPUT', /--passphrase-file.*home is encrypted/)
  assert.not.ok(existsSync(out))
  await good(['deploy', 'systemd', ...deployed, ...passphrase])

  const environment = join(out, 'home-0', 'environment')
  writeFileSync(environment, readFileSync(environment, 'utf8').replace(':7443', `:${api}`))
  installedServices(out, at('machine'))
  // The second run keeps what the operator has edited, and restores what is missing.
  const installed = (file: string) => at('machine', 'etc/musig/home-0', file)
  const edited = ['access.json', 'addresses.json', 'environment', 'token']
  for (const file of edited) appendFileSync(installed(file), '\n')
  const contents = () => edited.map((file) => readFileSync(installed(file), 'utf8'))
  const before = contents()
  rmSync(installed('manifest.json'))
  const { services: all, told } = installedServices(out, at('machine'))
  assert.equal(contents(), before)
  const once = ['daemon-reload', 'enable musig-signer@home-0', 'restart musig-signer@home-0']
  assert.equal(told, [...once, ...once])
  const [service] = all
  assert.ok(service)
  services.start(service)
  await allReady([service])
  assert.is(await services.stop(service), 0)
})

test('systemd: the address list identifies a signer that joined later', async () => {
  await good(['keys', 'gen', '--name', 'eve', '--out', at('eve-keys'), '--insecure'])
  const { publicKey } = JSON.parse(readFileSync(at('eve-keys', 'eve.pub.json'), 'utf8'))
  const known = JSON.parse(readFileSync(at('founded', 'addresses.json'), 'utf8')) as object[]
  const eve = { index: N, url: 'wss://eve.example:7000', publicKey }
  const addresses = bench.file('with-eve.json', JSON.stringify([...known, eve]))
  const files = ['--manifest', at('founded', 'manifest.json'), '--addresses', addresses]
  const joining = [...files, '--keys', at('eve-keys'), '--offline']
  const { signers } = await good(['deploy', 'systemd', ...joining, '--out', at('eve')])
  assert.equal(signers, [{ index: N, name: 'the-bank-5', key: 'eve' }])
  assert.match(readFileSync(at('eve', 'the-bank-5', 'environment'), 'utf8'), / --joins( |$)/m)
  assert.equal(JSON.parse(readFileSync(at('eve', 'the-bank-5', 'addresses.json'), 'utf8')).at(-1), eve)
  const { signers: pods } = await good(['deploy', 'kubernetes', ...joining, '--out', at('eve-pods')])
  assert.equal(pods, [{ index: N, name: 'the-bank-0', key: 'eve' }])

  // The operator of the first signer gave it another key.
  const [replaced] = known as { url: string }[]
  const taken = bench.file('with-new-key.json', JSON.stringify([...known, { ...eve, url: replaced?.url }]))
  const renewed = ['--manifest', at('founded', 'manifest.json'), '--addresses', taken, '--out', at('new-key')]
  copyFileSync(at('eve-keys', 'eve.json'), join(keys, 'eve.json'))
  const { signers: left } = await good(['deploy', 'systemd', ...renewed])
  assert.equal(
    (left as { index: number }[]).map(({ index }) => index),
    [1, 2, 3, 4, 5],
  )
  const reached = JSON.parse(readFileSync(at('new-key', 'api.json'), 'utf8')) as { url: string }[]
  assert.is(reached[N]?.url, reached[0]?.url)
})

test('deploy and connect reject addresses that cannot work, and an API never gets the link port', async () => {
  const known = JSON.parse(readFileSync(at('founded', 'addresses.json'), 'utf8')) as { url: string }[]
  const filesWith = (urlOf: (index: number) => string) => {
    const list = known.map((entry, index) => ({ ...entry, url: urlOf(index) }))
    return [
      '--manifest',
      at('founded', 'manifest.json'),
      '--addresses',
      bench.file('edited.json', JSON.stringify(list)),
    ]
  }
  const out = ['--out', at('ports')]
  const shared = /edited\.json: two signers listen at/
  await bench.refused(['deploy', 'systemd', ...filesWith(() => 'wss://a.example'), ...out], 2, 'BAD_INPUT', shared)
  const connect = ['cluster', 'connect', 'shared', '--token-file', at('compose', 'secrets', 'token')]
  await bench.refused([...connect, ...filesWith(() => `https://127.0.0.1:${apis[0]}`)], 2, 'BAD_INPUT', shared)
  await good(['deploy', 'systemd', ...filesWith((index) => `wss://a.example:${7443 + 2 * index}`), ...out])
  const reached = JSON.parse(readFileSync(at('ports', 'api.json'), 'utf8')) as { url: string }[]
  assert.equal(
    reached.map(({ url }) => Number(new URL(url).port)),
    [7444, 7446, 7448, 7450, 7452],
  )
})

test('the signers of one operator among several are reachable from outside', async () => {
  const some = at('some-keys')
  mkdirSync(some, { mode: 0o700 })
  const [first = '', second = ''] = readdirSync(keys).filter((file) => /^bank-[13]\.json$/.test(file))
  for (const file of [first, second]) writeFileSync(join(some, file), readFileSync(join(keys, file)), { mode: 0o600 })
  const out = at('some')
  const deployed = founded('founded', '--keys', some, '--out', out)
  await bench.refused(
    ['deploy', 'compose', ...deployed],
    2,
    'BAD_INPUT',
    /keys of 2 of 5 signers.*musig deploy systemd/,
  )
  const { signers } = await good(['deploy', 'kubernetes', ...deployed])
  const here = (signers as { index: number; name: string }[]).map(({ index }) => index)
  const addresses = JSON.parse(readFileSync(join(out, 'config', 'addresses.json'), 'utf8')) as { url: string }[]
  const given = JSON.parse(readFileSync(at('founded', 'addresses.json'), 'utf8')) as { url: string }[]
  for (const [index, { url }] of addresses.entries()) {
    const pod = here.indexOf(index)
    assert.is(url, pod < 0 ? given[index]?.url : `wss://the-bank-${pod}.the-bank:7000`)
  }
  const objects = parseAllDocuments(readFileSync(join(out, 'signers.yaml'), 'utf8')).map((one) => one.toJS())
  const outside = objects.filter(({ spec }) => spec.type === 'LoadBalancer')
  assert.equal(
    outside.map(({ spec }) => spec.ports[0].port),
    here.map((index) => Number(new URL(given[index]?.url ?? '').port)),
  )
  const policy = objects.find(({ kind }) => kind === 'NetworkPolicy')
  assert.equal(policy.spec.ingress[0].from, [])
})

test('existing files are not overwritten, and a cluster without local keys is rejected', async () => {
  const again = founded('founded', '--out', at('compose'))
  await bench.refused(['deploy', 'systemd', ...again], 2, 'ALREADY_EXISTS', /compose exists already; give another/)
  const wrong: [string[], RegExp][] = [
    [founded('founded', '--out', at('strange'), '--image', ''), /^“” is not a valid image name; give one such as/],
    [founded('founded', '--out', join(BIN, 'strange')), /^cannot create the folder .*: not a directory\n$/],
    [
      ['--manifest', at('founded', 'addresses.json'), '--addresses', '-', '--out', at('strange')],
      /addresses.json: “schema”/,
    ],
  ]
  for (const [flags, reason] of wrong) {
    const { code, stderr } = await bench.musig(['deploy', 'systemd', ...flags])
    assert.is(code, 2, stderr)
    assert.match(stderr.replace('Error: ', ''), reason)
  }
  const strange = founded('home-founded', '--out', at('strange'))
  await bench.refused(['deploy', 'systemd', ...strange], 2, 'NOT_FOUND', /has no key of a signer of “home”.*--keys/)
  assert.not.ok(existsSync(at('strange')))
})

test.run()
