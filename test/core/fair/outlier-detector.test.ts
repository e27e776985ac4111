/** A signer whose arrival times are persistently far off is suspected, and no other signer is. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { type ArrivalReport, signReport } from '../../../src/lib/core/model/arrival-report.js'
import { FAKE, HOP_MS, SmallCluster, type SmallClusterOptions } from '../small-cluster.js'

const ODD = 3
const SECOND_US = 1_000_000
const EARLY = /long before the majority/
const LATE = /long after the majority times, or omits/

function fairCluster(options: Partial<SmallClusterOptions> = {}): SmallCluster {
  return new SmallCluster({ n: 4, order: 'fair', timeBoundMs: 10_000, ...options })
}

/** Submits a transaction to a signer every second, and returns the outliers that are suspected. */
function runFor(cluster: SmallCluster, seconds: number, each = (_second: number) => {}) {
  for (let second = 0; second < seconds; second++) {
    each(second)
    cluster.submit(1, cluster.transaction(['k']))
    cluster.run(1100)
  }
  assert.ok(cluster.orderAt(0).length >= seconds / 3, 'batches are executed')
  return outliersOf(cluster)
}

function outliersOf({ done }: SmallCluster) {
  return done.flatMap(({ signer: by, effect }) =>
    effect.type === 'suspect' && effect.kind === 'outlier' ? { by, ...effect } : [],
  )
}

/** Makes one signer sign changed reports. */
function falsify(
  cluster: SmallCluster,
  change: (report: ArrivalReport) => Partial<ArrivalReport>,
  delayMs = HOP_MS,
): void {
  cluster.delay = ({ from, message }) => {
    if (from === ODD && message.type === 'report') {
      const changed = { ...message.report, ...change(message.report) }
      message.report = signReport(FAKE.ed25519, cluster.manifest, cluster.keys[ODD]?.link as Uint8Array, changed)
    }
    return delayMs
  }
}

const shifted = ({ timesUs, upToUs }: ArrivalReport, us: number) => ({
  timesUs: timesUs.map((time) => time + us),
  upToUs: upToUs + Math.max(0, us),
})

function assertNamed(cluster: SmallCluster, reason: RegExp): void {
  const outliers = outliersOf(cluster)
  assert.equal([...new Set(outliers.map(({ by, signer }) => `${by}>${signer}`))].sort(), ['0>3', '1>3', '2>3', '3>3'])
  for (const one of outliers) assert.match(one.reason, reason)
  assert.not.ok(cluster.done.some(({ effect }) => effect.type === 'accuse'))
}

test('a signer that shifts its times is suspected by all in the 15th sample, and never accused', () => {
  for (const [us, reason] of [
    [-1.2 * SECOND_US, EARLY],
    [1.2 * SECOND_US, LATE],
  ] as const) {
    const cluster = fairCluster()
    falsify(cluster, (report) => shifted(report, us))
    assert.equal(runFor(cluster, 14), [])
    runFor(cluster, 1)
    assertNamed(cluster, reason)
  }
})

test('a signer is suspected if it omits what the majority had long before the end of its report', () => {
  const cluster = fairCluster({ batchSize: 1 })
  falsify(cluster, () => ({ txIds: [], timesUs: [] }), 100)
  cluster.submitAll(
    1,
    Array.from({ length: 60 }, () => cluster.transaction(['k'])),
  )
  cluster.runUntil(() => outliersOf(cluster).length >= 8)
  assertNamed(cluster, LATE)
})

test('shifts within the tolerance, or in only two of three reports, raise no suspicion', () => {
  const shifts = [() => -0.9, () => 0.9, ({ sequence }: ArrivalReport) => (sequence % 3 === 0 ? 0 : -5)]
  for (const seconds of shifts) {
    const cluster = fairCluster()
    let second = 0
    falsify(cluster, (report) => shifted(report, seconds({ ...report, sequence: second }) * SECOND_US))
    assert.equal(
      runFor(cluster, 24, (now) => {
        second = now
      }),
      [],
    )
  }
})

test('a distant signer, and a signer that restarts again and again, are not suspected', () => {
  const distant = fairCluster({ delay: ({ from, to }) => (from === ODD || to === ODD ? 300 : HOP_MS) })
  assert.equal(runFor(distant, 22), [])
  const restarting = fairCluster()
  const restart = (second: number) => {
    if (second % 3 === 1) restarting.crash(ODD)
    if (second % 3 === 2) restarting.restart(ODD)
  }
  assert.equal(runFor(restarting, 24, restart), [])
})

test('a signer with a queue of transactions that the others lack is not suspected for being early', () => {
  const cluster = fairCluster()
  const queued = ['aa', 'bb', 'cc'].map((byte) => byte.repeat(32))
  falsify(cluster, (report) => ({
    txIds: [...report.txIds, ...queued],
    timesUs: [...shifted(report, -5 * SECOND_US).timesUs, ...queued.map((_, i) => report.upToUs - 9 + i)],
  }))
  assert.equal(runFor(cluster, 17), [])
})

test.run()
