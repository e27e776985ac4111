/** Transactions and batches: keys, ids, signatures, and every limit. */

import { encode as encodeCbor } from 'cborg'
import fc from 'fast-check'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { compareText, utf8 } from '../../../src/lib/base/bytes.js'
import type { Plain } from '../../../src/lib/base/cbor.js'
import { fromCbor, fromJson, toCbor, toJson } from '../../../src/lib/base/codec.js'
import { keysConflict, normalizeKeys } from '../../../src/lib/protocol/model/dependency-keys.js'
import { LIMITS } from '../../../src/lib/protocol/model/protocol-limits.js'
import {
  decodeBatch,
  decodeTransactions,
  dependencyKeys,
  isSignedBatch,
  makeBatch,
  signTransaction,
  sizeOf,
  type Transaction,
  transactionCodec,
  transactionId,
  transactionsCodec,
  validateClientSignature,
} from '../../../src/lib/protocol/model/transaction.js'
import { nodeEd25519 } from '../../../src/lib/system/crypto/ed25519.js'
import { freshSeed } from '../../fresh-seed.js'
import { isCode, saysWhy } from '../core/refusal.js'

const seed = freshSeed()
console.log(`transaction: seed ${seed}`)
const CLUSTER = 'ab'.repeat(32)
const SECRET = new Uint8Array(32).fill(7)
const PLAIN: Transaction = {
  deps: ['a', 'b'],
  payload: utf8('x'),
  client: null,
  nonce: utf8('n'),
  expiry: null,
  signature: null,
}
const BODY = { epoch: 0, initiator: 2, sequence: 5, time: 1_790_000_000, transactions: [PLAIN] }

const make = (more: Partial<typeof BODY> = {}) => makeBatch(nodeEd25519, CLUSTER, SECRET, { ...BODY, ...more })
const read = (bytes: Uint8Array): Transaction => fromCbor(transactionCodec, bytes, LIMITS.batchBytes)
const again = (transaction: Transaction): Transaction => read(toCbor(transactionCodec, transaction))

test('keys of a transaction are sorted by UTF-8 bytes, unique, in NFC, of 1–128 bytes, and at most 64', () => {
  const take = (deps: unknown) => fromJson(dependencyKeys, deps)
  assert.equal(take([]), [])
  // U+FF5E comes before U+1F600 by bytes, and after it by UTF-16 units.
  assert.equal(take(['a', 'é', '\uff5e', '😀']), ['a', 'é', '\uff5e', '😀'])
  assert.is(take(['x'.repeat(128)]).length, 1)
  assert.is(take(Array.from({ length: 64 }, (_, i) => `k${String(i).padStart(2, '0')}`)).length, 64)
  for (const bad of [
    ['b', 'a'],
    ['a', 'a'],
    ['😀', '\uff5e'],
    [''],
    ['x'.repeat(129)],
    ['é'.repeat(65)],
    ['e\u0301'],
    ['\ud800'],
    [7],
    'a',
    null,
    Array.from({ length: 65 }, (_, i) => `k${String(i).padStart(2, '0')}`),
  ])
    isCode(() => take(bad), 'BAD_ENCODING', JSON.stringify(bad))
})

test('keys that a user types are normalized to the canonical form', () => {
  // A key may contain only the two kinds of space that keyboards have, and no invisible or
  // replacement characters.
  const key = fc
    .string({ unit: 'grapheme', minLength: 1, maxLength: 5 })
    .filter((typed) => typed.trim() !== '' && !/[^\S \u3000]|\ufffd|(?=\p{L})\p{DI}/u.test(typed.trim()))
  fc.assert(
    fc.property(fc.array(key, { maxLength: 8 }), (typed) => {
      const keys = normalizeKeys(typed)
      assert.equal(keys, [...new Set(typed.map((key) => key.normalize('NFC').trim()))].sort(compareText))
      assert.equal(fromJson(dependencyKeys, keys), keys)
      assert.equal(normalizeKeys(keys), keys)
    }),
    { seed },
  )
})

