/** The verdict on a cluster, and the samples of its load, from made-up polls. */

import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { marginText } from '../../../src/lib/inspect/faults/describe-margin.js'
import type { MachineStatus } from '../../../src/lib/protocol/contract/machine-status.js'
import { boundsOf } from '../../../src/lib/protocol/model/manifest.js'
import { healthOf } from '../../../src/lib/tools/cluster/status/cluster-health.js'
import { withExecution } from '../../../src/lib/tools/cluster/status/stall.js'
import { haltWarnings } from '../../../src/lib/tools/cluster/status/state-machine-warnings.js'
import { consequenceOfEviction } from '../../../src/lib/tools/explorer/action-consequences.js'
import type { Overview } from '../../../src/lib/tools/explorer/cluster-data-source.js'
import { LoadHistory } from '../../../src/lib/tools/explorer/throughput-history.js'
import { sampleOverview } from './sample-cluster.js'

function verdictOn(overview: Overview): string[] {
  const { verdict, tone, causes } = healthOf(overview)
  return [verdict, tone, causes]
}

/** Changes what some nodes report about themselves. */
function reporting(overview: Overview, nodes: number[], claims: object): Overview {
  const reports = overview.reports.map((report) =>
    report.status && nodes.includes(Number(report.node))
      ? { ...report, status: { ...report.status, ...claims } }
      : report,
  )
  return { ...overview, reports }
}

test('the worst fact decides the verdict, and is named first', () => {
  const healthy = sampleOverview(5)
  const changed = (more: Partial<Overview['status']>) => ({ ...healthy, status: { ...healthy.status, ...more } })
  assert.equal(verdictOn(healthy), ['Healthy', 'good', ''])
  assert.equal(verdictOn(sampleOverview(5, { down: [3] })), ['Degraded', 'warn', 'signer 3 is down'])
  assert.equal(verdictOn(sampleOverview(5, { down: [0], proved: [2] })), [
    'Degraded',
    'bad',
    'signer 2 is provably faulty; signer 0 is down',
  ])
  assert.equal(verdictOn(sampleOverview(5, { down: [1, 3] })), ['No quorum', 'bad', 'signers 1, 3 are down'])
  assert.equal(verdictOn(changed({ orders: [[0], [1]] })), ['Diverged', 'bad', ''])
  const signers = healthy.status.signers.map((signer) => ({ ...signer, clockSkewMs: signer.index * 1000 }))
  assert.equal(verdictOn(changed({ signers })), ['Degraded', 'warn', ''])
})

test('a cluster whose history is failing is not healthy', () => {
  const healthy = sampleOverview(5)
  const sink = { name: 'a', type: 'history', target: '/a', position: 0, behind: 0, lastError: 'a gap', since: '' }
  const sinks = [{ ...sink, state: 'failing' as const }]
  const signers = healthy.status.signers.map((one) => (one.index === 2 ? { ...one, sinks } : one))
  const overview = { ...healthy, status: { ...healthy.status, signers } }
  assert.equal(verdictOn(overview), ['Degraded', 'warn', 'signer 2 is failing to keep the history'])
})

test('a signer that has waited long for a batch is not healthy, and the batch is named', () => {
  const healthy = sampleOverview(5)
  const overdueBatch = { batchId: 'ab'.repeat(32), isMissing: true, waitedMs: 20_000 }
  const signers = healthy.status.signers.map((one) => (one.index === 2 ? { ...one, overdueBatch } : one))
  const overview = { ...healthy, status: { ...healthy.status, signers } }
  assert.equal(verdictOn(overview), ['Degraded', 'warn', 'signer 2 is waiting for a batch'])
  assert.match(healthOf(overview).warnings.join(), 'signer 2 has waited 20 s for batch abababababababab, which no')
  assert.not.match(healthOf(overview).warnings.join(), 'bring back')
})

test('a restart is not advised for a signer to which the others have a link', () => {
  const overview = sampleOverview(5, { down: [3] })
  const adviceIfLinkedAt = (...nodes: number[]) =>
    healthOf(reporting(overview, nodes, { connected: [0, 1, 2, 3, 4] })).warnings.join()
  assert.match(adviceIfLinkedAt(0), 'cluster restart 3')
  assert.not.match(adviceIfLinkedAt(0, 1, 2, 4), 'cluster restart 3')
})

test('after an obsolete repair, a restart is advised only if the others go on', () => {
  const { status } = sampleOverview(4)
  const fatal = [
    {
      txId: 'ab'.repeat(32),
      reason: 'the repair lists the transaction cd, which this node has executed',
      detail: 'repair-lists-executed' as const,
    },
  ]
  const adviceFor = (halted: number) => {
    const signers = status.signers.map((one) =>
      one.index < halted ? { ...one, machine: { fatal } as MachineStatus } : one,
    )
    return haltWarnings({ ...status, signers }).join()
  }
  assert.match(adviceFor(1), 'restart the halted nodes')
  for (const halted of [3, 4]) assert.match(adviceFor(halted), 'Restart no node; repair with the running file')
})

test('a stall names what waits for whom, and an eviction is advised only if it can succeed', () => {
  const adviceOn = (overview: Overview) => healthOf(overview).warnings.join('\n')
  assert.match(adviceOn(sampleOverview(15, { proved: [9, 2, 3, 4] })), /^[^\n]*signers 2–4, 9 .* replace 2-4,9\)$/)
  assert.match(adviceOn(sampleOverview(7, { proved: [3] })), /musig cluster replace 3.*musig cluster evict 3/)
  assert.not.match(adviceOn(sampleOverview(7, { proved: [3], down: [1] })), /cluster evict/)
  const { status, ...rest } = sampleOverview(7, { proved: [3], down: [3] })
  const overdue = { txId: 'ab'.repeat(32), awaits: 'epoch' as const, waitedMs: 20_000, signers: [0, 1] }
  const stalled = { ...rest, status: { ...status, ready: false, stalled: true, overdue } }
  assert.is(healthOf(stalled).verdict, 'Stalled')
  assert.match(adviceOn(stalled), /waited 20 s for a quorum to end the epoch.*no votes from signer 3.*restart 3/s)
  assert.not.match(adviceOn(stalled), /cluster evict/)
})

