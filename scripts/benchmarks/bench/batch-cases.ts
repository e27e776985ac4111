/**
 * Microbenchmarks for each processing step of a batch in a signer and its client. Costs are per
 * transaction, in batches of 250 transactions of 128 bytes. Every signer runs the steps from
 * “decode PROPOSE” to “apply”. Only the root signer and its client run the earlier steps and handle
 * the response.
 */
import pino from 'pino'
import { bitmapOf } from '../../../src/lib/base/bitmap.js'
import type { Id } from '../../../src/lib/base/bytes.js'
import { fromCbor, toCbor } from '../../../src/lib/base/codec.js'
import { BENCH_DEFAULTS } from '../../../src/lib/bench/benchmark-settings.js'
import { BenchWorkload } from '../../../src/lib/bench/benchmark-workload.js'
import type { Crypto } from '../../../src/lib/bls/backend.js'
import { fake, fakeEd25519 } from '../../../src/lib/bls/fake-signatures.js'
import type { ExecutedBatch } from '../../../src/lib/core/events-and-effects.js'
import { Journal } from '../../../src/lib/core/journal/journal.js'
import { emptyView, freezeView, rebaseView } from '../../../src/lib/core/model/arrival-view.js'
import { decodeMessage, encodeMessage, messageCodec } from '../../../src/lib/core/model/message.js'
import {
  type Batch,
  decodeBatch,
  makeBatch,
  type Transaction,
  transactionId,
  transactionsCodec,
  validateClientSignature,
} from '../../../src/lib/core/model/transaction.js'
import { encodeRecord, recordCodec } from '../../../src/lib/core/model/write-ahead-log-records.js'
import { KeyLogs } from '../../../src/lib/core/ordering/dependency-key-logs.js'
import { BatchTimeline } from '../../../src/lib/diagnostics/batch-timeline.js'
import { Executor } from '../../../src/lib/execution/executor.js'
import { MachineMonitor } from '../../../src/lib/execution/state-machine-monitor.js'
import { machineByName } from '../../../src/lib/machines/built-in-machines.js'
import {
  type NodeState,
  type SharedBatchFields,
  transactionResponse,
} from '../../../src/lib/node/api/response-builders.js'
import { Metrics } from '../../../src/lib/node/process/metrics.js'
import { reportCommits } from '../../../src/lib/node/process/report-commits.js'
import { getSigners } from '../../../src/lib/simulator/signer-keys.js'
import { extend } from '../../../src/lib/storage/record-chain.js'
import { type MicroCase, uncached } from './micro.js'

const SIZE = 250
const FAKE: Crypto = { bls: fake, ed25519: fakeEd25519 }
const { manifest } = getSigners(FAKE, { n: 4, tolerance: '1/2', deltaMs: 0, fanout: 2, regions: [], timing: {} })
const CLUSTER_ID: Id = manifest.clusterId

