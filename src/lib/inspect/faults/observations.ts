/** Turns what a node reports into observations, each with its age. Any field may be a lie. */
import type { Id } from '../../base/bytes.js'
import { getOrAdd } from '../../base/collections.js'
import { SKEW_WARNING_MS } from '../../base/time.js'
import { episodesAfter, hasExpired } from '../../protocol/diagnostics/ageing.js'
import type { Duties } from '../../protocol/diagnostics/omission-report.js'
import { KIND_OF_SUSPICION, type SuspicionCode, type SuspicionKind } from '../../protocol/model/suspicion.js'
import { signerNamed } from '../drawing/signer-numbers.js'
import { OMISSION_REASONS, type Omission } from './find-omissions.js'

/** The kinds of suspected faults, including those that this command derives itself. */
export type FaultKind = SuspicionKind | 'silent' | 'absent' | 'omits' | 'slander' | 'clock' | 'disk'

/** A suspicion that a node reports. A Byzantine node may omit any optional field. */
interface ReportedSuspicion {
  signer: number
  kind?: SuspicionKind
  code?: SuspicionCode
  reason: string
  count: number
  since: string
  last: string
  ageMs?: number
  episodes?: number
  batchIds: readonly Id[]
}

/** The suspicions and participation statistics of one node. `by` is the node's name, such as `signer 3`. */
export interface NodeSuspicions {
  readonly by: string
  /** Whether the node says that it votes. */
  readonly isReady?: boolean
  /** For how long the node says that it has waited for its disk. */
  readonly diskWaitMs?: number
  readonly suspicion: readonly ReportedSuspicion[]
  /** How far the signers' clocks are ahead of cluster time now, as the node has measured it. */
  readonly clocks?: readonly { signer: number; skewMs: number }[]
  /**
   * `decisions` is the number of decisions that the node examined. `missing` lists the signers
   * absent from the latest decisions, with the number of consecutive absences.
   */
  readonly decisions: number
  readonly missing: readonly { signer: number; missingInARow: number }[]
  readonly duties?: Duties
}

/** One suspected fault, as observed by one node. */
export interface Observation {
  readonly by: string
  readonly signer: number
  readonly kind: FaultKind
  readonly code?: SuspicionCode
  readonly reason: string
  readonly count: number
  readonly since: string | null
  readonly last: string | null
  readonly batchIds: readonly Id[]
  /** These three decide when it expires (`protocol/diagnostics/ageing.ts`). */
  readonly ageMs: number
  readonly episodes: number
  readonly isBrief: boolean
}

/** The observer of what needs no confirmation from other nodes. */
export const THIS_COMMAND = 'this command'

/** A signer is reported as absent once it is missing from this many consecutive decisions. */
const MISSING_IN_A_ROW = 32
/** A disk hangs if one write has taken this long. By then, the others miss the signer's votes. */
const HUNG_DISK_MS = 2000
/** No honest node gives a longer text, and a longer one would be slow to format. */
const MAX_TEXT_LENGTH = 1000

/** The fields of an observation about the present moment. */
const PRESENT = { count: 1, since: null, last: null, batchIds: [], ageMs: 0, episodes: 1, isBrief: false } as const

/** A node that could report the other kinds would pass its claim off as this command's observation. */
const REPORTED_KINDS: ReadonlySet<unknown> = new Set(Object.values(KIND_OF_SUSPICION))

/** Returns all that a node reports, apart from omissions. */
export function observationsIn(report: NodeSuspicions): Observation[] {
  const { by, suspicion, decisions, missing, clocks = [], diskWaitMs = 0 } = report
  const absent = decisions < MISSING_IN_A_ROW ? [] : missing.filter((one) => one.missingInARow >= MISSING_IN_A_ROW)
  const skewed = clocks.filter(({ skewMs }) => Math.abs(skewMs) >= SKEW_WARNING_MS)
  return [
    ...suspicion.map((one) => reportedObservation(by, one)),
    ...absent.map(({ signer, missingInARow: count }): Observation => {
      const reason = `in none of the last ${MISSING_IN_A_ROW} certificates`
      return { ...PRESENT, by, signer, kind: 'absent', reason, count }
    }),
    ...skewed.map(({ signer, skewMs }): Observation => {
      const reason = `its clock is ${skewMs < 0 ? 'behind' : 'ahead of'} cluster time`
      return { ...PRESENT, by, signer, kind: 'clock', reason }
    }),
    ...(diskWaitMs >= HUNG_DISK_MS ? ownObservation(by, 'disk', 'says that its disk hangs') : []),
  ]
}

function reportedObservation(by: string, report: ReportedSuspicion): Observation {
  const { signer, code, count, batchIds, ageMs = 0, episodes = 1 } = report
  const kind = report.kind !== undefined && REPORTED_KINDS.has(report.kind) ? report.kind : 'invalid'
  const fitsKind = code !== undefined && KIND_OF_SUSPICION[code] === kind
  const short = (text: string) => text.slice(0, MAX_TEXT_LENGTH)
  return {
    ...{ by, signer, kind, ...(fitsKind && { code }), count, batchIds },
    ...{ reason: short(report.reason), since: short(report.since), last: short(report.last) },
    ...{ ageMs: Math.max(0, ageMs), episodes, isBrief: kind === 'late' },
  }
}

/** Returns this command's own observation about a node. Returns nothing if the node is a peer. */
export function ownObservation(nodeName: string, kind: FaultKind, reason: string): Observation[] {
  const signer = signerNamed(nodeName)
  return signer === undefined ? [] : [{ ...PRESENT, by: THIS_COMMAND, signer, kind, reason }]
}

/** Returns an observation for each omission. The episodes are counted on each link. */
export function omissionObservations(omissions: readonly Omission[], now: number): Observation[] {
  const links = new Map<string, { ageMs: number; episodes: number }>()
  const observations = omissions
    .map((omission) => ({ ...omission, ageMs: now - Date.parse(omission.time) }))
    .sort((a, b) => b.ageMs - a.ageMs)
    .map(({ signer, to, duty, batchId, time, ageMs, hasResumed }): Observation => {
      const link = getOrAdd(links, `${signer} ${to}`, () => ({ ageMs, episodes: 1 }))
      link.episodes = episodesAfter(link.episodes, link.ageMs - ageMs)
      link.ageMs = ageMs
      return {
        ...{ by: `signer ${to}`, signer, kind: 'omits', reason: OMISSION_REASONS[duty], count: 1 },
        ...{ since: time, last: time, batchIds: [batchId], ...link, isBrief: hasResumed === true },
      }
    })
  const witnesses = new Map<number, Set<string>>()
  for (const one of observations)
    if (!hasExpired(one.ageMs, one)) getOrAdd(witnesses, one.signer, () => new Set()).add(one.by)
  // A signer that omits only some messages resumes all the time, and would lose its witnesses faster
  // than it gains them. It has not recovered while more than one signer still complains.
  return observations.map((one) => ((witnesses.get(one.signer)?.size ?? 0) > 1 ? { ...one, isBrief: false } : one))
}
