/** A caller may change an argument between two calls. No cache may answer for the old one. */
import { readFileSync } from 'node:fs'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { fromHex } from '../../src/lib/base/bytes.js'
import { loadCrypto } from '../../src/lib/system/crypto/load-crypto.js'
import { opensslEd25519 } from '../../src/lib/system/crypto/openssl-ed25519.js'
import * as musig from '../../src/pure.js'

const example = (name: string) => JSON.parse(readFileSync(`examples/certificates/${name}.json`, 'utf8'))
const crypto = loadCrypto()
const load = () => musig.loadManifest(example('manifest'), { crypto })
const manifest = load()
const secretOf = (byte: number) => new Uint8Array(32).fill(byte)
const message = secretOf(9)

function withOneKey(bls: musig.Bls): musig.Ed25519 {
  return { ...bls, verify: (key, signed, signature) => bls.verify([{ message: signed, publicKeys: [key] }], signature) }
}

const SCHEMES = {
  libsodium: crypto.ed25519,
  OpenSSL: opensslEd25519,
  'noble Ed25519': musig.nobleCrypto.ed25519,
  blst: withOneKey(crypto.bls),
  'noble BLS': withOneKey(musig.nobleCrypto.bls),
}

for (const [name, { publicKey, sign, verify }] of Object.entries(SCHEMES))
  test(`${name} uses the present content of secret and public keys`, () => {
    const secret = Buffer.from(secretOf(1))
    const [key, signature] = [publicKey(secret), sign(secret, message)]
    assert.ok(verify(key, message, signature))
    key.set(publicKey(secretOf(2)))
    assert.not.ok(verify(key, message, signature))
    assert.ok(verify(key, message, sign(secretOf(2), message)))
    assert.equal(publicKey(secret), publicKey(secretOf(1)))
    secret.fill(2)
    assert.equal([publicKey(secret), sign(secret, message)], [key, sign(secretOf(2), message)])
  })

test('a new transaction keeps its payload, and a changed one has another id and operation', () => {
  const draft = musig.openPayload('a', 1)
  const transaction = musig.newTransaction(manifest, { ...draft, secretKey: secretOf(1) })
  const [id, ledger] = [musig.transactionId(manifest, transaction), musig.machineByName('ledger/4')]
  draft.payload.fill(0)
  assert.is(ledger.check(transaction), undefined)
  transaction.payload.set(musig.openPayload('b', 1).payload)
  assert.is.not(musig.transactionId(manifest, transaction), id)
  assert.match(ledger.check(transaction) ?? '', '“acct:b” is touched')
  transaction.deps[0] = 'acct:b'
  assert.is(ledger.check(transaction), undefined)
})

test('a batch that is changed in its buffer has another id', () => {
  const bytes = Buffer.from(fromHex(example('fast').batch))
  const first = musig.readBatch(manifest, bytes)
  const at = bytes.lastIndexOf(first.transactions.at(-1)?.nonce ?? '')
  bytes.writeUInt8(bytes.readUInt8(at) ^ 1, at)
  assert.is.not(musig.readBatch(manifest, bytes).id, first.id)
})

test('trees and verdicts follow a changed manifest', () => {
  const changed = load()
  const depth = (fanout: number) =>
    musig.buildTree(Object.assign(changed, { tree: { ...changed.tree, fanout } }), '0'.repeat(64), 0).depth
  assert.ok(depth(2) > depth(changed.n))
  assert.ok(musig.verifyCertificate(changed, example('slow'), { crypto }).valid)
  for (const signer of changed.signers) signer.publicKey = crypto.bls.publicKey(secretOf(1))
  assert.not.ok(musig.verifyCertificate(changed, example('slow'), { crypto }).valid)
})

test.run()
