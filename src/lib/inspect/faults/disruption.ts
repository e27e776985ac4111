/**
 * Merges what the signers report about a stall, about ignored signers, and about the cost of each root
 * signer. Any report may be a lie, so a fact counts only if more signers state it than may be
 * Byzantine. The exceptions are a signer's statements about itself: its operator's order, and that it
 * holds its own batches back.
 */
import { getOrAdd } from '../../base/collections.js'
import { HOLD_BACK_REASONS, type HoldBackReason } from '../../protocol/core/shares/hold-back-reasons.js'
import { type Margin, marginOf, type Voters } from '../../protocol/diagnostics/quorum-margin.js'
import { LIMITS } from '../../protocol/model/protocol-limits.js'

/** The fields of a current signer's status, which may have any form. */
export interface DisruptionReport {
  readonly by: number
  readonly backstop?: unknown
  readonly rootUsage?: unknown
  /** The numbers of the signers, by their indexes in the reporter's epoch. */
  readonly numbers: readonly number[]
}

/** `by` lists the signers that report the fact. */
interface Fact {
  readonly signer: number
  readonly by: readonly number[]
}

/** What disturbs a cluster, and what its signers do about that. */
export interface Disruption {
  /** The batch is null unless enough signers name the same one. */
  readonly stall: { batchId: string | null; waitedMs: number; by: readonly number[] } | null
  /** The signers that have too many overdue batches. */
  readonly suspects: readonly (Fact & { oldBatches: number })[]
  /** The signers that are ignored for one turn of a stall, which says nothing against them. */
  readonly ignored: readonly Fact[]
  /** The operators' orders. `until` is the earliest end. */
  readonly orders: readonly (Fact & { until: string; isSkipped: boolean })[]
  /** What each root signer's batches have cost. Clients can raise this for an honest signer. */
  readonly costs: readonly RootCost[]
  /** The signers that do not vote or are in doubt, and how many the quorum can do without. */
  readonly margin?: Margin
}

/** Returns the current signers against which there is evidence. */
export function provedIn(faults: {
  evidence: readonly { signers: readonly number[] }[]
  evicted?: readonly number[]
}): number[] {
  const named = new Set(faults.evidence.flatMap(({ signers }) => signers))
  return [...named].filter((signer) => !faults.evicted?.includes(signer))
}

/** Returns the current signers on whose votes a quorum must not depend. */
export function distrustedIn(faults: Parameters<typeof provedIn>[0] & { withholding?: readonly number[] }): number[] {
  return [...provedIn(faults), ...(faults.withholding ?? [])]
}

export interface HoldBack {
  readonly reason: HoldBackReason
  readonly by: readonly number[]
}

export interface RootCost {
  readonly signer: number
  readonly workMs: number
  readonly storedBytes: number
  /** Whether its batches are held back because of their work, and because of their size. */
  readonly isShrunk: boolean
  readonly isSlowed: boolean
  /** The time for which other root signers have waited for its batches. */
  readonly holdUpMs?: number
  /** The share that holds its batches back, with the signers that say so, or null. */
  readonly heldBack?: HoldBack | null
}

/** One signer's statement. */
interface Entry {
  by: number
  fields: Readonly<Record<string, unknown>>
}

