// runs in CI
/** The signing pool signs and verifies exactly as a signer would, with or without its threads. */
import { once } from 'node:events'
import type { Worker } from 'node:worker_threads'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { SignedBy } from '../../../src/lib/base/bls/backend.js'
import { countedCrypto, zeroCryptoCounts } from '../../../src/lib/base/bls/signature-operation-counters.js'
import { withVerificationCache } from '../../../src/lib/base/bls/verification-cache.js'
import { toHex, uint32 } from '../../../src/lib/base/bytes.js'
import { present } from '../../../src/lib/base/errors.js'
import { SigningPool } from '../../../src/lib/node/keys/signing-pool.js'
import {
  signTransaction,
  type Transaction,
  validateClientSignature,
} from '../../../src/lib/protocol/model/transaction.js'
import { blst } from '../../../src/lib/system/crypto/blst-backend.js'
import { nodeEd25519 } from '../../../src/lib/system/crypto/ed25519.js'
import { startThread } from '../../../src/lib/system/worker-threads.js'
import { messageOf, secretKeys } from '../../base/bls/compliance.js'

const CLUSTER = '11'.repeat(32)
const [KEY, OTHER_KEY] = secretKeys(2) as [Uint8Array, Uint8Array]
const MESSAGE = messageOf('one')

// The threads do not keep the process alive.
const alive = setInterval(() => {}, 1000)
test.after(() => clearInterval(alive))

/** `onMain` counts the work of the main thread, and `counts` what the signer has requested. */
function setUp(size: number, startWorker = () => startThread('signing-worker', {})) {
  const [onMain, counts] = [zeroCryptoCounts(), zeroCryptoCounts()]
  const crypto = withVerificationCache(countedCrypto({ bls: blst, ed25519: nodeEd25519 }, onMain), false)
  const state = { size, now: 0, workers: [] as Worker[], ready: [] as Promise<unknown>[], warnings: [] as unknown[] }
  const signing = new SigningPool({
    crypto,
    size: () => state.size,
    now: () => state.now,
    log: { info: () => {}, warn: (fields: unknown) => void state.warnings.push(fields) },
    startWorker: () => {
      const worker = startWorker()
      state.workers.push(worker)
      state.ready.push(once(worker, 'message'))
      return worker
    },
  }).signingWith(KEY, counts)
  const verifyAhead = (transactions: Transaction[]) =>
    new Promise<boolean>(
      (resolve) => signing.verifyAhead?.(CLUSTER, transactions, () => resolve(true)) || resolve(false),
    )
  return {
    ...{ state, onMain, counts, verifyAhead },
    sign: () => new Promise<Uint8Array>((resolve) => signing.sign(MESSAGE, resolve)),
    verify: (parts: SignedBy[], signature: Uint8Array) =>
      new Promise<boolean>((resolve) => signing.verify(parts, signature, resolve)),
    validity: (transactions: Transaction[]) =>
      transactions.map((one) => validateClientSignature(crypto.ed25519, CLUSTER, one) === undefined),
    /** Each request starts one missing thread. */
    async startThreads() {
      for (let i = 0; i < state.size; i++) await verifyAhead([])
      await Promise.all(state.ready)
    },
  }
}

let nonces = 0
const isValid = (_: unknown, i: number) => i % 7 !== 3

/** Every seventh transaction has the signature of another key. */
function newTransactions(length: number): Transaction[] {
  return Array.from({ length }, (_, i) => {
    const draft = { deps: [], payload: MESSAGE, client: null, nonce: uint32(nonces++), expiry: null, signature: null }
    const signed = signTransaction(nodeEd25519, CLUSTER, KEY, draft)
    return isValid(_, i) ? signed : { ...signed, client: nodeEd25519.publicKey(OTHER_KEY) }
  })
}

