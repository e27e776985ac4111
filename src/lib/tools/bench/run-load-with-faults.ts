/**
 * Runs a load on a cluster while injecting scheduled faults, and then checks the outcome. Three
 * invariants are always checked: no acknowledged transaction is lost, all honest signers agree on
 * the order, and there is no evidence against an honest signer.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { MusigError } from '../../base/errors.js'
import type { Client } from '../../client/client.js'
import type { SignerStatusResponse } from '../../protocol/contract/status.js'
import type { TransactionResult } from '../../protocol/contract/transactions.js'
import { type ClusterConnection, type ClusterLocation, withCluster } from '../cluster/open-cluster-client.js'
import { clusterStatus } from '../cluster/status/collect-status.js'
import { clientFor, openBenchTarget } from './benchmark.js'
import type { RequestedBenchSettings } from './benchmark-settings.js'
import { BenchWorkload } from './benchmark-workload.js'
import { LoadGenerator, type LoadResult } from './load-generator.js'

/** An action, such as killing a signer, that runs at a fixed time after the start. */
export interface ScheduledEvent {
  afterMs: number
  /** A description for display, such as `kill 3`. */
  text: string
  run: () => Promise<unknown>
}

export interface FaultRunOptions extends ClusterLocation {
  /** The load to generate, or undefined for no load. */
  settings: RequestedBenchSettings | undefined
  /** The scheduled events, sorted by time. */
  events: readonly ScheduledEvent[]
  /** The limits that the measurements must meet, keyed by the names in `MEASURED`. */
  hold: ReadonlyMap<string, number>
}

/** The result of checking one invariant or limit. */
export interface CheckResult {
  what: string
  /** The observed value. */
  seen: string | number
  /** The limit, or null for an invariant that has no numeric limit. */
  limit: number | null
  holds: boolean
}

/**
 * The quantities that are measured under load. `isMinimum` marks those whose limit is a minimum
 * instead of a maximum.
 */
const MEASURED: Readonly<Record<string, { isMinimum?: true; of: (loadResult: LoadResult) => number }>> = {
  executed: { isMinimum: true, of: ({ executed }) => executed },
  perSecond: { isMinimum: true, of: ({ executed, ms }) => round(executed / (ms / 1000)) },
  errors: { of: ({ errors }) => Object.values(errors).reduce((sum, count) => sum + count, 0) },
  p50: { of: latencyAt(50) },
  p90: { of: latencyAt(90) },
  p99: { of: latencyAt(99) },
  max: { of: latencyAt(100) },
}
/** The names of the measurements that can have a limit. Latencies are in milliseconds. */
export const MEASURES: readonly string[] = Object.keys(MEASURED)

/** The time within which all signers must converge after the load and the events have ended. */
const SETTLE_MS = 60_000
const POLL_MS = 250
const REQUEST_TIMEOUT_MS = 10_000
/** The sample of acknowledged transactions is halved whenever it reaches twice this size. */
const MIN_SAMPLE_SIZE = 2_000
/** The states of signers that do not take part in the protocol. */
const INACTIVE_STATES: readonly string[] = ['down', 'paused', 'evicted']
/** The maximum number of lookups in flight. */
const MAX_CONCURRENT_REQUESTS = 16

/**
 * Runs the load and the events, and returns the result of each check. Throws if an event fails or
 * the cluster does not accept the load.
 */
export async function runWithFaults(
  { settings: wanted, events, hold, ...location }: FaultRunOptions,
  signal: AbortSignal,
  onProgress: (detail: string) => void,
): Promise<CheckResult[]> {
  const target = openBenchTarget(location.home, location.cluster)
  const { manifest } = target
  const client = clientFor(target)
  const settings = wanted && { ...wanted, entries: wanted.entries ?? manifest.n }
  const acknowledged = new AcknowledgedTransactions()
  try {
    const before = await transactionsIn(client)
    const drive =
      settings &&
      new LoadGenerator(client, new BenchWorkload(manifest, settings), settings, (seen) => acknowledged.add(seen))
    await drive?.prepare(onProgress)
    const startedAt = performance.now()
    const [loadResult] = await Promise.all([
      drive && settings ? drive.run(settings.seconds * 1000, signal) : undefined,
      runEvents(events, startedAt, signal, onProgress),
    ])
    signal.throwIfAborted()
    onProgress('waiting for all signers to agree on the order')
    const always = await withCluster(location, async (connection) => {
      const { held, states } = await waitForConvergence(connection, signal)
      onProgress(`looking up ${acknowledged.sample.length} transactions`)
      return [...held, await checkDurability(connection.client, acknowledged, states, before)]
    })
    const measured = [...hold].flatMap(([what, limit]): CheckResult[] => {
      const measure = MEASURED[what]
      if (!measure || !loadResult) return [{ what, seen: 'not measured without a load', limit, holds: false }]
      const seen = measure.of(loadResult)
      return [{ what, seen, limit, holds: measure.isMinimum ? seen >= limit : seen <= limit }]
    })
    return [...always, ...measured]
  } finally {
    client.close()
  }
}

/**
 * Counts the transactions that were acknowledged to clients, and keeps an evenly spaced sample of
 * them.
 */
