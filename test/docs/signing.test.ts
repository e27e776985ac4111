/** The worked example and the test vectors of docs/signing.md agree with what a signer computes. */
import { execFileSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import type { IncomingMessage } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { fromHex, toHex } from '../../src/lib/base/bytes.js'
import { toCbor, toJson } from '../../src/lib/base/codec.js'
import { readBody } from '../../src/lib/node/api/request-validation.js'
import { readJsonTransaction, readJsonTransactions } from '../../src/lib/node/api/writes/read-json-transactions.js'
import {
  signTransaction,
  transactionCodec,
  transactionId,
  unsignedTransactionCodec,
} from '../../src/lib/protocol/model/transaction.js'
import { nodeEd25519 } from '../../src/lib/system/crypto/ed25519.js'
import { skipped } from '../skip.js'
import { blocksOf, pageText, runShell, succeeds } from './shell-examples.js'

interface Vector {
  name: string
  transaction: { payload: string; signature: string | null }
  jsonText?: string
  cbor: string
  txId: string
}

const file = readFileSync(new URL('../vectors/signing.json', import.meta.url), 'utf8')
const { clusterId, secretKey, vectors } = JSON.parse(file) as {
  clusterId: string
  secretKey: string
  vectors: [Vector, ...Vector[]]
}
const page = pageText('signing.md')
const [example] = vectors
const printed = `${example.txId}\n${example.transaction.signature}\n`

/** Reads a request as a signer does, and returns its transaction with the payload in hex. */
async function received(body: string): Promise<unknown> {
  const request = Object.assign(Readable.from([Buffer.from(body)]), { headers: { 'content-type': 'application/json' } })
  const { transaction } = (await readBody(request as unknown as IncomingMessage)) as { transaction: unknown }
  assert.equal(readJsonTransactions([transaction]), [readJsonTransaction(transaction)])
  return toJson(transactionCodec, readJsonTransaction(transaction))
}

function withJson({ transaction: { payload: _, ...fields } }: Vector, jsonText: string): string {
  return `{"transaction": {"json": ${jsonText}, ${JSON.stringify(fields).slice(1)}}`
}

for (const vector of vectors)
  test(`vector: ${vector.name}`, async () => {
    const transaction = readJsonTransaction(vector.transaction)
    assert.is(toHex(toCbor(unsignedTransactionCodec, transaction)), vector.cbor)
    assert.is(transactionId(clusterId, transaction), vector.txId)
    if (transaction.client)
      assert.equal(signTransaction(nodeEd25519, clusterId, fromHex(secretKey), transaction), transaction)
    if (vector.jsonText) assert.equal(await received(withJson(vector, vector.jsonText)), vector.transaction)
  })

test('JSON that parsers interpret differently is rejected, and so are two payloads', async () => {
  const problemOf = (jsonText: string) => received(withJson(example, jsonText)).catch(String)
  assert.match(String(await problemOf('9007199254740993')), /9007199254740993/)
  assert.match(String(await problemOf('{"a": 1, "a": 2}')), /twice/)
  assert.match(String(await problemOf('"\\ud83d"')), /surrogate|half/)
  assert.match(String(await problemOf('['.repeat(63) + ']'.repeat(63))), /64/)
  assert.match(String(await problemOf('1, "payload": "31"')), /both “payload” and “json”/)
})

test('the page shows the request, the id and the signature of the first vector', async () => {
  assert.equal(await received(blocksOf(page, 'json').join('')), example.transaction)
  assert.equal(blocksOf(page, 'text'), [printed])
})

if (!succeeds('type xxd && openssl version | grep -q "^OpenSSL [3-9]"'))
  skipped(1, 'xxd or OpenSSL 3 is missing (apt-get install xxd openssl)', 'openssl')
else
  test('the commands print the id and the signature', () => {
    const folder = mkdtempSync(join(tmpdir(), 'musig-signing-'))
    try {
      assert.is(runShell(blocksOf(page, 'sh').join(''), folder), printed)
    } finally {
      rmSync(folder, { recursive: true, force: true })
    }
  })

const python = ['python3', '/usr/bin/python3'].find((program) => succeeds(`${program} -c 'import cryptography'`))
if (!python) skipped(1, 'Python lacks the package cryptography (apt-get install python3-cryptography)', 'python3')
else
  test('the Python program prints the id and the signature', () => {
    assert.is(execFileSync(python, ['-c', blocksOf(page, 'python').join('')], { encoding: 'utf8' }), printed)
  })

test.run()