test('keys that look the same are one key; invisible characters and keys above the limit are rejected by name', () => {
  assert.equal(
    normalizeKeys([
      'acct:zoe',
      'acct:zoe ',
      '\u00a0acct:zoe',
      'acct:zoe\t',
      '\ufeffacct:zoe\u200b',
      'acct:zoë',
      'acct:zoe\u0308',
    ]),
    ['acct:zoe', 'acct:zoë'],
  )
  // Each of these keys looks different without its joiners, selectors and tags.
  const shaped = [
    'خانه\u200cها',
    'क्\u200dष',
    '👨\u200d👩\u200d👧',
    '❤\ufe0f',
    '1\ufe0f\u20e3',
    '葛\u{e0100}',
    '🏴\u{e0067}\u{e0062}\u{e007f}',
    '山田\u3000太郎',
  ]
  for (const key of shaped) assert.equal(normalizeKeys([key]), [key])
  const refused: [key: string, reason: string][] = [
    ['acct:z\u200boe', '“acct:z<U+200B>oe” has a zero-width space in it; type it anew'],
    ['acct:zoe\u00a0smith', 'has a no-break space in it'],
    ['acct:z\u00adoe', 'soft hyphen'],
    ['acct:z\ufeffoe', 'byte-order mark'],
    ['acct:z\u200doe', 'zero-width joiner'],
    ['acct:z\ufe0foe', '“acct:z<U+FE0F>oe” has an invisible character'],
    ['acct:z\u202eoe', '<U+202E>'],
    ['\u3164 ', '“<U+3164>” has an invisible character'],
    ['acct:m\ufffdller', 'a character that was lost'],
    ['acct:\ud800', '<U+D800>'],
    ['acct:a\nb', 'a line end'],
    [`${'x'.repeat(100)}\u200by`, 'x<U+200B>y” has'],
    [' ', 'has 0 bytes; a dependency key has 1 to 128'],
    ['é'.repeat(65), 'has 130 bytes'],
    ['é'.repeat(1001), 'has 1001 characters'],
  ]
  for (const [key, reason] of refused) {
    saysWhy(() => normalizeKeys([key]), 'BAD_INPUT', reason)
  }
})

test('a transaction round-trips through CBOR and JSON, and no limit may be exceeded', () => {
  const full: Transaction = {
    ...PLAIN,
    client: new Uint8Array(32),
    signature: new Uint8Array(64),
    expiry: 2 ** 40,
    nonce: new Uint8Array(32),
    payload: new Uint8Array(LIMITS.payloadBytes),
  }
  for (const transaction of [PLAIN, full]) {
    assert.equal(toCbor(transactionCodec, again(transaction)), toCbor(transactionCodec, transaction))
    assert.equal(
      toJson(transactionCodec, fromJson(transactionCodec, toJson(transactionCodec, transaction))),
      toJson(transactionCodec, transaction),
    )
  }
  const bad: Partial<Transaction>[] = [
    { payload: new Uint8Array(LIMITS.payloadBytes + 1) },
    { nonce: new Uint8Array(0) },
    { nonce: new Uint8Array(33) },
    { client: new Uint8Array(31) },
    { signature: new Uint8Array(63) },
    { expiry: 2 ** 40 + 1 },
    { deps: ['b', 'a'] },
  ]
  for (const fields of bad) isCode(() => again({ ...PLAIN, ...fields }), 'BAD_ENCODING', Object.keys(fields)[0])
})

test('the txId covers the cluster and every field but the signature', () => {
  const id = (fields: Partial<Transaction>, cluster = CLUSTER) => transactionId(cluster, { ...PLAIN, ...fields })
  const ids = [
    id({}),
    id({ deps: ['a'] }),
    id({ payload: utf8('y') }),
    id({ client: new Uint8Array(32) }),
    id({ nonce: utf8('m') }),
    id({ expiry: 0 }),
    id({}, '00'.repeat(32)),
  ]
  assert.is(new Set(ids).size, ids.length)
  assert.is(id({ signature: new Uint8Array(64) }), id({}))
  // The same object is used twice, as in a program that talks to two clusters.
  assert.is.not(transactionId('00'.repeat(32), PLAIN), transactionId(CLUSTER, PLAIN))
})

test('transactions that are submitted together have the same ids as when submitted separately', () => {
  const signed = signTransaction(nodeEd25519, CLUSTER, SECRET, { ...PLAIN, deps: [], expiry: 2 ** 33 })
  const given = [PLAIN, signed, { ...PLAIN, payload: new Uint8Array(5000) }]
  const encoded = Buffer.from(toCbor(transactionsCodec, given))
  const transactions = decodeTransactions(CLUSTER, encoded, encoded.length)
  assert.equal(transactions, given)
  for (const cluster of [CLUSTER, 'cd'.repeat(32)])
    assert.equal(
      transactions.map((transaction) => transactionId(cluster, transaction)),
      given.map((transaction) => transactionId(cluster, { ...transaction })),
    )
  assert.equal(decodeTransactions(CLUSTER, toCbor(transactionsCodec, []), 1), [])
  isCode(() => decodeTransactions(CLUSTER, encoded, encoded.length - 1), 'BAD_ENCODING')
})

