/**
 * Reads the resource usage and activity of a cluster's signers from their metrics, and computes the
 * difference between two readings.
 */
import { type IncomingMessage, request } from 'node:http'
import { request as secureRequest } from 'node:https'
import { text } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { MusigError } from '../../base/errors.js'
import type { Endpoint } from '../../client/connections/endpoints.js'
import { nodeAgent } from '../../client/platform/node-http.js'

/** Resource usage and activity counters, summed over all signers unless stated otherwise. */
export interface Usage {
  cpuSeconds: number
  sentBytes: number
  sentMessages: number
  fastBatches: number
  slowBatches: number
  /** The highest number of batches that any signer has executed. */
  batches: number
  records: number
  appends: number
  signatures: number
  verifications: number
  distinctVotes: DistinctVotes
  /** The current resident memory of all signers, in bytes. */
  memoryBytes: number
  /** The number of processes in which the signers currently run. */
  processes: number
}

/**
 * The number of decided batches, summed over all signers, for each number of distinct arrival views
 * in the deciding votes.
 */
export type DistinctVotes = Record<'1' | '2' | '3 or 4' | 'more', number>

const APPEND_HISTOGRAM = 'musig_store_append_seconds'
const VOTES_HISTOGRAM = 'musig_distinct_votes'
/**
 * The timeout for one response, which is long because a busy signer responds slowly. The next
 * constant is the deadline after which a signer is no longer retried.
 */
const RESPONSE_TIMEOUT_MS = 20_000
const RETRY_DEADLINE_MS = 60_000
const PAUSE_MS = 250

/** Limits how long requests to signers are retried. */
export interface RetryOptions {
  signal: AbortSignal
  withinMs?: number
}

/**
 * Reads the metrics of every signer, with retries. Throws `UNREACHABLE` if a signer is not running,
 * the deadline passes, or the signal aborts.
 */
export async function readUsage(signers: readonly Endpoint[], retryOptions: RetryOptions): Promise<Usage> {
  const all = (await Promise.all(signers.map((signer) => metricsText(signer, retryOptions)))).map(metricsIn)
  const sum = (name: string) => all.reduce((total, metrics) => total + metrics(name), 0)
  const upTo = (bound: string) =>
    all.reduce((total, metrics) => total + metrics(`${VOTES_HISTOGRAM}_bucket`, `le="${bound}"`), 0)
  const max = (read: (metrics: Metrics) => number) => Math.max(...all.map(read))
  return {
    cpuSeconds: sum('process_cpu_seconds_total'),
    sentBytes: sum('musig_link_sent_bytes_total'),
    sentMessages: sum('musig_link_sent_messages_total'),
    fastBatches: max((metrics) => metrics('musig_batches_total', 'path="fast"')),
    slowBatches: max((metrics) => metrics('musig_batches_total', 'path="slow"')),
    batches: max((metrics) => metrics('musig_batches_total')),
    records: sum('musig_store_records_total'),
    appends: sum(`${APPEND_HISTOGRAM}_count`),
    signatures: sum('musig_bls_signatures_total'),
    verifications: sum('musig_bls_verifications_total'),
    distinctVotes: {
      '1': upTo('1'),
      '2': upTo('2') - upTo('1'),
      '3 or 4': upTo('4') - upTo('2'),
      more: upTo('+Inf') - upTo('4'),
    },
    memoryBytes: sum('process_resident_memory_bytes'),
    processes: all.filter((metrics) => metrics('process_resident_memory_bytes') > 0).length,
  }
}

/**
 * Returns the difference between two readings. Memory and process count are taken from the second
 * reading.
 */
export function usedBetween(before: Usage, after: Usage): Usage {
  const distinctVotes = differences(before.distinctVotes, after.distinctVotes)
  const { distinctVotes: _, ...numbers } = before
  return { ...differences(numbers, after), distinctVotes, memoryBytes: after.memoryBytes, processes: after.processes }
}

function differences<T extends Record<string, number>>(before: T, after: T): T {
  return Object.fromEntries(Object.entries(before).map(([name, value]) => [name, (after[name] ?? 0) - value])) as T
}

/** Returns the sum of a metric over all its series, or over the series with the given label. */
type Metrics = (name: string, label?: string) => number

async function metricsText(signer: Endpoint, { signal, withinMs = RETRY_DEADLINE_MS }: RetryOptions): Promise<string> {
  const deadline = performance.now() + withinMs
  for (;;) {
    const left = deadline - performance.now()
    try {
      signal.throwIfAborted()
      const limit = AbortSignal.any([signal, AbortSignal.timeout(Math.ceil(Math.min(RESPONSE_TIMEOUT_MS, left)))])
      const response = await requestMetrics(signer, limit)
      if (response.statusCode !== 200) throw new Error(`HTTP ${response.statusCode}`)
      return await text(response)
    } catch (error) {
      // A signer that refuses connections has ended, and its counters with it.
      const hasEnded = (error as NodeJS.ErrnoException).code === 'ECONNREFUSED'
      if (hasEnded || signal.aborted || performance.now() + PAUSE_MS >= deadline)
        throw new MusigError('UNREACHABLE', `the metrics of the signer at ${signer.url.origin} cannot be read`, {
          cause: error,
        })
      await sleep(PAUSE_MS)
    }
  }
}

/**
 * Sends the request on a new connection, because the signer may have closed a keep-alive
 * connection.
 */
function requestMetrics(
  { url, oneShotAgent: single, readToken }: Endpoint,
  signal: AbortSignal,
): Promise<IncomingMessage> {
  const headers = readToken === undefined ? {} : { authorization: `Bearer ${readToken}` }
  const send = url.protocol === 'https:' ? secureRequest : request
  return new Promise((resolve, reject) =>
    send(new URL('/metrics', url), { agent: nodeAgent(single), headers, signal }, resolve)
      .on('error', reject)
      .on('close', () => reject(new Error('the connection was closed without a response')))
      .end(),
  )
}

function metricsIn(text: string): Metrics {
  const lines = text.split('\n').flatMap((line) => {
    const match = /^([a-z_]+)(\{[^}]*\})? ([0-9.e+-]+)/.exec(line)
    return match ? [{ name: match[1], labels: match[2] ?? '', value: Number(match[3]) }] : []
  })
  return (name, label = '') =>
    lines
      .filter((line) => line.name === name && line.labels.includes(label))
      .reduce((total, { value }) => total + value, 0)
}
