/** `pageSettingsOf` orders the addresses like the manifest, whatever their order in the cluster file. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { toHex } from '../../../../src/lib/base/bytes.js'
import { pageSettingsOf } from '../../../../src/lib/client/page-settings.js'
import { manifestToJson, readManifest, signerEntry } from '../../../../src/lib/protocol/model/manifest.js'
import { loadCrypto } from '../../../../src/lib/system/crypto/load-crypto.js'
import { testManifest } from '../../../manifest.js'

const folder = mkdtempSync(join(tmpdir(), 'musig-page-'))
const secrets = [1, 2, 3, 4].map((byte) => new Uint8Array(32).fill(byte))
const manifest = testManifest(secrets.map((secret, i) => signerEntry(loadCrypto(), secret, secret, `s${i}`, '')))
const signers = manifest.signers.map(({ publicKey }, i) => ({
  publicKey: toHex(publicKey),
  url: `https://${i}.example`,
}))

function settingsWith(listed: readonly object[]) {
  writeFileSync(join(folder, 'manifest.json'), JSON.stringify(manifestToJson(manifest)))
  writeFileSync(
    join(folder, 'cluster.json'),
    JSON.stringify({ manifest: 'manifest.json', epochs: [], signers: listed }),
  )
  return pageSettingsOf(join(folder, 'cluster.json'))
}

test.after(() => rmSync(folder, { recursive: true }))

test('the addresses follow the manifest, and leave out an evicted signer', () => {
  const settings = settingsWith([{ publicKey: 'ab', url: 'https://gone.example' }, ...signers.toReversed()])
  assert.equal(
    settings.addresses,
    signers.map(({ url }) => url),
  )
  assert.is(readManifest(JSON.parse(JSON.stringify(settings.manifest))).clusterId, manifest.clusterId)
})

test('a signer without an address is named', () => {
  assert.throws(() => settingsWith(signers.slice(1)), /no address for the signer .*cluster connect/)
})

test.run()
