/**
 * Keeps the progress of a file's import, so that the same command resumes it. A run is saved with
 * its signed transactions before it is sent, and its outcomes are saved with the next run. After a
 * kill, the last run is therefore sent again with the same ids, and cannot take effect twice.
 */
import { resolve } from 'node:path'
import { fromJson, toJson } from '../../../base/codec.js'
import { getOrAdd } from '../../../base/collections.js'
import { present } from '../../../base/errors.js'
import type { TransactionLine } from '../../../protocol/machines/transaction-file-parser.js'
import { type Transaction, transactionCodec } from '../../../protocol/model/transaction.js'
import { isAccepted } from '../submission/submit-one.js'
import type { Claim, FileIdentity, ImportRecords, OpenRow, UnfinishedImport } from './import-records.js'
import type { Outcome } from './retrying-submitter.js'
import type { RowDigests, RowPlace } from './row-digests.js'
import { addToSample, type RowSample } from './row-sample.js'
import type { Step } from './run-planner.js'

/** The most numbers of unsuccessful rows that a resumed import lists. */
const MAX_LISTED_LINES = 50

interface JournalParts {
  records: ImportRecords
  claim: Claim
  file: FileIdentity
  digests: RowDigests
  /** The file of `--rest`. It has the progress, so the journal only keeps the input from being repeated. */
  rest: string | undefined
}

/** What the earlier commands of a resumed import have done. */
export interface EarlierProgress extends Pick<UnfinishedImport, 'startedAt' | 'unsuccessful'> {
  /** The number of rows that have their outcomes. */
  ended: number
}

export class ImportJournal {
  /** Undefined unless the import is resumed. */
  readonly earlier: EarlierProgress | undefined
  readonly #record: UnfinishedImport
  /** By turn. */
  readonly #open: Map<number, OpenRow>
  readonly #places = new WeakMap<TransactionLine, RowPlace>()
  /** For each resumed row, the row as the file has it. */
  readonly #resumed = new WeakMap<TransactionLine, TransactionLine>()
  #isListed = false
  /** The number of rows in the file, once all have been read. */
  #rowCount: number | undefined

  constructor(private readonly parts: JournalParts) {
    const { record } = parts.claim
    const { startedAt, count, open, unsuccessful } = record
    this.earlier = count > 0 ? { startedAt, unsuccessful, ended: count - open.length } : undefined
    this.#record = { ...structuredClone(record), ...parts.file, rest: parts.rest && resolve(parts.rest) }
    this.#open = new Map(open.map((row) => [row.turn, row]))
  }

  /** Takes all rows of the file, and yields those that have no outcome yet. */
  async *remaining(groups: AsyncIterable<Iterable<TransactionLine>>): AsyncGenerator<Iterable<TransactionLine>> {
    const { count } = this.#record
    for await (const group of groups) yield this.#remainingIn(group, count)
    this.#rowCount = this.parts.digests.count
  }

  *#remainingIn(group: Iterable<TransactionLine>, count: number): Generator<TransactionLine> {
    for (const read of group) {
      const place = this.parts.digests.add(read)
      const open = this.#open.get(place.turn)
      if (place.turn < count && !open) continue
      const saved = open?.transaction
      const item = saved ? { ...read, content: fromJson(transactionCodec, saved, 'the record of the import') } : read
      this.#places.set(item, place)
      if (open) this.#resumed.set(item, read)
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
      const row = this.#reach(step.row.item)
      if (step.transaction) row.transaction = toJson(transactionCodec, step.transaction)
      // After a kill, a row whose search has failed could otherwise succeed on top of the later ones.
      else this.noteOutcome(step.row.item, step.outcome, false)
    }
    const { records, claim, digests, rest } = this.parts
    if (rest === undefined) return records.save(claim, this.#snapshot())
    if (this.#isListed) return
    // No outcome is recorded before the end. After a kill, an empty sample would let a corrected file pass as new.
    const applied: RowSample = {}
    for (const { row } of run) addToSample(applied, digests.digestOf(row.item))
    await records.setFinished({ ...this.#record, applied }, true)
    this.#isListed = true
  }

  /** `lacksKey` says that the row has only failed because its keys were wrong. */
  noteOutcome(item: TransactionLine, { result, error }: Outcome, lacksKey: boolean): void {
    const { turn } = this.#placeOf(item)
    const row = this.#open.get(turn)
    if (!row) return
    // A rejection of an expired transaction says nothing about the copy that an earlier command sent.
    const isTooLate = result?.definite === false && 'nonce' in item.content && hasExpired(item.content)
    if (lacksKey || error?.definite) row.transaction = undefined
    if (lacksKey || !result || (isTooLate && this.isResumed(item))) return
    this.#open.delete(turn)
    // A complete transaction of the input keeps its id, so repeating it does no harm.
    const isRepeatable = 'nonce' in item.content && !this.isResumed(item)
    const { unsuccessful } = this.#record
    if (!isAccepted(result)) {
      if (unsuccessful.count++ < MAX_LISTED_LINES) unsuccessful.lines.push(item.line)
    } else if (!isRepeatable) {
      this.#record.hasEffect = true
      addToSample(this.#record.applied, this.parts.digests.digestOf(this.#resumed.get(item) ?? item))
    }
  }

  /** Returns whether the same command would resume the import. */
  async finish(): Promise<boolean> {
    const { records, claim, rest } = this.parts
    const record = this.#snapshot()
    const hasEffect = record.hasEffect || record.open.some(({ transaction }) => transaction !== undefined)
    const isComplete = record.count === this.#rowCount && record.open.length === 0
    const isResumable = hasEffect && rest === undefined && !isComplete
    if (isResumable) await records.save(claim, record)
    else {
      // A crash between these steps leaves the import unfinished, which applies nothing twice.
      await records.setFinished(record, hasEffect)
      await records.discard(claim)
    }
    return isResumable
  }

  release(): Promise<void> {
    return this.parts.claim.release()
  }

  /** The last rows do not count if they were never sent, because the user may still change them. */
  #snapshot(): UnfinishedImport {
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
    if (turn === 0) this.#record.firstDigest = digest
    if (turn >= this.#record.count) Object.assign(this.#record, { count: turn + 1, digest })
    return getOrAdd(this.#open, turn, () => ({ turn, line: item.line, before }))
  }

  #placeOf(item: TransactionLine): RowPlace {
    return present(this.#places.get(item), 'the place of a row')
  }
}

export function hasExpired({ expiry }: Transaction): boolean {
  return expiry !== null && expiry <= Date.now() / 1000
}
