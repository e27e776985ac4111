/**
 * Prepares the arrival times of a transaction and its neighbours for drawing: the line diagram, the
 * table of exact times, and the notes that the text, the SVG and the explorer share.
 */

import { timeText } from '../../base/time.js'
import { millisecondsOf } from '../../protocol/model/fair-order.js'
import { findingOn } from '../batch/verdict.js'
import type { DiagramLine, DiagramPoint, DiagramTick, LineDiagram } from '../drawing/line-diagram.js'
import { signersText, toNumber } from '../drawing/signer-numbers.js'
import { count, shortId } from '../drawing/terminal-formatting.js'
import { type ArrivalTimes, durationText, namesOf, transactionsOf } from './arrival-times.js'
import { type Band, timeAxisOf } from './time-axis.js'

/** An arrival, as an offset from the majority time of the requested transaction. */
type Arrival = Omit<DiagramPoint, 'level'> & { readonly offsetUs: number }

/** The vertical axis of a diagram. `levelOf` also gets all arrivals at the same signer. */
interface Levels extends Pick<LineDiagram, 'ticks' | 'levels'> {
  levelOf(arrival: Arrival, column: readonly Arrival[]): number
}

/** Returns the title of the text and SVG diagrams. It is short enough for the screen of a phone. */
export function arrivalsTitle(data: ArrivalTimes): string {
  return `Arrival of ${namesOf(data)(data.transaction.txId)} at ${count(data.n, 'signer')}`
}

/** Returns the lines of the transactions, in their order. The requested one is marked with ▸. */
function linesOf(data: ArrivalTimes): DiagramLine[] {
  const nameOf = namesOf(data)
  return transactionsOf(data).map((one, line) => {
    const isRequested = one === data.transaction
    return { line, name: `${isRequested ? '▸' : ''}${nameOf(one.txId)}`, letter: 'ABC'.charAt(line), isRequested }
  })
}

/**
 * Returns the line diagram. The `continuous` scale puts each arrival at its exact height, and the
 * `rows` scale puts it into a row of a text grid.
 */
export function arrivalsDiagram(data: ArrivalTimes, scale: 'continuous' | 'rows'): LineDiagram {
  const { majorityTimeUs: originUs, watermarkUs, reportedUpToUs } = data.transaction
  const lines = linesOf(data)
  const numberOf = toNumber(data)
  const arrivals = reportedUpToUs.map((_, signer) =>
    lines
      .flatMap((line): Arrival[] => {
        const { arrivalsUs = [], majoritySigner } = transactionsOf(data)[line.line] ?? {}
        const timeUs = arrivalsUs[signer]
        if (typeof timeUs !== 'number') return []
        const isHighlighted = signer === majoritySigner
        const tip = `signer ${numberOf(signer)}: ${line.name} arrived at ${offsetText(timeUs - originUs)}${isHighlighted ? ', which completed the majority' : ''}`
        return [{ line, offsetUs: timeUs - originUs, tip, isHighlighted }]
      })
      .sort((a, b) => a.offsetUs - b.offsetUs),
  )
  const axis = (scale === 'rows' ? rowLevels : continuousLevels)(timeAxisOf(data), watermarkUs - originUs, arrivals)
  return {
    caption: `arrival time${scale === 'rows' ? ', rounded up' : ''}, first at the bottom`,
    lines,
    columns: arrivals
      .map((column, signer) => ({
        signer: numberOf(signer),
        finding: findingOn(data, numberOf(signer))?.type,
        points: column.map((arrival) => ({ ...arrival, level: axis.levelOf(arrival, column) })),
        isAbsent: reportedUpToUs[signer] === null,
      }))
      .sort((a, b) => a.signer - b.signer),
    ticks: axis.ticks,
    levels: axis.levels,
  }
}

/** Two labels are at least this many levels apart, so that they do not overlap. */
const LABEL_DISTANCE = 0.5

/** Gives each band one level. The arrivals in a gap are drawn in its middle. */
function continuousLevels(bands: readonly Band[], watermarkUs: number): Levels {
  const levelAt = (us: number) => {
    const at = bands.findIndex(({ toUs }) => us <= toUs)
    const band = bands[at]
    return at + (!band || band.isGap ? 0.5 : (us - band.fromUs) / (band.toUs - band.fromUs))
  }
  const isClose = levelAt(watermarkUs) - levelAt(0) < LABEL_DISTANCE
  const thresholds: DiagramTick[] = [
    { level: levelAt(0), label: isClose ? 'majority, watermark' : 'majority', type: 'threshold' },
    { level: levelAt(watermarkUs), label: isClose ? '' : 'watermark', type: 'threshold' },
  ]
  const others = bands.flatMap((band, i): DiagramTick[] => [
    ...(i === 0 && !band.isGap ? [{ level: 0, label: offsetText(band.fromUs) }] : []),
    ...(band.isGap ? [{ level: i + 0.5, label: gapLabel(band), type: 'gap' as const }] : []),
    ...(Number.isFinite(band.toUs) ? [{ level: i + 1, label: offsetText(band.toUs) }] : []),
  ])
  const isFree = ({ level }: DiagramTick) => thresholds.every((one) => Math.abs(one.level - level) >= LABEL_DISTANCE)
  return {
    ticks: [...others.map((tick) => (isFree(tick) ? tick : { ...tick, label: '' })), ...thresholds],
    levels: bands.length + 1,
    levelOf: ({ offsetUs }) => levelAt(offsetUs),
  }
}

/**
 * Gives each band as many rows as one signer has arrivals in it, and labels it with its end. The
 * majority time and the watermark each have a row above the arrivals that they include.
 */
