// runs in CI
/** What a signer's process meets in a year: many reopenings, connections, and files that change. */

import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pino } from 'pino'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../../src/lib/base/errors.js'
import { Client } from '../../../src/lib/client/client.js'
import { webCertificate } from '../../../src/lib/node/api/browser-tls-certificate.js'
import { ManifestCache } from '../../../src/lib/node/process/manifest-cache.js'
import { RunningSigner } from '../../../src/lib/node/signer/running-signer.js'
import { type LoadedConfig, loadConfig, type SignerConfig } from '../../../src/lib/node/signer/signer-config.js'
import { loadCrypto } from '../../../src/lib/system/crypto/load-crypto.js'
import { heldMb } from '../../held-memory.js'
import { skipped } from '../../skip.js'
import { until } from '../../until.js'
import { type ClusterFiles, clusterFiles } from '../cluster-fixture.js'
import { hasOpenssl, OwnAuthority } from '../replica/sinks/own-authority.js'

const crypto = loadCrypto()
let files: ClusterFiles
let warnings: string[]
const warn = (line: string) => warnings.push(line)

const load = (settings: Partial<SignerConfig> = {}) =>
  loadConfig(
    { ...present(files.configs[0], 'the signer'), ...settings } as SignerConfig,
    crypto,
    new ManifestCache(crypto),
    warn,
  )

/** Starts and stops one incarnation. */
async function run(config: LoadedConfig, meanwhile?: () => Promise<unknown>): Promise<WeakRef<object>> {
  const signer = await RunningSigner.start({
    ...{ config, crypto, version: '0', includesProcessMetrics: () => true, log: pino({ level: 'silent' }) },
    restart: () => assert.unreachable('the signer restarts'),
    failed: (error) => assert.unreachable(error.message),
  })
  try {
    await meanwhile?.()
  } finally {
    await signer.stop()
  }
  return new WeakRef(signer.replica)
}

async function visit({ url, token, manifest }: LoadedConfig): Promise<void> {
  const client = new Client({ addresses: [url.origin], token, manifest })
  try {
    await client.subscribe(() => {})
    await client.submitJson({ op: 'put', id: 'a', document: 1 }, { deps: ['doc:a'], timeoutMs: 60_000 })
  } finally {
    client.close()
  }
}

/** The engine's caches may hold the latest object of a kind. */
const untilReleased = (what: string, objects: WeakRef<object>[]) =>
  until(`the ${what} are released`, () => heldMb() > 0 && objects.filter((one) => one.deref()).length <= 1, 30_000, 250)

function certificateFile(): string {
  const [authority, file] = [new OwnAuthority(), join(files.folder, 'web.pem')]
  const { certificate, key } = authority.certify('DNS:localhost')
  authority.remove()
  writeFileSync(file, key + certificate, { mode: 0o600 })
  return file
}

test.before.each(async () => {
  files = await clusterFiles(1, 'uptime', '127.0.0.1')
  warnings = []
})
test.after.each(() => files.remove())

test('a replica that has served clients and metrics is released once it has stopped', async () => {
  const [config, replicas] = [await load(), [] as WeakRef<object>[]]
  const serve = async () => {
    await visit(config)
    const response = await fetch(new URL('/metrics', config.url), { headers: { connection: 'close' } })
    assert.match(await response.text(), 'nodejs_heap_size_used_bytes{self="0"}')
  }
  for (let i = 0; i < 4; i++) replicas.push(await run(config, serve))
  await untilReleased('replicas', replicas)
})

test('a running signer releases the connections of clients that have left', async () => {
  const [config, sockets] = [await load(), [] as WeakRef<object>[]]
  const onSocket = (message: unknown) => sockets.push(new WeakRef((message as { socket: object }).socket))
  subscribe('net.server.socket', onSocket)
  await run(config, async () => {
    for (let i = 0; i < 10; i++) await visit(config)
    assert.ok(sockets.length >= 20)
    await untilReleased('sockets', sockets)
  }).finally(() => unsubscribe('net.server.socket', onSocket))
})

test('a client that stays releases its results and the subscriptions that it has ended', async () => {
  const [config, results, listeners] = [await load(), [] as WeakRef<object>[], [] as WeakRef<object>[]]
  const client = new Client({ addresses: [config.url.origin], token: config.token, manifest: config.manifest })
  const use = async (document: number) => {
    const listener = () => {}
    const end = await client.subscribe(listener)
    const result = await client.submitJson({ op: 'put', id: 'a', document }, { deps: ['doc:a'], timeoutMs: 60_000 })
    listeners.push(new WeakRef(listener))
    results.push(new WeakRef(result))
    end()
  }
  await run(config, async () => {
    for (let i = 0; i < 5; i++) await use(i)
    await untilReleased('listeners', listeners)
    await untilReleased('results', results)
  }).finally(() => client.close())
})

test('a signer reopens although its addresses and its access file have become unusable', async () => {
  const access = join(files.folder, 'access.json')
  const config = await load({ access })
  for (const file of [access, present(files.configs[0], 'the signer').addresses])
    writeFileSync(file, '{', { mode: 0o600 })
  await run(config, () => visit(config))
  assert.match(warnings.join(), 'the previous addresses stay in use')
  assert.instance(await load().catch((error: unknown) => error), Error, 'a new process refuses the file')
})

if (!hasOpenssl()) skipped(2, 'there is no openssl on this machine', 'openssl')
else {
  test('a signer reopens after a failed renewal of its web certificate', async () => {
    const file = certificateFile()
    const config = await load({ webCertificate: file, api: String(files.addresses[0]).replace('http:', 'https:') })
    writeFileSync(file, 'nothing')
    await run(config)
  })

  test('an expired web certificate causes one warning', () => {
    const [choose, { now }] = [webCertificate(certificateFile(), warn), Date]
    const connect = () => choose('localhost', (_, context) => assert.ok(context))
    connect()
    assert.equal(warnings, [])
    Date.now = () => Date.UTC(3000, 0)
    try {
      connect()
      connect()
    } finally {
      Date.now = now
    }
    assert.match(warnings.join('\n'), /^the certificate from .*web\.pem expired on .*$/)
  })
}

test.run()
