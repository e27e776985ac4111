/**
 * Records the progress of an import and the rows that took effect. A run is saved with its signed
 * transactions before it is sent, and its outcomes are saved with the next run. After a kill, the
 * last run is therefore sent again with the same ids, and cannot take effect twice.
 */
import { toJson } from '../../../base/codec.js'
import { getOrAdd } from '../../../base/collections.js'
import { MusigError, present } from '../../../base/errors.js'
import type { TransactionLine } from '../../../protocol/machines/transaction-file-parser.js'
import { transactionCodec } from '../../../protocol/model/transaction.js'
import { isAccepted } from '../submission/submit-one.js'
import type { ImportInput } from './import-input.js'
import { addApplied, type ImportRecord, type OpenRow } from './import-record.js'
import type { ImportRecords } from './import-records.js'
import type { RetryFile } from './retry-file.js'
import type { Outcome } from './retrying-submitter.js'
import { extendDigest, extendKeysDigest, type Fingerprint } from './row-fingerprints.js'
import type { RowSelection } from './row-selection.js'
import { isSigned, type Step } from './run-planner.js'
import { hasExpired, settleUncertainRows, type Tracer, transactionOf } from './uncertain-rows.js'

/** The most numbers of unsuccessful rows that a resumed import lists. */
const MAX_LISTED_LINES = 50

interface JournalParts {
  records: ImportRecords
  record: ImportRecord
  release(): Promise<void>
  input: Pick<ImportInput, 'fingerprintOf' | 'wasRejected'>
  selection: RowSelection
  /** The file of `--rest`. It has the progress, so the journal only records the rows. */
  rest: Pick<RetryFile, 'left' | 'digest' | 'isFinished' | 'isSource'> | undefined
  tracer: Tracer
  /** The ids of earlier imports whose uncertain rows this one may send. */
  watched: readonly string[]
}

/** What the earlier commands of a resumed import have done. */
export interface EarlierProgress extends Pick<ImportRecord, 'startedAt' | 'unsuccessful'> {
  /** The number of rows that have their outcomes. */
  ended: number
}

/** The place of a row among the rows of its input. */
interface RowPlace {
  /** The number of rows before it. */
  turn: number
  fingerprint: Fingerprint
  /** The digests of the rows before it, and of those up to and including it. */
  before: string
  digest: string
  /** The digest of the keys up to and including its own. */
  keys: string
}

export class ImportJournal {
  /** Undefined unless the import is resumed. */
  readonly earlier: EarlierProgress | undefined
  readonly #record: ImportRecord
  /** By turn. */
  readonly #open: Map<number, OpenRow>
  /** The number of rows that had their turn under earlier commands. */
  readonly #resumedAt: number
  readonly #places = new WeakMap<TransactionLine, RowPlace>()
  readonly #resumed = new WeakSet<TransactionLine>()
  readonly #read = { count: 0, digest: '', keys: '', lastSelected: -1, isAtEnd: false }

  constructor(private readonly parts: JournalParts) {
    const { record, selection } = parts
    const { startedAt, count, open, unsuccessful } = record
    let ended = count - open.length
    for (let turn = 0; selection.skipped > 0 && turn < count; turn++) if (selection.skips(turn)) ended--
    this.earlier = count > 0 ? { startedAt, unsuccessful, ended: Math.max(0, ended) } : undefined
    this.#record = structuredClone(record)
    this.#open = new Map(open.map((row) => [row.turn, row]))
    this.#resumedAt = count
  }

  get selection(): RowSelection {
    return this.parts.selection
  }

  get dataVersion(): number | undefined {
    return this.#record.dataVersion
  }

  /** Takes all rows of the input, and yields those that are to be sent. */
  async *remaining(groups: AsyncIterable<Iterable<TransactionLine>>): AsyncGenerator<Iterable<TransactionLine>> {
    for await (const group of groups) yield this.#remainingIn(group)
    this.#read.isAtEnd = true
  }

  *#remainingIn(group: Iterable<TransactionLine>): Generator<TransactionLine> {
    const read = this.#read
    for (const written of group) {
      const [turn, before, fingerprint] = [read.count++, read.digest, this.parts.input.fingerprintOf(written)]
      read.digest = extendDigest(before, fingerprint)
      read.keys = extendKeysDigest(read.keys, written, fingerprint)
      const open = this.#open.get(turn)
      if (turn < this.#resumedAt && !open) continue
      const item = open?.transaction
        ? { ...written, content: transactionOf(open) }
        : this.selection.select(written, turn)
      if (!item) {
        this.#open.delete(turn)
        continue
      }
      this.#places.set(item, { turn, fingerprint, before, digest: read.digest, keys: read.keys })
      if (open) this.#resumed.add(item)
      read.lastSelected = turn
      yield item
    }
  }

  /** Whether the row had its turn under an earlier command. */
  isResumed(item: TransactionLine): boolean {
    return this.#resumed.has(item)
  }

  /** Whether a row still has no outcome, so that later rows would pass it. */
  isOpen(item: TransactionLine): boolean {
    return this.parts.rest === undefined && this.#open.has(this.#placeOf(item).turn)
  }

