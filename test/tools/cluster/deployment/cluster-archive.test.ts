// runs in CI
/** Deploying signers and peers from the archive of `manifest create`, and the names that they get. */
import { once } from 'node:events'
import { existsSync, mkdirSync, readdirSync, readFileSync, statSync, symlinkSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { get } from 'node:https'
import { connect } from 'node:net'
import { networkInterfaces } from 'node:os'
import { join } from 'node:path'
import { create, extract } from 'tar'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { parse, parseAllDocuments } from 'yaml'
import { digestOfNewToken } from '../../../../src/lib/node/api/access/token-digests.js'
import { readAccess } from '../../../../src/lib/node/api/access/token-file.js'
import { readAnnouncements } from '../../../../src/lib/node/members/member-files.js'
import { listen } from '../../../../src/lib/node/process/bind-server.js'
import { parseListenAddress } from '../../../../src/lib/node/process/listen-address.js'
import { parsePostgresUrl } from '../../../../src/lib/node/replica/sinks/postgres-url.js'
import { Bench } from '../../../commands/musig.js'
import { freePorts } from '../../../free-ports.js'
import { hasOpenssl, OwnAuthority } from '../../../node/replica/sinks/own-authority.js'
import { skipped } from '../../../skip.js'
import { until } from '../../../until.js'
import { composeFaults, kubernetesFaults } from '../deployment-schemas.js'
import { installedServices, Services } from '../deployment-targets.js'

const bench = new Bench()
const at = (...path: string[]) => join(bench.folder, ...path)
const read = (...path: string[]) => readFileSync(at(...path), 'utf8')
const objectsIn = (...path: string[]) => parseAllDocuments(read(...path)).map((document) => document.toJS())
const podIn = (...path: string[]) => objectsIn(...path).find(({ kind }) => kind === 'StatefulSet').spec.template.spec
const keyFile = (name: string) => join(bench.home, 'keys', `${name}.json`)
const archive = at('made', 'bank.cluster.tar')
const PODS = [0, 1, 2, 3].map((i) => `bank-${i}`)
const database = bench.file('database-url', 'postgres://app:secret@db.example/app\n', 0o600)

async function musig(...args: string[]) {
  const { code, stdout, stderr } = await bench.here([...args, '--json'])
  assert.is(code, 0, `${args.join(' ')}: ${stdout}${stderr}`)
  return JSON.parse(stdout)
}

function makeCluster(out: string, addressOf: (pod: number) => string, ...flags: string[]) {
  const signers = PODS.map((name, i) => `${keyFile(`${name}.pub`)}=${addressOf(i)}`)
  return musig('manifest', 'create', 'bank', ...signers, '--distance=0', `--out=${at(out)}`, ...flags)
}

/** Returns a copy of the archive after `change` has edited its files. */
function changed(name: string, change: (folder: string) => void): string {
  mkdirSync(at(name))
  extract({ file: archive, cwd: at(name), sync: true })
  change(at(name))
  create({ file: at(`${name}.tar`), cwd: at(name), sync: true }, readdirSync(at(name)))
  return at(`${name}.tar`)
}

const replaceIn = (file: string, from: string, to: string) => (folder: string) =>
  writeFileSync(join(folder, file), readFileSync(join(folder, file), 'utf8').replace(from, to))

const TOKEN = { name: 'erp', role: 'operate', sha256: 'ab'.repeat(32) }
const withTokens =
  (...tokens: object[]) =>
  (folder: string) =>
    writeFileSync(join(folder, 'access.json'), JSON.stringify({ schema: 1, tokens }))
const announcedIn = async (...path: string[]) =>
  (await readAnnouncements(at(...path, 'addresses.json')))[0]?.tokens ?? []

test.before(async () => {
  await musig('keys', 'gen', '-n', '4', '--name=bank', '--insecure')
  await makeCluster('made', (i) => `wss://host-${i}.example:7000`)
})
test.after(() => bench.remove())

test('the fingerprint changes with an address or a right, and not with the packing', async () => {
  const archives = [
    archive,
    changed('same', () => undefined),
    changed('moved', replaceIn('addresses.json', 'host-1', 'evil')),
    changed('raised', withTokens(TOKEN)),
  ]
  const prints = []
  for (const file of archives) prints.push((await musig('manifest', 'show', file)).fingerprint)
  assert.equal([prints[0] === prints[1], new Set(prints).size], [true, 3])
})

test('a cluster for pages asks for a certificate, and warns of an address without a host name', async () => {
  const signers = PODS.map((name, i) => `${keyFile(`${name}.pub`)}=wss://${i ? `host-${i}.example` : '192.0.2.1'}:7000`)
  const flags = ['--distance=0', '--origin=https://shop.example', `--out=${at('for-pages')}`]
  const { stdout, stderr } = await bench.here(['manifest', 'create', 'bank', ...signers, ...flags])
  assert.match(stdout, 'bank.cluster.tar --web-certificate web.pem')
  assert.equal(stderr.match(/IP address \S+/g), ['IP address 192.0.2.1;'])
})

test('the fingerprint tells a module from a program with the same bytes', async () => {
  const prints = []
  for (const extension of ['.mjs', '']) {
    const file = changed(`kind${extension}`, (folder) => {
      mkdirSync(join(folder, 'machines'))
      writeFileSync(join(folder, 'machines', 'a'.repeat(64) + extension), '//\n', { mode: 0o700 })
    })
    prints.push((await musig('manifest', 'show', file)).fingerprint)
  }
  assert.is.not(prints[0], prints[1])
})

test('two archives that list the same things in another order are refused, or differ in their fingerprints', async () => {
  const fingerprintAfter = async (name: string, change: (folder: string) => void) =>
    (await musig('manifest', 'show', changed(name, change))).fingerprint
  const editJson = (file: string, edit: (json: object[]) => void) => (folder: string) => {
    const json = JSON.parse(readFileSync(join(folder, file), 'utf8'))
    edit(json)
    writeFileSync(join(folder, file), JSON.stringify(json))
  }
  const twice = changed('token-twice', withTokens(TOKEN, { ...TOKEN, role: 'read' }))
  await bench.refused(['deploy', 'systemd', twice, `--out=${at('no')}`], 2, 'BAD_INPUT', /lists one token twice/)

  const bothKinds = (module: string, program: string) => (folder: string) => {
    mkdirSync(join(folder, 'machines'))
    for (const name of [`${module.repeat(64)}.mjs`, program.repeat(64)])
      writeFileSync(join(folder, 'machines', name), '//\n', { mode: 0o700 })
  }
  assert.is.not(await fingerprintAfter('ab', bothKinds('a', 'b')), await fingerprintAfter('ba', bothKinds('b', 'a')))

  const withAdded = (digits: string, hostOf: (digit: string) => string) =>
    editJson('addresses.json', (list) => {
      for (const digit of digits)
        list.push({ publicKey: digit.repeat(96), url: `wss://${hostOf(digit)}`, index: list.length })
    })
  const [together, apart] = [
    (digit: string) => `new.example:700${digit}`,
    (digit: string) => `new-${digit}.example:7000`,
  ]
  assert.is.not(
    await fingerprintAfter('t12', withAdded('12', together)),
    await fingerprintAfter('t21', withAdded('21', together)),
  )
  assert.is(
    await fingerprintAfter('a12', withAdded('12', apart)),
    await fingerprintAfter('a21', withAdded('21', apart)),
  )
})

test('the review shows the initial values, and says where to read those that it leaves out', async () => {
  const machine = bench.file('m.mjs', "import 'musig:sandbox'\nexport const apply = () => ({ ok: true, result: null })")
  const rows = Array.from({ length: 60 }, (_, i) => `b${i}: 1\n`).join('')
  const values = bench.file('values.yaml', `admin: mallory\na: ${'x'.repeat(600)}\n${rows}issuer:bob: c0ffee\n`)
  await makeCluster(
    'valued',
    (i) => `wss://host-${i}.example:7000`,
    `--machine=${machine}`,
    `--initial-values=${values}`,
  )
  const file = at('valued', 'bank.cluster.tar')
  const commands = [
    ['manifest', 'show', file],
    ['deploy', 'systemd', file, `--out=${at('valued-signers')}`],
    ['deploy', 'systemd', file, '--peer=reports', '--offline', `--out=${at('valued-peer')}`],
  ]
  for (const command of commands) {
    const { stdout } = await bench.here(command)
    assert.match(stdout, /^Initial values \(63\):\n {2}"issuer:bob": "c0ffee"\n {2}"a": "x+…\n {2}"admin": "mallory"$/m)
    assert.match(stdout, 'This list leaves out 12 of them and shortens 1. Read them all in genesis.jsonl')
  }
  const { initialValues } = await musig('manifest', 'show', file)
  assert.equal(
    [initialValues.count, initialValues.shown[0]],
    [63, { key: 'issuer:bob', value: '"c0ffee"', isCut: false }],
  )
  // The fingerprint covers only the state's digest, so other values must never be shown beside it.
  mkdirSync(at('forged'))
  extract({ file, cwd: at('forged'), sync: true })
  replaceIn('genesis.jsonl', 'mallory', 'alice')(at('forged'))
  create({ file: at('forged.tar'), cwd: at('forged'), sync: true }, readdirSync(at('forged')))
  const { code, stdout } = await bench.here(['manifest', 'show', at('forged.tar')])
  assert.equal([code === 0, stdout], [false, ''])
})

test('an archive with a link, a stray file or missing parts is refused, and nothing is written', async () => {
  const link = (folder: string) => symlinkSync('manifest.json', join(folder, 'genesis.jsonl'))
  writeFileSync(at('cut.tar'), readFileSync(archive).subarray(0, 1500))
  writeFileSync(at('zstd.tar'), Buffer.concat([Buffer.from('28b52ffd', 'hex'), Buffer.alloc(2000)]))
  create({ file: at('twice.tar'), cwd: at('made'), sync: true }, [
    'manifest.json',
    'addresses.json',
    './addresses.json',
  ])
  const broken = [
    at('zstd.tar'),
    at('twice.tar'),
    changed('link', link),
    changed('stray', (folder) => writeFileSync(join(folder, 'install.sh'), '')),
    at('cut.tar'),
    at('made', 'manifest.json'),
    bench.file('empty.tar', ''),
  ]
  for (const file of broken)
    await bench.refused(['deploy', 'systemd', file, `--out=${at('no')}`], 2, 'BAD_INPUT', /is not a cluster’s archive/)
  const operators = JSON.stringify({ schema: 1, exchangeKey: '00'.repeat(32) })
  const weak = changed('weak', (folder) => writeFileSync(join(folder, 'operators.json'), operators))
  await bench.refused(['deploy', 'systemd', weak, `--out=${at('no')}`], 2, 'BAD_INPUT', /not a valid public key/)
  assert.not.ok(existsSync(at('no')))
})

test('each operator derives its token from its own key, and neither the archive nor the access file lists one', async () => {
  const tokens = []
  for (const name of ['bank-1', 'bank-2']) {
    mkdirSync(at(`keys-${name}`), { mode: 0o700 })
    bench.file(`keys-${name}/mine.json`, readFileSync(keyFile(name), 'utf8'), 0o600)
    await musig('deploy', 'systemd', archive, `--keys=${at(`keys-${name}`)}`, `--out=${at(name)}`)
    const token = read(name, 'operator.token').trim()
    const listed = (await announcedIn(name, name)).find((one) => one.name === `operator-${name}`)
    assert.equal(readAccess(at(name, name, 'access.json')).tokens, [])
    assert.equal([...(listed?.sha256 ?? [])], [...digestOfNewToken(token)])
    assert.not.match(readFileSync(archive, 'latin1'), token.slice(-64))
    tokens.push(token)
  }
  assert.is(new Set(tokens).size, 2)
})

test('each operator derives its own token for pages, if the archive lists one', async () => {
  const file = at('for-pages', 'bank.cluster.tar')
  const tokens = [read('for-pages', 'customers.token').trim()]
  for (const name of ['bank-1', 'bank-2']) {
    const out = `shop-${name}`
    const { customersToken } = await musig(
      'deploy',
      'systemd',
      file,
      `--keys=${at(`keys-${name}`)}`,
      `--out=${at(out)}`,
    )
    const token = readFileSync(customersToken, 'utf8').trim()
    const listed = (await announcedIn(out, name)).find((one) => one.name === `customers-${name}`)
    assert.equal(readAccess(at(out, name, 'access.json')).tokens, [], 'the creator’s token is not accepted')
    assert.equal([listed?.role, listed?.origins], ['user', ['https://shop.example']])
    assert.equal([...(listed?.sha256 ?? [])], [...digestOfNewToken(token)])
    assert.not.match(readFileSync(file, 'latin1'), token.slice(-64))
    assert.not.ok(existsSync(at(name, 'customers.token')))
    tokens.push(token, read(out, 'operator.token').trim())
  }
  assert.is(new Set(tokens).size, 5)
  // Each container of a single operator could otherwise derive a token from its key.
  assert.is((await musig('deploy', 'compose', file, `--out=${at('one-shop')}`)).customersToken, null)
  assert.equal(
    readAccess(at('one-shop', 'config/access.json')).tokens.map(({ name }) => name),
    ['customers'],
  )
})

test('a deployment says that an earlier registration of its name stays as it is', async () => {
  const deploy = (out: string) =>
    bench.here(['deploy', 'systemd', archive, `--keys=${at('keys-bank-1')}`, `--home=${at('h')}`, `--out=${at(out)}`])
  assert.match((await deploy('first')).stdout, 'Registered for commands with --cluster bank')
  const { stdout } = await deploy('second')
  assert.match(stdout, /^The name bank is already registered, .*musig cluster connect/m)
  assert.match(stdout, /^ {2}musig cluster connect bank /m)
})

test('the tokens of a stored archive stay in the access file, and are not announced', async () => {
  const operators = JSON.stringify({ schema: 1, exchangeKey: `09${'00'.repeat(31)}` })
  const stored = changed('stored', (folder) => {
    withTokens({ ...TOKEN, name: 'operator-bank-1' })(folder)
    writeFileSync(join(folder, 'operators.json'), operators)
  })
  await musig('deploy', 'systemd', stored, `--keys=${at('keys-bank-1')}`, `--out=${at('of-stored')}`)
  assert.is(readAccess(at('of-stored/bank-1/access.json')).tokens.length, 1)
  assert.equal([existsSync(at('of-stored/operator.token')), await announcedIn('of-stored/bank-1')], [true, []])
})

test('a flag that the lists have replaced names its replacement', () =>
  bench.refused(['access', 'add', 'shop', `--digest=${TOKEN.sha256}`], 2, 'BAD_INPUT', /access add NAME --cluster/))

test('on every target, a key runs under its own name', async () => {
  const files = ['manifest', 'addresses'].map((name) => `--${name}=${at('made', `${name}.json`)}`)
  for (const target of ['systemd', 'compose', 'kubernetes']) {
    const { signers } = await musig('deploy', target, ...files, `--out=${at(target)}`)
    for (const { name, key } of signers) assert.is(name, key)
  }
  await makeCluster('crossed', (i) => `wss://bank-${3 - i}.bank:7000`)
  const crossed = ['deploy', 'kubernetes', at('crossed', 'bank.cluster.tar'), `--out=${at('no')}`]
  await bench.refused(crossed, 2, 'BAD_INPUT', /names another container/)
})

test('an installed key keeps its service, and a service does not silently keep another key', () => {
  const root = at('root')
  mkdirSync(join(root, 'etc/musig/earlier'), { recursive: true })
  bench.file('root/etc/musig/earlier/key.json', readFileSync(keyFile('bank-1'), 'utf8'))
  const { services } = installedServices(at('bank-1'), root)
  assert.equal(
    services.map(({ name }) => name),
    ['earlier'],
  )
  assert.not.match(String(services[0]?.args), 'bank-1')
  mkdirSync(join(root, 'etc/musig/bank-2'))
  bench.file('root/etc/musig/bank-2/key.json', readFileSync(keyFile('bank-3'), 'utf8'))
  assert.throws(() => installedServices(at('bank-2'), root), /has another key/)
})

test('Compose runs no signer as root, and its user owns what is mounted', () => {
  const { user, volumes } = parse(read('compose', 'compose.yaml')).services['bank-0']
  const uid = Number.parseInt(user, 10)
  assert.is.not(uid, 0)
  for (const path of [...volumes.map((volume: string) => volume.split(':')[0]), 'config/manifest.json'])
    assert.is(statSync(at('compose', path)).uid, uid, path)
})

test('a namespace is created, names are full, and every container has a memory limit', async () => {
  await musig('deploy', 'kubernetes', archive, '--namespace=prod', `--out=${at('pods')}`)
  assert.equal(parse(read('pods', 'kustomization.yaml')).resources, ['signers.yaml', 'namespace.yaml'])
  assert.is(parse(read('pods', 'namespace.yaml')).metadata.name, 'prod')
  for (const { url } of JSON.parse(read('pods', 'config/addresses.json'))) assert.match(url, /\.bank\.prod\.svc:7000$/)
  const { containers, initContainers } = podIn('pods', 'signers.yaml')
  for (const { resources } of [...containers, ...initContainers]) assert.ok(resources.limits.memory)
  assert.equal(readAccess(at('pods', 'config/access.json')).tokens, [])
})

test('an update adds a certificate for browsers, and later updates keep it', async () => {
  if (!hasOpenssl()) return skipped(1, 'there is no openssl on this machine')
  const authority = new OwnAuthority()
  const { certificate, key } = authority.certify('DNS:host-0.example')
  authority.remove()
  const flag = `--web-certificate=${bench.file('web.pem', certificate + key, 0o600)}`
  const { stderr } = await bench.here(['deploy', 'kubernetes', '--update', flag, `--out=${at('pods')}`])
  assert.equal([/not valid for host-1/.test(stderr), /not valid for host-0/.test(stderr)], [true, false])
  await musig('deploy', 'kubernetes', '--update', `--out=${at('pods')}`)
  assert.is(podIn('pods', 'signers.yaml').containers[0].args.join().split('/run/secrets/web.pem').length, 2)
  assert.match(read('pods', 'kustomization.yaml'), 'certificate/web.pem')
  assert.is(objectsIn('pods', 'signers.yaml').filter(({ spec }) => spec.type === 'LoadBalancer').length, 4)
  assert.match(read('pods', 'public-api.json'), 'https://host-2.example:7443')
  await musig('deploy', 'compose', '--update', flag, `--out=${at('compose')}`)
  assert.match(read('compose', 'compose.yaml'), /--web-certificate=\/run\/certificate\/web.pem.*\.\/certificate:/s)
  const keyless = `--web-certificate=${bench.file('keyless.pem', certificate, 0o600)}`
  await bench.refused(['deploy', 'systemd', archive, keyless, `--out=${at('no')}`], 2, 'BAD_INPUT', /private key/)
})

test('a peer’s containers are valid, keep their key in an update, and get secrets only as files', async () => {
  const peer = ['--peer=reports', `--sink=postgres:@${database},content=state`, '--sink=history:epochs']
  const { key } = await musig(
    'deploy',
    'kubernetes',
    at('pods', 'config'),
    ...peer,
    '--namespace=prod',
    `--out=${at('peer-pod')}`,
  )
  for (const object of objectsIn('peer-pod', 'peer.yaml')) assert.equal(kubernetesFaults(object), [])
  assert.match(
    String(podIn('peer-pod', 'peer.yaml').containers[0].args),
    'postgres:@/run/secrets/sink-secret-1,content=state,--sink=history:/var/lib/musig/epochs',
  )
  assert.match(read('peer-pod', 'kustomization.yaml'), 'secrets/sink-secret-1')
  assert.not.ok(existsSync(at('peer-pod', 'namespace.yaml')))
  const update = ['--peer=reports', '--update', `--out=${at('peer-pod')}`]
  assert.is((await musig('deploy', 'kubernetes', at('pods', 'config'), ...update)).key, key)
  await musig('deploy', 'compose', at('compose', 'config'), ...peer, `--out=${at('peer-service')}`)
  assert.equal(composeFaults(at('peer-service', 'compose.yaml')), [])
  assert.is(parse(read('peer-service', 'compose.yaml')).networks.default.name, 'bank_default')
  const outside = ['deploy', 'compose', archive, '--peer=p', '--sink=jsonl:../x', `--out=${at('no')}`]
  await bench.refused(outside, 2, 'BAD_INPUT', /can write only below/)
})

test('the pods of signers and peers serve their API over IPv4, and over IPv6 if the host has it', async () => {
  const hosts = ['127.0.0.1', '::1'].filter((host) =>
    Object.values(networkInterfaces())
      .flat()
      .some((one) => one?.address === host),
  )
  if (!hosts.includes('::1')) skipped(1, 'this machine has no IPv6')
  for (const pod of [podIn('pods', 'signers.yaml'), podIn('peer-pod', 'peer.yaml')]) {
    const [port = 0] = await freePorts(1)
    const flagValue = (flag: string): string | undefined =>
      pod.containers[0].args
        .find((word: string) => word.startsWith(flag))
        ?.slice(flag.length)
        .replace('7443', `${port}`)
    const [api, given] = [new URL(flagValue('--api=') ?? ''), flagValue('--api-listen=')]
    const server = createServer()
    await listen(server, api, { address: given === undefined ? undefined : parseListenAddress(given, api, '') })
    try {
      for (const host of hosts) {
        const socket = connect(port, host)
        await once(socket, 'connect')
        socket.destroy()
      }
    } finally {
      server.close()
    }
  }
})

test('a peer in another namespace is admitted by the network policy, or the command says what to change', async () => {
  const policy = objectsIn('pods', 'signers.yaml').find(({ kind }) => kind === 'NetworkPolicy')
  assert.equal(kubernetesFaults(policy), [])
  const { namespaceSelector, podSelector } = policy.spec.ingress[0].from[1]
  const { labels } = objectsIn('peer-pod', 'peer.yaml').find(({ kind }) => kind === 'StatefulSet').spec.template
    .metadata
  assert.equal([namespaceSelector, { ...labels, ...podSelector.matchLabels }], [{}, labels])
  const warningsFor = async (signers: string, out: string) =>
    (
      await bench.here([
        'deploy',
        'kubernetes',
        at(signers, 'config'),
        '--peer=p',
        '--namespace=other',
        `--out=${at(out)}`,
      ])
    ).stderr
  assert.is(await warningsFor('pods', 'admitted'), '')
  assert.match(await warningsFor('kubernetes', 'unresolved'), 'resolve only in the signers’ namespace')
  replaceIn('signers.yaml', '- namespaceSelector: {}\n         ', '-')(at('pods'))
  assert.match(await warningsFor('pods', 'shut-out'), /NetworkPolicy .* admits no links from the namespace other/)
})

test('a peer gets the certificates that its database’s URL names, on every target', async () => {
  const names = ['sslrootcert', 'sslcert', 'sslkey']
  const query = names.map((name) => `${name}=${encodeURIComponent(bench.file(`my ${name}`, name, 0o600))}`).join('&')
  const urlFile = bench.file('certified-url', `postgres://app:a?b@db.example/app?${query}\n`, 0o600)
  const sinks = [
    `postgres:@${urlFile},content=state`,
    `postgres://app@db.example/app?${query}`,
    'postgres://other.example/app?sslrootcert=system',
  ]
  const targets = {
    systemd: ['p/environment', 'p'],
    compose: ['compose.yaml', 'secrets'],
    kubernetes: ['peer.yaml', 'secrets'],
  }
  for (const [target, [flagFile = '', secrets = '']] of Object.entries(targets)) {
    const out = `certified-${target}`
    await musig('deploy', target, archive, '--peer=p', ...sinks.map((sink) => `--sink=${sink}`), `--out=${at(out)}`)
    const readCopy = (path = ''): string => {
      const name = /^(?:\/run\/secrets|\/etc\/musig-peer\/p)\/([\w-]+)$/.exec(path)?.[1]
      assert.ok(name, `the peer cannot read ${path}`)
      if (target === 'kubernetes') assert.match(read(out, 'kustomization.yaml'), `secrets/${name}`)
      return read(out, secrets, name)
    }
    const [inFile, given = '', system] = read(out, flagFile).match(/(?<=--sink=)postgres:[^\s",]+/g) ?? []
    const url = readCopy(inFile?.slice('postgres:@'.length))
    assert.is(parsePostgresUrl(url)?.get('password'), 'a?b')
    for (const one of [url, given])
      assert.equal(
        names.map((name) => readCopy(parsePostgresUrl(one)?.get(name))),
        names,
      )
    assert.is(system, sinks[2])
  }
})

test('a peer’s https API needs a token for everything but its health, and shows its certificate', async () => {
  const [port = 0, ...links] = await freePorts(5)
  await makeCluster('local', (i) => `wss://127.0.0.1:${links[i]}`)
  const api = `https://127.0.0.1:${port}`
  await musig(
    'deploy',
    'systemd',
    at('local', 'bank.cluster.tar'),
    '--peer=reports',
    `--api=${api}`,
    `--out=${at('peer')}`,
  )
  const statusOf = (path: string, token?: string) =>
    new Promise<number | undefined>((resolve) => {
      const options = {
        ca: read('peer', 'api.pem'),
        agent: false,
        headers: token ? { authorization: `Bearer ${token}` } : {},
      }
      get(api + path, options, (response) => resolve(response.resume().statusCode)).on('error', () =>
        resolve(undefined),
      )
    })
  const services = new Services()
  try {
    for (const service of installedServices(at('peer'), at('peer-root')).services) services.start(service)
    await until(
      () => services.log,
      async () => (await statusOf('/healthz')) === 503,
      60_000,
      100,
    )
    await musig(
      'access',
      'add',
      'scraper',
      '--role=read',
      `--file=${at('peer-root/etc/musig-peer/reports/access.json')}`,
      `--out=${at('scraper')}`,
    )
    await until(
      'the new token works',
      async () => (await statusOf('/metrics', read('scraper').trim())) === 200,
      60_000,
      200,
    )
    for (const path of ['/metrics', '/api/status']) {
      const tokens = [undefined, read('bank-1', 'operator.token').trim(), read('peer', 'reports', 'token').trim()]
      assert.equal(await Promise.all(tokens.map((token) => statusOf(path, token))), [401, 401, 200])
    }
  } finally {
    await services.end()
  }
})

test.run()
