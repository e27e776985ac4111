/**
 * Benchmarks a running cluster: warms up, measures for a fixed time, and compares the result with
 * the hardware limits of this machine.
 */

import { equalBytes } from '../../base/bytes.js'
import { MusigError } from '../../base/errors.js'
import { Client } from '../../client/client.js'
import { createEndpoints, type Endpoint } from '../../client/connections/endpoints.js'
import { localTokenOf, readToken } from '../../client/platform/cluster-file.js'
import { parseMachineName } from '../../protocol/machines/state-machine-versions.js'
import type { Manifest } from '../../protocol/model/manifest.js'
import { ClusterFolder, type ClusterRecord } from '../cluster/cluster-folder.js'
import type { BenchSettings } from './benchmark-settings.js'
import { LoadGenerator, type LoadResult } from './load-generator.js'
import { type HardwareBaselines, measureBaselines } from './measure-hardware-speed.js'
import { type ProbedSigners, probeSigners } from './probe-signers.js'
import { type DistinctVotes, readUsage, type Usage, usedBetween } from './resource-usage.js'
import { openWorkload } from './workload-module.js'

/**
 * The maximum number of requests in flight to one signer. This is half of what a signer accepts.
 */
export const CONNECTIONS = 1024

/** The cluster that a benchmark measures. */
export interface BenchTarget {
  manifest: Manifest
  addresses: readonly string[]
  token: string
  /** The folder that contains the cluster's files. */
  folder: string
  /** Whether the clients verify results; true by default. */
  verify?: boolean
}

/**
 * The results of a benchmark. Times are in milliseconds. “Per transaction” means per transaction
 * executed during the measurement.
 */
export interface BenchResult {
  schema: 1
  n: number
  /** The names of the signers that were down at the start. No figure includes them. */
  down: string[]
  machine: string
  settings: BenchSettings
  /**
   * Whether the measurement was interrupted. If so, the results cover the time until the
   * interruption.
   */
  interrupted: boolean
  /** The duration of the measurement. */
  seconds: number
  executed: number
  refused: number
  errors: Record<string, number>
  /** The reason of the first transaction that failed or ended with an error, if there is one. */
  firstFailure?: string | undefined
  perSecond: number
  latencyMs: { p50: number; p90: number; p99: number; p999: number; max: number }
  /** The fraction of transactions that were decided on the fast path. */
  fastShare: number
  batches: { count: number; perSecond: number; transactions: number; fast: number; slow: number } | null
  /** The mean time that a transaction's batch spent in each phase, measured at its root signer. */
  phasesMs: Record<string, number>
  /** Resource usage per signer, averaged over the running signers. */
  perSigner: {
    cpuMsPerTransaction: number
    sentBytesPerTransaction: number
    messagesPerBatch: number
    appendsPerBatch: number
    signaturesPerBatch: number
    verificationsPerBatch: number
  } | null
  /** The fraction of batches for each number of distinct arrival views in the deciding votes. */
  distinctVotes: DistinctVotes | null
  clientCpuMsPerTransaction: number
  /**
   * Resident memory per signer at the end: the total of all processes, divided by the number of
   * running signers.
   */
  memoryBytes: number | null
  /** The number of processes in which the signers run. */
  processes: number | null
  floors: HardwareBaselines
  /**
   * The batch rate as a fraction of the signing limit. At that limit, all cores are busy with one
   * BLS signature and one verification per signer and batch.
   */
  ofSigningFloor: number | null
  /**
   * Why the signers' metrics could not be read. `batches` and everything derived from them are then
   * null.
   */
  usageFault: string | null
}

/**
 * Reads the manifest, endpoints and token of an existing cluster. Throws `NOT_FOUND` or `BAD_INPUT`
 * if they cannot be read.
 */
export function openBenchTarget(home: string, cluster: string): BenchTarget {
  const folder = new ClusterFolder(home, cluster)
  const record = folder.read()
  const manifest = folder.manifest(record)
  const token = readToken(folder.resolve('token'))
  return { manifest, addresses: currentAddresses(record, manifest), token, folder: folder.path }
}

export function clientFor({ manifest, addresses, token, verify }: BenchTarget): Client {
  const nodes = { addresses, token, localToken: localTokenOf(addresses, manifest, token) }
  return new Client({ ...nodes, manifest, verify, connections: CONNECTIONS })
}

/**
 * Returns the endpoint of each signer, by manifest index. Throws `BAD_INPUT` if the cluster record
 * lacks a signer of the manifest.
 */
function currentAddresses({ name, signers }: ClusterRecord, manifest: Manifest): string[] {
  return manifest.signers.map(({ publicKey, ...joined }) => {
    const known = signers.find((signer) => equalBytes(signer.publicKey, publicKey))
    if (known) return known.url
    throw new MusigError(
      'BAD_INPUT',
      `the address of ${joined.name} is unknown, because it joined after you connected to “${name}”; connect again with the new manifest and addresses: musig cluster connect ${name}`,
    )
  })
}

/**
 * Runs the benchmark. An abort during the warm-up throws; a later abort returns the results so far.
 * Throws the client's error if the cluster is unreachable. If the signers' metrics cannot be read,
 * the result omits resource usage.
 */