  /** Resolves when the transactions of the run may be sent. */
  async saveRun(run: readonly Step[]): Promise<void> {
    for (const step of run) {
      const { item } = step.row
      const row = this.#reach(item)
      // After a kill, a row whose search has failed could otherwise succeed on top of the later ones.
      if (!step.transaction) {
        this.noteOutcome(item, step.outcome, false)
        continue
      }
      row.transaction = toJson(transactionCodec, step.transaction)
      const { turn, fingerprint, keys } = this.#placeOf(item)
      if (turn >= (this.#record.keys?.count ?? 0)) this.#record.keys = { count: turn + 1, digest: keys }
      // The import that signs a transaction records its effect, and no other, unless it has seen it rejected.
      if (!isSigned(step.row) || (this.parts.input.wasRejected(item) && !hasExpired(step.transaction)))
        row.fingerprint = fingerprint
    }
    await this.parts.records.save(this.#snapshot())
  }

  /** `lacksKey` says that the row has only failed because its keys were wrong. */
  noteOutcome(item: TransactionLine, { result, error }: Outcome, lacksKey: boolean): void {
    const { turn } = this.#placeOf(item)
    const row = this.#open.get(turn)
    if (!row) return
    const isExpired = 'nonce' in item.content && hasExpired(item.content)
    if (lacksKey || error?.definite) Object.assign(row, { transaction: undefined, fingerprint: undefined })
    // A rejection of an expired transaction says nothing about the copy that an earlier command sent.
    const isUncertain = !result || (isExpired && result.definite === false)
    // An expired transaction whose effect is not this import's to record would otherwise stop it at every attempt.
    const isGivenUp = isExpired && row.transaction !== undefined && row.fingerprint === undefined
    if (lacksKey || (isUncertain && !isGivenUp)) return
    this.#open.delete(turn)
    const { unsuccessful } = this.#record
    if (!result || !isAccepted(result)) {
      if (unsuccessful.count++ < MAX_LISTED_LINES) unsuccessful.lines.push(item.line)
    } else if (row.fingerprint) addApplied(this.#record, row.fingerprint)
  }

  /**
   * Saves the record, and gives up its lock. `knowsAllRows` says that the file of `--rest` has a line for each row.
   * Returns whether the same command would resume the import.
   */
  async finish(knowsAllRows = true): Promise<boolean> {
    const { records, rest, release } = this.parts
    try {
      const record = this.#snapshot()
      const hasEffect = record.applied > 0 || record.open.some(({ transaction }) => transaction !== undefined)
      const isComplete = this.#read.isAtEnd && record.count > this.#read.lastSelected && record.open.length === 0
      const isResumable = hasEffect && rest === undefined && !isComplete
      const left = rest?.isFinished && (knowsAllRows || rest.left === 0) ? rest.left : undefined
      const tellsOfRest = rest !== undefined && (rest.isFinished ? rest.isSource || rest.left > 0 : record.count > 0)
      const isKept = hasEffect || tellsOfRest || (record.flag !== undefined && (record.count > 0 || isComplete))
      const last = {
        ...record,
        firstRows: record.firstRows.slice(0, 1),
        rest: record.rest && { ...record.rest, left, digest: rest?.digest },
        isFinished: !isResumable,
      }
      // The outcomes are saved first, because the lock of the folder may take a while.
      if (hasEffect) await records.save({ ...last, isFinished: false })
      await records.locked(async () => {
        await (isKept ? records.save(last) : records.discard(last))
        await this.#tidyUp()
      })
      return isResumable
    } finally {
      await release()
    }
  }

  /** The receipts of the transactions that this import has sent for others may be gone when they are next needed. */
  async #tidyUp(): Promise<void> {
    const { records, watched, tracer } = this.parts
    const list = await records.list()
    for (const record of list.all.filter(({ id }) => watched.includes(id) && !list.running.has(id))) {
      try {
        await settleUncertainRows(record, tracer)
      } catch (error) {
        // The rows stay uncertain, and the next import that needs them looks them up.
        if (!(error instanceof MusigError)) throw error
      }
      await records.save(record)
    }
    list.running.delete(this.#record.id)
    await records.prune(list)
  }

  /** The last rows do not count if they were never sent, because the user may still change them. */
  #snapshot(): ImportRecord {
    const open = [...this.#open.values()].sort((a, b) => a.turn - b.turn)
    let { count, digest } = this.#record
    for (let last = open.at(-1); last?.turn === count - 1 && !last.transaction; last = open.at(-1)) {
      open.pop()
      count--
      digest = last.before
    }
    return { ...this.#record, count, digest, open }
  }

  /** Rows are reached in their order. */
  #reach(item: TransactionLine): OpenRow {
    const { turn, before, digest } = this.#placeOf(item)
    if (turn >= this.#record.count) Object.assign(this.#record, { count: turn + 1, digest })
    return getOrAdd(this.#open, turn, () => ({ turn, line: item.line, before }))
  }

  #placeOf(item: TransactionLine): RowPlace {
    return present(this.#places.get(item), 'the place of a row')
  }
}
