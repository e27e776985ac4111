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
  const { awaits, waitedMs, signers } = overdue
  const [txId, at] = [overdue.txId.slice(0, SHOWN_ID_DIGITS), clusterFlagSuffix(cluster)]
  // A later release may wait for other things.
  const what = Object.hasOwn(AWAITED, awaits) ? AWAITED[awaits] : awaits
  const wait = `Work is overdue at ${named(signers)}: transaction ${txId} has waited ${Math.round(waitedMs / 1000)} s for ${what}; for details, run: musig tx why ${txId}${at}`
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