export async function bench(
  measured: BenchTarget,
  settings: BenchSettings,
  signal: AbortSignal,
  onProgress: (detail: string) => void,
): Promise<BenchResult> {
  const { manifest, addresses, token, folder } = measured
  const client = clientFor(measured)
  try {
    const probed = await probeSigners(client, manifest)
    const { running } = probed
    onProgress('hardware limits of this machine')
    const linkKeys = manifest.signers.map(({ linkKey }) => linkKey)
    const localToken = localTokenOf(addresses, manifest, token) === undefined ? undefined : () => token
    const endpoints = createEndpoints(addresses, 'signer', { linkKeys, token, localToken, connections: 1 })
    const signers = endpoints.filter((_, signer) => running.includes(signer))
    const floors = await measureBaselines(folder)
    onProgress('preparing the workload')
    const workload = await openWorkload(client, manifest, settings, signal)
    const drive = new LoadGenerator(client, workload, { ...settings, running })
    await drive.prepare(onProgress)
    onProgress(`warming up, ${settings.warmUp} s`)
    await drive.run(settings.warmUp * 1000, signal)
    const before = await tryReadUsage(signers, signal)
    signal.throwIfAborted()
    onProgress(`measuring, ${settings.seconds} s`)
    const clientBefore = process.cpuUsage()
    const loadResult = await drive.run(settings.seconds * 1000, signal)
    const clientCpu = process.cpuUsage(clientBefore)
    onProgress('reading the metrics of the signers')
    const used = before instanceof MusigError ? before : await tryReadUsage(signers, signal)
    const clientCpuMs = (clientCpu.user + clientCpu.system) / 1000
    return resultOf({
      manifest,
      probed,
      settings,
      interrupted: signal.aborted,
      driven: loadResult,
      used: since(before, used),
      floors,
      clientCpuMs,
    })
  } finally {
    client.close()
  }
}

/** Returns the signers' resource usage, or the error that prevented reading it. */
function tryReadUsage(signers: readonly Endpoint[], signal: AbortSignal): Promise<Usage | MusigError> {
  return readUsage(signers, { signal }).catch((error: unknown) => {
    if (error instanceof MusigError) return error
    throw error
  })
}

function since(before: Usage | MusigError, after: Usage | MusigError): Usage | MusigError {
  if (before instanceof MusigError) return before
  return after instanceof MusigError ? after : usedBetween(before, after)
}

interface Measurements {
  manifest: Manifest
  probed: ProbedSigners
  settings: BenchSettings
  interrupted: boolean
  driven: LoadResult
  used: Usage | MusigError
  floors: HardwareBaselines
  clientCpuMs: number
}

/** Computes the benchmark result from the raw measurements. */
export function resultOf({
  manifest,
  probed: { running, down },
  settings,
  interrupted,
  driven: loadResult,
  used,
  floors,
  clientCpuMs,
}: Measurements): BenchResult {
  const { n } = manifest
  const { executed, refused, errors, latencies } = loadResult
  const seconds = loadResult.ms / 1000
  // The histogram returns the upper end of a bucket, so the value is capped at the true maximum.
  const at = (percentile: number) =>
    round(Math.min(latencies.getValueAtPercentile(percentile), latencies.maxValue) / 1000)
  return {
    schema: 1,
    n,
    down,
    machine: parseMachineName(manifest.machine).machine,
    settings,
    interrupted,
    seconds: round(seconds),
    executed,
    refused,
    errors,
    firstFailure: loadResult.firstFailure,
    perSecond: round(executed / seconds),
    latencyMs: { p50: at(50), p90: at(90), p99: at(99), p999: at(99.9), max: round(latencies.maxValue / 1000) },
    fastShare: ratio(loadResult.fast, executed),
    phasesMs: Object.fromEntries([...loadResult.phases].map(([phase, { sum, count }]) => [phase, ratio(sum, count)])),
    clientCpuMsPerTransaction: ratio(clientCpuMs, executed),
    floors,
    ...(used instanceof MusigError
      ? { ...UNKNOWN, usageFault: used.message }
      : { ...costOf(used, executed, seconds, running.length, floors), usageFault: null }),
  }
}

type Cost = Pick<
  BenchResult,
  'batches' | 'perSigner' | 'distinctVotes' | 'memoryBytes' | 'processes' | 'ofSigningFloor'
>

const UNKNOWN: Cost = {
  batches: null,
  perSigner: null,
  distinctVotes: null,
  memoryBytes: null,
  processes: null,
  ofSigningFloor: null,
}

function costOf(used: Usage, executed: number, seconds: number, n: number, floors: HardwareBaselines): Cost {
  const batchesPerSecond = used.batches / seconds
  const signingFloor = (1000 * floors.cores) / (n * (floors.blsSignMs + floors.blsVerifyMs))
  return {
    batches: {
      count: used.batches,
      perSecond: round(batchesPerSecond),
      transactions: ratio(executed, used.batches),
      fast: used.fastBatches,
      slow: used.slowBatches,
    },
    perSigner: {
      cpuMsPerTransaction: ratio(1000 * used.cpuSeconds, n * executed),
      sentBytesPerTransaction: ratio(used.sentBytes, n * executed),
      messagesPerBatch: ratio(used.sentMessages, n * used.batches),
      appendsPerBatch: ratio(used.appends, n * used.batches),
      signaturesPerBatch: ratio(used.signatures, n * used.batches),
      verificationsPerBatch: ratio(used.verifications, n * used.batches),
    },
    distinctVotes: sharesOf(used.distinctVotes),
    memoryBytes: Math.round(used.memoryBytes / n),
    processes: used.processes,
    ofSigningFloor: ratio(batchesPerSecond, signingFloor),
  }
}

function sharesOf(counts: DistinctVotes): DistinctVotes {
  const total = Object.values(counts).reduce((sum, count) => sum + count, 0)
  return Object.fromEntries(
    Object.entries(counts).map(([kinds, count]) => [kinds, ratio(count, total)]),
  ) as DistinctVotes
}

function ratio(total: number, count: number): number {
  return count > 0 ? round(total / count) : 0
}

function round(value: number): number {
  return Math.round(value * 1000) / 1000
}
