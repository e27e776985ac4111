/** The status is degraded by what is wrong now, and knows on which signers the quorum can rely. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { marginText } from '../../../../src/lib/inspect/faults/describe-margin.js'
import { faultsText } from '../../../../src/lib/inspect/faults/format-fault-report.js'
import { mergeFaultReports } from '../../../../src/lib/inspect/faults/merge-fault-reports.js'
import type { NodeSuspicions } from '../../../../src/lib/inspect/faults/observations.js'
import { MachineMonitor } from '../../../../src/lib/node/execution/state-machine-monitor.js'
import type { MachineCall } from '../../../../src/lib/protocol/contract/machine-status.js'
import { KIND_OF_SUSPICION, type SuspicionCode } from '../../../../src/lib/protocol/model/suspicion.js'
import { healthOf } from '../../../../src/lib/tools/cluster/status/cluster-health.js'
import { sampleOverview } from '../../explorer/sample-cluster.js'

const MINUTE = 60_000
const ALL = [0, 1, 2, 3, 4]
const BATCH = 'ab'.repeat(32)

interface Omissions {
  /** When signer 3 left proposals unanswered, in minutes before now. */
  minutesAgo: number[]
  witnesses?: number[]
  hasResumed?: boolean
  idleMinutes?: number
  isAbsent?: boolean
  diskWaitMs?: number
  suspicion?: NodeSuspicions['suspicion']
  /** What signer 3 says about itself. Without a value, it gives no report of omissions. */
  readyForMs?: number | undefined
}

function judged({ minutesAgo, witnesses = [0, 1, 2], hasResumed = false, idleMinutes = 0, ...signer3 }: Omissions) {
  const unanswered = { signer: 3, duty: 'answer', batchId: BATCH, isCertain: true, hasResumed } as const
  const reports = ALL.map((by) => ({
    ...{ by: `signer ${by}`, isReady: true, suspicion: signer3.suspicion ?? [], decisions: 32 },
    missing: signer3.isAbsent ? [{ signer: 3, missingInARow: 32 }] : [],
    diskWaitMs: by === 3 ? (signer3.diskWaitMs ?? 0) : 0,
    duties: {
      ...{ epoch: 0, readyForMs: 1000 * MINUTE, batches: 9, held: { proposal: [], certificate: [] } },
      roots: ALL.map((signer) => ({ signer, ageMs: idleMinutes * MINUTE })),
      missing: witnesses.includes(by) ? minutesAgo.map((ago) => ({ ...unanswered, ageMs: ago * MINUTE })) : [],
    },
  }))
  const told = reports.map(({ duties, ...report }, by) => {
    if (by !== 3 || !('readyForMs' in signer3)) return { ...report, duties }
    return signer3.readyForMs === undefined
      ? report
      : { ...report, duties: { ...duties, readyForMs: signer3.readyForMs } }
  })
  const faults = mergeFaultReports([], told, { maxByzantine: 1, silent: [] })
  return { ...healthOf({ ...sampleOverview(5), faults }), text: faultsText(faults, { color: false, width: 100 }) }
}

test('omissions degrade the cluster for a minute once the signer answers again, else for ten, and for an hour if they recur', () => {
  const verdicts = (hasResumed: boolean, ...histories: number[][]) =>
    histories.map((minutesAgo) => judged({ minutesAgo, hasResumed }).verdict)
  assert.equal(verdicts(true, [0.9], [1.1], [1.1, 1.5, 2, 2.5, 30]), ['Degraded', 'Healthy', 'Healthy'])
  assert.equal(verdicts(false, [9], [11]), ['Degraded', 'Healthy'])
  assert.equal(verdicts(true, [50, 70, 90], [61, 70, 90]), ['Degraded', 'Healthy'])
})

test('a signer that keeps omitting some messages does not shed its earlier witnesses', () => {
  const isSuspected = (current: number[]) => {
    const reports = [0, 1, 2, 3, 4, 5, 6].map((by) => {
      const ageMs = (current.includes(by) ? 0.5 : 2) * MINUTE
      const missing = [{ signer: 3, duty: 'answer', batchId: BATCH, isCertain: true, hasResumed: true, ageMs }] as const
      const tracked = {
        epoch: 0,
        readyForMs: 9 * MINUTE,
        batches: 9,
        roots: [],
        held: { proposal: [], certificate: [] },
      }
      return {
        by: `signer ${by}`,
        suspicion: [],
        decisions: 0,
        missing: [],
        duties: { ...tracked, missing: [...missing] },
      }
    })
    return mergeFaultReports([], reports, { maxByzantine: 2, silent: [] }).suspicion.some((one) => !one.isDismissed)
  }
  assert.equal([isSuspected([0, 1]), isSuspected([0])], [true, false])
})

test('a silent signer is no part of the margin, and stays in doubt for as long as the cluster is idle', () => {
  const { margin } = judged({ minutesAgo: [1] })
  assert.is(marginText(margin), 'can lose no more signers besides signer 3, which is faulty or may not vote')
  assert.is(marginText(margin, [1]), 'stops unless signer 3 votes')
  assert.is(marginText(margin, [3]), 'stops if one more signer fails')
  assert.is(marginText(margin, [1, 2]), 'has no quorum, and commits nothing')
  const idle = judged({ minutesAgo: [500], idleMinutes: 500 })
  assert.equal([idle.verdict, idle.margin.doubtful], ['Healthy', [3]])
  assert.match(idle.text, /^No evidence.*but\ssigner\s3\sis\sunexamined/)
  for (const recovered of [{ minutesAgo: [500] }, { minutesAgo: [0.5], hasResumed: true }])
    assert.equal(judged(recovered).margin.doubtful, [])
})

