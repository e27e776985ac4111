/** A signer's responses about batches that were decided in phase 3, and about ids. */

import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { toHex, utf8 } from '../../../src/lib/base/bytes.js'
import { digestOf } from '../../../src/lib/base/hash.js'
import {
  batchResponse,
  candidateBatchIds,
  certificateResponse,
  findId,
  transactionResponse,
} from '../../../src/lib/node/api/reads/response-builders.js'
import { hashInBackground } from '../../../src/lib/node/api/status/background-hashing.js'
import { healthOf, type SignerStatusSource } from '../../../src/lib/node/api/status/signer-status.js'
import { StatusDigests } from '../../../src/lib/node/api/status/status-digests.js'
import { Executor } from '../../../src/lib/node/execution/executor.js'
import { MachineMonitor } from '../../../src/lib/node/execution/state-machine-monitor.js'
import { Journal } from '../../../src/lib/protocol/core/journal/journal.js'
import { KeyLogs } from '../../../src/lib/protocol/core/ordering/dependency-key-logs.js'
import { BatchTimeline } from '../../../src/lib/protocol/diagnostics/batch-timeline.js'
import { compactMemory } from '../../../src/lib/protocol/indexes/indexes.js'
import { Documents } from '../../../src/lib/protocol/machines/json-document-store.js'
import type { Certificate } from '../../../src/lib/protocol/model/certificate.js'
import { signerEntry } from '../../../src/lib/protocol/model/manifest.js'
import { type Batch, makeBatch, transactionId } from '../../../src/lib/protocol/model/transaction.js'
import { loadCrypto } from '../../../src/lib/system/crypto/load-crypto.js'
import { testManifest } from '../../manifest.js'
import { until } from '../../until.js'
import { putDocument } from '../cluster-fixture.js'
import { executeNow } from '../execution/execute-now.js'

const crypto = loadCrypto()
const linkKeys = [0, 1, 2, 3, 4].map((i) => digestOf(utf8(`link ${i}`)))
const manifest = testManifest(
  linkKeys.map((linkKey, i) => {
    const secret = digestOf(utf8(`bls ${i}`))
    secret[0] = 1
    return signerEntry(crypto, secret, linkKey, `s${i}`)
  }),
)

function setUp() {
  const journal = new Journal(manifest)
  const executor = new Executor(
    Object.assign(new Documents(), { watch: new MachineMonitor('documents'), close: () => {} }),
  )
  const timeline = new BatchTimeline()
  const subject: SignerStatusSource = {
    self: 0,
    publicKey: new Uint8Array(48),
    manifest,
    journal,
    rounds: { get: () => undefined },
    executor,
    results: { divergence: {} } as SignerStatusSource['results'],
    timeline,
    sinks: () => [],
    connected: new Set([1, 2]),
    peers: () => 0,
    lost: () => undefined,
    stateRecoveryProgress: () => undefined,
    lifeCycle: () => 'running',
    lag: { batches: 0, isLevel: true },
    evictedIn: () => undefined,
    isVoting: () => true,
    beyondReach: () => undefined,
    stateSyncProgress: () => undefined,
    oldestWait: () => null,
    awaitedBatch: () => undefined,
    storeBytes: () => 0,
    machineFiles: () => [],
    codeOf: async () => undefined,
    limits: () => [],
    clock: () => ({ timeMs: 0, confirmed: true, skewMs: [] }),
    faults: [],
    evidence: [],
    linkProblems: () => [],
    suspicion: () => [],
    bls: 'blst',
    version: '0',
    startedAt: 0,
  }
  let sequence = 0
  const arrive = (...names: string[]): Batch => {
    const transactions = names.map((name) => putDocument(manifest, name, {}))
    const batch = makeBatch(crypto.ed25519, manifest.clusterId, linkKeys[0] ?? new Uint8Array(), {
      epoch: 0,
      initiator: 0,
      sequence: sequence++,
      time: 0,
      transactions,
    })
    journal.apply({ type: 'batch', batch })
    executor.waiting.onBatchArrived(batch)
    return batch
  }
  const commit = (
    batch: Batch,
    ballot: number,
    predecessors: string[],
    tallies: { m: number; inc: Map<string, number> } | null,
  ) => {
    const value = { base: new Map<string, number>(), predecessors, tallies }
    const certificate: Certificate = {
      type: 'slow',
      epoch: 0,
      batchId: batch.id,
      ballot,
      value,
      signers: Uint8Array.of(0b1111),
      signature: new Uint8Array(96),
    }
    for (const executed of journal.apply({ type: 'certificate', certificate })) executeNow(executor, executed, 0)
  }
  const txId = (batch: Batch) =>
    batch.transactions.map((transaction) => transactionId(manifest.clusterId, transaction))[0] ?? ''
  return { subject, arrive, commit, txId }
}

