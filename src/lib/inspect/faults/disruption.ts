/**
 * Merges what the signers report about a stall, about ignored signers, and about the cost of each root
 * signer. Any report may be a lie, so a fact counts only if more signers state it than may be
 * Byzantine. The exceptions are a signer's statements about itself: its operator's order, and that it
 * holds its own batches back because of its disk.
 */
import { getOrAdd } from '../../base/collections.js'
import { HOLD_BACK_REASONS, type HoldBackReason } from '../../protocol/core/shares/hold-back-reasons.js'
import { type Margin, marginOf, type Voters } from '../../protocol/diagnostics/quorum-margin.js'
import { LIMITS } from '../../protocol/model/protocol-limits.js'
import type { SuspectedFault } from './weigh-suspicions.js'

/** One accident, such as a link that fails until a recovery has ended, makes the others wait for less than this. */
const LONG_HOLD_UP_MS = 15_000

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
  /** Present if batches are held back for a wait that load or another signer may have caused. */
  readonly heldBackFor?: HoldBackReason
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

/** Returns the current signers that may have delayed the batches of others, even if few nodes say so. */
export function delayingIn(
  faults: Parameters<typeof provedIn>[0] & { suspicion: readonly SuspectedFault[] },
): number[] {
  const reported = faults.suspicion.filter(
    ({ kind, isDismissed, isExpired }) => !isDismissed || (!isExpired && (kind === 'late' || kind === 'omits')),
  )
  return [...provedIn(faults), ...reported.map(({ signer }) => signer)]
}

export interface HoldBack {
  readonly reason: HoldBackReason
  readonly by: readonly number[]
}

export interface RootCost {
  readonly signer: number
  readonly workMs: number
  readonly storedBytes: number
  /** Whether `heldBack` names a debt, in a cluster whose state machine needs a limit on work. */
  readonly isShrunk: boolean
  /** Whether its batches are held back because of their size. */
  readonly isSlowed: boolean
  /** The time for which other root signers have waited for its batches. */
  readonly holdUpMs?: number
  /**
   * The share that holds its batches back, with the signers that say so. Null if none does, or if load
   * or another signer may be the cause.
   */
  readonly heldBack?: HoldBack | null
}

/** One signer's statement. */
interface Entry {
  by: number
  fields: Readonly<Record<string, unknown>>
}

/** `delaying` is the result of `delayingIn`. */
export function mergeDisruption(
  reports: readonly DisruptionReport[],
  maxByzantine: number,
  voters?: Voters,
  delaying: readonly number[] = [],
): Disruption {
  const isConfirmed = (entries: readonly Entry[]) => entries.length > maxByzantine
  const inBackstop = (name: string) => bySigner(reports, ({ backstop }) => Object(backstop)[name])
  const stalls = reports.flatMap(({ by, backstop }) => {
    const fields = Object(Object(backstop).stall)
    return typeof fields.batchId === 'string' ? { by, fields } : []
  })
  const named = stalls.find(({ fields }) => isConfirmed(having(stalls, 'batchId', fields.batchId)))
  const stall = {
    batchId: named?.fields.batchId ?? null,
    waitedMs: confirmedAmount(stalls, 'waitedMs', maxByzantine),
    by: reportersOf(stalls),
  }
  const orders = inBackstop('orders')
  // A signer that an honest one ignores is missing from that signer's quorum.
  const shutOut = orders.flatMap(([signer, entries]) => (isConfirmed(entries) ? signer : []))
  const margin = voters && marginOf({ ...voters, shutOut })
  const troubled = [...delaying, ...(margin?.absent ?? []), ...(margin?.doubtful ?? [])]
  return {
    stall: isConfirmed(stalls) ? stall : null,
    suspects: inBackstop('suspects').flatMap(([signer, all]) => {
      // Evidence is fetched and verified, and not taken from this list.
      const entries = having(all, 'isProved', false)
      return isConfirmed(entries)
        ? { signer, by: reportersOf(entries), oldBatches: confirmedAmount(entries, 'oldBatches', maxByzantine) }
        : []
    }),
    ignored: inBackstop('ignored').flatMap(([signer, all]) => {
      const entries = all.filter(({ fields }) => fields['reason'] !== 'order')
      return isConfirmed(entries) ? { signer, by: reportersOf(entries) } : []
    }),
    orders: orders.flatMap(([signer, entries]) => mergeOrders(signer, entries)),
    ...mergeCosts(reports, maxByzantine, troubled),
    ...(margin && { margin }),
  }
}