export function mergeDisruption(
  reports: readonly DisruptionReport[],
  maxByzantine: number,
  voters?: Voters,
): Disruption {
  const isConfirmed = (entries: readonly Entry[]) => entries.length > maxByzantine
  /** At least one honest signer reports this much, or more. */
  const amount = (entries: readonly Entry[], name: string) =>
    entries.map(({ fields }) => amountIn(fields[name])).sort((a, b) => b - a)[maxByzantine] ?? 0
  const inBackstop = (name: string) => bySigner(reports, ({ backstop }) => Object(backstop)[name])
  const stalls = reports.flatMap(({ by, backstop }) => {
    const fields = Object(Object(backstop).stall)
    return typeof fields.batchId === 'string' ? { by, fields } : []
  })
  const named = stalls.find(({ fields }) => isConfirmed(having(stalls, 'batchId', fields.batchId)))
  const stall = {
    batchId: named?.fields.batchId ?? null,
    waitedMs: amount(stalls, 'waitedMs'),
    by: reportersOf(stalls),
  }
  const orders = inBackstop('orders')
  // A signer that an honest one ignores is missing from that signer's quorum.
  const shutOut = orders.flatMap(([signer, entries]) => (isConfirmed(entries) ? signer : []))
  return {
    stall: isConfirmed(stalls) ? stall : null,
    suspects: inBackstop('suspects').flatMap(([signer, all]) => {
      // Evidence is fetched and verified, and not taken from this list.
      const entries = having(all, 'isProved', false)
      return isConfirmed(entries) ? { signer, by: reportersOf(entries), oldBatches: amount(entries, 'oldBatches') } : []
    }),
    ignored: inBackstop('ignored').flatMap(([signer, all]) => {
      const entries = all.filter(({ fields }) => fields['reason'] !== 'order')
      return isConfirmed(entries) ? { signer, by: reportersOf(entries) } : []
    }),
    orders: orders.flatMap(([signer, entries]) => mergeOrders(signer, entries)),
    costs: bySigner(reports, ({ rootUsage }) => rootUsage)
      .map(([signer, entries]) => ({
        signer,
        workMs: amount(entries, 'workMs'),
        storedBytes: amount(entries, 'storedBytes'),
        isShrunk: isConfirmed(having(entries, 'isShrunk', true).filter(isLasting)),
        isSlowed: isConfirmed(having(entries, 'isSlowed', true)),
        holdUpMs: amount(entries, 'holdUpMs'),
        heldBack: mergeHoldBack(signer, entries, maxByzantine),
      }))
      .filter(({ workMs, storedBytes, holdUpMs, heldBack }) => heldBack || workMs + storedBytes + holdUpMs > 0),
    ...(voters && { margin: marginOf({ ...voters, shutOut }) }),
  }
}

/** A signer gives no reason for a debt that has just begun. */
function isLasting({ fields }: Entry): boolean {
  return fields['heldBackFor'] !== null
}

/** Of the reasons that an honest signer or the root signer itself gives, the gravest is named. */
function mergeHoldBack(root: number, entries: readonly Entry[], maxByzantine: number): HoldBack | null {
  const reasonOf = ({ fields }: Entry) => HOLD_BACK_REASONS.find((reason) => reason === fields['heldBackFor'])
  const isCredible = (some: readonly Entry[]) => some.length > maxByzantine || some.some(({ by }) => by === root)
  const holding = entries.filter(reasonOf)
  if (!isCredible(holding)) return null
  const given = HOLD_BACK_REASONS.map((reason) => ({ reason, entries: having(holding, 'heldBackFor', reason) }))
  const named = given.find((one) => isCredible(one.entries)) ?? given.find((one) => one.entries.length > 0)
  return named ? { reason: named.reason, by: reportersOf(holding) } : null
}

function mergeOrders(signer: number, all: readonly Entry[]): Disruption['orders'] {
  const endOf = ({ fields: { until } }: Entry) => (typeof until === 'string' ? Date.parse(until) : Number.NaN)
  return [false, true].flatMap((isSkipped) => {
    const entries = having(all, 'isSkipped', isSkipped).filter((entry) => endOf(entry) > 0)
    if (entries.length === 0) return []
    return {
      signer,
      by: reportersOf(entries),
      until: new Date(Math.min(...entries.map(endOf))).toISOString(),
      isSkipped,
    }
  })
}

/** Groups the items of a list by the signer that they are about. Each reporter counts once. */
function bySigner(
  reports: readonly DisruptionReport[],
  listOf: (report: DisruptionReport) => unknown,
): [number, Entry[]][] {
  const groups = new Map<number, Entry[]>()
  for (const report of reports) {
    const [{ by, numbers }, list] = [report, listOf(report)]
    for (const fields of Array.isArray(list) ? list.slice(0, LIMITS.signers) : []) {
      const signer = Number.isInteger(fields?.signer) ? numbers[fields.signer] : undefined
      if (signer === undefined) continue
      const group = getOrAdd(groups, signer, (): Entry[] => [])
      if (group.at(-1)?.by !== by) group.push({ by, fields })
    }
  }
  return [...groups].sort(([a], [b]) => a - b)
}

function having(entries: readonly Entry[], name: string, value: unknown): Entry[] {
  return entries.filter(({ fields }) => fields[name] === value)
}

function reportersOf(entries: readonly Entry[]): number[] {
  return entries.map(({ by }) => by).sort((a, b) => a - b)
}

function amountIn(value: unknown): number {
  return Number.isFinite(value) ? Math.max(0, Math.round(Number(value))) : 0
}