function rowLevels(bands: readonly Band[], watermarkUs: number, arrivals: readonly (readonly Arrival[])[]): Levels {
  const ticks: DiagramTick[] = []
  const slices: { fromUs: number; toUs: number; level: number }[] = []
  const within = (column: readonly Arrival[], fromUs: number, toUs: number) =>
    column.filter(({ offsetUs }) => offsetUs > fromUs && offsetUs <= toUs)
  const addRows = (fromUs: number, toUs: number, minimum: number, tick: Omit<DiagramTick, 'level'>) => {
    const rows = Math.max(minimum, ...arrivals.map((column) => within(column, fromUs, toUs).length))
    slices.push({ fromUs, toUs, level: ticks.length })
    for (let row = 1; row <= rows; row++)
      ticks.push({ ...tick, label: row === rows ? tick.label : '', level: ticks.length })
  }
  const addThreshold = (label: string) => ticks.push({ level: ticks.length, label, type: 'threshold' })
  for (const band of bands) {
    const { fromUs, toUs, isGap } = band
    const isSplit = watermarkUs > fromUs && watermarkUs < toUs
    if (isSplit) {
      addRows(fromUs, watermarkUs, 0, { label: offsetText(watermarkUs) })
      addThreshold('watermark')
    }
    const tick = isGap ? { label: gapLabel(band), type: 'gap' as const } : { label: offsetText(toUs) }
    addRows(isSplit ? watermarkUs : fromUs, toUs, isSplit ? 0 : 1, tick)
    if (toUs === 0) addThreshold('majority')
    if (toUs === watermarkUs) addThreshold('watermark')
  }
  const levelOf = (arrival: Arrival, column: readonly Arrival[]) => {
    const { fromUs = 0, toUs = 0, level = 0 } = slices.find((slice) => arrival.offsetUs <= slice.toUs) ?? {}
    return level + within(column, fromUs, toUs).indexOf(arrival)
  }
  return { ticks, levels: ticks.length, levelOf }
}

function gapLabel({ fromUs, toUs }: Band): string {
  return Number.isFinite(fromUs) ? (Number.isFinite(toUs) ? '' : 'later') : 'earlier'
}

function offsetText(us: number): string {
  return `${us === 0 ? '' : us < 0 ? '-' : '+'}${durationText(Math.abs(us))}`
}

/**
 * Returns the exact times, with one row for each signer and a last row for the majority times and
 * the watermark. A `*` marks the arrival that completed a majority.
 */
export function arrivalsTable(data: ArrivalTimes): { head: string[]; rows: string[][] } {
  const { majorityTimeUs: originUs, watermarkUs, reportedUpToUs } = data.transaction
  const transactions = transactionsOf(data)
  const rows = reportedUpToUs.map((upToUs, signer) => [
    String(toNumber(data)(signer)),
    ...transactions.map(({ arrivalsUs, reportedUpToUs: ends, majoritySigner }) => {
      const timeUs = arrivalsUs[signer]
      if (typeof timeUs !== 'number') return ends[signer] === null ? 'no report' : 'not listed'
      return `${signer === majoritySigner ? '*' : ''}${offsetText(timeUs - originUs)}`
    }),
    upToUs === null ? 'no report' : offsetText(upToUs - originUs),
  ])
  const majorityTimes = transactions.map(({ majorityTimeUs }) => offsetText(majorityTimeUs - originUs))
  return {
    head: ['signer', ...linesOf(data).map(({ name }) => name), 'report ends'],
    rows: [
      ...rows.sort(([a], [b]) => Number(a) - Number(b)),
      ['majority', ...majorityTimes, `watermark ${offsetText(watermarkUs - originUs)}`],
    ],
  }
}

/** Returns the sentences that say what the diagram shows about the requested transaction. */
export function arrivalsFacts(data: ArrivalTimes): string[] {
  const { txId, batchId, majorityTimeUs, majoritySigner, watermarkUs, arrivalsUs, reportedUpToUs } = data.transaction
  const nameOf = namesOf(data)
  const name = nameOf(txId)
  const signersWhere = (holds: (signer: number) => boolean) => [...arrivalsUs.keys()].filter(holds)
  const listed = (what: string, signers: readonly number[]) =>
    signers.length === 0 ? [] : [`${what} ${signersText(signers.map(toNumber(data)))}.`]
  return [
    `Signer ${toNumber(data)(majoritySigner)} completed the majority of ${data.majority} for ${name} at ${timeText(millisecondsOf({ timeUs: majorityTimeUs }), 'ms')}. All times count from then.`,
    `${data.quorum} signers had reported up to the watermark, ${offsetText(watermarkUs - majorityTimeUs)}. Later arrivals do not count in this batch.`,
    ...listed(
      'The batch has no report (×) from',
      signersWhere((signer) => reportedUpToUs[signer] === null),
    ),
    ...listed(
      `${name} is not listed by`,
      signersWhere((signer) => reportedUpToUs[signer] !== null && arrivalsUs[signer] === null),
    ),
    ...transactionsOf(data)
      .filter((one) => one.batchId !== batchId)
      .map(
        (one) => `The times of ${nameOf(one.txId)} come from the reports in its own batch, ${shortId(one.batchId)}.`,
      ),
  ]
}

/** Says what was checked before a diagram was drawn, and what was not. */
export const ARRIVALS_CHECKED =
  'These times are from reports whose signatures, and whose order within each batch, were checked. That the batches were decided in this order is the word of one node; see musig verify order.'