/**
 * A debt does not say why a batch was slow. An honest root signer runs one up when a silent signer
 * coordinates its batch, or when its clients send most of the load. It is therefore named only for a
 * long wait that stands out, and for which neither load nor a `troubled` signer can account.
 */
function mergeCosts(
  reports: readonly DisruptionReport[],
  maxByzantine: number,
  troubled: readonly number[],
): Pick<Disruption, 'costs' | 'heldBackFor'> {
  const roots = bySigner(reports, ({ rootUsage }) => rootUsage).map(([signer, entries]) => ({
    ...{ signer, entries, holdBack: mergeHoldBack(signer, entries, maxByzantine) },
    recentMs: confirmedAmount(entries, 'recentHoldUpMs', maxByzantine),
    storedBytes: confirmedAmount(entries, 'storedBytes', maxByzantine),
  }))
  const totalMs = roots.reduce((sum, { recentMs }) => sum + recentMs, 0)
  const totalBytes = roots.reduce((sum, { storedBytes }) => sum + storedBytes, 0)
  const isCause = ({ signer, holdBack, recentMs, storedBytes }: (typeof roots)[number]): boolean => {
    if (holdBack?.reason === 'disk') return true
    // The shares of work and of memory fill whenever clients send more than the cluster executes.
    if (holdBack?.reason !== 'hold-up') return false
    if (troubled.some((other) => other !== signer)) return false
    const hasMostOfLoad = 2 * storedBytes > totalBytes
    return !hasMostOfLoad && recentMs >= LONG_HOLD_UP_MS && recentMs > 2 * (totalMs - recentMs)
  }
  const costs = roots.map((root): RootCost => {
    const { signer, entries, storedBytes } = root
    const heldBack = isCause(root) ? root.holdBack : null
    return {
      signer,
      workMs: confirmedAmount(entries, 'workMs', maxByzantine),
      storedBytes,
      isShrunk: heldBack?.reason === 'hold-up' && having(entries, 'isShrunk', true).length > maxByzantine,
      isSlowed: having(entries, 'isSlowed', true).length > maxByzantine,
      holdUpMs: confirmedAmount(entries, 'holdUpMs', maxByzantine),
      heldBack,
    }
  })
  const heldBackFor = roots.find((root) => root.holdBack && !isCause(root))?.holdBack?.reason
  return {
    costs: costs.filter(
      ({ workMs, storedBytes, holdUpMs = 0, heldBack }) => heldBack || workMs + storedBytes + holdUpMs > 0,
    ),
    ...(heldBackFor && { heldBackFor }),
  }
}

/** At least one honest signer reports this much, or more. */
function confirmedAmount(entries: readonly Entry[], name: string, maxByzantine: number): number {
  return entries.map(({ fields }) => amountIn(fields[name])).sort((a, b) => b - a)[maxByzantine] ?? 0
}

/** Of the reasons that an honest signer or the root signer itself gives, the gravest is named. */
function mergeHoldBack(root: number, entries: readonly Entry[], maxByzantine: number): HoldBack | null {
  const reasonOf = ({ fields }: Entry) => HOLD_BACK_REASONS.find((reason) => reason === fields['heldBackFor'])
  const isCredible = (some: readonly Entry[]) => some.length > maxByzantine || some.some(({ by }) => by === root)
  const holding = entries.filter(reasonOf)
  // Each reason is counted apart. An honest report of load would otherwise confirm the liars' report of a full disk.
  const reason = HOLD_BACK_REASONS.find((one) => isCredible(having(holding, 'heldBackFor', one)))
  return reason ? { reason, by: reportersOf(holding) } : null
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
