/** The order that arrival reports give, and the validity of a batch that carries them. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { utf8 } from '../../../src/lib/base/bytes.js'
import { SeededRandom } from '../../../src/lib/base/prng.js'
import { KeyLogs } from '../../../src/lib/protocol/core/ordering/dependency-key-logs.js'
import { transactionTimesOf } from '../../../src/lib/protocol/core/ordering/execution-time.js'
import { type ArrivalReport, arrivalsPerReport, signReport } from '../../../src/lib/protocol/model/arrival-report.js'
import { timestampAt } from '../../../src/lib/protocol/model/batch-time.js'
import {
  encodeReports,
  fairOrderOf,
  fairThresholdsOf,
  validateFairOrder,
} from '../../../src/lib/protocol/model/fair-order.js'
import { boundsOf, makeManifest } from '../../../src/lib/protocol/model/manifest.js'
import { LIMITS } from '../../../src/lib/protocol/model/protocol-limits.js'
import { decodeBatch, makeBatch, transactionId } from '../../../src/lib/protocol/model/transaction.js'
import { getSigners } from '../../../src/lib/simulator/signer-keys.js'
import { FAKE } from '../core/small-cluster.js'

const settings = { n: 4, tolerance: '1/2', deltaMs: 0, fanout: 2, regions: [], timing: {}, timeBoundMs: 10_000 }
const { manifest, keys } = getSigners(FAKE, { ...settings, order: 'fair' })
const linkOf = (signer: number) => keys[signer]?.link ?? new Uint8Array(32)
const transaction = (name: string, payload = utf8(name)) => ({
  ...{ deps: ['book'], payload, nonce: utf8(name) },
  ...{ client: null, expiry: null, signature: null },
})
const idOf = (name: string) => transactionId(manifest.clusterId, transaction(name))

function report(signer: number, upToUs: number, arrivals: [string, number][], under = manifest): ArrivalReport {
  const content = {
    root: 0,
    upToUs,
    txIds: arrivals.map(([name]) => idOf(name)),
    timesUs: arrivals.map(([, time]) => time),
  }
  return signReport(FAKE.ed25519, under, linkOf(signer), { signer, run: new Uint8Array(8), sequence: 0, ...content })
}

const honest = (signer: number) =>
  report(signer, 9000, [
    ['T', 1000 + signer],
    ['U', 2000 + signer],
  ])
const ALL = [0, 1, 2, 3].map(honest)

function verdict(names: string[], reports: Uint8Array | undefined, timeMs = names.length, under = manifest) {
  const body = { epoch: 0, initiator: 0, sequence: 0, ...timestampAt(under, timeMs), reports }
  const transactions = names.map((name) => transaction(name))
  const { bytes } = makeBatch(FAKE.ed25519, manifest.clusterId, linkOf(0), { ...body, transactions })
  return validateFairOrder(FAKE.ed25519, under, decodeBatch(manifest.clusterId, bytes))
}

test('a batch is valid only if its transactions are a prefix of the order', () => {
  const reports = encodeReports(ALL)
  assert.is(verdict(['T'], reports), undefined)
  assert.is(verdict(['T', 'U'], reports), undefined)
  assert.match(verdict(['U'], reports, 2) ?? '', 'transaction 0 is not the next')
  assert.match(verdict(['U', 'T'], reports) ?? '', 'transaction 0 is not the next')
  assert.match(verdict(['T', 'T'], reports) ?? '', 'transaction 1 is not the next')
  assert.match(verdict(['T', 'U', 'V'], reports) ?? '', 'transaction 2 is not the next')
  assert.match(verdict(['T', 'U'], reports, 3) ?? '', 'a timestamp other than the majority time')
})

test('a batch needs the valid reports of a quorum of this epoch', () => {
  const withLast = (last: ArrivalReport) => verdict(['T'], encodeReports([...ALL.slice(0, 3), last])) ?? ''
  assert.match(verdict(['T'], undefined) ?? '', '0 arrival reports')
  assert.match(verdict(['T'], encodeReports(ALL.slice(1))) ?? '', '3 arrival reports, fewer than the quorum of 4')
  assert.match(verdict(['T'], utf8('junk')) ?? '', /./)
  assert.match(withLast({ ...honest(3), root: 1 }), 'is for another root signer')
  assert.match(withLast(honest(2)), 'not sorted and unique')
  assert.match(withLast({ ...honest(3), signer: 4 }), 'does not exist')
  assert.match(withLast(report(3, 9000, [], { ...manifest, epoch: 1 })), 'invalid signature')
  const changes = [{ upToUs: 9001 }, { sequence: 1 }, { run: utf8('12345678') }, { timesUs: [1, 2] }]
  for (const change of [...changes, { txIds: [idOf('U'), idOf('T')] }])
    assert.match(withLast({ ...honest(3), ...change }), 'invalid signature')
  assert.match(withLast({ ...honest(3), timesUs: [1] }), '2 ids but 1 times')
  assert.match(withLast(report(3, 10, [['T', 11]])), 'later than its end')
  const tied = ['T', 'U'].map((name): [string, number] => [name, 5])
  assert.match(withLast(report(3, 10, tied)), 'do not increase')
})

test('a cluster without fair order refuses a batch with reports', () => {
  const plain = { ...manifest, order: undefined }
  assert.is(verdict(['U'], undefined, 1, plain), undefined)
  assert.match(verdict(['T'], encodeReports(ALL), 1, plain) ?? '', 'must have none')
})

test('a report that lists a transaction several times counts once', () => {
  const thrice = [1, 2, 3].map((time): [string, number] => ['U', time])
  const reports = [report(0, 9000, thrice), ...[1, 2, 3].map((signer) => report(signer, 9000, []))]
  assert.equal(fairOrderOf(reports, fairThresholdsOf(manifest)), [])
})

test('equal majority times are ordered by signer, whatever the ids are', () => {
  for (const [first, second] of ['TU', 'UT'] as unknown as [string, string][]) {
    const early = (signer: number) =>
      report(signer, 99, [
        [second, 1],
        [first, 2],
      ])
    const reports = [early(0), early(1), report(2, 99, [[first, 7]]), report(3, 99, [[second, 7]])]
    const order = fairOrderOf(reports, fairThresholdsOf(manifest)).map(({ txId }) => txId)
    assert.equal(order, [first, second].map(idOf))
  }
})

test('the largest reports of every cluster size fit into one batch, beside the largest transactions', () => {
  for (const n of [1, 12, 13, 31, LIMITS.fairSigners]) {
    const timesUs = Array.from({ length: arrivalsPerReport(n) }, (_, i) => Number.MAX_SAFE_INTEGER - 5000 + i)
    const full = {
      ...honest(0),
      sequence: 2 ** 52,
      upToUs: 2 ** 52,
      txIds: Array(timesUs.length).fill(idOf('T')),
      timesUs,
    }
    const reports = encodeReports(Array.from({ length: n }, (_, signer) => ({ ...full, signer })))
    const encodedWith = (count: number) => {
      const transactions = Array(count).fill(transaction('T', new Uint8Array(LIMITS.payloadBytes)))
      const body = { epoch: 0, initiator: 0, sequence: 0, time: 0, reports, transactions }
      return makeBatch(FAKE.ed25519, manifest.clusterId, linkOf(0), body).bytes
    }
    assert.is(decodeBatch(manifest.clusterId, encodedWith(3)).txIds.length, 3)
    assert.throws(() => decodeBatch(manifest.clusterId, encodedWith(4)), /more than/)
  }
})

test('a manifest with fair order needs a time bound and at most 128 signers', () => {
  assert.throws(() => makeManifest({ ...manifest, timeBoundMs: undefined }), /give a time bound too/)
  assert.throws(() => getSigners(FAKE, { ...settings, n: 129, order: 'fair' }), /at most 128 signers, not 129/)
  assert.is.not(makeManifest({ ...manifest, order: undefined }).clusterId, manifest.clusterId)
})

/**
 * Counts the pairs that the guarantee promises, and those that the order breaks, when the Byzantine
 * signers favour some transactions and the root chooses any quorum of reports with any ends.
 * `slack` promises the order with that many fewer honest signers.
 */