export class AcknowledgedTransactions {
  count = 0
  sample: TransactionResult[] = []
  #every = 1

  add(results: readonly TransactionResult[]): void {
    for (const result of results) {
      if (this.count++ % this.#every === 0) this.sample.push(result)
      if (this.sample.length < 2 * MIN_SAMPLE_SIZE) continue
      this.sample = this.sample.filter((_, i) => i % 2 === 0)
      this.#every *= 2
    }
  }
}

async function runEvents(
  events: readonly ScheduledEvent[],
  startedAt: number,
  signal: AbortSignal,
  onProgress: (detail: string) => void,
): Promise<void> {
  for (const { afterMs, text, run } of events) {
    await sleep(Math.max(0, startedAt + afterMs - performance.now()), undefined, { signal })
    onProgress(text)
    await run()
  }
}

interface Convergence {
  held: CheckResult[]
  /** The status of each running honest signer, by signer index. */
  states: ReadonlyMap<number, SignerStatusResponse>
}

/** Waits until all running honest signers have decided every batch and agree on the order. */
async function waitForConvergence({ client, folder }: ClusterConnection, signal: AbortSignal): Promise<Convergence> {
  const startedAt = performance.now()
  for (;;) {
    signal.throwIfAborted()
    const { signers } = await clusterStatus(folder, { digests: 'none' })
    const honest = signers.filter(({ lie: strategy, state }) => strategy === null && !INACTIVE_STATES.includes(state))
    const responses = await Promise.all(
      honest.map(async ({ index }) => {
        const state = await client.status({ from: index, timeoutMs: REQUEST_TIMEOUT_MS }).catch(() => undefined)
        return state ? [[index, state] as const] : []
      }),
    )
    const states = new Map(responses.flat())
    const all = [...states.values()]
    const orders = new Set(all.map(({ orderDigest, machineDigest }) => `${orderDigest} ${machineDigest}`)).size
    const hasConverged = all.length === honest.length && orders === 1 && all.every(({ undecided }) => undecided === 0)
    if (!hasConverged && performance.now() < startedAt + SETTLE_MS) {
      await sleep(POLL_MS, undefined, { signal })
      continue
    }
    const byzantine = new Set(
      signers.flatMap(({ lie: strategy, seat: manifestIndex }) =>
        strategy === null || manifestIndex === null ? [] : [manifestIndex],
      ),
    )
    const accused = all.flatMap(({ evidence }) => evidence.flatMap((proof) => proof.signers))
    const falselyAccused = [...new Set(accused.filter((signer) => !byzantine.has(signer)))]
    const open = all.reduce((max, { undecided }) => Math.max(max, undecided), 0)
    return {
      states,
      held: [
        {
          what: 'one order everywhere',
          seen: hasConverged
            ? `${all.length} signers`
            : `${orders} orders at ${all.length} of ${honest.length} signers, ${open} batches undecided`,
          limit: null,
          holds: hasConverged,
        },
        {
          what: 'no honest signer accused',
          seen: falselyAccused.length === 0 ? 'none' : `signers ${falselyAccused.join(', ')}`,
          limit: null,
          holds: falselyAccused.length === 0,
        },
      ],
    }
  }
}

/**
 * Checks that no acknowledged transaction is lost: every signer must have executed at least as many
 * transactions, and each sampled transaction must be found in its acknowledged batch.
 */
export async function checkDurability(
  client: Client,
  acknowledged: AcknowledgedTransactions,
  states: ReadonlyMap<number, SignerStatusResponse>,
  before: number,
): Promise<CheckResult> {
  const signers = [...states.keys()]
  const few = [...states].filter(([, { transactions }]) => transactions - before < acknowledged.count)
  const lost: string[] = few.map(([signer]) => `signer ${signer} has fewer transactions`)
  const left = [...acknowledged.sample.entries()]
  const lookUpSample = async () => {
    for (let next = left.pop(); next; next = left.pop()) {
      const [i, { txId, batchId, index }] = next
      const from = signers[i % signers.length] ?? 0
      const now = await client.show(txId, { from, timeoutMs: REQUEST_TIMEOUT_MS }).catch((error: unknown) => {
        if (error instanceof MusigError) return undefined
        throw error
      })
      if (now?.batchId !== batchId || now.index !== index) lost.push(`signer ${from} lacks ${txId}`)
    }
  }
  await Promise.all(Array.from({ length: MAX_CONCURRENT_REQUESTS }, lookUpSample))
  const [first] = lost
  return {
    what: 'nothing lost that a client was told',
    seen:
      first === undefined
        ? `${acknowledged.count} transactions`
        : `${first}${lost.length > 1 ? `, ${lost.length} in all` : ''}`,
    limit: null,
    holds: first === undefined && signers.length > 0,
  }
}

async function transactionsIn(client: Client): Promise<number> {
  return (await client.briefStatus()).transactions
}

function latencyAt(percentile: number): (loadResult: LoadResult) => number {
  return ({ latencies }) => round(Math.min(latencies.getValueAtPercentile(percentile), latencies.maxValue) / 1000)
}

function round(value: number): number {
  return Math.round(value * 10) / 10
}
