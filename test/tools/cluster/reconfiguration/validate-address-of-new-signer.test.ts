/** A joining signer and the signers that stay must be able to reach each other. */

import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { toHex } from '../../../../src/lib/base/bytes.js'
import { type SignerEntry, signerEntry } from '../../../../src/lib/protocol/model/manifest.js'
import { loadCrypto } from '../../../../src/lib/system/crypto/load-crypto.js'
import type { Report } from '../../../../src/lib/tools/cluster/reconfiguration/probe-signers.js'
import { checkAgainstSigners } from '../../../../src/lib/tools/cluster/reconfiguration/validate-address-of-new-signer.js'
import { testManifest } from '../../../manifest.js'

const crypto = loadCrypto()

function entry(name: string): SignerEntry {
  const secret = new Uint8Array(32).fill(name.charCodeAt(0) - 96)
  return signerEntry(crypto, secret, secret, name)
}

const [old, joiner] = [entry('a'), entry('b')]

function check(oldUrl: string, url: string): void {
  const addresses = [{ publicKey: joiner.publicKey, url }]
  const report = { signers: [{ publicKey: toHex(old.publicKey), address: oldUrl }] } as Report
  checkAgainstSigners(
    { manifest: testManifest([old]), step: { type: 'admit', signer: joiner }, why: '', addresses },
    [],
    [report],
  )
}

test('a signer on another machine cannot join signers that listen on loopback', () => {
  for (const url of ['http://127.0.0.1:7000', 'wss://localhost:7000'])
    assert.throws(() => check(url, 'wss://b.example:7000'), /b at wss:..b.example:7000 cannot reach the other signers/)
  check('wss://127.0.0.1:7000', 'wss://localhost:7001')
  check('wss://a.example:7000', 'wss://b.example:7000')
})

test.run()
