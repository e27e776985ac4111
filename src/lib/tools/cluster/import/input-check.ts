/**
 * Checks the rows of an import ahead of their turn, and writes them to the retry file. Only the
 * first rows are checked before the import starts. The retry file holds the others as a copy of the
 * input (`unread-input.ts`), until the import reaches them.
 */
import { MusigError } from '../../../base/errors.js'
import type { TransactionLine } from '../../../protocol/machines/transaction-file-parser.js'
import type { ImportProgress } from './import-progress.js'
import type { ImportSource } from './import-source.js'
import type { IndexedItem, RetryFile } from './retry-file.js'
import type { RowSelection } from './row-selection.js'
import type { Senders } from './sender-keys.js'

interface InputCheckParts {
  source: ImportSource
  machine: string
  senders: Senders
  selection: RowSelection
  rest: RetryFile | undefined
  progress: ImportProgress | undefined
  signal: AbortSignal | undefined
  onChecked(item: TransactionLine): void
}

/** Both methods throw `BAD_INPUT` at a malformed row, and leave the retry file as it was. */
export class InputCheck {
  #count = 0
  #lastLine = 0
  #isComplete = false

  constructor(private readonly parts: InputCheckParts) {}

  get isComplete(): boolean {
    return this.#isComplete
  }

  /** Checks up to `count` rows. Returns the number of rows, if those were all. */
  async begin(count: number): Promise<number | undefined> {
    const { source, rest, senders, selection } = this.parts
    const mayCopy = source.canBeCopied && !(rest && selection.changesRows)
    const entries = this.#check(mayCopy ? count : Number.POSITIVE_INFINITY)
    const copy = () => (this.#isComplete ? undefined : source.copyAfter(this.#lastLine, senders.given.label))
    if (rest) await rest.begin(entries, copy)
    else while (!(await entries.next()).done);
    return this.#isComplete ? this.#count : undefined
  }

  /** Makes sure that the retry file has a line for the row with this number. No row may be in flight. */
  async reach(line: number): Promise<void> {
    if (line > this.#lastLine) await this.parts.rest?.replaceEnd(this.#lastLine, this.#check(Number.POSITIVE_INFINITY))
  }

  async *#check(maxCount: number): AsyncGenerator<IndexedItem[]> {
    const { source, machine, senders, selection, progress, signal, onChecked } = this.parts
    for await (const group of source.read(machine, this.#lastLine)) {
      signal?.throwIfAborted()
      const entries: IndexedItem[] = []
      for (const item of group) {
        if (this.#count === maxCount) return yield entries
        if (senders.isUnknown(item)) await senders.openFor(item)
        onChecked(item)
        const selected = progress && selection.select(item, this.#count)
        if (selected) entries.push(progress.initialEntryOf(selected))
        this.#count++
        this.#lastLine = item.line
      }
      yield entries
    }
    if (this.#count === 0) throw new MusigError('BAD_INPUT', `${source.name} holds no transactions`)
    this.#isComplete = true
  }
}
