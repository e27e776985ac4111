// runs in CI
/**
 * Bounds the work of four signers and a verifying client for each batch and each transaction.
 * Background work, such as an audit, adds to some batches, so a bound applies to the least count.
 */
import crypto from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Client } from '../../src/lib/client/client.js'
import type { RunningSigner } from '../../src/lib/node/signer/running-signer.js'
import { LOCAL_TIMING } from '../../src/lib/protocol/model/manifest.js'
import { SmallCluster } from '../protocol/core/small-cluster.js'
import { type ClusterFiles, clusterFiles, putDocument, TOKEN } from './cluster-fixture.js'
import { startSigner } from './signers-fixture.js'

const N = 4
const MAX_TRIES = 20
const METRICS = {
  signatures: 'musig_bls_signatures_total',
  verifications: 'musig_bls_verifications_total',
  fsyncs: 'musig_store_append_seconds_count',
  messages: 'musig_link_sent_messages_total',
  untimedMessages: 'musig_messages_total',
}

/** Latency probes and gossip follow timers, so a slow machine sends more of them for each batch. */
const TIMED_MESSAGES = /type="(heads|gossip|clock)/

let files: ClusterFiles
let signers: RunningSigner[]
let client: Client
let hashes = 0

test.before(async () => {
  const { hash } = crypto
  crypto.hash = ((...args: Parameters<typeof hash>) => {
    hashes++
    return hash(...args)
  }) as typeof hash
  // A busy machine starts the signers far apart, and their log comparisons would leave no gap.
  const timing = { ...LOCAL_TIMING, syncIntervalMs: 3_600_000 }
  files = await clusterFiles(N, 'work-counts', undefined, 0, { machine: 'documents/5', timing })
  signers = await Promise.all(files.addresses.map((_, index) => startSigner(files, index)))
  client = new Client({ addresses: files.addresses, manifest: files.manifest, token: TOKEN })
  // A counter with labels appears with its first event.
  await write(1)
})

test.after(async () => {
  client.close()
  await Promise.all(signers.map((signer) => signer.stop()))
  files.remove()
})

async function readCounts(): Promise<Record<string, number>> {
  const texts = await Promise.all(files.addresses.map(async (url) => (await fetch(new URL('/metrics', url))).text()))
  const lines = texts.join('\n').split('\n')
  const sum = (metric: string) =>
    lines
      .filter((line) => line.startsWith(`${metric}{`) && !TIMED_MESSAGES.test(line))
      .map((line) => Number(line.split(' ').at(-1)))
      .reduce((a, b) => a + b)
  return { hashes, ...Object.fromEntries(Object.entries(METRICS).map(([name, metric]) => [name, sum(metric)])) }
}

/** Repeats `work` until each count has been within its bound once. */
async function assertAtMost(bounds: Record<string, number>, work: () => Promise<unknown>) {
  const least = new Map(Object.keys(bounds).map((name) => [name, Number.POSITIVE_INFINITY]))
  const exceeded = () => [...least].filter(([name, count]) => !(count <= Number(bounds[name])))
  for (let tries = 0; tries < MAX_TRIES && exceeded().length > 0; tries++) {
    const before = await readCounts()
    await work()
    const after = await readCounts()
    for (const [name, count] of least) least.set(name, Math.min(count, Number(after[name]) - Number(before[name])))
  }
  assert.equal(exceeded(), [])
}

/** Writes one batch, and waits until every signer has executed it. */
async function write(count: number) {
  const puts = Array.from({ length: count }, (_, i) => putDocument(files.manifest, `d${i}`, { i }))
  const [result] = await Promise.all(puts.map((put) => client.submit(put, { to: 0, timeoutMs: 60_000 })))
  assert.ok(result?.verified)
  for (const url of files.addresses)
    await (await fetch(new URL(`/api/transactions/${result.txId}?timeoutMs=60000`, url))).text()
}

test('a verified batch costs each signer one BLS signature, one verification and two fsyncs', () =>
  assertAtMost({ signatures: N, verifications: N, fsyncs: 2 * N, untimedMessages: 13 }, () => write(1)))

test('a transaction costs the signers and the client at most 17 hashes in all', () =>
  assertAtMost({ hashes: 17 * 100 }, () => write(100)))

test('idle signers send nothing between their periodic checks', () =>
  assertAtMost({ messages: 0, signatures: 0, fsyncs: 0 }, () => sleep(1200)))

test('in virtual time, the periodic checks cost an idle signer one message a second', () => {
  const cluster = new SmallCluster({ n: N, timing: LOCAL_TIMING })
  const countSent = () => cluster.done.filter(({ effect }) => effect.type === 'send').length
  cluster.run(2500)
  const before = countSent()
  cluster.run(10_000)
  assert.is(countSent() - before, 10 * N)
})

test.run()