test('a submitted transaction does not keep the rest of its request in memory', () => {
  const encoded = toCbor(transactionsCodec, [PLAIN, { ...PLAIN, payload: new Uint8Array(200_000) }])
  const [small] = decodeTransactions(CLUSTER, encoded, encoded.length)
  assert.ok(small)
  for (const field of [small.payload, small.nonce]) assert.is(field.buffer.byteLength, field.length)
})

test('a client’s key and signature are both valid, or both null', () => {
  const signed = signTransaction(nodeEd25519, CLUSTER, SECRET, PLAIN)
  const fault = (transaction: Transaction, cluster = CLUSTER) =>
    validateClientSignature(nodeEd25519, cluster, transaction)
  assert.equal([fault(PLAIN), fault(signed), fault(again(signed))], [undefined, undefined, undefined])
  for (const bad of [
    { ...signed, signature: null },
    { ...signed, client: null },
    { ...signed, payload: utf8('y') },
    { ...signed, deps: ['a'] },
    { ...signed, expiry: 1 },
    { ...signed, client: nodeEd25519.publicKey(new Uint8Array(32).fill(8)) },
    { ...signed, client: new Uint8Array(32) },
    { ...signed, signature: new Uint8Array(64) },
  ])
    assert.ok(fault(bad))
  assert.ok(fault(signed, '00'.repeat(32)))
})

test('a batch round-trips through its encoding, with its id and the keys of its transactions', () => {
  const batch = make({ transactions: [PLAIN, { ...PLAIN, deps: ['c', '😀'] }, { ...PLAIN, deps: [] }] })
  const decoded = decodeBatch(CLUSTER, batch.bytes)
  assert.equal([decoded.id, decoded.keys, decoded.initiator, decoded.sequence], [batch.id, ['a', 'b', 'c', '😀'], 2, 5])
  assert.ok(isSignedBatch(nodeEd25519, nodeEd25519.publicKey(SECRET), decoded))
  assert.not.ok(isSignedBatch(nodeEd25519, nodeEd25519.publicKey(new Uint8Array(32).fill(9)), decoded))
  assert.not.ok(isSignedBatch(nodeEd25519, nodeEd25519.publicKey(SECRET), decodeBatch('00'.repeat(32), batch.bytes)))
})

test('signers of one process share decoded batches only where the bytes are equal', () => {
  const { bytes } = make({ sequence: 77 })
  const [first, second] = [decodeBatch(CLUSTER, bytes), decodeBatch(CLUSTER, bytes.slice())]
  assert.is(second.transactions, first.transactions)
  assert.is(second.bytes, first.bytes)
  second.rest()
  second.keys = ['of its own']
  assert.equal(first.keys, ['a', 'b'])
  assert.is(decodeBatch(CLUSTER, bytes).transactions, first.transactions, 'one rests, the others do not')

  // The forged batch has the same prefix, and ends with another payload.
  const forged = make({ sequence: 77, transactions: [{ ...PLAIN, payload: utf8('y') }] }).bytes.slice()
  forged.set(bytes.subarray(0, 128))
  assert.equal(decodeBatch(CLUSTER, forged).transactions[0]?.payload, utf8('y'))
  const latest = decodeBatch(CLUSTER, bytes)
  assert.equal(latest.transactions[0]?.payload, PLAIN.payload)

  latest.rest()
  assert.equal(decodeBatch(CLUSTER, bytes).txIds, first.txIds, 'what rests is read again')
  assert.is.not(decodeBatch('cd'.repeat(32), bytes).id, first.id)
})

test('the batchId covers every field, including the transactions’ signatures, but not the root signer’s signature', () => {
  const signed = signTransaction(nodeEd25519, CLUSTER, SECRET, PLAIN)
  const ids = [
    make(),
    make({ epoch: 1 }),
    make({ initiator: 3 }),
    make({ sequence: 6 }),
    make({ time: 1 }),
    make({ transactions: [signed] }),
    make({ transactions: [{ ...signed, signature: new Uint8Array(64) }] }),
    make({ transactions: [PLAIN, PLAIN] }),
  ].map(({ id }) => id)
  assert.is(new Set(ids).size, ids.length)
  assert.is(makeBatch(nodeEd25519, CLUSTER, new Uint8Array(32).fill(9), BODY).id, ids[0])
})

