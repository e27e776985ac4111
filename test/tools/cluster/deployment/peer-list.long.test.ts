// runs in CI
// time limit: 400 s
/** Who can read from the link ports of signers that run as `musig deploy systemd` installs them. */

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pino } from 'pino'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { toHex } from '../../../../src/lib/base/bytes.js'
import { readToken } from '../../../../src/lib/client/platform/cluster-file.js'
import { ManifestCache } from '../../../../src/lib/node/process/manifest-cache.js'
import { loadConfig } from '../../../../src/lib/node/signer/signer-config.js'
import { SignerNetwork } from '../../../../src/lib/node/signer/signer-network.js'
import { readManifest } from '../../../../src/lib/protocol/model/manifest.js'
import { loadCrypto } from '../../../../src/lib/system/crypto/load-crypto.js'
import { LiveCluster } from '../../../commands/live-cluster.js'
import { freePorts } from '../../../free-ports.js'
import { peerStatus } from '../../../node/signers-fixture.js'
import { until } from '../../../until.js'
import { installedServices, type Service, Services } from '../deployment-targets.js'

const bench = new LiveCluster()
const services = new Services()
const at = (...path: string[]) => join(bench.folder, ...path)
const run = (words: string, ...more: string[]) => bench.document([...words.split(' '), ...more])
const eventually = (what: string, holds: () => boolean | Promise<boolean>) =>
  until(() => `${what}\n${services.log}`, holds, 90_000, 100)
const [manifest, addresses] = [at('bank', 'manifest.json'), at('bank', 'addresses.json')]
const files = [`--manifest=${manifest}`, `--addresses=${addresses}`]
const access = at('access.json')
const ports = await freePorts(7)
const signers: Service[] = []

async function newSigner(i: number): Promise<string> {
  await run(`keys gen --insecure --name s${i}`, `--out=${at(`keys-${i}`)}`)
  return `${at(`keys-${i}`, `s${i}.pub.json`)}=wss://127.0.0.1:${ports[i]}`
}

/** Starts the deployment of a signer, with a free API port and a shared access file. A history would keep it from using a snapshot. */
async function deploy(i: number, isAdded = false): Promise<Service> {
  const out = at(`deployed-${i}`)
  const written = await run(
    'deploy systemd --retention off --no-keep-history',
    ...files,
    `--keys=${at(`keys-${i}`)}`,
    `--out=${out}`,
    ...(isAdded ? [`--address=wss://127.0.0.1:${ports[i]}`] : []),
  )
  const environment = join(out, (written['signers'] as [Service])[0].name, 'environment')
  writeFileSync(environment, readFileSync(environment, 'utf8').replace(/:744\d/, `:${ports[3 + i]}`))
  const [service] = installedServices(out, at(`host-${i}`)).services
  assert.ok(service)
  const args = service.args.map((word) => (word.endsWith('access.json') ? access : word))
  if (isAdded) await run('signer init', `--store=${args[args.indexOf('--store') + 1]}`)
  services.start({ ...service, args: [...args, '--snapshot-every=5'] })
  signers.push(service)
  return service
}

async function connect(current: string): Promise<void> {
  const apis = readFileSync(addresses, 'utf8').replace(
    /wss:(\S+):(\d+)/g,
    (_, host, port) => `https:${host}:${ports[3 + ports.indexOf(Number(port))]}`,
  )
  await run(
    'cluster connect default',
    `--manifest=${current}`,
    `--addresses=${bench.file('api.json', apis)}`,
    `--token-file=${at('token')}`,
  )
}

/** Executes a reconfiguration that all signers approve, and returns the next manifest's path. */
async function reconfigure(name: string, step: string): Promise<string> {
  const [change, next] = [at(`${name}.json`), at(`after-${name}.json`)]
  await run('manifest propose --cluster default', step, `--out=${change}`)
  for (const i of signers.keys())
    await run('manifest approve', change, `--keys=${at(`keys-${i}`)}`, `--out=${change}.${i}`)
  await run('manifest change --cluster default', change, ...signers.map((_, i) => `${change}.${i}`), `--out=${next}`)
  return next
}

test.before(async () => {
  await run('manifest create bank --retention off', await newSigner(0), await newSigner(1), `--out=${at('bank')}`)
  await run('access add operator --role operate', `--file=${access}`, `--out=${at('token')}`)
  for (const { isReady } of [await deploy(0), await deploy(1)]) await eventually('a signer is ready', isReady)
  await connect(manifest)
})

test.after(async () => {
  await services.end()
  bench.remove()
})

test('a peer receives transactions only while it is listed', async () => {
  const url = `http://127.0.0.1:${ports[6]}`
  const args = ['peer', 'start', '--from-snapshot', ...files, `--store=${at('peer')}`, `--api=${url}`]
  const peer = { name: 'peer', args, env: {}, isReady: async () => true }
  const has = async (executed: number, links: number) => {
    const status = await peerStatus({ url, token: readToken(at('peer/token')) })
    return status.executed === executed && status.connected.length === links
  }
  await run('tx open alice')
  services.start(peer)
  await eventually('both signers refuse', () => services.logOf(peer).split('refused: not listed').length > 2)
  assert.ok(await has(0, 0))

  const { key } = await peerStatus({ url, token: readToken(at('peer/token')) })
  await run(`access add audit --peer ${key}`, `--file=${access}`)
  assert.equal((await run('access list', `--file=${access}`))['peers'], [{ name: 'audit', key }])
  await eventually('the peer has the transaction', () => has(1, 2))

  await run('access remove audit', `--file=${access}`)
  await eventually('the links are closed', () => has(1, 0))
  await run('tx open bob')
  assert.ok(await has(1, 0))
  for (const signer of signers) assert.match(services.logOf(signer), `"key":"${key}","address":"127.0.0.1"`)
  await services.stop(peer)
})

test('a joining signer fetches a snapshot without an entry, and an evicted one is refused', async () => {
  for (let i = 0; i < 10; i++) await run(`tx open account${i}`)
  const grown = await reconfigure('admit', `--admit=${await newSigner(2)}`)
  const joiner = await deploy(2, true)
  writeFileSync(addresses, readFileSync(at('host-2', 'etc/musig', joiner.name, 'addresses.json')))
  await eventually('the new signer is ready', joiner.isReady)
  assert.match(services.logOf(joiner), 'starting from a snapshot that enough signers have confirmed')
  await connect(grown)
  assert.is((await run('tx open carol'))['status'], 'executed')

  const crypto = loadCrypto()
  const own = { key: at('keys-2', 's2.json'), store: at('unused'), tokenFile: at('token'), joins: true }
  const config = await loadConfig(
    { ...own, manifest, addresses, api: `http://127.0.0.1:${ports[6]}` },
    crypto,
    new ManifestCache(crypto),
  )
  assert.match(signers.map((signer) => services.logOf(signer)).join(), `"key":"${toHex(config.key.linkKey)}"`)
  const current = readManifest(JSON.parse(readFileSync(grown, 'utf8')))
  const network = new SignerNetwork({ config, crypto, log: pino({ level: 'silent' }) })
  await network.refresh()
  const links = network.temporaryLinks(current)
  await links.start({ connected() {}, disconnected() {}, message() {} })
  try {
    await eventually('a current signer has peer links', () => links.connected().length === 2)
    await reconfigure('evict', '--evict=s2')
    const refusals = () => links.problems.list().filter(({ reason }) => reason.includes('not listed'))
    await eventually('both signers refuse', () => refusals().length === 2)
    assert.equal(links.connected(), [])
  } finally {
    await links.stop()
  }
})

test.run()
