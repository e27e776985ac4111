/**
 * The rule by which an input repeats an import (reference/command-details.md, *Repeated imports*). It applies to each
 * import, and to each series as a whole, because the imports that continue a file may each have only a few rows.
 */
import { getOrAdd } from '../../../base/collections.js'
import { type ImportRecord, uncertainRowsOf } from './import-record.js'
import type { ImportRecords } from './import-records.js'
import type { InputRows } from './input-rows.js'
import { countApplied, findKnownRows, type HistoryStep } from './row-comparison.js'
import { type Fingerprint, type Fingerprints, filterRows, wordsOf } from './row-fingerprints.js'

/** The rows of a smaller import, such as a monthly fee, may well recur among other rows. */
export const MIN_IMPORT_SIZE = 5

export interface Comparison {
  records: ImportRecords
  input: InputRows
  firstRows: readonly Fingerprint[]
  /** A series of which a single common row is enough. */
  watchedSeries?: string | undefined
}

/** An import or a series. */
interface Unit {
  series: string
  /** All that it may have done. */
  history: HistoryStep[]
  /** The numbers of rows that it may have applied, and that it had. */
  applied: number
  size: number
}

/** Returns the imports that the input repeats, with all others of their series, oldest first. */
export function findRepeated(comparison: Comparison, candidates: readonly ImportRecord[]): ImportRecord[] {
  const { records, input } = comparison
  const bySeries = new Map<string, ImportRecord[]>()
  for (const record of candidates) getOrAdd(bySeries, record.series, () => []).push(record)
  const longSeries = [...bySeries].filter(([, members]) => members.length > 1 || members[0]?.flag === 'only-new')
  const units = [
    ...candidates.map((record) => unitOfImport(records, record)),
    ...longSeries.map(([series, members]) => unitOfSeries(records, series, members)),
  ]
  const counts = countApplied(
    input,
    units.map(({ history }) => history),
  )
  const repeated = new Set(
    units.filter((unit, i) => repeats(comparison, unit, counts[i] ?? 0)).map(({ series }) => series),
  )
  return candidates.filter(({ series }) => repeated.has(series))
}

/**
 * Returns the small imports that have applied rows of the input since the imports that it repeats. They block nothing,
 * but users send the few rows that have failed in a file of their own, and these rows are no longer new.
 */
export function findSmallSequels(
  { records, input }: Pick<Comparison, 'records' | 'input'>,
  repeated: readonly ImportRecord[],
  candidates: readonly ImportRecord[],
): ImportRecord[] {
  const since = repeated.find(({ unsuccessful }) => unsuccessful.count > 0) ?? repeated.at(-1)
  if (!since) return []
  const small = candidates
    .filter((record) => record.number > since.number && !record.isInexact && !repeated.includes(record))
    .map((record) => ({ record, ...unitOfImport(records, record) }))
    .filter(({ size, applied }) => Math.max(size, applied) < MIN_IMPORT_SIZE)
  if (small.length === 0) return []
  const counts = countApplied(
    input,
    small.map(({ history }) => history),
  )
  return small.filter(({ applied }, i) => 2 * (counts[i] ?? 0) > applied).map(({ record }) => record)
}

/**
 * Whether the input has a row that a series may have applied, and has it more often than the file of `--rest` that the
 * `writer` has left. An edit of that file adds no such rows, whereas a file that has replaced it would repeat them.
 */
export function exceedsRest(
  { records, input }: Pick<Comparison, 'records' | 'input'>,
  writer: ImportRecord,
  all: readonly ImportRecord[],
): boolean {
  const left = findKnownRows(input, leftRowsOf(records, writer), [])
  const fingerprints = filterRows(input.fingerprints, (turn) => !left.isApplied(turn))
  const members = all.filter(({ series }) => series === writer.series)
  const { history } = unitOfSeries(records, writer.series, members)
  const [common = 0] = countApplied({ count: input.count - left.appliedCount, fingerprints }, [history])
  return common > 0
}

/** Returns the last import that has left most of the input's rows in its file of `--rest`. */
export function findWriterOfRows(
  { records, input }: Pick<Comparison, 'records' | 'input'>,
  writers: readonly ImportRecord[],
): ImportRecord | undefined {
  const counts = countApplied(
    input,
    writers.map((writer) => leftRowsOf(records, writer)),
  )
  return writers.findLast((_, i) => 2 * (counts[i] ?? 0) > input.compared)
}

/** Returns a history that counts the rows which an import has left unsigned in its file of `--rest`. */
function leftRowsOf(records: ImportRecords, writer: ImportRecord): HistoryStep[] {
  const removed = possibleRowsOf(records, writer).map((rows): HistoryStep => ({ type: 'removed', rows }))
  return [{ type: 'applied', rows: records.givenRowsOf(writer) }, ...removed]
}

/** Returns the rows that an import has applied, or may have applied. */
export function possibleRowsOf(records: ImportRecords, record: ImportRecord): Fingerprints[] {
  return unitOfImport(records, record).history.map(({ rows }) => rows)
}

/** `common` is the number of the input's rows that the unit has applied. */
function repeats({ input, firstRows, watchedSeries }: Comparison, unit: Unit, common: number): boolean {
  const { series, history, applied, size } = unit
  if (common === 0) return false
  if (series === watchedSeries) return true
  if (Math.max(size, applied) >= MIN_IMPORT_SIZE) return 2 * common > Math.min(applied, input.compared)
  // The rows that failed may have been corrected or removed since.
  const start = firstRows.slice(0, Math.max(size, applied))
  const [atStart = 0] = countApplied({ count: start.length, fingerprints: () => [wordsOf(start)] }, [history])
  return atStart >= applied
}

function unitOfImport(records: ImportRecords, record: ImportRecord): Unit {
  // Two commands that start together with one file must see each other before either has sent a row.
  const isStarting = record.count === 0 && !record.isFinished
  const possible = isStarting ? record.firstRows : uncertainRowsOf(record).map(({ fingerprint }) => fingerprint)
  const history = [records.appliedRowsOf(record), () => [wordsOf(possible)]].map(
    (rows): HistoryStep => ({ type: 'applied', rows }),
  )
  return { series: record.series, history, applied: record.applied + possible.length, size: record.size }
}

function unitOfSeries(records: ImportRecords, series: string, members: readonly ImportRecord[]): Unit {
  const whole: Unit = { series, history: [], applied: 0, size: 0 }
  for (const record of members) {
    const { history, applied, size } = unitOfImport(records, record)
    if (record.flag === 'only-new') {
      whole.history.push({ type: 'skipped', rows: records.flaggedRowsOf(record) })
      whole.applied = Math.max(whole.applied, records.flaggedCount(record))
    }
    whole.history.push(...history)
    whole.applied += applied
    whole.size += size
  }
  return whole
}

/** Returns what an import is known to have done. */
export function historyOf(records: ImportRecords, record: ImportRecord): HistoryStep[] {
  const applied: HistoryStep = { type: 'applied', rows: records.appliedRowsOf(record) }
  if (!record.flag) return [applied]
  return [{ type: record.flag === 'again' ? 'forgotten' : 'skipped', rows: records.flaggedRowsOf(record) }, applied]
}
