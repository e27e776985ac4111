// time limit: 600 s
/**
 * Signers among real host names, proxies and other programs: the files in examples/network with
 * nginx, curl and Prometheus, a web certificate, a host whose own name is loopback, and a misspelt
 * name.
 */
import { copyFileSync, cpSync, existsSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { ClusterStatus } from '../../../src/lib/tools/cluster/status/collect-status.js'
import { BIN } from '../../commands/musig.js'
import { type ClusterFiles, clusterFiles } from '../../node/cluster-fixture.js'
import { OwnAuthority } from '../../node/replica/sinks/own-authority.js'
import { skipped } from '../../skip.js'
import { until } from '../../until.js'
import { type HostsFile, Namespace, type Program, whyNoNamespace } from './namespace.js'

const EXAMPLES = fileURLToPath(new URL('../../../examples/network', import.meta.url))
const STREAM_MODULE = '/usr/lib/nginx/modules/ngx_stream_module.so'
const LIMIT_MS = 90_000
const NAMES = ['a.example', 'b.example']
const ADDRESSES = ['192.0.2.1', '192.0.2.2']
const PROXY = '192.0.2.10'
const BEHIND_PROXY: HostsFile = Object.fromEntries(
  NAMES.flatMap((name) => [name, `api.${name}`]).map((name) => [name, PROXY]),
)
const DIRECT: HostsFile = { 'a.example': '192.0.2.1', 'b.example': '192.0.2.2' }

let files: ClusterFiles
let namespace: Namespace

function write(name: string, content: string): string {
  writeFileSync(join(files.folder, name), content, { mode: 0o600 })
  return name
}

function addressFile(name: string, urls: readonly string[]): string {
  return write(name, JSON.stringify(urls.map((url, index) => ({ index, url }))))
}

function startSigner(index: number, hosts: HostsFile, flags: readonly string[]): Program {
  const own = ['--key', `key-${index}.json`, '--store', `stores/${index}`, '--token-file', 'token']
  return namespace.start(hosts, ['musig', 'signer', 'start', '--manifest', 'manifest.json', ...own, ...flags])
}

async function succeeds(hosts: HostsFile, ...command: string[]): Promise<string> {
  const { code, stdout, stderr } = await namespace.run(hosts, command)
  assert.is(code, 0, `${command.join(' ')}: ${stderr}${stdout}`)
  return stdout
}

async function awaitLog(signer: Program, text: RegExp): Promise<void> {
  await until('a log line', () => text.test(signer.stdout), LIMIT_MS).catch(() =>
    assert.unreachable(`no ${text} in: ${signer.stdout}${signer.stderr}`),
  )
}

function connect(hosts: HostsFile, apis: readonly string[]): Promise<string> {
  const flags = ['--manifest', 'manifest.json', '--addresses', addressFile('api.json', apis), '--token-file', 'token']
  return succeeds(hosts, 'musig', 'cluster', 'connect', 'default', ...flags)
}

/** Starts nginx and both signers as the examples describe, and connects to the cluster. */
async function startBehindProxy(flags: readonly string[] = []): Promise<void> {
  const settings = `daemon off; master_process off; pid ${files.folder}/nginx.pid;`
  namespace.start({}, ['nginx', '-e', 'stderr', '-c', join(files.folder, 'nginx.conf'), '-g', settings])
  const addresses = addressFile(
    'addresses.json',
    NAMES.map((name) => `wss://${name}:443`),
  )
  const apis = NAMES.map((name) => `https://api.${name}:443`)
  const signers = ADDRESSES.map((ip, index) =>
    startSigner(index, BEHIND_PROXY, [
      ...['--addresses', addresses, '--listen', `${ip}:7000`, '--access', 'access.json'],
      ...['--api', apis[index] ?? '', '--api-listen', `${ip}:7443`, ...flags],
    ]),
  )
  for (const signer of signers) await awaitLog(signer, /"msg":"ready/)
  await connect(BEHIND_PROXY, apis)
  await succeeds({}, 'musig', 'access', 'credentials', '--token-file', 'prometheus.token')
}

/** Runs Prometheus until it has scraped both signers. */
async function expectScraped(config = 'prometheus.yml'): Promise<void> {
  const flags = [`--config.file=${config}`, '--storage.tsdb.path=metrics', '--web.listen-address=127.0.0.1:9090']
  const prometheus = namespace.start(BEHIND_PROXY, ['prometheus', ...flags])
  let targets: { health: string; lastError: string }[] = []
  const areScraped = async () => {
    const { code, stdout } = await namespace.run({}, ['curl', '-sf', 'http://127.0.0.1:9090/api/v1/targets'])
    targets = code === 0 ? JSON.parse(stdout).data.activeTargets : []
    return targets.length === 2 && targets.every(({ health }) => health !== 'unknown')
  }
  await until('two scrapes', areScraped, LIMIT_MS)
  await prometheus.stop()
  assert.equal(
    targets.map(({ health, lastError }) => `${health}${lastError}`),
    ['up', 'up'],
  )
}

const obstacle =
  whyNoNamespace(['nginx', 'prometheus', 'curl', 'openssl']) ??
  (existsSync(STREAM_MODULE) ? undefined : 'nginx has no stream module (Debian: libnginx-mod-stream)')

if (obstacle) skipped(4, obstacle)
else {
  test.before(async () => {
    files = await clusterFiles(2, 'examples', '127.0.0.1')
    const bin = join(files.folder, 'bin')
    mkdirSync(bin)
    symlinkSync(BIN, join(bin, 'musig'))
    cpSync(EXAMPLES, files.folder, { recursive: true })
    const PATH = `${bin}:${dirname(process.execPath)}:${process.env['PATH']}`
    const env = { PATH, HOME: files.folder, MUSIG_HOME: join(files.folder, 'home') }
    namespace = new Namespace([...ADDRESSES, PROXY], files.folder, env)
    await succeeds({}, 'musig', 'access', 'add', 'prometheus', '--role', 'read')
  })
  test.after.each(() => namespace.stopAll())
  test.after(() => {
    namespace.remove()
    files.remove()
  })

  test('links, clients, subscriptions, curl and Prometheus reach signers through nginx', async () => {
    await startBehindProxy()
    const watch = namespace.start(BEHIND_PROXY, ['musig', 'tx', 'watch'])
    let puts = 0
    const isSeen = async () => {
      await succeeds(BEHIND_PROXY, 'musig', 'tx', 'put', `proxied-${puts++}`, '{}')
      return watch.stdout.includes('proxied-')
    }
    await until('the subscriber sees a transaction', isSeen, LIMIT_MS)

    const curl = ['./curl.sh', 'default', '0', 'https://api.a.example/api/status', 'prometheus.token']
    const responses = (await succeeds(BEHIND_PROXY, ...curl)).trim().split('\n')
    assert.equal(
      responses.map((line) => JSON.parse(line).index),
      [0, 0],
    )
    const otherPin = await succeeds(BEHIND_PROXY, 'musig', 'cluster', 'tls-certificate', '--signers', '1', '--pin')
    const pinned = ['curl', '-sk', '--pinnedpubkey', otherPin.trim(), 'https://api.a.example/healthz']
    assert.is((await namespace.run(BEHIND_PROXY, pinned)).code, 90, 'the pin of another signer does not match')

    write('signers.pem', await succeeds(BEHIND_PROXY, 'musig', 'cluster', 'tls-certificate'))
    await succeeds(BEHIND_PROXY, 'curl', '-sSf', '--cacert', 'signers.pem', 'https://api.b.example/healthz')
    await expectScraped()
    const byAddress = readFileSync(join(EXAMPLES, 'prometheus.yml'), 'utf8')
      .replace('# server_name', 'server_name')
      .replace(/api\.(\w\.example):443/g, (_, name) => `${ADDRESSES[NAMES.indexOf(name)]}:7443`)
    await expectScraped(write('by-address.yml', byAddress))
  })

  test('curl and Prometheus get an RSA web certificate, while the client gets the link key', async () => {
    const authority = new OwnAuthority()
    const { certificate, key } = authority.certifyKey('rsa', ...NAMES.map((name) => `DNS:api.${name}`))
    copyFileSync(authority.root, join(files.folder, 'signers.pem'))
    authority.remove()
    await startBehindProxy(['--web-certificate', write('web.pem', certificate + key)])
    await succeeds(BEHIND_PROXY, 'curl', '-sSf', '--cacert', 'signers.pem', 'https://api.a.example/healthz')
    await expectScraped()
    await succeeds(BEHIND_PROXY, 'musig', 'cluster', 'status')
  })

  const links = NAMES.map((name, index) => `wss://${name}:${7000 + index}`)
  const apis = NAMES.map((name, index) => `https://${name}:${7443 + index}`)

  test('signers whose own names resolve to 127.0.1.1 are reachable', async () => {
    const addresses = addressFile('addresses.json', links)
    const signers = NAMES.map((name, index) =>
      startSigner(index, { ...DIRECT, [name]: '127.0.1.1' }, ['--addresses', addresses, '--api', apis[index] ?? '']),
    )
    for (const signer of signers) await awaitLog(signer, /"msg":"ready/)
    await connect(DIRECT, apis)
    await succeeds(DIRECT, 'musig', 'cluster', 'status')
  })

  test('a misspelt name appears in both logs, in the status and in the error of a client', async () => {
    const addresses = addressFile(
      'addresses.json',
      links.map((url) => url.replace('example', 'exmaple')),
    )
    const signers = apis.map((api, index) => startSigner(index, DIRECT, ['--addresses', addresses, '--api', api]))
    for (const signer of signers) await awaitLog(signer, /"level":40.*the host name [ab]\.exmaple cannot be resolved/)
    await connect(DIRECT, apis)
    const { stdout } = await namespace.run(DIRECT, ['musig', 'cluster', 'status'])
    assert.match(stdout, 'signer 0 reports no link to signer 1: the host name b.exmaple cannot be resolved')
    assert.match(stdout, 'signer 1 reports no link to signer 0: the host name a.exmaple cannot be resolved')
    const status: ClusterStatus = JSON.parse((await namespace.run({}, ['musig', 'cluster', 'status', '--json'])).stdout)
    assert.match(status.signers[1]?.unreachable ?? '', /^the host name b\.example cannot be resolved/)
    assert.match(
      (await namespace.run({}, ['musig', 'tx', 'list'])).stderr,
      'the host name a.example cannot be resolved',
    )
  })
}

test.run()
