/** The signing thread of a process signs and verifies exactly as each of its signers would. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { toHex } from '../../../src/lib/base/bytes.js'
import { zeroCryptoCounts } from '../../../src/lib/bls/signature-operation-counters.js'
import { blst } from '../../../src/lib/crypto/blst-backend.js'
import { nodeEd25519 } from '../../../src/lib/crypto/ed25519.js'
import { SigningThread } from '../../../src/lib/node/keys/signing-thread.js'
import { messageOf, secretKeys } from '../../bls/compliance.js'

// The thread does not keep the process alive.
const alive = setInterval(() => {}, 1000)
test.after(() => clearInterval(alive))

const verdicts: boolean[] = []
/** Messages whose signatures were verified before. */
const known = new Set<string>()
const thread = new SigningThread({
  verdicts: {
    recordAggregate: (_, __, holds) => verdicts.push(holds),
    recordEd25519: (_, __, ___, holds) => verdicts.push(holds),
    hasEd25519: (_, message) => known.has(toHex(message)),
  },
  failed: (error) => {
    throw error
  },
})

test('the thread returns the same signatures and verdicts, in request order, and counts them per requester', async () => {
  const keys = secretKeys(3)
  const counts = keys.map(() => zeroCryptoCounts())
  const signings = keys.map((key, i) => thread.signingWith(key, counts[i] ?? zeroCryptoCounts()))
  const messages = [messageOf('one'), messageOf('two')]
  const signed = await Promise.all(
    messages.flatMap((message) =>
      signings.map((signing) => new Promise<Uint8Array>((resolve) => signing.sign(message, resolve))),
    ),
  )
  assert.equal(
    signed.map(toHex),
    messages.flatMap((message) => keys.map((key) => toHex(blst.sign(key, message)))),
  )

  // Aggregate the signatures from the thread.
  const sum = blst.aggregate(signed.slice(0, 3)) ?? new Uint8Array()
  const publicKeys = keys.map((key) => blst.publicKey(key))
  const [message, other] = messages as [Uint8Array, Uint8Array]
  const asked = [
    { parts: [{ message, publicKeys }], signature: sum },
    { parts: [{ message: other, publicKeys }], signature: sum },
    { parts: [{ message, publicKeys }], signature: new Uint8Array(96) },
    {
      parts: [{ message, publicKeys: publicKeys.slice(1) }],
      signature: blst.aggregate(signed.slice(1, 3)) ?? new Uint8Array(),
    },
  ]
  const answers = await Promise.all(
    asked.map(
      ({ parts, signature }, i) =>
        new Promise<boolean>((resolve) => signings[i % 3]?.verify(parts, signature, resolve)),
    ),
  )
  assert.equal(answers, [true, false, false, true])
  assert.equal(verdicts, answers)
  assert.equal(
    counts.map(({ signatures, verifications, pairings }) => [signatures, verifications, pairings]),
    [
      [2, 2, 4],
      [2, 1, 2],
      [2, 1, 2],
    ],
  )
})

test('the thread verifies many client signatures in chunks, and reports a verdict for each', async () => {
  verdicts.length = 0
  const [secret = new Uint8Array(32), other = secret] = secretKeys(2)
  const signatures = Array.from({ length: 100 }, (_, i) => {
    const message = messageOf(`client ${i}`)
    return {
      publicKey: nodeEd25519.publicKey(i % 7 === 3 ? other : secret),
      message,
      signature: nodeEd25519.sign(secret, message),
    }
  })
  await thread.verifyClients(signatures)
  // The last few are left to the signer that needs them.
  assert.is(verdicts.length, 96)
  assert.equal(
    verdicts,
    verdicts.map((_, i) => i % 7 !== 3),
  )
  await thread.verifyClients(signatures.slice(0, 10))
  for (const { message } of signatures) known.add(toHex(message))
  await thread.verifyClients(signatures)
  assert.is(verdicts.length, 96)
})

test.run()
