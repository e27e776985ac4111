/**
 * A verification cache that several signers share gives the same verdicts, and computes each
 * verdict once.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { fake, fakeEd25519 } from '../../../src/lib/base/bls/fake-signatures.js'
import { countedCrypto, zeroCryptoCounts } from '../../../src/lib/base/bls/signature-operation-counters.js'
import { withVerificationCache } from '../../../src/lib/base/bls/verification-cache.js'
import { utf8 } from '../../../src/lib/base/bytes.js'
import { blsCompliance, ed25519Compliance, messageOf, secretKeys } from './compliance.js'

const counts = zeroCryptoCounts()
const { bls, ed25519 } = withVerificationCache(countedCrypto({ bls: fake, ed25519: fakeEd25519 }, counts))

blsCompliance(test, bls)
ed25519Compliance(test, 'shared Ed25519', ed25519)

test('identical input is verified once, valid or not; input that differs by a byte, or is split differently, is verified again', () => {
  const [one, other] = secretKeys(2) as [Uint8Array, Uint8Array]
  const publicKeys = [one, other].map((key) => bls.publicKey(key))
  const message = messageOf('shared')
  const signature = bls.aggregate([one, other].map((key) => bls.sign(key, message))) ?? new Uint8Array(96)
  const isNew = (parts: Parameters<typeof bls.verify>[0], verdict: boolean): boolean => {
    const before = counts.verifications
    assert.is(bls.verify(parts, signature.slice()), verdict)
    return counts.verifications > before
  }
  assert.ok(isNew([{ message, publicKeys }], true))
  assert.not.ok(isNew([{ message: message.slice(), publicKeys: publicKeys.map((key) => key.slice()) }], true))
  assert.ok(isNew([{ message, publicKeys: publicKeys.slice(1) }], false))
  assert.not.ok(isNew([{ message, publicKeys: publicKeys.slice(1) }], false))
  const [first = message, second = message] = publicKeys
  const joined = new Uint8Array([...first, ...second])
  assert.ok(isNew([{ message, publicKeys: [joined.subarray(0, 47), joined.subarray(47)] }], false))

  const before = counts.linkVerifications
  const linkSignature = ed25519.sign(one, message)
  for (let i = 0; i < 3; i++) assert.ok(ed25519.verify(ed25519.publicKey(one), message.slice(), linkSignature.slice()))
  assert.not.ok(ed25519.verify(ed25519.publicKey(other), message, linkSignature))
  // A signature that was made through this cache is known to be valid.
  assert.is(counts.linkVerifications, before + 1)
})

test('the latest 16,384 verdicts are remembered, however many came before', () => {
  const { recordEd25519: ownVerified, hasEd25519: isOwnKnown } = withVerificationCache({
    bls: fake,
    ed25519: fakeEd25519,
  })
  const [publicKey, signature] = [new Uint8Array(32), new Uint8Array(64)]
  const all = Array.from({ length: 50_000 }, (_, i) => utf8(String(i)))
  for (const message of all) ownVerified(publicKey, message, signature, true)
  const known = all.map((message) => isOwnKnown(publicKey, message, signature))
  assert.equal([known.indexOf(true), known.lastIndexOf(false)], [all.length - 16_384, all.length - 16_385])
})

test.run()
