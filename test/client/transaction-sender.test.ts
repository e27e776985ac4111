/** How a client handles its transactions when signers are busy. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { fromCbor } from '../../src/lib/base/codec.js'
import { MusigError } from '../../src/lib/base/errors.js'
import { FailureDetector } from '../../src/lib/client/connections/failure-detector.js'
import { SignerSelector } from '../../src/lib/client/submitting/signer-selection.js'
import { TransactionSender } from '../../src/lib/client/submitting/transaction-sender.js'
import { transactionsCodec } from '../../src/lib/protocol/model/transaction.js'
import { until } from '../until.js'

const AFTER_MS = 300
const TRANSACTION = {
  deps: ['k'],
  payload: new Uint8Array(),
  client: null,
  nonce: Uint8Array.of(1),
  expiry: null,
  signature: null,
}

/**
 * A sender for three signers that are all busy for the first `times` requests. `asked` records the
 * time and target of each request.
 */
function busy(times: number) {
  const asked: { signer: number; at: number }[] = []
  const canCommit = async () => true
  const outbox = new TransactionSender({
    signers: () => [0, 1, 2],
    selector: new SignerSelector(() => [0, 1, 2], canCommit),
    failureDetector: new FailureDetector(canCommit),
    post: async (signer, { body }) => {
      asked.push({ signer, at: performance.now() })
      const { length } = fromCbor(transactionsCodec, body, body.length)
      const error = { code: 'BUSY', message: 'later', definite: true, afterMs: AFTER_MS }
      return {
        results: Array.from({ length }, () => (asked.length <= times ? { error } : { txId: 'a' })),
        shared: [],
        receipts: [],
      }
    },
    checkSigner: () => {},
    onExecuted: () => {},
    describeSigners: () => 'a signer',
  })
  const submit = (timeoutMs: number) => outbox.submit(TRANSACTION, { to: 1, timeoutMs, wait: 'executed', again: false })
  return { asked, outbox, submit }
}

test('a busy signer receives the transaction again only after the retry time that it names', async () => {
  const { asked, outbox, submit } = busy(1)
  const results = await Promise.all([submit(10 * AFTER_MS), submit(10 * AFTER_MS)])
  assert.equal(
    results.map(({ via }) => via),
    [1, 1],
  )
  const [first, second] = asked
  assert.ok(asked.every(({ signer }) => signer === 1))
  assert.ok(first && second && second.at - first.at >= AFTER_MS - 1)
  outbox.close()
})

test('a call whose timeout ends before the retry time fails at once, without a further request', async () => {
  const { asked, outbox, submit } = busy(1)
  for (let i = 0; i < 3; i++) {
    const error = await submit(AFTER_MS / 2).catch((thrown: unknown) => thrown)
    assert.ok(error instanceof MusigError && error.code === 'BUSY' && error.definite)
  }
  assert.is(asked.length, 1)
  outbox.close()
})

test('the one error of a group is not definite if any of its transactions may have arrived', async () => {
  const canCommit = async () => true
  let requests = 0
  const sender = new TransactionSender({
    signers: () => [0],
    selector: new SignerSelector(() => [0], canCommit),
    failureDetector: new FailureDetector(canCommit),
    post: () => Promise.reject(new MusigError(++requests === 1 ? 'BAD_INPUT' : 'STORE_FAILED', 'failed')),
    checkSigner: () => {},
    onExecuted: () => {},
    describeSigners: () => 'a signer',
  })
  const twoRequests = Array(1024).fill(TRANSACTION)
  const all = sender.submitAll(twoRequests, { to: 0, timeoutMs: 60_000, wait: 'executed', again: false })
  assert.is(await all.catch(({ definite }) => definite), false)
  sender.close()
})

