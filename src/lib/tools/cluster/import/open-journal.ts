/**
 * Decides whether an import begins, resumes or is refused, and which of its rows it sends (building/data.md,
 * *Resuming an import*). `repeated-imports.ts` has the rule that compares the input with the records.
 */
import { realpath } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { type Id, toHex } from '../../../base/bytes.js'
import { MusigError, present } from '../../../base/errors.js'
import { type ClusterFolder, clusterFlagSuffix } from '../cluster-folder.js'
import { SampledRecords } from './formats/sampled-records.js'
import { ImportInput, type InputParts } from './import-input.js'
import { ImportJournal } from './import-journal.js'
import {
  type ImportRecord,
  newRecord,
  type OpenRow,
  type RepeatFlag,
  type RestFile,
  uncertainRowsOf,
} from './import-record.js'
import { ImportRecords, RECENT, type RecordList } from './import-records.js'
import * as refusals from './refusals.js'
import {
  exceedsRest,
  findRepeated,
  findSmallSequels,
  findWriterOfRows,
  historyOf,
  possibleRowsOf,
} from './repeated-imports.js'
import type { RetryFile } from './retry-file.js'
import { findKnownRows, type HistoryStep } from './row-comparison.js'
import type { Fingerprints } from './row-fingerprints.js'
import { RowSelection } from './row-selection.js'
import { LineRanges } from './tally.js'
import { type Fate, hasExpired, settleUncertainRows, type Tracer, transactionOf } from './uncertain-rows.js'

export interface JournalRequest extends InputParts {
  folder: Pick<ClusterFolder, 'path' | 'name'>
  tracer: Tracer
  senderKey: Uint8Array
  rest: RetryFile | undefined
  flag: RepeatFlag | undefined
  /** The application's present version. */
  dataVersion: number | undefined
}

/**
 * Throws `ALREADY_EXISTS` if the import could apply a row twice, `VERSION_MISMATCH` if it continues one from before a
 * migration, `BUSY` if it is running, `BAD_INPUT`, and the errors of lookups.
 */
export async function openJournal(request: JournalRequest): Promise<ImportJournal> {
  const records = new ImportRecords(request.folder)
  const input = new ImportInput(request)
  try {
    // A malformed first row is refused before anything is recorded.
    const firstRows = await input.firstRows()
    // Other imports need not wait while a large input is read.
    if (!records.isEmpty || request.rest) await input.rows()
    return await records.locked(async () =>
      new Opening(request, records, input, firstRows, await records.list()).open(),
    )
  } finally {
    await input.close()
  }
}

/** The decision about one input, while the records are locked. */
class Opening {
  /** The fates of the uncertain rows that have been looked up. */
  readonly #fates = new Map<OpenRow, Fate>()
  readonly #settled = new Set<ImportRecord>()
  /** The import whose file of `--rest` the input is. */
  #writer: ImportRecord | undefined

  constructor(
    private readonly request: JournalRequest,
    private readonly records: ImportRecords,
    private readonly input: ImportInput,
    private firstRows: string[],
    private readonly list: RecordList,
  ) {}

