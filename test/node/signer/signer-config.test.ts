/** What a signer checks in its configuration before it starts. */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { toHex } from '../../../src/lib/base/bytes.js'
import { ManifestCache } from '../../../src/lib/node/process/manifest-cache.js'
import { loadConfig, type SignerConfig } from '../../../src/lib/node/signer/signer-config.js'
import { loadCrypto } from '../../../src/lib/system/crypto/load-crypto.js'
import { type ClusterFiles, clusterFiles } from '../cluster-fixture.js'

const crypto = loadCrypto()
const manifests = new ManifestCache(crypto)
let files: ClusterFiles

test.before(async () => {
  files = await clusterFiles(2, 'config')
})
test.after(() => files.remove())

async function load(index: number, other: Partial<SignerConfig>): Promise<{ accepts: boolean; warnings: string }> {
  const config = files.configs[index]
  assert.ok(config)
  const warnings: string[] = []
  const loaded = await loadConfig({ ...config, ...other }, crypto, manifests, (line) => warnings.push(line))
  return { accepts: loaded.acceptLostHistory, warnings: warnings.join('\n') }
}

function addressFile(...entries: object[]): string {
  const file = join(files.folder, 'edited.json')
  writeFileSync(file, JSON.stringify(entries))
  return file
}

const failureOf = (other: Partial<SignerConfig>): Promise<string> => load(0, other).then(() => 'no error', String)

test('only the signer that --accept-lost-history names accepts the loss', async () => {
  const { name, publicKey } = files.manifest.signers[1] ?? { name: '', publicKey: new Uint8Array() }
  for (const acceptLostHistoryOf of [name, '1', toHex(publicKey).slice(0, 6)]) {
    assert.equal(await load(1, { acceptLostHistoryOf }), { accepts: true, warnings: '' })
    const other = await load(0, { acceptLostHistoryOf })
    assert.not.ok(other.accepts)
    assert.match(other.warnings, 'does not name this signer and is ignored')
  }
  assert.not.ok((await load(1, { acceptLostHistoryOf: toHex(publicKey).slice(0, 5) })).accepts)
})

test('addresses that cannot work stop a new signer, and only warn one that has run before', async () => {
  const [first, second] = JSON.parse(readFileSync(files.configs[0]?.addresses ?? '', 'utf8'))
  const publicKey = toHex(files.manifest.signers[1]?.publicKey ?? new Uint8Array())
  const store = join(files.folder, 'used-store')
  mkdirSync(join(store, 'records'), { recursive: true })
  for (const [entries, reason] of [
    [[first, { ...second, url: first.url.replace('127.0.0.1', 'localhost') }], /two signers listen at/],
    [[first, { ...second, url: 'wss://0.0.0.0:7000' }], /does not identify a host/],
    [[first, { ...second, url: 'http://127.0.0.1:0' }], /has port 0/],
    [[first, second, { ...second, publicKey }], /there are two entries for/],
  ] as const) {
    const addresses = addressFile(...entries)
    assert.match(await failureOf({ addresses }), reason)
    assert.match((await load(0, { addresses, store })).warnings, reason)
  }
  // A later signer has replaced the second one, at its address.
  const addresses = addressFile(first, second, { ...second, index: 2, publicKey: 'ab'.repeat(48) })
  assert.is((await load(0, { addresses })).warnings, '')
})

test('the links and the API need different ports, where they really listen', async () => {
  const addresses = addressFile({ index: 0, url: 'wss://a.example' }, { index: 1, url: 'wss://b.example' })
  const api = 'https://api.a.example:443'
  assert.match(await failureOf({ addresses, api }), 'would both listen on port 443')
  assert.match(await failureOf({ addresses, api, listen: ':7000', apiListen: ':7000' }), 'on port 7000')
  assert.is(await failureOf({ addresses, api, listen: ':7000' }), 'no error')
})

test.run()