test('a transaction that an honest signer has executed is not said to wait for a quorum', async () => {
  const { status, ...rest } = sampleOverview(5)
  const reported = { txId: 'ab'.repeat(32), awaits: 'decision' as const, waitedMs: 244_000, signers: [4] }
  const warningIfExecutedBy = async (count: number) => {
    const show = async (_: string, signer: number) => ({ status: signer < count ? 'executed' : 'pending' })
    const overdue = await withExecution(reported, status, status.signers, show)
    return healthOf({ ...rest, status: { ...status, overdue } }).warnings.join()
  }
  assert.match(await warningIfExecutedBy(2), 'has waited 244 s for a quorum')
  assert.match(await warningIfExecutedBy(3), /signer 4: .* unfinished there after 244 s, although other signers have/)
})

test('an eviction is judged by the quorum of the smaller signer set', () => {
  const evict = (n: number, absent: number[], doubtful: number[], signer: number) => {
    const tolerance = { a: 1, b: 3 }
    const { quorum, crashBound: tolerated } = boundsOf(n, tolerance)
    return consequenceOfEviction({ n, quorum, tolerance, margin: { absent, doubtful, tolerated }, signer }).text
  }
  assert.match(evict(7, [], [5], 5), 'the cluster can lose 1 more signer.')
  assert.match(evict(7, [], [5], 4), 'the cluster can lose no more signers besides signer 5')
  assert.match(evict(7, [6], [5], 4), 'The cluster stops unless signer 5 votes.')
  assert.match(evict(7, [4, 6], [5], 5), 'the cluster has no quorum')
  assert.match(evict(5, [0], [1], 0), 'itself needs a quorum, and at present the cluster stops unless signer 1 votes')
  assert.match(evict(1, [], [], 0), 'will be refused')
})

test('evidence against an evicted signer does not count against the cluster', () => {
  const { status, ...rest } = sampleOverview(6, { proved: [5] })
  const signers = status.signers.map((signer) =>
    signer.index === 5 ? { ...signer, evictedIn: 1, seat: null } : signer,
  )
  assert.equal(verdictOn({ ...rest, status: { ...status, signers } }), ['Healthy', 'good', ''])
})

test('a partition is found from the links that both ends report', () => {
  const split = sampleOverview(5, { cutOff: [0, 1] })
  assert.equal(verdictOn(split), ['No quorum', 'bad', 'signers 0, 1 are partitioned'])
  const lying = reporting(split, [0], { connected: [1, 2, 3, 4] })
  assert.equal(healthOf(lying).groups, [
    [2, 3, 4],
    [0, 1],
  ])
  assert.equal(healthOf(reporting(sampleOverview(5), [0], { connected: [] })).groups, [[1, 2, 3, 4], [0]])
})

test('there is no latency without traffic, and one node cannot invent traffic', () => {
  const latencyMs = { vote: null, commit: null, execute: { p50: 20, p95: 30, p99: 40 } }
  const conduct = { votes: { given: 1, missed: 0 }, decisions: 0, signers: [], latencyMs }
  const sample = sampleOverview(5)
  const idle = { ...sample, reports: sample.reports.map((report) => ({ ...report, conduct })) }
  const busy = reporting(idle, [0, 1, 2, 3, 4], { transactions: 17 })
  const history = new LoadHistory()
  for (const [i, poll] of [idle, idle, busy, reporting(busy, [0], { transactions: 1e9 })].entries())
    history.add(poll, 2000 * i)
  assert.equal(
    history.samples.map(({ perSecond, p50Ms, fastPercent }) => [perSecond, p50Ms, fastPercent]),
    [
      [0, null, null],
      [5, 20, 100],
      [0, null, null],
    ],
  )
})

test('the last load of a cluster that has stopped is not its present load', () => {
  const [history, poll] = [new LoadHistory(), sampleOverview(5)]
  const busy = reporting(poll, [0, 1, 2, 3, 4], { transactions: 17 })
  for (const [i, one] of [poll, busy, { ...poll, reports: [] }].entries()) history.add(one, 2000 * i)
  assert.equal(
    history.samples.map(({ perSecond }) => perSecond),
    [5, null],
  )
})

test('the load history keeps five minutes, however long the explorer runs', () => {
  const [history, poll] = [new LoadHistory(), sampleOverview(5)]
  for (let minute = 0; minute < 1440; minute++) history.add(poll, 60_000 * minute)
  assert.is(history.samples.length, 6)
})

test('a provably faulty signer is no part of the margin', () => {
  const margin = (faults: Parameters<typeof sampleOverview>[1]) =>
    marginText(healthOf(sampleOverview(5, faults)).margin)
  assert.is(margin({}), 'can lose 1 more signer')
  assert.is(margin({ down: [0] }), 'stops if one more signer fails')
  assert.is(margin({ proved: [2] }), 'can lose no more signers besides signer 2, which is faulty or may not vote')
  assert.is(margin({ down: [0], proved: [2] }), 'stops unless signer 2 votes')
  assert.is(margin({ proved: [2, 3] }), 'stops unless 1 of signers 2, 3 votes')
  assert.is(margin({ down: [0], proved: [2, 3] }), 'stops unless signers 2, 3 vote')
})

test.run()
