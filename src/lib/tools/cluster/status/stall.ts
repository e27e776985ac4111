/** Decides from the signers' reports whether a cluster is stalled, and says what waits for whom. */

import { signerRanges } from '../../../inspect/drawing/signer-numbers.js'
import { AWAITED, isOverdue, stallThresholdOf } from '../../../node/api/status/oldest-wait.js'
import type { LimitUsage, Wait } from '../../../protocol/contract/status.js'
import type { AwaitedBatch } from '../../../protocol/core/sync/awaited-batches.js'
import type { Manifest } from '../../../protocol/model/manifest.js'
import { defaultExpiry } from '../../../protocol/model/retention.js'
import { clusterFlagSuffix } from '../cluster-folder.js'

/** Work that has waited too long. */
export interface Overdue extends Wait {
  /** The signers that report overdue work. */
  signers: number[]
  /** Present if more signers have executed the transaction than may be Byzantine. */
  isExecuted?: true
}

interface Reporter {
  index: number
  state: string
  knowsToken: boolean
  oldestWait: Wait | null
}

const SHOWN_ID_DIGITS = 16

/** Returns the overdue work that most signers name, and whether enough signers report any. */
export function findOverdue(
  manifest: Manifest,
  signers: readonly Reporter[],
): { overdue: Overdue | null; isConfirmed: boolean } {
  const reports = signers.flatMap(({ index, state, oldestWait }) =>
    isOverdue(manifest, state, oldestWait) ? [{ ...oldestWait, index }] : [],
  )
  const [alike = []] = reports
    .map(({ txId, awaits }) => reports.filter((other) => other.txId === txId && other.awaits === awaits))
    .sort((a, b) => b.length - a.length)
  const median = alike.sort((a, b) => a.waitedMs - b.waitedMs)[(alike.length - 1) >> 1]
  if (!median) return { overdue: null, isConfirmed: false }
  const { txId, awaits, waitedMs } = median
  // An operator whose token only its own signer accepts relies on that signer.
  const accessible = signers.filter(({ knowsToken, state }) => knowsToken && state === 'ready').length
  return {
    overdue: { txId, awaits, waitedMs, signers: reports.map(({ index }) => index) },
    isConfirmed: reports.length >= Math.min(accessible, stallThresholdOf(manifest)),
  }
}

/**
 * Asks the ready signers whether the overdue transaction is executed. A signer that lags or lies reports
 * a wait for a transaction that has succeeded long ago.
 */
export async function withExecution(
  overdue: Overdue | null,
  { syncByzantineBound }: Pick<Manifest, 'syncByzantineBound'>,
  signers: readonly Pick<Reporter, 'index' | 'state'>[],
  show: (txId: string, signer: number) => Promise<{ status: string }>,
): Promise<Overdue | null> {
  if (!overdue) return null
  const results = await Promise.all(
    signers
      .filter(({ state }) => state === 'ready')
      .map(({ index }) => show(overdue.txId, index).catch(() => undefined)),
  )
  const executed = results.filter((result) => result?.status === 'executed')
  return executed.length > syncByzantineBound ? { ...overdue, isExecuted: true } : overdue
}

/** Whether most signers report an agreed time by which new transactions have already expired. */
export function expiresNewTransactions(
  manifest: Manifest,
  signers: readonly { limits: LimitUsage[] | null }[],
): boolean {
  const lifetimeSeconds = defaultExpiry(manifest, 0)
  if (lifetimeSeconds === null) return false
  const reports = signers.flatMap(({ limits }) => limits?.find(({ name }) => name === 'time-ahead') ?? [])
  return (
    reports.filter(({ used, max }) => used >= Math.max(max, lifetimeSeconds)).length >
    signers.filter(({ limits }) => limits).length / 2
  )
}

/** Describes overdue work. `absent` lists the current signers that do not vote. */
export function overdueLines(
  { cluster, overdue, stalled }: { cluster: string; overdue: Overdue | null; stalled: boolean },
  absent: readonly number[],
): string[] {
  if (!overdue) return []
  const { awaits, waitedMs, signers, isExecuted } = overdue
  const [txId, at] = [overdue.txId.slice(0, SHOWN_ID_DIGITS), clusterFlagSuffix(cluster)]
  // A later release may wait for other things.
  const what = Object.hasOwn(AWAITED, awaits) ? AWAITED[awaits] : awaits
  const seconds = Math.round(waitedMs / 1000)
  const fact = !isExecuted
    ? `transaction ${txId} has waited ${seconds} s for ${what}`
    : awaits === 'epoch'
      ? `transaction ${txId} is executed, but the epoch has not ended within ${seconds} s`
      : `transaction ${txId} is still unfinished there after ${seconds} s, although other signers have executed it`
  const wait = `Work is overdue at ${named(signers)}: ${fact}; for details, run: musig tx why ${txId}${at}`
  if (!stalled) return [wait]
  if (awaits === 'execution') return [wait, 'A migration or slow transactions keep the state machine busy.']
  return [
    wait,
    absent.length > 0
      ? `The cluster gets no votes from ${named(absent)}, and makes no progress with the others alone.`
      : `Every signer claims to vote. To see what they report about one another, run: musig inspect faults${at}`,
  ]
}

function named(signers: readonly number[]): string {
  return `signer${signers.length > 1 ? 's' : ''} ${signerRanges(signers)}`
}

/** Names the batches for which signers have waited too long, with one line for equal waits. */
export function overdueBatchLines(
  signers: readonly { index: number; overdueBatch?: AwaitedBatch | null }[],
  unreachable: readonly number[],
): string[] {
  const advice = unreachable.length > 0 ? `; bring back ${named(unreachable)}` : ''
  const waits = signers.flatMap(({ index, overdueBatch }) => (overdueBatch ? { ...overdueBatch, index } : []))
  return waits.flatMap(({ index, batchId, isMissing }) => {
    const alike = waits.filter((other) => other.batchId === batchId && other.isMissing === isMissing)
    if (alike[0]?.index !== index) return []
    const who = alike.length > 1 ? `signers ${signerRanges(alike.map((one) => one.index))} have` : `signer ${index} has`
    const seconds = Math.round(Math.min(...alike.map(({ waitedMs }) => waitedMs)) / 1000)
    const why = isMissing ? 'which no signer has supplied' : 'which is not decided'
    return `${who} waited ${seconds} s for batch ${batchId.slice(0, SHOWN_ID_DIGITS)}, ${why}${advice}`
  })
}
