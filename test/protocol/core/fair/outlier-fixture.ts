/** Small fair clusters in which one signer may falsify its reports, for tests of outliers. */
import * as assert from 'uvu/assert'
import { type ArrivalReport, signReport } from '../../../../src/lib/protocol/model/arrival-report.js'
import { FAKE, HOP_MS, SmallCluster, type SmallClusterOptions } from '../small-cluster.js'

export const ODD = 3
export const SECOND_US = 1_000_000
export const EARLY = /long before the majority/
export const LATE = /long after the majority times, or omits/

export function fairCluster(options: Partial<SmallClusterOptions> = {}): SmallCluster {
  return new SmallCluster({ n: 4, order: 'fair', timeBoundMs: 10_000, ...options })
}

/** Submits a transaction to a signer every second, and returns the outliers that are suspected. */
export function runFor(cluster: SmallCluster, seconds: number, each = (_second: number) => {}) {
  for (let second = 0; second < seconds; second++) {
    each(second)
    cluster.submit(1, cluster.transaction(['k']))
    cluster.run(1100)
  }
  assert.ok(cluster.orderAt(0).length >= seconds / 3, 'batches are executed')
  return outliersOf(cluster)
}

export function outliersOf({ done }: SmallCluster) {
  return done.flatMap(({ signer: by, effect }) =>
    effect.type === 'suspect' && effect.kind === 'outlier' ? { by, ...effect } : [],
  )
}

/** Makes one signer sign changed reports. */
export function falsify(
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

export const shifted = ({ timesUs, upToUs }: ArrivalReport, us: number) => ({
  timesUs: timesUs.map((time) => time + us),
  upToUs: upToUs + Math.max(0, us),
})

export function assertNamed(cluster: SmallCluster, reason: RegExp): void {
  const outliers = outliersOf(cluster)
  assert.equal([...new Set(outliers.map(({ by, signer }) => `${by}>${signer}`))].sort(), ['0>3', '1>3', '2>3', '3>3'])
  for (const one of outliers) assert.match(one.reason, reason)
  assert.not.ok(cluster.done.some(({ effect }) => effect.type === 'accuse'))
}