test('the two state digests are consistent: neither includes a batch that is executed but not yet durable', async () => {
  const { subject, arrive, commit } = setUp()
  const digests = new StatusDigests(subject)
  const [first, second] = [arrive('d'), arrive('e')]
  commit(first, 0, [], { m: 4, inc: new Map() })
  const before = await digests.read(false)
  assert.is(before.orderDigest, subject.journal.logs.orderDigest)
  const { certificate } = subject.journal.get(first.id)?.committed ?? {}
  assert.ok(certificate)
  // The core has the batch in its logs, but the records are not yet on disk.
  const [executed] = certificate
    ? subject.journal.apply({ type: 'certificate', certificate: { ...certificate, batchId: second.id } })
    : []
  const during = await digests.read(false)
  assert.equal(during, { ...before, executedDigest: null })
  if (executed) executeNow(subject.executor, executed)
  const after = await digests.read(false)
  assert.is(after.orderDigest, subject.journal.logs.orderDigest)
  assert.is.not(after.orderDigest, before.orderDigest)
  assert.is.not(after.epochOrderDigest, before.epochOrderDigest)
  assert.is.not(after.machineDigest, before.machineDigest)
  digests.stop()
})

test('score and votes of phase 3 are the agreed ones, over all signers', () => {
  const { subject, arrive, commit, txId } = setUp()
  const [first, second] = [arrive('d'), arrive('d')]
  commit(first, 0, [], { m: 4, inc: new Map([[second.id, 1]]) })
  commit(second, 2, [first.id], { m: 5, inc: new Map([[first.id, 3]]) })
  const { batchId, position, status, path, ballot, score, votes, receipt, latencyMs } = transactionResponse(
    subject,
    txId(second),
  )
  assert.equal(
    [batchId, { ...position }, status, path, ballot, score, votes],
    [second.id, { 'doc:d': 2 }, 'executed', 'slow', 2, 3 / 5, 5],
  )
  assert.equal(receipt, { ok: true, result: { id: 'd', version: 2 } })
  assert.is(latencyMs, null, 'nobody saw it come')
  assert.is(transactionResponse(subject, txId(first)).score, 3 / 5)
  assert.equal(batchResponse(subject, second.id).inc, { [first.id]: 3 })
})

test('the position of a transaction covers its own keys, and the position of a batch covers all keys', () => {
  const { subject, arrive, commit, txId } = setUp()
  commit(arrive('d'), 0, [], { m: 5, inc: new Map() })
  const both = arrive('d', 'e')
  commit(both, 0, [], { m: 5, inc: new Map() })
  assert.equal({ ...transactionResponse(subject, txId(both)).position }, { 'doc:d': 2 })
  assert.equal({ ...batchResponse(subject, both.id).position }, { 'doc:d': 2, 'doc:e': 1 })
})

test('a transaction is reported as pending, then committed, then executed', () => {
  const { subject, arrive, commit, txId } = setUp()
  const [first, second] = [arrive('d'), arrive('d')]
  assert.is(transactionResponse(subject, txId(second)).status, 'pending')
  assert.throws(() => certificateResponse(subject, second.id), /not committed/)
  commit(second, 0, [first.id], { m: 5, inc: new Map([[first.id, 5]]) })
  const waiting = transactionResponse(subject, txId(second))
  assert.equal([waiting.status, waiting.position, waiting.receipt, waiting.score], ['committed', {}, null, 1])
  assert.equal(batchResponse(subject, second.id).waitingFor, { batchId: first.id })
  assert.is(certificateResponse(subject, second.id).batchId, second.id)
  commit(first, 0, [], { m: 5, inc: new Map() })
  assert.is(transactionResponse(subject, txId(second)).status, 'executed')
  assert.equal(subject.executor.latest(1), [txId(second)])
  assert.equal(subject.executor.latest(9), [txId(second), txId(first)])
})

test('an undecided copy of a garbage-collected batch gives a transaction no index without a position', () => {
  const { subject, arrive, txId } = setUp()
  // The root signer keeps this copy through state sync, and has the receipt from the snapshot.
  const kept = arrive('d')
  const outcome = { batchId: kept.id, index: 0, receipt: { ok: true as const, result: 1 } }
  const { status, batchId, index, position, receipt } = transactionResponse(subject, txId(kept), new Map(), outcome)
  assert.equal([status, batchId, index, { ...position }, receipt], ['executed', kept.id, null, {}, outcome.receipt])
})

