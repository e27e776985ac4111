/**
 * Measures verified writes between distant signers, with the trees and timeouts of a deployment.
 * Real replicas run in virtual time, so the figures are the same on every machine.
 */
import assert from 'node:assert/strict'
import { proveResults } from '../../../src/lib/node/api/writes/add-proofs.js'
import { defaultFanout, type Fanout, treeFields } from '../../../src/lib/protocol/model/fanout.js'
import { boundsOf, parseTolerance } from '../../../src/lib/protocol/model/manifest.js'
import { quantile } from '../../../src/lib/simulator/quantile.js'
import { deploymentTiming } from '../../../src/lib/tools/cluster/default-timeouts.js'
import { resultAt } from '../../../test/simulation/replicas/client.js'
import { type Scenario, scenario } from '../../../test/simulation/replicas/scenario.js'

/** The time that the virtual network takes for a late message. Here every message is late. */
const DELAY_MS = 40
/** In a deep tree, a withheld certificate costs a random number of catch-up rounds, so a few writes say little. */
const WRITES = 25
const ROOT = 0
const TOLERANCE = '1/3'
const PAUSE_MS = 100
const TIMEOUT_MS = 60_000

/** For each case, the one-way delays that each write took. */
export interface WideAreaFigures {
  healthy: number[]
  withheld: number[]
  /** The messages that the root signer sends for a write in the healthy cluster. */
  messages: { ordering: number; results: number }
}

/** Submits one write after another, and waits for each one's result certificate. */
async function timeWrites(s: Scenario, writes: number): Promise<number[]> {
  const replica = s.host(ROOT).replica ?? assert.fail('the root signer does not run')
  const { role, executor, results } = replica
  const delays: number[] = []
  while (delays.length < writes) {
    const startedAt = s.cluster.time.now
    const { txId, transaction } = s.client.newWrite([`key:${startedAt}`])
    await role.submit([transaction])
    assert.ok(await executor.queue.until(() => executor.isExecuted(txId), TIMEOUT_MS), 'a write was not executed')
    const proved = await proveResults({ certify: (subjects) => results.certify(subjects, 'link') }, [
      resultAt(replica, txId),
    ])
    assert.ok(proved?.proof, 'a write has no proof')
    delays.push((s.cluster.time.now - startedAt) / DELAY_MS)
    await s.advance(PAUSE_MS)
  }
  return delays
}

export async function measureWideArea(n: number, fanout?: Fanout, writes = WRITES): Promise<WideAreaFigures> {
  const tolerance = parseTolerance(TOLERANCE)
  const { tree, treeBytes } = treeFields('random', fanout ?? defaultFanout(tolerance), n)
  const settings = { n, tolerance: TOLERANCE, fanout: tree.fanout, treeBytes, timing: deploymentTiming(DELAY_MS) }
  const figures: WideAreaFigures = { healthy: [], withheld: [], messages: { ordering: 0, results: 0 } }
  await scenario({ ...settings, lateShare: 1, retentionSeconds: 0 }, async (s) => {
    const { network } = s.cluster
    await s.advance(20 * DELAY_MS)
    const sent: string[] = []
    network.tamper = (from, _, message) => {
      if (from === s.host(ROOT).name) sent.push(message.type)
      return message
    }
    figures.healthy = await timeWrites(s, writes)
    const perWrite = (pattern: RegExp) => Math.round(sent.filter((type) => pattern.test(type)).length / writes)
    figures.messages = { ordering: perWrite(/^(propose|order|lock|certificate)$/), results: perWrite(/result/) }

    // The root signer asks its successors first for their result shares.
    const faulty = Array.from({ length: boundsOf(n, tolerance).crashBound }, (_, i) => s.host(ROOT + 1 + i).name)
    network.tamper = (from, _, message) =>
      faulty.includes(from) && /^certificate$|result-share$/.test(message.type) ? undefined : message
    figures.withheld = await timeWrites(s, writes)
    network.tamper = undefined
  })
  return figures
}

const ROWS: readonly [n: number, fanout?: Fanout][] = [[4], [10], [10, 2], [31, 'auto'], [31, 2]]

/** Measures the table of docs/performance.md. A trial has only its first row. */
export async function wideAreaTable(isTrial = false): Promise<string> {
  const lines = [
    '| Signers | `--fanout` | Healthy | f withhold | Messages for ordering | Messages for results |',
    '| --: | --- | --: | --: | --: | --: |',
  ]
  for (const [n, fanout] of isTrial ? ROWS.slice(0, 1) : ROWS) {
    const { healthy, withheld, messages } = await measureWideArea(n, fanout)
    const medians = [healthy, withheld].map((delays) => quantile(delays, 0.5).toFixed(1))
    lines.push(`| ${[n, fanout ?? 'default (flat)', ...medians, messages.ordering, messages.results].join(' | ')} |`)
  }
  return lines.join('\n')
}