  async open(): Promise<ImportJournal> {
    const { request, records, input, list } = this
    const { flag, source, senderKey } = request
    await this.#findWriter()
    const sampled = new SampledRecords(request, records, input)
    const similar = this.#writer ? undefined : await sampled.convertMatching(list.all)
    const unfinished = list.all.filter(
      ({ isFinished, rest, sender, count }) => !isFinished && !rest && count > 0 && sender === toHex(senderKey),
    )
    const begun = (await input.findBegun(unfinished, this.firstRows)).at(-1)
    const resumed = begun && (await this.#resume(begun))
    if (resumed) return resumed
    const repeated = await this.#findRepeated(list.all)
    // A series that was applied again no longer depends on what came before.
    const since = repeated.findLastIndex((record) => record.flag === 'again')
    const inexact = repeated.slice(Math.max(0, since)).findLast(({ isInexact }) => isInexact)
    const vague = inexact ?? (since < 0 ? similar : undefined)
    if (vague && flag !== 'again') throw refusals.repeatsInexactImport(source.name, this.#forAdvice(vague))
    if (flag === 'again') await sampled.discardUnfinished()
    return this.#begin(repeated)
  }

  /** A file of `--rest` has the rows that remain, even if they equal rows that took effect. */
  async #findWriter(): Promise<void> {
    const { input, request } = this
    const { all } = this.list
    const files = all.flatMap(({ rest, formerRest }) => rest ?? formerRest ?? [])
    const digest = files.some((file) => file.digest) ? await input.digest() : undefined
    const hasPath = (file: RestFile | undefined) => file !== undefined && file.path === request.source.file.path
    const hasContent = (file: RestFile | undefined) => digest !== undefined && file?.digest === digest
    if (!files.some((file) => hasPath(file) || hasContent(file))) return
    const atPath = all.findLast(({ rest }) => hasPath(rest))
    const isRemainder = atPath && (hasContent(atPath.rest) || !(await this.#isReplaced(atPath)))
    const writer = isRemainder ? atPath : all.findLast(({ rest }) => hasContent(rest))
    this.#writer = writer
    if (writer) {
      this.#refuseIfRunning([writer])
      const series = all.filter((record) => record.series === writer.series)
      for (const record of series) await this.#settle(record)
      await this.#dropUnsentRows(writer)
      for (const { voidId } of series.flatMap(({ open }) => open)) if (voidId) input.voidIds.add(voidId)
    }
    const uncertainIds = all.flatMap(uncertainRowsOf).map((row) => request.tracer.idOf(transactionOf(row)))
    input.countedIds = new Set([...uncertainIds, ...all.flatMap(({ foundIds = [] }) => foundIds)])
    await input.close()
    this.firstRows = await input.firstRows()
  }

  /** Whether another file has taken the place of the import's file of `--rest`. */
  async #isReplaced(writer: ImportRecord): Promise<boolean> {
    const { rest, isFinished, isInexact } = writer
    if (rest?.left !== undefined) {
      const input = await this.input.rows()
      return input.count > rest.left || exceedsRest({ records: this.records, input }, writer, this.list.all)
    }
    // A record of 0.11.0 tells nothing about the file.
    if (isInexact && isFinished) return false
    // The number of rows is unknown only if the file was left with its notes, or with a copy of the input.
    const { hasNotes, canBeCopied } = this.request.source
    return !hasNotes && canBeCopied
  }

  /** Advice to submit the file of `--rest` does not help if that is the refused input. */
  #forAdvice<T extends Pick<ImportRecord, 'rest'>>(record: T): T {
    return record.rest?.path === this.request.source.file.path ? { ...record, rest: undefined } : record
  }

  /** A kill between the two saves of a run leaves transactions in the record that the file lacks, and nobody has sent. */
  async #dropUnsentRows(writer: ImportRecord): Promise<void> {
    const { tracer } = this.request
    const unseen = uncertainRowsOf(writer).filter((row) => this.#fates.get(row) === 'unseen')
    if (unseen.length === 0) return
    const unsent = new Map<Id, OpenRow>(unseen.map((row) => [tracer.idOf(transactionOf(row)), row]))
    for await (const { content } of this.input.items()) if ('nonce' in content) unsent.delete(tracer.idOf(content))
    const dropped = new Set(unsent.values())
    writer.open = writer.open.filter((row) => !dropped.has(row))
    await this.records.save(writer)
  }

  /** Returns undefined if the rest of the input is not simply what the import had yet to send. */
  async #resume(record: ImportRecord): Promise<ImportJournal | undefined> {
    const { flag, rest } = this.request
    this.#refuseIfRunning([record])
    // `--only-new` also sends the rows that have failed, whereas a resumed import has passed them.
    if (flag === 'only-new' && record.flag !== flag) return undefined
    if (await this.#mayDifferInKeys([record], possibleRowsOf(this.records, record), true)) return undefined
    const others = await this.#findRepeated(this.list.all.filter((other) => other !== record))
    if (others.some(({ number }) => !record.flag || number > record.number)) return undefined
    if (rest) throw refusals.resumesWithoutRest(record)
    if (uncertainRowsOf(record).some((row) => hasExpired(transactionOf(row)))) await this.#settle(record)
    const unknown = this.#findUnknown(record, uncertainRowsOf(record))
    // Someone who repeats an interrupted command that had `--again` has not asked for a third time.
    const mayStartOver = flag === 'again' && record.flag !== 'again'

    if ((unknown || this.#isMigrated(record)) && mayStartOver) return undefined
    if (unknown) throw unknown
    const selection = record.flag === 'only-new' ? await this.#select(others, record) : new RowSelection(this.input)
    if (this.#isMigrated(record)) {
      await this.#settle(record)
      const open = new Set(record.open.map(({ turn }) => turn))
      await this.#refuseMigrated(record, (turn) => open.has(turn) || (turn >= record.count && !selection.skips(turn)))
    }
    return this.#journalOf(record, selection, others)
  }

  async #begin(repeated: ImportRecord[]): Promise<ImportJournal> {
    const { request, records, list, firstRows } = this
    const { source, senderKey, rest, flag } = request
    const latest = repeated.at(-1)

    const interrupted = repeated.find((record) => record.flag === 'again' && !record.isFinished && !record.rest)
    if (flag === 'again' && interrupted) throw refusals.isAlreadyAgain(interrupted, records.pathOf(interrupted))
    const selection = await this.#select(flag === 'again' ? [] : repeated)
    if (latest && !flag) return this.#refuseRepeat(repeated, selection)
    const continued = flag === 'again' ? undefined : (latest ?? this.#writer ?? (await this.#findMigratedWriter()))
    if (continued && this.#isMigrated(continued))
      await this.#refuseMigrated(continued, (turn) => !selection.skips(turn))
    const record = newRecord(this.#nextNumber(), source.name, toHex(senderKey))
    Object.assign(record, {
      series: (latest ?? this.#writer ?? record).series,
      flag,
      dataVersion: continued?.dataVersion ?? request.dataVersion,
      size: selection.skipped > 0 ? (await this.input.rows()).count - selection.skipped : firstRows.length,
      firstRows,
      rest: rest && { path: await realPathOf(rest.path) },
    } satisfies Partial<ImportRecord>)
    // Resuming one of these, or submitting its file of `--rest` unchecked, would now repeat this import.
    for (const earlier of repeated.filter(({ isFinished, rest }) => !isFinished || rest))
      await records.save(Object.assign(earlier, { isFinished: true, rest: undefined, formerRest: earlier.rest }))
    if (flag && latest) await records.saveFlaggedRows(record, selection.flaggedRows(await this.input.rows(), flag))
    if (rest) await records.saveGivenRows(record, selection.newRows(await this.input.rows()))
    await records.save(record)
    const earlier = this.#writer ? list.all.filter(({ series }) => series === record.series) : repeated
    return this.#journalOf(record, selection, earlier)
  }

  /** A file of `--rest` keeps its data version, even if it was both renamed and edited. */
  async #findMigratedWriter(): Promise<ImportRecord | undefined> {
    const writers = this.list.all.filter((record) => record.rest && this.#isMigrated(record))
    if (writers.length === 0) return undefined
    return findWriterOfRows({ records: this.records, input: await this.input.rows() }, writers)
  }

  async #journalOf(record: ImportRecord, selection: RowSelection, earlier: ImportRecord[]): Promise<ImportJournal> {
    const { records, input, request } = this
    const watched = earlier.filter((other) => uncertainRowsOf(other).length > 0).map(({ id }) => id)
    const release = await records.claim(record)
    const { rest, tracer } = request
    return new ImportJournal({ records, record, release, input, selection, rest, tracer, watched })
  }

  /** Uncertain rows count as applied until they are looked up, so an import that applied nothing then drops out. */
  async #findRepeated(imports: readonly ImportRecord[]): Promise<ImportRecord[]> {
    const writer = this.#writer
    // The imports up to the writer were considered when the rows went into the file.
    const candidates = imports.filter(({ number }) => !writer || number > writer.number)
    if (candidates.length === 0) return []
    const { records, firstRows } = this
    const comparison = { records, firstRows, input: await this.input.rows(), watchedSeries: writer?.series }
    const repeated = findRepeated(comparison, candidates)
    this.#refuseIfRunning(repeated)
    const uncertain = repeated.filter((record) => uncertainRowsOf(record).length > 0)
    for (const record of uncertain) await this.#settle(record)
    return uncertain.length > 0 ? findRepeated(comparison, repeated) : repeated
  }

  /** Chooses the rows that these imports have not applied. A row that they may have applied gets its old id. */
  async #select(repeated: readonly ImportRecord[], resumed?: ImportRecord): Promise<RowSelection> {
    if (repeated.length === 0 && !resumed) return new RowSelection(this.input)
    const { records } = this
    const others = this.list.all.filter((record) => record !== resumed)
    const sequels = findSmallSequels({ records, input: await this.input.rows() }, repeated, others)
    this.#refuseIfRunning(sequels)
    for (const record of sequels) await this.#settle(record)
    const imports = [...repeated, ...sequels].sort((a, b) => a.number - b.number)
    const uncertain = imports.flatMap(uncertainRowsOf)
    // The `--again` of a small import was not about this input.
    const history = imports.flatMap((record): HistoryStep[] =>
      sequels.includes(record)
        ? [{ type: 'applied', rows: records.appliedRowsOf(record) }]
        : historyOf(records, record),
    )
    // The records from which the import learned to skip these rows may have been removed since.
    if (resumed) history.push({ type: 'skipped', rows: records.flaggedRowsOf(resumed) })
    const fingerprints = uncertain.map(({ fingerprint }) => fingerprint)
    const known = findKnownRows(await this.input.rows(), history, fingerprints)
    if (known.appliedCount + known.uncertain.size > 0) await this.#refuseGuessedKeys(imports, history)
    const rows = new Map([...known.uncertain].map(([turn, i]) => [turn, present(uncertain[i], 'an uncertain row')]))
    const needed = new Set<OpenRow>(rows.values())
    for (const record of imports) {
      const unknown = this.#findUnknown(
        record,
        record.open.filter((row) => needed.has(row)),
      )
      if (unknown) throw unknown
    }
    return new RowSelection(this.input, known, new Map([...rows].map(([turn, row]) => [turn, transactionOf(row)])))
  }

  /** Of equal rows, the first ones count as applied. With different keys, those must be the very rows that were. */
  async #refuseGuessedKeys(imports: readonly ImportRecord[], history: readonly HistoryStep[]): Promise<void> {
    const latest = imports.at(-1)
    const hasAppliedAll = ({ unsuccessful, open, keys, applied }: ImportRecord) =>
      unsuccessful.count === 0 && open.length === 0 && (keys !== undefined || applied === 0)
    const skipped = history.filter(({ type }) => type === 'skipped').map(({ rows }) => rows)
    const earlier = [...skipped, ...imports.flatMap((record) => possibleRowsOf(this.records, record))]
    if (latest && (await this.#mayDifferInKeys(imports, earlier, imports.every(hasAppliedAll))))
      throw refusals.differsOnlyInKeys(this.request.source.name, this.#forAdvice(latest))
  }

  /** `trustsPrefix` says that an input which begins with the keys that these imports have sent is beyond doubt. */
  async #mayDifferInKeys(
    imports: readonly ImportRecord[],
    earlier: readonly Fingerprints[],
    trustsPrefix: boolean,
  ): Promise<boolean> {
    const { input } = this
    if (!(await input.rows()).listsKeys || (trustsPrefix && (await input.beginsWithKeysOf(imports)))) return false
    return input.hasRowsThatDifferInKeys(earlier)
  }

  async #settle(record: ImportRecord): Promise<void> {
    if (this.#settled.has(record) || this.list.running.has(record.id) || uncertainRowsOf(record).length === 0) return
    this.#settled.add(record)
    for (const [row, fate] of await settleUncertainRows(record, this.request.tracer)) this.#fates.set(row, fate)
    await this.records.save(record)
  }

  /** Returns the error for those of the uncertain rows that can no longer be sent under their ids, if there are any. */
  #findUnknown(record: ImportRecord, rows: readonly OpenRow[]): MusigError | undefined {
    const { tracer, source, folder } = this.request
    const expired = rows.filter((row) => hasExpired(transactionOf(row)))
    const [first] = expired
    if (!first) return undefined
    const lines = new LineRanges()
    for (const { line } of expired) lines.add(line)
    const lookup = `musig tx show ${tracer.idOf(transactionOf(first))}${clusterFlagSuffix(folder.name)}`
    return refusals.hasUnknownRows(record, lines.format(source.unit), lookup, this.records.pathOf(record))
  }

  #refuseIfRunning(imports: readonly ImportRecord[]): void {
    const running = imports.find(({ id }) => this.list.running.has(id))
    if (running) throw new MusigError('BUSY', `${refusals.describeImport(running)} is still running; wait for its end`)
  }

  /** A job may rely on this refusal every day, so the records stay recent for as long as it does. */
  async #refuseRepeat(repeated: readonly ImportRecord[], selection: RowSelection): Promise<never> {
    const lastUse = this.#nextNumber()
    if (repeated.some((record) => lastUse - record.lastUse > RECENT.imports / 100))
      for (const record of repeated) await this.records.save({ ...record, lastUse })
    const latest = present(repeated.at(-1), 'a repeated import')
    throw refusals.repeatsImport(
      this.request.source.name,
      this.#forAdvice(latest),
      selection.skipped,
      (await this.input.rows()).count,
    )
  }

  #isMigrated({ dataVersion }: ImportRecord): boolean {
    const now = this.request.dataVersion
    return dataVersion !== undefined && now !== undefined && dataVersion !== now
  }

  /** An application without the library ignores the version in a nonce, so only a refusal protects every one. */
  async #refuseMigrated(earlier: ImportRecord, remains: (turn: number) => boolean): Promise<void> {
    const lines = new LineRanges()
    let turn = 0
    for await (const { line } of this.input.items()) if (remains(turn++)) lines.add(line)
    const { dataVersion = 0, source } = this.request
    if (lines.count > 0)
      throw refusals.hasOlderData(earlier, dataVersion, lines.format(source.unit), this.records.pathOf(earlier))
  }

  #nextNumber(): number {
    return 1 + Math.max(0, ...this.list.all.map(({ number }) => number))
  }
}

/** Returns the path that the input will have when this file is submitted. The file may not exist yet. */
async function realPathOf(path: string): Promise<string> {
  return realpath(path).catch(async () => join(await realpath(dirname(path)), basename(path)))
}