test('a client stays at a signer that is about as slow to answer as others have been', async () => {
  const NEEDED_MS = 4_000
  const sentTo: number[] = []
  let deliver = () => {}
  const checked = new Promise<void>((resolve) => {
    deliver = resolve
  })
  class HastyDetector extends FailureDetector<number> {
    constructor(private everyMs = 0) {
      super(async (signer) => {
        setTimeout(deliver, 20)
        return signer !== 0 || this.everyMs >= NEEDED_MS
      })
    }
    override wait(signer: number, others: readonly number[], everyMs: number) {
      this.everyMs = everyMs
      return super.wait(signer, others, 1)
    }
  }
  const signers = () => [0, 1]
  const sender = new TransactionSender({
    signers,
    selector: new SignerSelector(signers, async () => true),
    failureDetector: new HastyDetector(),
    slowestProbeMs: () => 2_500,
    post: async (signer) => {
      sentTo.push(signer)
      await checked
      return { results: [{ txId: 'a' }], shared: [], receipts: [] }
    },
    checkSigner: () => {},
    onExecuted: () => {},
    describeSigners: () => 'a signer',
  })
  sender.expectLatency(12_000)
  await sender.submit(TRANSACTION, { to: 0, timeoutMs: 90_000, wait: 'executed', again: false })
  sender.close()
  assert.equal(sentTo, [0])
})

test('one slow result makes a new client probe less often', async () => {
  const canCommit = async () => true
  const intervals: number[] = []
  class RecordingDetector extends FailureDetector<number> {
    override wait(signer: number, others: readonly number[], everyMs: number) {
      intervals.push(everyMs)
      return super.wait(signer, others, everyMs)
    }
  }
  const sender = new TransactionSender({
    signers: () => [0],
    selector: new SignerSelector(() => [0], canCommit),
    failureDetector: new RecordingDetector(canCommit),
    post: async (_, { onPart }) => {
      onPart({ results: [], shared: [], receipts: [] })
      await new Promise((resolve) => setTimeout(resolve, 150))
      onPart({ results: [{ txId: 'a' }], shared: [], receipts: [] })
    },
    checkSigner: () => {},
    onExecuted: () => {},
    describeSigners: () => 'a signer',
  })
  for (const _ of [1, 2]) await sender.submit(TRANSACTION, { to: 0, timeoutMs: 60_000, wait: 'executed', again: false })
  sender.close()
  const [first = 0, second = 0] = intervals
  assert.ok(second > first)
})

test('a new client of a wide cluster gives its first probe the longest usual time', async () => {
  const canCommit = async () => true
  const intervals: number[] = []
  class RecordingDetector extends FailureDetector<number> {
    override wait(signer: number, others: readonly number[], everyMs: number) {
      intervals.push(everyMs)
      return super.wait(signer, others, everyMs)
    }
  }
  for (const n of [64, 255]) {
    const signers = () => [...Array(n).keys()]
    const sender = new TransactionSender({
      signers,
      selector: new SignerSelector(signers, canCommit),
      failureDetector: new RecordingDetector(canCommit),
      post: async () => ({ results: [{ txId: 'a' }], shared: [], receipts: [] }),
      checkSigner: () => {},
      onExecuted: () => {},
      describeSigners: () => 'a signer',
    })
    await sender.submit(TRANSACTION, { to: 0, timeoutMs: 60_000, wait: 'executed', again: false })
    sender.close()
  }
  assert.equal(intervals, [300, 3000])
})

test('while all connections are in use, transactions wait together, and leave with the time that is left', async () => {
  const canCommit = async () => true
  const requests: { count: number; timeoutMs: number; respond: () => void }[] = []
  const sender = new TransactionSender({
    signers: () => [0],
    selector: new SignerSelector(() => [0], canCommit),
    failureDetector: new FailureDetector(canCommit),
    maxRequests: 1,
    post: (_, { body, timeoutMs }) =>
      new Promise((resolve) => {
        const { length: count } = fromCbor(transactionsCodec, body, body.length)
        const results = Array.from({ length: count }, () => ({ txId: 'a' }))
        requests.push({ count, timeoutMs, respond: () => resolve({ results, shared: [], receipts: [] }) })
      }),
    checkSigner: () => {},
    onExecuted: () => {},
    describeSigners: () => 'a signer',
  })
  const submitted = []
  for (const _ of [1, 2, 3]) {
    submitted.push(sender.submit(TRANSACTION, { to: 0, timeoutMs: 600_000, wait: 'executed', again: false }))
    await new Promise((resolve) => setTimeout(resolve, 100))
  }
  requests[0]?.respond()
  await until('the second request', () => requests.length > 1)
  for (const { respond } of requests) respond()
  await Promise.all(submitted)
  sender.close()
  assert.equal(
    requests.map(({ count }) => count),
    [1, 2],
  )
  assert.ok(Number(requests[1]?.timeoutMs) < 600_000 - 100)
})

test.run()
