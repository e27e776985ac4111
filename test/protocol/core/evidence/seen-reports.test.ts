/** Two arrival reports with one number become evidence, and honest reports never do. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { SeenReports } from '../../../../src/lib/protocol/core/evidence/seen-reports.js'
import { type ArrivalReport, signReport, statementOf } from '../../../../src/lib/protocol/model/arrival-report.js'
import { verifyEvidence } from '../../../../src/lib/protocol/model/evidence.js'
import { Liars } from '../../model/evidence-samples.js'
import { FAKE, HOP_MS, type Sent, SmallCluster } from '../small-cluster.js'

const LIAR = 2
const BY_ALL = [0, 1, 2, 3].map((signer) => `${signer}: double-report by ${LIAR}`)

function fairCluster() {
  const cluster = new SmallCluster({ n: 4, order: 'fair', timeBoundMs: 10_000 })
  const execute = () => {
    const txId = cluster.submit(1, cluster.transaction(['k']))
    assert.ok(cluster.runUntil(() => cluster.signers.every((signer) => signer?.journal.hasExecuted(txId))))
  }
  /** Returns who accuses whom, and of what. */
  const accusations = () =>
    cluster.done.flatMap(({ signer, effect }) => {
      if (effect.type !== 'accuse') return []
      const verdict = verifyEvidence(FAKE, cluster.manifest, effect.evidence)
      return `${signer}: ${effect.evidence.type} by ${verdict.type === 'guilty' ? verdict.signers : verdict.fault}`
    })
  return { cluster, execute, accusations }
}

type Replace = (
  report: ArrivalReport,
  earlier: ArrivalReport,
  sign: (report: ArrivalReport) => ArrivalReport,
) => ArrivalReport

/** Executes a transaction. The later reports of one signer are then replaced on their way. */
function withReplacedReports(replace: Replace, isLost = (_: Sent) => false) {
  const { cluster, execute, accusations } = fairCluster()
  execute()
  const earlier = cluster.sentOf('report').findLast(({ from }) => from === LIAR)?.message.report as ArrivalReport
  const sign = (report: ArrivalReport) =>
    signReport(FAKE.ed25519, cluster.manifest, cluster.keys[LIAR]?.link as Uint8Array, report)
  cluster.delay = (sent) => {
    const { from, message } = sent
    if (from === LIAR && message.type === 'report') message.report = replace(message.report, earlier, sign)
    return isLost(sent) ? undefined : HOP_MS
  }
  for (let i = 0; i < 2; i++) {
    cluster.submit(1, cluster.transaction(['k']))
    cluster.run(300)
  }
  return { accusations: accusations().sort(), batches: cluster.orderAt(0).length }
}

const sameNumber: Replace = (report, { sequence }, sign) => sign({ ...report, sequence })

test('every signer finds a second report with one number in a batch, and accuses once', () => {
  assert.equal(
    withReplacedReports(sameNumber, ({ message }) => message.type === 'proof'),
    { accusations: BY_ALL, batches: 3 },
  )
})

test('a root signer spreads the proof even if no batch carries the second report', () => {
  const isLost = ({ from, message }: Sent) => message.type === 'report' && from !== LIAR
  assert.equal(withReplacedReports(sameNumber, isLost), { accusations: BY_ALL, batches: 1 })
})

test('the same report again, another run, or a forged signature is no evidence', () => {
  const cases: Replace[] = [
    (_, earlier) => earlier,
    (report, { sequence }, sign) => sign({ ...report, sequence, run: new Uint8Array(8).fill(report.sequence) }),
    (report, { sequence }) => ({ ...report, sequence }),
  ]
  for (const replace of cases) assert.equal(withReplacedReports(replace).accusations, [])
})

test('a signer that restarts numbers its reports from 0 again, and is not accused', () => {
  const { cluster, execute, accusations } = fairCluster()
  for (let i = 0; i < 3; i++) {
    execute()
    cluster.crash(LIAR)
    // Its wall clock is set back to the time of its previous start.
    cluster.clockErrorsMs.set(LIAR, -cluster.now)
    cluster.restart(LIAR)
  }
  const firstReports = cluster
    .sentOf('report')
    .filter(({ from, message }) => from === LIAR && message.report.sequence === 0)
  assert.equal([firstReports.length, accusations()], [3, []])
})

test('reports of two epochs are no evidence in either epoch', () => {
  const liars = new Liars(FAKE, 4)
  const later = new Liars(FAKE, { keys: liars.signers.keys, manifest: { ...liars.manifest, epoch: 1 } })
  const seen = new SeenReports(2)
  const [, mixed] = [liars, later].map((one, i) => {
    const report = one.report(LIAR, i)
    return seen.add(statementOf(one.manifest, report), report.signature)
  })
  assert.ok(mixed)
  for (const { manifest } of [liars, later]) assert.is(verifyEvidence(FAKE, manifest, mixed).type, 'fault')
})

test('only the latest reports are kept, and one signer cannot displace those of another', () => {
  const liars = new Liars(FAKE, 4)
  const seen = new SeenReports(2)
  const contradicts = (signer: number, sequence: number, upToUs: number) => {
    const report = liars.report(signer, upToUs, { sequence })
    return seen.add(statementOf(liars.manifest, report), report.signature) !== undefined
  }
  contradicts(0, 0, 1)
  for (const sequence of [0, 1, 2]) contradicts(1, sequence, 1)
  assert.equal([contradicts(0, 0, 2), contradicts(1, 1, 2), contradicts(1, 0, 2)], [true, true, false])
})

test.run()
