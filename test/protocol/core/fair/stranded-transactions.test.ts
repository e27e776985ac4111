// runs in CI
/** Neither a Byzantine signer nor a clock that was wrong keeps a transaction in a pool. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../../../src/lib/base/errors.js'
import type { BatchContent } from '../../../../src/lib/protocol/core/batching/batch-proposer.js'
import { relayWindowOf } from '../../../../src/lib/protocol/core/fair/arrival-pool.js'
import { ownerOfTurn, turnLengthMs } from '../../../../src/lib/protocol/core/fair/turns.js'
import { RUN_BYTES, signReport } from '../../../../src/lib/protocol/model/arrival-report.js'
import { timestampAt } from '../../../../src/lib/protocol/model/batch-time.js'
import { encodeReports } from '../../../../src/lib/protocol/model/fair-order.js'
import { encodedReportsOf, makeBatch, transactionId } from '../../../../src/lib/protocol/model/transaction.js'
import { FAKE, HOP_MS, type Sent, SmallCluster, START_MS } from '../small-cluster.js'

const FAIR = { n: 4, timeBoundMs: 10_000, order: 'fair' } as const
const DAY_MS = 86_400_000

const journalOf = (cluster: SmallCluster, signer: number) => present(cluster.signers[signer], 'a signer').journal

/** Returns a transaction that expires in a minute, by a clock with this error. */
function write(cluster: SmallCluster, errorMs = 0) {
  return cluster.transaction(['key'], '', { expiry: Math.floor((START_MS + cluster.now + errorMs) / 1000) + 60 })
}

/** Returns a cluster with retention that has had its first renewal. */
function renewed(): SmallCluster {
  const cluster = new SmallCluster({ ...FAIR, retentionSeconds: 3600, entersEpochs: true })
  cluster.broadcast([write(cluster)])
  cluster.run(10_000)
  assert.is(journalOf(cluster, 0).manifest.epoch, 1)
  return cluster
}

test('a transaction at one signer is relayed although a root keeps replaying old reports (REPORT-22)', () => {
  const cluster = new SmallCluster({ ...FAIR, tolerance: '1/3' })
  cluster.broadcast([write(cluster)])
  cluster.run(500)
  const old = present(cluster.executed[1]?.[0], 'a batch').batch
  const { epoch, initiator, time, ms, transactions } = old
  const body = { epoch, initiator, time, ms, transactions, reports: encodedReportsOf(old) }
  const { link } = present(cluster.keys[initiator], 'keys')
  const honest = [0, 1, 2, 3].filter((signer) => signer !== initiator)
  const holder = present(honest[0], 'an honest signer')
  cluster.delay = ({ from, to }) => (from === initiator || to === initiator ? undefined : HOP_MS)
  const [txId = ''] = cluster.broadcast([write(cluster)], [holder])
  for (let sequence = 1; sequence <= 30; sequence++) {
    const batch = makeBatch(FAKE.ed25519, cluster.manifest.clusterId, link, { ...body, sequence })
    for (const to of honest) cluster.inject(initiator, to, { type: 'have', batch, certificate: null })
    cluster.run(700)
  }
  assert.ok(journalOf(cluster, holder).hasExecuted(txId))
})

test('a root that always has an undecided batch with one more transaction loses its turn (REPORT-20)', () => {
  const cluster = new SmallCluster({ ...FAIR, tolerance: '1/3' })
  const { manifest } = cluster
  const liar = ownerOfTurn(manifest, START_MS)
  const honest = [0, 1, 2, 3].filter((signer) => signer !== liar)
  cluster.delay = ({ from, to }) => (from === liar || to === liar ? undefined : HOP_MS)
  cluster.run(turnLengthMs(manifest) - 1000)
  const timestamp = timestampAt(manifest, START_MS + cluster.now)
  const transactions = Array.from({ length: 20 }, () => write(cluster))
  const txIds = cluster.broadcast(transactions, honest)
  for (const to of honest) cluster.inject(liar, to, { type: 'report-request', epoch: 0, attempt: 1, after: null })
  const reports = encodeReports(cluster.sentOf('report').map(({ message }) => message.report))
  const { link } = present(cluster.keys[liar], 'keys')
  for (let sequence = 0; sequence < 8; sequence++) {
    const body = {
      epoch: 0,
      initiator: liar,
      sequence,
      ...timestamp,
      transactions: transactions.slice(0, sequence + 1),
    }
    const batch = makeBatch(FAKE.ed25519, manifest.clusterId, link, { ...body, reports })
    for (const to of honest) cluster.inject(liar, to, { type: 'have', batch, certificate: null })
    cluster.run(0.8 * manifest.timing.hopTimeoutMs)
  }
  const observer = present(honest[0], 'an honest signer')
  assert.is(cluster.executed[observer]?.[0]?.batch.initiator, liar)
  assert.is(txIds.filter((txId) => journalOf(cluster, observer).hasExecuted(txId)).length, txIds.length)
})