for (const size of [0, 2])
  test(`with ${size} threads, BLS gives the same results, and each request is counted`, async () => {
    const { sign, verify, counts, onMain, state, startThreads } = setUp(size)
    await startThreads()
    const signature = await sign()
    assert.is(toHex(signature), toHex(blst.sign(KEY, MESSAGE)))
    const sum = present(blst.aggregate([signature, blst.sign(OTHER_KEY, MESSAGE)]), 'the sum')
    const publicKeys = [KEY, OTHER_KEY].map(blst.publicKey)
    const verdicts = await Promise.all([
      verify([{ message: MESSAGE, publicKeys }], sum),
      verify([{ message: messageOf('two'), publicKeys }], sum),
      verify([{ message: MESSAGE, publicKeys }], new Uint8Array(96)),
      verify([{ message: MESSAGE, publicKeys: publicKeys.slice(0, 1) }], signature),
    ])
    assert.equal(verdicts, [true, false, false, true])
    assert.equal([counts.signatures, counts.verifications, counts.pairings], [1, 4, 8])
    assert.equal([onMain.signatures, onMain.verifications, state.workers.length], size > 0 ? [0, 0, 2] : [1, 4, 0])
  })

test('threads leave the verdict on every client signature in the cache, for this signature only', async () => {
  const { verifyAhead, validity, onMain, state, startThreads } = setUp(2)
  await startThreads()
  const transactions = newTransactions(101)
  assert.equal(await Promise.all([verifyAhead(transactions), verifyAhead(transactions)]), [true, true])
  assert.equal(validity(transactions), transactions.map(isValid))
  assert.is(onMain.linkVerifications, 0)
  assert.not.ok(await verifyAhead([...transactions]), 'known signatures are not verified again')
  const [first, second] = transactions as [Transaction, Transaction]
  assert.equal(validity([{ ...first, signature: second.signature }]), [false])

  // A signature of another length must not shift the following ones.
  const mixed = [{ ...first, signature: new Uint8Array(63) }, ...newTransactions(5)]
  await verifyAhead(mixed)
  assert.equal(validity(mixed), [false, true, true, true, false, true])
  state.size = 0
  assert.not.ok(await verifyAhead(newTransactions(5)))
})

test('signatures beyond the limit are left to the signer, and a vote overtakes the waiting ones', async () => {
  const { verifyAhead, sign, startThreads } = setUp(1)
  await startThreads()
  const transactions = newTransactions(1024)
  let finished = 0
  const taken = Array.from({ length: 9 }, () => verifyAhead([...transactions]).finally(() => finished++))
  await sign()
  assert.ok(finished < 9)
  assert.equal(await Promise.all(taken), [...Array(8).fill(true), false])
  assert.ok(await verifyAhead(newTransactions(1)))
})

test('the tasks of a thread that dies are finished, and the thread is replaced after a pause', async () => {
  const { verifyAhead, validity, sign, verify, state, onMain, startThreads } = setUp(1)
  await startThreads()
  const worker = present(state.workers[0], 'the thread')
  const transactions = newTransactions(20)
  const expected = blst.sign(KEY, MESSAGE)
  // The thread fails at this request, and never sees the following ones.
  worker.postMessage({ task: 0, request: { type: 'sign', secretKey: new Uint8Array(32).fill(0xff), message: MESSAGE } })
  worker.postMessage = () => {}
  const parts = [{ message: MESSAGE, publicKeys: [blst.publicKey(KEY)] }]
  const results = await Promise.all([sign(), verify(parts, expected), verifyAhead(transactions)])
  assert.equal([toHex(results[0]), results[1], results[2]], [toHex(expected), true, true])
  assert.equal(validity(transactions), transactions.map(isValid))
  assert.is(state.warnings.length, 1)
  assert.not.match(JSON.stringify(state.warnings), /f{16}|255\D{1,8}(\d+\D+)?255/, 'the log does not show the key')

  await sign()
  assert.equal([state.workers.length, onMain.signatures], [1, 2])
  state.now += 10_000
  await startThreads()
  await sign()
  assert.equal([state.workers.length, onMain.signatures], [2, 2])
})

test('if no thread can be started, the main thread does the work', async () => {
  const { sign, state } = setUp(1, () => {
    throw new Error('no more threads')
  })
  for (const signature of [await sign(), await sign()]) assert.is(toHex(signature), toHex(blst.sign(KEY, MESSAGE)))
  assert.equal(state.warnings, [{ reason: 'no more threads' }])
})

test.run()
