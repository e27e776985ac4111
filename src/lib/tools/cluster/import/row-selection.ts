/** Says for each row of an input whether an import skips it, sends it as it is, or sends an earlier transaction. */
import type { TransactionLine } from '../../../protocol/machines/transaction-file-parser.js'
import type { Transaction } from '../../../protocol/model/transaction.js'
import type { ImportInput } from './import-input.js'
import type { RepeatFlag } from './import-record.js'
import type { ComparedInput, KnownRows } from './row-comparison.js'
import { type Fingerprints, filterRows } from './row-fingerprints.js'

export class RowSelection {
  /** `earlier` has, by turn, the transactions of other imports that may have applied a row. */
  constructor(
    private readonly input: Pick<ImportInput, 'keepsItsId'>,
    private readonly known?: KnownRows,
    private readonly earlier: ReadonlyMap<number, Transaction> = new Map(),
  ) {}

  /** The number of rows that took effect before. */
  get skipped(): number {
    return this.known?.appliedCount ?? 0
  }

  /** Whether a copy of the input would not say the same as the selected rows. */
  get changesRows(): boolean {
    return this.skipped > 0 || this.earlier.size > 0
  }

  skips(turn: number): boolean {
    return this.known?.isApplied(turn) === true
  }

  /** Returns the row as it is to be sent, or undefined. `turn` is the number of rows before it. */
  select(item: TransactionLine, turn: number): TransactionLine | undefined {
    if (this.skips(turn)) return undefined
    const transaction = this.earlier.get(turn)
    if (transaction) return { ...item, content: transaction }
    const { content } = item
    if (!('nonce' in content) || this.input.keepsItsId(item)) return item
    return { ...item, content: { deps: content.deps, payload: content.payload } }
  }

  /** Returns the rows to which a flag applies. */
  flaggedRows({ fingerprints }: ComparedInput, flag: RepeatFlag): Fingerprints {
    return flag === 'again' ? fingerprints : filterRows(fingerprints, (turn) => this.skips(turn))
  }

  /** Returns the rows that no other import has applied, or may have applied. */
  newRows({ fingerprints }: ComparedInput): Fingerprints {
    if (!this.changesRows) return fingerprints
    return filterRows(fingerprints, (turn) => !this.skips(turn) && !this.earlier.has(turn))
  }
}