test('a duplicate keeps its first position and receipt', () => {
  const { subject, arrive, commit, txId } = setUp()
  const first = arrive('d')
  const again = makeBatch(crypto.ed25519, manifest.clusterId, linkKeys[1] ?? new Uint8Array(), {
    epoch: 0,
    initiator: 1,
    sequence: 0,
    time: 0,
    transactions: [...first.transactions],
  })
  subject.journal.apply({ type: 'batch', batch: again })
  subject.executor.waiting.onBatchArrived(again)
  commit(first, 0, [], { m: 5, inc: new Map() })
  const before = transactionResponse(subject, txId(first))
  commit(again, 0, [first.id], { m: 5, inc: new Map([[first.id, 5]]) })
  assert.equal(transactionResponse(subject, txId(first)), before)
  assert.is(subject.executor.executedBatches, 2)
  assert.is(subject.executor.executedTransactions, 1)
})

test('ids are found by prefix', () => {
  const ids = ['aabbcc00', 'aabbccdd', '11223344']
  assert.is(findId(ids, '112233', 'batch'), '11223344')
  assert.is(findId(ids, 'aabbccdd', 'batch'), 'aabbccdd')
  assert.throws(() => findId(ids, 'aabbcc', 'batch'), /2 batch ids begin with it; give more digits/)
  assert.throws(() => findId(ids, '99999999', 'batch'), /no batch 99999999 is known here/)
})

test('a full id is found without scanning all ids, of which there may be millions', () => {
  const { subject, arrive } = setUp()
  const { journal, executor } = subject
  const batch = arrive('a')
  const [txId = ''] = batch.txIds
  const none = 'ab'.repeat(32)
  const never = (): never => {
    throw new Error('all ids are gone through')
  }
  Object.assign(executor.ids, { beginningWith: never })
  executor.waiting.reject(none, 'a reason')
  assert.equal([...executor.idsWithPrefix(txId)], [txId])
  assert.equal([...executor.idsWithPrefix(none)], [none])
  assert.equal([...executor.idsWithPrefix('cd'.repeat(32))], [])
  const looked = { hasArrived: (id: string) => journal.hasArrived(id), arrivals: never, logs: journal.logs }
  assert.equal([...candidateBatchIds(looked, batch.id)], [batch.id])
  assert.equal([...candidateBatchIds(looked, none)], [])
  assert.equal([...candidateBatchIds(journal, batch.id.slice(0, 10))], [batch.id])
})

/** Returns logs of this many batches on 500 keys, and whether all their heads are computed. */
function longLogs(batches: number) {
  const logs = new KeyLogs('ab'.repeat(32), compactMemory().logs)
  const keys = Array.from({ length: 500 }, (_, i) => `k${i}`)
  for (let i = 0; i < batches; i++) logs.append(toHex(digestOf(utf8(`${i}`))), keys)
  return logs
}

test('heads are computed in advance, so that the first request does not block the signer', async () => {
  const logs = longLogs(20)
  const hash = logs.hash.bind(logs)
  let isThrough = false
  logs.hash = (isTime) => {
    isThrough = hash(isTime)
    return isThrough
  }
  const stop = hashInBackground([{ work: () => logs, maxUnhashed: 0 }])
  await until('all heads', () => isThrough)
  stop()
})

test('a signer is ready if it reaches a quorum, including itself', () => {
  const { subject } = setUp()
  assert.is(manifest.quorum, 4)
  assert.is(healthOf({ ...subject, connected: new Set([1, 2]) }), 'no quorum')
  const connected = new Set([1, 2, 3])
  assert.is(healthOf({ ...subject, connected }), 'ready')
  const awaiting = (isMissing: boolean, waitedMs: number) =>
    healthOf({ ...subject, connected, awaitedBatch: () => ({ batchId: 'ab'.repeat(32), isMissing, waitedMs }) })
  assert.equal([awaiting(true, 60_000), awaiting(true, 100), awaiting(false, 60_000)], ['behind', 'ready', 'ready'])
  assert.is(healthOf({ ...subject, connected, lifeCycle: () => 'verifying-log' }), 'compares')
  assert.is(healthOf({ ...subject, connected, lifeCycle: () => 'lost-records', lost: () => 'its store' }), 'follows')
})

test('signers that do not vote do not count towards the quorum', () => {
  const subject = { ...setUp().subject, isVoting: (signer: number) => signer !== 3 }
  assert.is(healthOf({ ...subject, connected: new Set([1, 2, 3]) }), 'no quorum')
  assert.is(healthOf({ ...subject, connected: new Set([1, 2, 3, 4]) }), 'ready')
  assert.is(healthOf({ ...subject, connected: new Set([1, 2, 3]), lifeCycle: () => 'verifying-log' }), 'compares')
})

test('a joining node reports whether it is able to join', () => {
  const { subject } = setUp()
  assert.is(healthOf({ ...subject, lifeCycle: () => 'joining' }), 'joining')
  assert.is(healthOf({ ...subject, lifeCycle: () => 'left-behind' }), 'left behind')
})

test.run()
