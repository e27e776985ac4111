/** What the explorer learns from polling a cluster, made up for tests that need no processes. */

import type { SignerData } from '../../../src/lib/inspect/faults/format-signer-report.js'
import type { TransactionResult } from '../../../src/lib/protocol/contract/transactions.js'
import { boundsOf } from '../../../src/lib/protocol/model/manifest.js'
import type { Overview } from '../../../src/lib/tools/explorer/cluster-data-source.js'

export const ID = 'ab'.repeat(32)

/** The signers that are down, that reach only each other, and that are provably faulty. */
export interface Trouble {
  down?: number[]
  cutOff?: number[]
  proved?: number[]
}

/** A transfer that the key `5e5e…` sent at noon on 2 January 2026. */
export function sampleTransaction(): TransactionResult {
  return {
    ...{ txId: ID, batchId: ID, position: { 'acct:alice': 3 }, index: 0, status: 'executed', path: 'fast', ballot: 0 },
    ...{ score: 1, votes: 4, latencyMs: 5, phases: {}, receipt: { ok: true, result: { balances: { alice: 90 } } } },
    ...{ client: '5e'.repeat(32), time: Date.UTC(2026, 0, 2, 12) / 1000 },
    json: { op: 'transfer', from: 'alice', to: 'bob', amount: 10 },
  }
}

/** A cluster of `n` signers. `text` stands in every field that a node or a manifest chooses. */
export function sampleOverview(n: number, { down = [], cutOff = [], proved = [] }: Trouble = {}, text = 'a'): Overview {
  const tolerance = { a: 1, b: 2 }
  const bounds = boundsOf(n, tolerance)
  const all = [...Array(n).keys()]
  const reached = (index: number) =>
    all.filter((other) => other !== index && !down.includes(other) && cutOff.includes(other) === cutOff.includes(index))
  const stateOf = (index: number) =>
    down.includes(index) ? 'down' : reached(index).length + 1 < bounds.quorum ? 'no quorum' : 'ready'
  const signers = all.map((index): Overview['status']['signers'][number] => ({
    ...{ index, name: text, publicKey: ID, url: text, pid: 1, epoch: 0, seat: index, evictedIn: null, returning: null },
    ...{ state: stateOf(index), lie: proved.includes(index) ? text : null, knowsToken: true, executed: 3 },
    ...{ machine: null, unreachable: null, linkProblems: [], version: text, capabilities: [], limits: null },
    ...{ clockSkewMs: 0, knowsClusterTime: true, oldestWait: null, head: null, sinks: [] },
    ...{ orderDigest: ID, epochOrderDigest: ID, executedDigest: ID, machineDigest: ID },
  }))
  const reports = all.map((node) => {
    const own = { connected: reached(node), transactions: 7, uptimeMs: 90_000, storeBytes: 4096 }
    const status = down.includes(node) ? null : (own as Overview['reports'][number]['status'])
    return { node, name: `signer ${node}`, status, conduct: null, proofs: [] }
  })
  const proof = { batchIds: [ID], reason: text, since: '2026-01-02T03:04:05.678Z', heldBy: [text], file: text }
  const evidence = proved.map((signer) => ({ kind: 'double-vote' as const, signers: [signer], ...proof }))
  return {
    status: {
      ...{ cluster: 'default', id: ID, epoch: 0, ...bounds, deltaMs: 50, unstarted: 0, ended: [], peers: [] },
      ...{ ready: signers.some(({ state }) => state === 'ready'), halted: false, signers, orders: [] },
      ...{ stalled: false, overdue: null, head: null },
      ...{ limitWarnings: [], retentionSeconds: null, timeBoundMs: null, order: 'default' },
      machine: { name: text, compared: [], majority: [], differing: [] },
      network: { partition: [], links: [] },
    },
    tolerance,
    faults: { evidence, suspicion: [], asked: [text], silent: [text], advice: text },
    reports,
    latest: [sampleTransaction()],
  }
}

/** One signer of a sample cluster. */
export function sampleSigner({ faults }: Overview, index: number, text = 'a'): SignerData {
  return {
    ...{ index, name: text, region: text, publicKey: ID, linkKey: ID, state: text, executed: 3, faults },
    latencyMs: { vote: { p50: 1, p95: 2, p99: 3 }, commit: null, execute: null },
    votes: { given: 3, missed: 1 },
    seen: [{ by: text, decisions: 3, counted: 2, missingInARow: 1 }],
  }
}