test('a silent signer does not leave the doubt by keeping its report back, or by always saying that it has just started', () => {
  assert.equal(judged({ minutesAgo: [5], readyForMs: undefined }).margin.doubtful, [3])
  assert.equal(judged({ minutesAgo: [0.1], readyForMs: 0 }).margin.doubtful, [3])
  // An honest signer that had to catch up blocks nothing once it answers, or after a minute.
  assert.equal(judged({ minutesAgo: [0.1], readyForMs: 0, hasResumed: true }).margin.doubtful, [])
  assert.equal(judged({ minutesAgo: [1.1], readyForMs: MINUTE }).margin.doubtful, [])
})

test('a signer that omits some messages gets no tick by saying that it started just before its latest batch', () => {
  const textAfter = (minutes: number) => judged({ minutesAgo: [minutes], hasResumed: true, readyForMs: 1000 }).text
  assert.match(textAfter(0.1), /^No evidence.*but\ssigner\s3\sis\sunexamined/)
  assert.match(textAfter(1.1), /^✓/)
})

/** A report by all other signers, with its age in seconds. */
type Report = readonly [signer: number, code: SuspicionCode, seconds: number, episodes?: number]

function suspectsAfter(...all: Report[]): number[] {
  const reports = ALL.map((by) => ({
    ...{ by: `signer ${by}`, decisions: 0, missing: [] },
    suspicion: all
      .filter(([signer, code]) => signer !== by && (code === 'late-vote' || by === 0))
      .map(([signer, code, seconds, episodes = 1]) => ({
        ...{ signer, kind: KIND_OF_SUSPICION[code], code, reason: code, ageMs: 1000 * seconds, episodes },
        ...{ count: 1, since: '', last: '', batchIds: [] },
      })),
  }))
  const { suspicion } = mergeFaultReports([], reports, { maxByzantine: 1, silent: [] })
  return suspicion.flatMap(({ signer, isDismissed }) => (isDismissed ? [] : signer))
}

test('a delay of the whole cluster excuses a report for as long as that report counts', () => {
  const overload = (seconds: number) => [0, 1, 2, 4].map((signer): Report => [signer, 'late-vote', seconds])
  assert.equal(suspectsAfter([3, 'late-vote', 58], ...overload(62)), [])
  assert.equal(suspectsAfter([3, 'late-vote', 1800, 3], ...overload(1800)), [])
  assert.equal(suspectsAfter([3, 'unknown-history', 300], ...overload(300)), [])
  for (const code of ['late-vote', 'unknown-history'] as const)
    assert.equal(suspectsAfter([3, code, 30], ...overload(300)), [3])
})

test('a delay that recurred long ago does not excuse a signer that is silent now', () => {
  const late = { kind: 'late', reason: 'late', count: 3, since: '', last: '', batchIds: [], episodes: 3 } as const
  const suspicion = ALL.map((signer) => ({ ...late, signer, ageMs: 50 * MINUTE }))
  assert.is(judged({ minutesAgo: [1], witnesses: [0], isAbsent: true, suspicion }).verdict, 'Degraded')
})

test('the only signer that proposes batches can dispute one that is in no certificate, but not put it in doubt', () => {
  const alone = { minutesAgo: [1], witnesses: [0] }
  const [present, absent] = [judged(alone), judged({ ...alone, isAbsent: true })]
  assert.equal([present.verdict, present.margin.doubtful], ['Healthy', []])
  assert.equal([absent.verdict, absent.causes, absent.margin.doubtful], ['Degraded', '', []])
  assert.match(absent.warnings.join(), 'Signer 0 accuses signer 3; either side')
})

test('a disk that hangs is named instead of the messages that it holds up', () => {
  const { causes, warnings, margin, text } = judged({ minutesAgo: [0.1], diskWaitMs: 6000 })
  assert.equal([causes, margin.doubtful], ['signer 3 is waiting for its disk', [3]])
  assert.match(warnings.join(), 'The disk of signer 3 hangs')
  assert.match(text, /\? signer 3 · says that its disk hangs.*Dismissed.*never answered/s)
})

function healthAfter(fail: (monitor: MachineMonitor) => void, minutes: number) {
  const monitor = new MachineMonitor('own')
  fail(monitor)
  const machine = { ...monitor.report(performance.now() + minutes * MINUTE), lag: 0 }
  const sample = sampleOverview(5)
  const signers = sample.status.signers.map((signer) => ({ ...signer, machine }) as typeof signer)
  const { verdict, warnings } = healthOf({ ...sample, status: { ...sample.status, signers } })
  return [verdict, warnings.length > 0]
}

test('a call that a client can make fail never degrades the cluster, and every failure is shown for ten minutes', () => {
  const after = (call: MachineCall, minutes: number) => healthAfter((one) => one.failed(call, 'no', null), minutes)
  for (const call of ['apply', 'check', 'query'] as const) assert.equal(after(call, 9), ['Healthy', true])
  assert.equal(after('snapshot', 9), ['Degraded', true])
  for (const call of ['apply', 'snapshot'] as const) assert.equal(after(call, 11), ['Healthy', false])
})

test('a failed timer degrades the cluster for an hour, and stays listed', () => {
  const after = (minutes: number) => healthAfter((one) => one.onTimerFailed('bill', BATCH, 'no'), minutes)
  assert.equal(after(59), ['Degraded', true])
  assert.equal(after(61), ['Healthy', true])
})

test.run()