function hostileReports(n: number, slack: number) {
  const random = new SeededRandom(`fair order ${n}`)
  const { quorum, majority } = fairThresholdsOf(boundsOf(n, { a: 1, b: 2 }))
  const liars = quorum - majority
  const nth = (times: number[], rank: number) => times.slice(liars).sort((a, b) => a - b)[rank - 1] ?? Infinity
  const counts = { promised: 0, broken: 0 }
  for (let run = 0; run < 600; run++) {
    const arrivals = Array.from({ length: 5 }, () => {
      const sentAt = 1 + random.upTo(45)
      return Array.from({ length: n }, () => sentAt + random.upTo(25))
    })
    const reports = Array.from({ length: n }, (_, signer) => {
      const upToUs = signer < liars ? 1000 : 40 + random.upTo(70)
      const all = arrivals.map((times, id) => ({ id, time: signer < liars ? (id % 2) * 2000 : (times[signer] ?? 0) }))
      const listed = all.filter(({ time }) => time <= upToUs)
      return { signer, upToUs, txIds: listed.map(({ id }) => String(id)), timesUs: listed.map(({ time }) => time) }
    })
    while (reports.length > quorum) reports.splice(liars + random.upTo(reports.length - liars - 1), 1)
    const order = fairOrderOf(reports, { quorum, majority }).map(({ txId }) => Number(txId))
    for (const [position, u] of order.entries())
      arrivals.forEach((times, t) => {
        if (t === u || nth(times, majority + n - quorum - slack) >= nth(arrivals[u] ?? [], majority - liars)) return
        counts.promised++
        if (!order.slice(0, position).includes(t)) counts.broken++
      })
  }
  return counts
}

test('no choice of reports breaks a promised pair, and the bound is tight', () => {
  for (const n of [4, 7, 13, 31]) {
    const { promised, broken } = hostileReports(n, 0)
    assert.ok(promised > 100, `${promised} pairs were promised with ${n} signers`)
    assert.is(broken, 0)
  }
  assert.ok(hostileReports(7, 1).broken > 0)
})

for (const restarts of [false, true])
  test(`a transaction is not earlier than the previous batch on its key (key logs restart: ${restarts})`, () => {
    const body = { epoch: 0, initiator: 0, sequence: 0, ...timestampAt(manifest, 1), reports: encodeReports(ALL) }
    const batch = makeBatch(FAKE.ed25519, manifest.clusterId, linkOf(0), { ...body, transactions: [transaction('T')] })
    const logs = new KeyLogs(manifest.clusterId, undefined, { restartsLogsAfter: () => restarts })
    logs.append(idOf('of the first epoch'), batch.keys, { timeMs: 0 })
    logs.append(idOf('reconfiguration'), ['musig:epoch'], { timeMs: 0 })
    logs.append(idOf('previous'), batch.keys, { timeMs: 7 })
    assert.equal(transactionTimesOf(batch, manifest, logs), [7])
  })

test.run()
