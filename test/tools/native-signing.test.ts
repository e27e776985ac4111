/** Tests that a program in Node signs with native code, and gets the same transactions as a browser. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { newTransaction, signTransaction } from '../../src/index.js'
import { nodeEd25519 } from '../../src/lib/system/crypto/ed25519.js'
import * as pure from '../../src/pure.js'

const cluster = { clusterId: 'ab'.repeat(32) }
const secretKey = new Uint8Array(32).fill(7)
const draft = pure.transferPayload('alice', 'bob', 1)

test('the default is native, a given backend is used instead, and all signatures are equal', () => {
  const { sign } = nodeEd25519
  let nativeSignatures = 0
  nodeEd25519.sign = (seed, message) => {
    nativeSignatures++
    return sign(seed, message)
  }
  try {
    const signed = newTransaction(cluster, { ...draft, secretKey })
    assert.equal(signTransaction(cluster, signed, secretKey), signed)
    assert.equal(signTransaction(cluster, signed, secretKey, { crypto: pure.nobleCrypto }), signed)
    assert.equal(pure.signTransaction(cluster, signed, secretKey), signed)
    assert.is(nativeSignatures, 2)
  } finally {
    nodeEd25519.sign = sign
  }
})

test('a secret key of the wrong length is refused as before', () => {
  assert.throws(
    () => newTransaction(cluster, { ...draft, secretKey: secretKey.slice(1) }),
    (error: pure.MusigError) => error.code === 'BAD_INPUT',
  )
})

test.run()
