/**
 * Builds the timeline of a batch (protocol/ballot-0.md, *Ballot 0*) from the events that each
 * signer recorded: spans, ballots and tree timeouts. `critical-path.ts` finds the critical
 * path, `clock-skew.ts` corrects clock skew, and `timeline-text.ts` and
 * `timeline-svg.ts` draw the result.
 */
import type { Id } from '../../base/bytes.js'
import type { TimelineEvent } from '../../protocol/diagnostics/batch-timeline.js'
import { type TreeParameters, treeOf } from '../../protocol/model/aggregation-tree.js'
import { coordinatorsOf } from '../../protocol/model/signer-priority.js'
import type {
  ReportingState,
  Span,
  SpanKind,
  TimelineBallot,
  TimelineData,
  TimelineRetry,
  TimelineSigner,
  TimelineStep,
} from '../batch/diagram-data.js'
import { clockShifts } from './clock-skew.js'
import { criticalPath } from './critical-path.js'

/**
 * One signer's events for a batch, in milliseconds by its own clock. `moments` is null if the
 * signer has discarded them.
 */
export interface TimelineReport {
  readonly status: TimelineData['status']
  readonly moments: readonly TimelineEvent[] | null
}

/**
 * Builds the timeline of a batch from one report per signer. A report is null if the signer does
 * not respond, and undefined if the signer does not have the batch.
 */
export function buildTimeline(
  manifest: TreeParameters & { readonly signers: readonly { name: string; region: string }[] },
  batchId: Id,
  initiator: number,
  reports: readonly (TimelineReport | null | undefined)[],
  batchBytes?: number,
): TimelineData {
  const tree = treeOf(batchId, initiator, manifest, batchBytes)
  const recorded = new Map(
    tree.permutation.flatMap((signer) =>
      reports[signer]?.moments ? [[signer, reports[signer].moments] as const] : [],
    ),
  )
  const shifts = clockShifts(tree, recorded)
  const atShifted = ({ at }: TimelineEvent, signer: number) => at + (shifts.get(signer) ?? 0)
  const all = [...recorded].flatMap(([signer, events]) => events.map((event) => atShifted(event, signer)))
  const [firstEvent] = recorded.get(initiator) ?? []
  const zero = firstEvent ? atShifted(firstEvent, initiator) : Math.min(...all)
  const totalMs = all.length === 0 ? 0 : rounded(Math.max(...all) - zero)
  const signers = tree.permutation.map((signer): TimelineSigner => {
    const events = (recorded.get(signer) ?? []).map((event): TimelineStep => {
      const { at: _, ...rest } = event
      return { ...rest, atMs: rounded(atShifted(event, signer) - zero) }
    })
    return {
      signer,
      parent: tree.parentOf(signer) ?? null,
      depth: tree.depthOf(signer),
      name: manifest.signers[signer]?.name,
      region: manifest.signers[signer]?.region || undefined,
      telling: reportingStateOf(reports[signer]),
      clockShiftMs: rounded(shifts.get(signer) ?? 0),
      moments: events,
      spans: spansOf(events, signer === initiator, totalMs),
    }
  })
  const statuses = reports.flatMap((one) => (one ? [one.status] : []))
  return {
    batchId,
    root: initiator,
    n: manifest.n,
    status: statuses.includes('executed') ? 'executed' : statuses.includes('committed') ? 'committed' : 'pending',
    totalMs,
    signers,
    criticalPath: criticalPath(signers, initiator),
    ballots: ballotsOf(signers, coordinatorsOf(manifest, { id: batchId, initiator })),
    retries: retriesOf(signers),
  }
}

function reportingStateOf(reports: TimelineReport | null | undefined): ReportingState {
  if (reports === null) return 'silent'
  if (reports === undefined) return 'unknown'
  return reports.moments === null ? 'forgotten' : 'told'
}

/**
 * Divides a signer's events into spans. The last span ends at execution, or else at the last known
 * event.
 */
function spansOf(events: readonly TimelineStep[], isRoot: boolean, totalMs: number): Span[] {
  const first = (...kinds: TimelineStep['what'][]) =>
    events.find(({ what, ballot = 0 }) => kinds.includes(what) && ballot === 0)?.atMs
  const arrived = first('proposed')
  if (arrived === undefined) return []
  const decided = events.find(({ what }) => what === 'locked' || what === 'certified')?.atMs
  const end = first('executed') ?? totalMs
  const ordered = first('ordered')
  const hasLockRound = first('endorsed', 'endorsement sent', 'lock seen') !== undefined
  const cuts: { at: number | undefined; kind: SpanKind; ballot?: number }[] = [
    // Phase 1a lasts while the proposal travels down the tree to this signer.
    { at: Math.min(0, arrived), kind: '1a' },
    { at: arrived, kind: '1b' },
    { at: isRoot ? undefined : first('vote sent'), kind: '2' },
    { at: ordered, kind: hasLockRound ? 'lock' : '3a' },
    { at: first('lock seen'), kind: '3a' },
    { at: isRoot || ordered === undefined ? undefined : first('accept sent'), kind: '3b' },
    ...ballotsAbove(events).map((ballot) => ({
      at: events.find((event) => event.ballot === ballot)?.atMs,
      kind: 'ballot' as const,
      ballot,
    })),
    { at: decided, kind: 'waits' },
  ]
  const known = cuts.flatMap(({ at, ...cut }) =>
    at !== undefined && (cut.kind === 'waits' || at < (decided ?? end)) ? [{ at, ...cut }] : [],
  )
  const sorted = known.sort((a, b) => a.at - b.at)
  return sorted.flatMap(({ at, ...cut }, i) => {
    const toMs = Math.min(sorted[i + 1]?.at ?? end, end)
    return toMs > at ? [{ ...cut, fromMs: at, toMs }] : []
  })
}

function ballotsAbove(events: readonly TimelineStep[]): number[] {
  return [...new Set(events.flatMap(({ ballot = 0 }) => (ballot > 0 ? [ballot] : [])))].sort((a, b) => a - b)
}

function ballotsOf(signers: readonly TimelineSigner[], coordinators: readonly number[]): TimelineBallot[] {
  const ballots = ballotsAbove(signers.flatMap(({ moments: events }) => events))
  return ballots.map((ballot) => {
    const counted = (kind: TimelineStep['what']) =>
      signers.filter(({ moments: events }) => events.some((event) => event.what === kind && event.ballot === ballot))
        .length
    const times = signers.flatMap(({ moments: events }) =>
      events.filter((event) => event.ballot === ballot).map(({ atMs }) => atMs),
    )
    return {
      ballot,
      coordinator: coordinators[ballot % coordinators.length] ?? 0,
      fromMs: Math.min(...times),
      wanted: counted('timed out'),
      promised: counted('promised'),
      ...(counted('endorsed') > 0 && { endorsed: counted('endorsed') }),
      accepted: counted('accepted'),
    }
  })
}

function retriesOf(signers: readonly TimelineSigner[]): TimelineRetry[] {
  const retries = signers.flatMap(({ signer: by, moments: events }) =>
    events.flatMap(({ what, signer, atMs }) => (what === 'late' && signer !== undefined ? [{ by, signer, atMs }] : [])),
  )
  return retries.sort((a, b) => a.atMs - b.atMs)
}

/** Rounds milliseconds to two decimals. */
function rounded(ms: number): number {
  return Math.round(ms * 100) / 100
}
