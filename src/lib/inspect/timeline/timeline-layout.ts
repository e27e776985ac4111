/**
 * The layout that the text and SVG timelines share: the styles and names of spans, the choice of
 * signers to draw, and the captions.
 */
import { cut } from '../../base/terminal-width.js'
import {
  DIAGRAM_LIMITS,
  type PathStep,
  type ReportingState,
  type SpanKind,
  type TimelineBallot,
  type TimelineData,
  type TimelineSigner,
} from '../batch/diagram-data.js'
import { signerRanges, toNumber } from '../drawing/signer-numbers.js'
import type { Ink } from '../drawing/svg-primitives.js'
import { batchText, count, milliseconds } from '../drawing/terminal-formatting.js'

/** All kinds of spans, in protocol order. */
const KINDS: readonly SpanKind[] = ['1a', '1b', '2', 'lock', '3a', '3b', 'ballot', 'waits']

/** The style of one kind of span: its terminal character, its colour and its legend text. */
export interface SpanStyle {
  readonly mark: string
  readonly tone: Ink
  readonly word: string
}

/** The style of each kind of span. A ballot is drawn as its number. */
export const SPANS: Record<SpanKind, SpanStyle> = {
  '1a': { mark: '·', tone: 'faint', word: '1a proposal in transit' },
  '1b': { mark: '▒', tone: 'info', word: '1b voting, gathering votes' },
  '2': { mark: '─', tone: 'faint', word: '2 waiting for the root' },
  lock: { mark: '▄', tone: 'warn', word: 'lock round: endorsing, awaiting the lock' },
  '3a': { mark: '█', tone: 'warn', word: '3a accepting, gathering accepts' },
  '3b': { mark: '═', tone: 'faint', word: '3b waiting for the certificate' },
  ballot: { mark: '#', tone: 'bad', word: 'a later ballot, by its number' },
  waits: { mark: '░', tone: 'good', word: 'committed, awaiting execution' },
}

const REPORTING_LABELS: Record<ReportingState, string> = {
  told: '',
  forgotten: 'times no longer kept',
  unknown: 'does not have the batch',
  silent: 'does not respond',
}

/** Selects the signers to draw: as many complete levels of the tree as fit, from the root down. */
export function drawnSigners({ signers }: TimelineData): readonly TimelineSigner[] {
  if (signers.length <= DIAGRAM_LIMITS.timelineSigners) return signers
  const deepest =
    signers.filter((_, i) => i > 0).sort((a, b) => a.depth - b.depth)[DIAGRAM_LIMITS.timelineSigners - 1]?.depth ?? 1
  return signers.filter(({ depth }) => depth < deepest)
}

/** Returns the title of the text and SVG timelines. */
export function timelineTitle(data: TimelineData): string {
  const { n, status, totalMs, root } = data
  const end = `${status === 'executed' ? 'executed at the last signer' : status} after ${milliseconds(totalMs)}`
  return `Timeline of ${batchText(data)} · root ${root} · ${count(n, 'signer')} · ${hasReportedTimes(data) ? end : `${status}, no times reported`}`
}

/** Whether any signer reports times. */
export function hasReportedTimes({ signers }: TimelineData): boolean {
  return signers.some(({ telling }) => telling === 'told')
}

/**
 * Returns the text after a signer's bar: the time at which it executed the batch, or the reason why
 * it has no bar.
 */
export function rowSuffix({ telling, moments: events }: TimelineSigner): string {
  if (telling !== 'told') return REPORTING_LABELS[telling]
  const executed = events.find(({ what }) => what === 'executed')
  return executed ? milliseconds(executed.atMs) : 'not executed'
}

/** Returns a signer's label: its number, its truncated name, and ≈ if its clock was corrected. */
export function labelOf({ signer, name, clockShiftMs }: TimelineSigner): string {
  const shown = name === undefined || name === '' ? `${signer}` : `${signer} ${cut(name, DIAGRAM_LIMITS.nameColumns)}`
  return clockShiftMs === 0 ? shown : `${shown} ≈`
}

/** Returns the kinds of spans that occur in the timeline, in protocol order. */
export function kindsIn(signers: readonly TimelineSigner[]): SpanKind[] {
  const kinds = new Set(signers.flatMap(({ spans }) => spans.map(({ kind }) => kind)))
  return KINDS.filter((kind) => kinds.has(kind))
}

/** Describes each step of the critical path in a short phrase. */
export function pathPhrases(path: readonly PathStep[]): string[] {
  return path.map(({ signer, what, atMs }) => `${signer} ${what} ${milliseconds(atMs)}`)
}

/**
 * Returns the notes below the bars, on later ballots, tree timeouts, clock skew and omitted
 * signers.
 */
export function remarks(data: TimelineData): string[] {
  const { signers, ballots, retries } = data
  const moved = signers.filter(({ clockShiftMs }) => clockShiftMs !== 0)
  const left = signers.length - drawnSigners(data).length
  const parents = new Set(signers.map(({ parent }) => parent))
  return [
    ...ballots.map(ballotText),
    ...retries
      .slice(0, DIAGRAM_LIMITS.retries)
      .map(
        ({ by, signer, atMs }) =>
          `Signer ${by} stopped waiting for signer ${signer} at ${milliseconds(atMs)}${parents.has(signer) ? ' and contacted its children directly' : ''}`,
      ),
    ...(retries.length > DIAGRAM_LIMITS.retries
      ? [`and ${retries.length - DIAGRAM_LIMITS.retries} more timeouts`]
      : []),
    !hasReportedTimes(data)
      ? 'Signers keep the times of their latest batches only, and lose them when they restart.'
      : moved.length === 0
        ? 'The signers’ clocks are consistent; all times count from the start of phase 1a at the root.'
        : `≈ ${signerRanges(moved.map(({ signer }) => signer))}: skewed clock; the times are shifted so that the PROPOSE to the signer and the VOTE from it take equally long.`,
    ...(left > 0 ? [`${count(left, 'signer')} of the lower levels are not drawn; --json includes all.`] : []),
  ]
}

function ballotText({ ballot, coordinator, fromMs, wanted, promised, endorsed, accepted }: TimelineBallot): string {
  return `Ballot ${ballot} from ${milliseconds(fromMs)}, coordinator ${coordinator}: requested by ${wanted}, promised by ${promised}, ${endorsed === undefined ? '' : `endorsed by ${endorsed}, `}accepted by ${accepted}`
}

/** Returns the timeline with the signers' numbers in place of their indexes. */
export function numberedTimeline(data: TimelineData): TimelineData {
  const numberOf = toNumber(data)
  const numbered = <T extends { signer?: number | undefined }>(one: T): T =>
    one.signer === undefined ? one : { ...one, signer: numberOf(one.signer) }
  return {
    ...data,
    numbers: undefined,
    root: numberOf(data.root),
    signers: data.signers.map((one) => ({
      ...numbered(one),
      parent: one.parent === null ? null : numberOf(one.parent),
      moments: one.moments.map(numbered),
    })),
    criticalPath: data.criticalPath.map(numbered),
    ballots: data.ballots.map((one) => ({ ...one, coordinator: numberOf(one.coordinator) })),
    retries: data.retries.map((one) => ({ ...numbered(one), by: numberOf(one.by) })),
  }
}
