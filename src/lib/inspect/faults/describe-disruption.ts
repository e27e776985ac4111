/** Describes a stall, the ignored signers and costly root signers, for terminals and the explorer. */
import { timeText } from '../../base/time.js'
import type { HoldBackReason } from '../../protocol/core/shares/hold-back-reasons.js'
import { type Margin, spareSigners } from '../../protocol/diagnostics/quorum-margin.js'
import { signersText } from '../drawing/signer-numbers.js'
import { shortId } from '../drawing/terminal-formatting.js'
import { marginText } from './describe-margin.js'
import { type Disruption, provedIn, type RootCost } from './disruption.js'

/** `evidence` has been verified. */
export interface DisruptionSource {
  readonly disruption?: Disruption
  readonly evidence: readonly { readonly signers: readonly number[] }[]
  readonly evicted?: readonly number[]
}

const HOLD_BACK_CAUSES: Readonly<Record<HoldBackReason, string>> = {
  'hold-up': 'the other signers’ batches have had to wait for them',
  disk: 'they take the most space on a disk that is nearly full',
  memory: 'too many of them wait in memory',
  work: 'their transactions wait for the state machine',
}

/** Returns what needs attention. `at` holds the flags that select the cluster in commands. */
export function disruptionLines({ disruption, evidence, evicted = [] }: DisruptionSource, at: string): string[] {
  if (!disruption) return []
  const { stall, suspects, ignored, orders, costs, heldBackFor } = disruption
  const proved = provedIn({ evidence, evicted })
  const faulty = [...proved, ...suspects.map(({ signer }) => signer)]
  const advice = (signer: number) => shutOutAdvice(signer, faulty, disruption.margin, at)
  const lines: string[] = []
  if (stall) {
    const batch = stall.batchId === null ? 'a batch' : `batch ${shortId(stall.batchId, 16)}`
    const cause = stallCause(disruption.margin, faulty.length > 0)
    lines.push(
      `${reporting(stall.by)} a stall: ${batch} has waited ${seconds(stall.waitedMs)}${cause}. The signers try to end it by ignoring one another in turn.`,
      ...proved.map((one) => `Signer ${one} is provably faulty, and may cause the stall. ${advice(one)}`),
    )
  }
  for (const { signer, by, oldBatches } of suspects)
    lines.push(
      `${reporting(by)} ${oldBatches} overdue batches of signer ${signer}, which is more than it may have in flight. ${advice(signer)}`,
    )
  for (const { signer, by } of ignored)
    lines.push(`${reporting(by)} ignoring signer ${signer} for one turn. That alone says nothing against it.`)
  for (const { signer, by, until, isSkipped } of orders) {
    const state = isSkipped
      ? 'It is SKIPPED while no quorum is linked without that signer.'
      : 'An order is no evidence.'
    lines.push(`${reporting(by)} an operator’s order to ignore signer ${signer} until ${timeText(until)}. ${state}`)
  }
  for (const { signer, heldBack } of costs)
    if (heldBack)
      lines.push(
        `${reporting(heldBack.by)} holding back the batches of signer ${signer}, because ${HOLD_BACK_CAUSES[heldBack.reason]}.`,
      )
  if (costs.some(({ heldBack }) => heldBack))
    lines.push(
      `That is a measured cost, and no proof of a fault: a client, a slow link or a small machine can cause it too. Compare the signers’ costs (musig inspect faults${at}), and see “Shutting a signer out” in docs/operating/faults.md.`,
    )
  if (heldBackFor)
    lines.push(
      `Some batches are held back, because ${HOLD_BACK_CAUSES[heldBackFor]}. Load or any signer can cause that. If it lasts, compare the signers’ costs (musig inspect faults${at}).`,
    )
  return lines
}

/** Links to a quorum mean little if that quorum needs a signer that is in doubt. */
function stallCause(margin: Margin | undefined, hasSuspects: boolean): string {
  if (margin && margin.doubtful.length > 0 && spareSigners(margin) < 0) return `, and the cluster ${marginText(margin)}`
  return ` although a quorum is linked${hasSuspects ? '' : '; cause unknown'}`
}

/** Offers the command only if a quorum remains without all signers that are absent, in doubt or `faulty`. */
function shutOutAdvice(signer: number, faulty: readonly number[], margin: Margin | undefined, at: string): string {
  if (!margin || spareSigners(margin, faulty) >= 0) return `To shut it out, run: musig cluster ignore ${signer}${at}`
  const others = [...new Set([...margin.absent, ...margin.doubtful, ...faulty])]
    .filter((one) => one !== signer)
    .sort((a, b) => a - b)
  const also = others.length > 0 ? ` and ${signersText(others)}` : ''
  return `Do not shut it out: without it${also}, fewer than a quorum would vote.`
}

/** Whether any batches are held back, even if no signer is named for that. */
export function isHeldBack(disruption: Disruption | undefined): boolean {
  return Boolean(disruption?.heldBackFor ?? disruption?.costs.some(({ heldBack }) => heldBack))
}

export function costText(cost: RootCost): string {
  const records = `${(cost.storedBytes / 2 ** 20).toFixed(1)} MiB of records`
  const waits = cost.holdUpMs ? `, ${seconds(cost.holdUpMs)} of waiting by others` : ''
  return `${seconds(cost.workMs)} of execution, ${records}${waits}${cost.heldBack ? ', held back' : ''}`
}

function reporting(signers: readonly number[]): string {
  return `S${signersText(signers).slice(1)} ${signers.length === 1 ? 'reports' : 'report'}`
}

function seconds(ms: number): string {
  return `${Math.round(ms / 1000)} s`
}
