/** Formats the results of a benchmark as table rows. */
import type { BenchResult } from './benchmark.js'

/** Returns label and value rows for the throughput, latency, resource usage and hardware limits. */
export function benchRows(result: BenchResult): [what: string, figure: string][] {
  const { latencyMs: l, floors, settings } = result
  const errors = Object.entries(result.errors).map(([code, count]) => `${count} ${code}`)
  return [
    [
      'sent',
      `${settings.rate === null ? `by ${settings.clients} clients` : `${settings.rate} per second`}${settings.group > 1 ? `, ${settings.group} per request` : ''}`,
    ],
    ...(result.down.length > 0 ? [['signers that were down', result.down.join(', ')] as [string, string]] : []),
    ...(result.interrupted
      ? [['interrupted', `after ${result.seconds} s of ${settings.seconds} s`] as [string, string]]
      : []),
    ['executed', `${countText(result.executed)}, ${countText(result.perSecond)} per second`],
    ['failed (ordered, but declined)', countText(result.refused)],
    ['request errors', errors.length > 0 ? errors.join(', ') : '0'],
    ...(result.firstFailure ? [['first failure', result.firstFailure] as [string, string]] : []),
    [
      'latency',
      `p50 ${msText(l.p50)} · p90 ${msText(l.p90)} · p99 ${msText(l.p99)} · p99.9 ${msText(l.p999)} · max ${msText(l.max)}`,
    ],
    ...costRows(result),
    ['the client', `${result.clientCpuMsPerTransaction} ms of CPU per transaction`],
    [
      'this machine',
      `${floors.cores} cores · ${floors.bls} sign ${msText(floors.blsSignMs)}, verify ${msText(floors.blsVerifyMs)} · ed25519 verify ${msText(floors.ed25519VerifyMs)} · SHA-256 of 64 KiB ${msText(floors.sha256Ms)} · round trip ${msText(floors.roundTripMs)} · durable 4 KiB ${msText(floors.durableWriteMs)}`,
    ],
  ]
}

/**
 * Returns the rows on resource usage, or one row with the reason if the signers' metrics could not
 * be read.
 */
function costRows({
  batches,
  perSigner,
  distinctVotes,
  memoryBytes,
  processes,
  ofSigningFloor,
  usageFault,
}: BenchResult): [what: string, figure: string][] {
  if (!batches || !perSigner) return [['batches, each signer', `unknown: ${usageFault}`]]
  return [
    [
      'batches',
      `${countText(batches.perSecond)} per second, ${batches.transactions} transactions each; ${countText(batches.fast)} fast, ${countText(batches.slow)} in phase 3 or later`,
    ],
    ['batch rate / signing limit', `${Math.round(1000 * (ofSigningFloor ?? 0)) / 10} %`],
    [
      'each signer',
      `${perSigner.cpuMsPerTransaction} ms of CPU and ${countText(perSigner.sentBytesPerTransaction)} bytes sent per transaction; ${perSigner.messagesPerBatch} messages, ${perSigner.signaturesPerBatch} signatures, ${perSigner.verificationsPerBatch} verifications and ${perSigner.appendsPerBatch} durable writes per batch`,
    ],
    ['distinct votes per batch', sharesText(distinctVotes ?? {})],
    [
      'memory',
      `${Math.round((memoryBytes ?? 0) / 2 ** 20)} MiB for each signer, in ${processes === 1 ? 'one process' : `${processes} processes`}`,
    ],
  ]
}

function sharesText(shares: Partial<Record<string, number>>): string {
  const seen = Object.entries(shares).filter(([, share = 0]) => share > 0)
  return seen.map(([kinds, share = 0]) => `${kinds}: ${Math.round(1000 * share) / 10} %`).join(' · ') || '-'
}

/** Formats a number for display. Values of 100 or more are rounded to whole numbers. */
export function countText(value: number): string {
  return value >= 100 ? Math.round(value).toLocaleString('en-US') : String(value)
}

/** Formats a duration in milliseconds for display. */
export function msText(value: number): string {
  return `${value >= 100 ? Math.round(value) : Number(value.toPrecision(3))} ms`
}