test('a root whose batches add only expired transactions loses its turn (REPORT-20)', () => {
  const cluster = new SmallCluster({ ...FAIR, tolerance: '1/3' })
  const liar = ownerOfTurn(cluster.manifest, START_MS)
  const honest = [0, 1, 2, 3].filter((signer) => signer !== liar)
  const { journal, components } = present(cluster.signers[liar], 'a signer')
  const planned: BatchContent[] = []
  present(components.fairProposer, 'fair order').poll = () => {
    for (const content of planned.splice(0)) components.proposer.propose(content)
  }
  cluster.run(turnLengthMs(cluster.manifest) - 1000)
  const timeMs = START_MS + cluster.now
  const expired = Array.from({ length: 20 }, () => write(cluster, -DAY_MS))
  for (const to of honest) {
    cluster.inject(liar, to, { type: 'relay', transactions: expired })
    cluster.inject(liar, to, { type: 'report-request', epoch: 0, attempt: 1, after: null })
  }
  const reports = encodeReports(cluster.sentOf('report').map(({ message }) => message.report))
  const [txId = ''] = cluster.broadcast([write(cluster)], honest)
  // The second batch of each pair is decided at once, and waits for the first one's certificate.
  const withheld: Sent[] = []
  let pair = 0
  cluster.delay = (sent) => {
    const { from, message } = sent
    if (from !== liar || message.type === 'propose') return HOP_MS
    if (message.type !== 'certificate') return undefined
    if (journal.get(message.certificate.batchId)?.batch.sequence !== 2 * pair) return HOP_MS
    withheld.push(sent)
    return undefined
  }
  for (; pair < 12; pair++) {
    const earlier = withheld.splice(0)
    const content = { transactions: expired.slice(0, pair + 1), timeMs, reports }
    planned.push(content, content)
    cluster.broadcast([], [liar])
    cluster.run(6 * HOP_MS)
    for (const { to, message } of earlier) cluster.inject(liar, to, message)
    cluster.run(12 * HOP_MS)
  }
  const observer = present(honest[0], 'an honest signer')
  assert.is(cluster.executed[observer]?.[0]?.batch.initiator, liar)
  assert.ok(journalOf(cluster, observer).hasExecuted(txId))
})

test('Byzantine reporters cannot arrange to be asked for the first transaction every time (REPORT-19)', () => {
  const cluster = new SmallCluster({ ...FAIR, n: 7, tolerance: '1/3' })
  const { manifest } = cluster
  const liars = [2, 4]
  // These signers come before, between and after the Byzantine ones.
  const holders = [0, 3, 5]
  cluster.delay = ({ from, to }) => (liars.includes(from) || liars.includes(to) ? undefined : HOP_MS)
  // Each holder gets one transaction more than it can relay.
  const unrelayed = holders.map((holder) => {
    const transactions = Array.from({ length: relayWindowOf(7).count + 1 }, () => write(cluster))
    cluster.inject(2, holder, { type: 'relay', transactions })
    return transactionId(manifest.clusterId, present(transactions.at(-1), 'a transaction'))
  })
  const [txId = ''] = cluster.broadcast([write(cluster)], [0, 1, 3, 5, 6])
  const isExecuted = () => journalOf(cluster, 1).hasExecuted(txId)
  let seen = 0
  while (!isExecuted() && cluster.now < 20_000) {
    cluster.runUntil(() => cluster.sent.length > seen, 1000)
    for (const { from, to: root, message } of cluster.sent.slice(seen)) {
      seen++
      if (message.type !== 'report') continue
      // A supplier that follows from the attempt's number and the reporters is then Byzantine.
      const place = holders.findIndex((holder, i) => holder !== root && i !== message.attempt % holders.length)
      if (from !== holders[place]) continue
      const listed = { txIds: unrelayed.slice(place, place + 1), timesUs: [1], upToUs: message.report.upToUs }
      for (const signer of liars) {
        const unsigned = { signer, run: new Uint8Array(RUN_BYTES), sequence: seen, root, ...listed }
        const report = signReport(FAKE.ed25519, manifest, present(cluster.keys[signer], 'keys').link, unsigned)
        cluster.inject(signer, root, { ...message, report })
      }
    }
  }
  assert.ok(cluster.sentOf('bodies-request').some(({ to }) => liars.includes(to)))
  assert.ok(isExecuted())
})

test('a distant expiry that a wrong clock let in stops no report once the clock is right (REPORT-4)', () => {
  const cluster = renewed()
  cluster.clockErrorsMs.set(0, DAY_MS)
  cluster.broadcast([write(cluster, DAY_MS)], [0])
  assert.is(cluster.signers[0]?.arrivals.length, 1)
  cluster.run(50)
  cluster.clockErrorsMs.clear()
  cluster.broadcast([write(cluster)])
  cluster.run(1000)
  const [txId = ''] = cluster.broadcast([write(cluster)])
  assert.ok(cluster.runUntil(() => journalOf(cluster, 1).hasExecuted(txId), 20_000))
})

test('a transaction gets its renewal at once after all hosts were suspended (CLOCK-12)', () => {
  const cluster = renewed()
  for (const signer of cluster.signers.keys()) cluster.clockErrorsMs.set(signer, DAY_MS)
  cluster.run(2000)
  cluster.broadcast([write(cluster, DAY_MS)])
  assert.ok(cluster.runUntil(() => journalOf(cluster, 0).manifest.epoch === 2, 20_000))
})

test.run()