test('a batch is rejected if it is empty, has too many transactions, is too large, or has a wrong field', () => {
  const transactions = (count: number) =>
    Array.from({ length: count }, (_, i) => ({ ...PLAIN, nonce: utf8(String(i)) }))
  assert.is(
    decodeBatch(CLUSTER, make({ transactions: transactions(LIMITS.transactionsPerBatch) }).bytes).transactions.length,
    1024,
  )
  isCode(
    () => decodeBatch(CLUSTER, make({ transactions: transactions(LIMITS.transactionsPerBatch + 1) }).bytes),
    'BAD_ENCODING',
  )
  isCode(() => decodeBatch(CLUSTER, make({ transactions: [] }).bytes), 'BAD_ENCODING')
  const large = transactions(5).map((transaction) => ({ ...transaction, payload: new Uint8Array(LIMITS.payloadBytes) }))
  isCode(() => decodeBatch(CLUSTER, make({ transactions: large }).bytes), 'BAD_ENCODING')
  const fields: [string, Plain][] = [
    ['epoch', 0],
    ['initiator', 2],
    ['sequence', 5],
    ['time', 0],
    ['transactions', [encodeCbor(null)]],
    ['signature', new Uint8Array(64)],
  ]
  isCode(() => decodeBatch(CLUSTER, encodeCbor(new Map(fields))), 'BAD_ENCODING')
  for (const [name, value] of [
    ['initiator', LIMITS.signers + 1],
    ['time', 2 ** 40 + 1],
    ['epoch', 2 ** 32 + 1],
  ] as const)
    isCode(() => decodeBatch(CLUSTER, make({ [name]: value }).bytes), 'BAD_ENCODING', name)
})

test('a batch with more keys, or bytes of keys, than its arrival view may have is rejected', () => {
  const withKeys = (count: number, length: number) => {
    const keys = Array.from({ length: count }, (_, i) => String(i).padStart(length, '0'))
    const transactions = []
    for (let at = 0; at < keys.length; at += 64)
      transactions.push({ ...PLAIN, nonce: utf8(String(at)), deps: keys.slice(at, at + 64) })
    return make({ transactions }).bytes
  }
  assert.is(decodeBatch(CLUSTER, withKeys(LIMITS.keysPerBatch, 8)).keys.length, LIMITS.keysPerBatch)
  isCode(() => decodeBatch(CLUSTER, withKeys(LIMITS.keysPerBatch + 1, 8)), 'BAD_ENCODING')
  assert.is(decodeBatch(CLUSTER, withKeys(LIMITS.keyBytesPerBatch / 128, 128)).keys.length, 192)
  isCode(() => decodeBatch(CLUSTER, withKeys(LIMITS.keyBytesPerBatch / 128 + 1, 128)), 'BAD_ENCODING')
})

test('a batch with any byte changed is rejected, or decodes to a different batch', () => {
  const { bytes, id } = make()
  const key = nodeEd25519.publicKey(SECRET)
  fc.assert(
    fc.property(fc.nat(bytes.length - 1), fc.integer({ min: 1, max: 255 }), (at, flip) => {
      const changed = bytes.slice()
      changed[at] = (changed[at] ?? 0) ^ flip
      try {
        const decoded = decodeBatch(CLUSTER, changed)
        assert.not.ok(decoded.id === id && isSignedBatch(nodeEd25519, key, decoded))
      } catch (error) {
        isCode(() => {
          throw error
        }, 'BAD_ENCODING')
      }
    }),
    { seed, numRuns: 500 },
  )
})

test('batches conflict exactly when they share a key', () => {
  fc.assert(
    fc.property(fc.uniqueArray(fc.constantFrom(...'abcdef')), fc.uniqueArray(fc.constantFrom(...'abcdef')), (a, b) => {
      assert.is(
        keysConflict(a, b),
        a.some((key) => b.includes(key)),
      )
    }),
    { seed },
  )
})

test('the estimated size of a transaction is never too low', () => {
  for (const transaction of [
    PLAIN,
    signTransaction(nodeEd25519, CLUSTER, SECRET, {
      ...PLAIN,
      expiry: 2 ** 40,
      nonce: new Uint8Array(32),
      payload: new Uint8Array(70_000),
    }),
  ])
    assert.ok(
      sizeOf(transaction) + 60 >= toCbor(transactionCodec, transaction).length,
      `${sizeOf(transaction)} < ${toCbor(transactionCodec, transaction).length}`,
    )
})

test.run()