/** Returns the benchmarks that process a whole batch and report the time per transaction. */
export function batchCases(): MicroCase[] {
  const step = (name: string, make: () => (run: number) => unknown): MicroCase => ({
    group: 'batch path',
    name,
    of: SIZE,
    make: () => ({ work: make() }),
  })
  const messages = messageCodec(CLUSTER_ID)
  const records = recordCodec(CLUSTER_ID)
  return [
    step('client: create the transactions', () => {
      const made = traffic('made')
      return () => Array.from({ length: SIZE }, () => made.next())
    }),
    step('client: encode the request', () => {
      const given = transactions()
      return () => toCbor(transactionsCodec, given)
    }),
    step('decode the request', () => {
      const sent = toCbor(transactionsCodec, transactions())
      return () => fromCbor(transactionsCodec, sent, sent.length)
    }),
    step('compute the transaction ids', () => {
      const given = transactions()
      return () => given.map((transaction) => transactionId(CLUSTER_ID, { ...transaction }))
    }),
    step('build the batch', () => {
      const given = transactions()
      return (run) => batchOf(given, run)
    }),
    step('encode PROPOSE', () => {
      const [batch] = batches(1) as [Batch]
      return () => encodeMessage(messages, { type: 'propose', batch, reference: emptyView() })
    }),
    step('decode PROPOSE', () => {
      const [batch] = batches(1) as [Batch]
      const frame = encodeMessage(messages, { type: 'propose', batch, reference: emptyView() })
      return uncached((clusterId) => {
        const codec = messageCodec(clusterId)
        return () => decodeMessage(codec, frame)
      })
    }),
    step('decode the proposed batch and compute all ids', () => {
      const [batch] = batches(1) as [Batch]
      return uncached((clusterId) => () => decodeBatch(clusterId, batch.bytes))
    }),
    step('validate the unsigned transactions', () => {
      const [batch] = batches(1) as [Batch]
      return () =>
        batch.transactions.map((transaction) => validateClientSignature(fakeEd25519, CLUSTER_ID, transaction))
    }),
    step('compute the arrival view for the vote', () => {
      const [batch] = batches(1) as [Batch]
      const logs = new KeyLogs(CLUSTER_ID)
      return () => {
        const frozen = freezeView(batch.keys, [], logs)
        return rebaseView(frozen, batch.keys, frozen.heights, logs)
      }
    }),
    step('encode the record and extend the hash chain', () => {
      const [batch] = batches(1) as [Batch]
      const head = { count: 0, chain: new Uint8Array(32) }
      return () => extend({ put: () => {} }, head, [encodeRecord(records, { type: 'batch', batch })])
    }),
    step('commit the batch and append it to the key logs', () => {
      const given = batches(64)
      let journal = new Journal(manifest)
      return (run) => {
        if (run % given.length === 0) journal = new Journal(manifest)
        return executed(journal, given[run % given.length] as Batch)
      }
    }),
    step('apply the batch to the state machine', () => {
      const journal = new Journal(manifest)
      const given = batches(64).map((batch) => executed(journal, batch))
      let node = newNode()
      return (run) => {
        if (run % given.length === 0) node = newNode()
        node.executor.waiting.onBatchArrived((given[run % given.length] as ExecutedBatch).batch)
        node.executor.queue.add(given[run % given.length] as ExecutedBatch)
        return node.executor.executedTransactions
      }
    }),
    step('encode the response', () => {
      const answer = responseBuilder()
      return () => Buffer.from(answer())
    }),
    step('client: decode the response', () => {
      const sent = Buffer.from(responseBuilder()())
      return () => JSON.parse(sent.toString('utf8'))
    }),
  ]
}

function traffic(seed: string): BenchWorkload {
  return new BenchWorkload({ clusterId: CLUSTER_ID, machine: 'append' }, { ...BENCH_DEFAULTS, entries: 1, seed })
}

function transactions(seed = 'batch path'): Transaction[] {
  const made = traffic(seed)
  return Array.from({ length: SIZE }, () => made.next())
}

function batchOf(given: Transaction[], sequence: number): Batch {
  return makeBatch(fakeEd25519, CLUSTER_ID, new Uint8Array(32), {
    epoch: 0,
    initiator: 0,
    sequence,
    time: 1_700_000_000,
    transactions: given,
  })
}

function batches(count: number): Batch[] {
  return Array.from({ length: count }, (_, i) => batchOf(transactions(`batch path ${i}`), i))
}

/** Commits and executes a batch on the fast path, with an empty arrival view in every vote. */
function executed(journal: Journal, batch: Batch): ExecutedBatch {
  const votes = { entries: [{ view: emptyView(), signers: bitmapOf(4, [0, 1, 2, 3]) }], signature: new Uint8Array(96) }
  journal.apply({ type: 'batch', batch })
  const [first] = journal.apply({
    type: 'certificate',
    certificate: { type: 'fast', epoch: 0, batchId: batch.id, votes },
  })
  if (!first) throw new Error('the benchmark batch was not executed')
  return first
}

function newNode() {
  const machine = Object.assign(machineByName('append'), { watch: new MachineMonitor('append'), close: () => {} })
  const executor = new Executor(machine)
  reportCommits(executor, new Metrics('0', () => false), pino({ level: 'silent' }))
  return { executor }
}

/** Returns a function that builds a signer's response to a fully executed request. */
function responseBuilder(): () => string {
  const [journal, node, timeline] = [new Journal(manifest), newNode(), new BatchTimeline()]
  const [batch] = batches(1) as [Batch]
  const txIds = batch.transactions.map((transaction) => transactionId(CLUSTER_ID, transaction))
  for (const txId of txIds) node.executor.waiting.submit(txId, 0)
  node.executor.queue.add(executed(journal, batch))
  const subject: NodeState = {
    manifest,
    journal,
    executor: node.executor,
    timeline,
    rounds: { get: () => undefined },
    sinks: () => [],
  }
  return () => {
    const shared = new Map<Id, SharedBatchFields>()
    return `${JSON.stringify({ results: txIds.map((txId) => transactionResponse(subject, txId, shared)) })}\n`
  }
}
