/** The rows of an import that are next, of which only a few are read ahead. */
import { MusigError } from '../../../base/errors.js'
import type { TransactionLine } from '../../../protocol/machines/transaction-file-parser.js'
import type { Row } from './run-planner.js'
import type { Senders } from './sender-keys.js'

/** No further row is offered once the payloads have this many bytes. */
const MAX_OFFERED_BYTES = 8 * 1024 * 1024

export class RowQueue {
  /** Why the rows end before the input does. */
  error: MusigError | undefined
  readonly #rows: Row[] = []
  #count = 0
  #isAtEnd = false

  constructor(
    private readonly groups: AsyncIterator<Iterable<TransactionLine>>,
    private readonly senders: Senders,
  ) {}

  get isEmpty(): boolean {
    return this.#isAtEnd && this.#rows.length === 0
  }

  /** Returns up to `count` rows, and none only at the end. */
  async peek(count: number): Promise<Row[]> {
    let bytes = 0
    let length = 0
    while (length < count && bytes < MAX_OFFERED_BYTES && !(this.#isAtEnd && length === this.#rows.length)) {
      const row = this.#rows[length]
      if (!row) await this.#readGroup()
      else {
        bytes += row.item.content.payload.length
        length++
      }
    }
    return this.#rows.slice(0, length)
  }

  /** Removes the first rows. Afterwards, `isEmpty` says whether they were the last. */
  async remove(count: number): Promise<void> {
    this.#rows.splice(0, count)
    await this.peek(1)
  }

  async #readGroup(): Promise<void> {
    try {
      const next = await this.groups.next()
      this.#isAtEnd = next.done === true
      for (const item of next.done ? [] : next.value) {
        if (this.senders.isUnknown(item)) await this.senders.openFor(item)
        this.#rows.push({ item, turn: this.#count++, attempts: 0 })
      }
    } catch (error) {
      if (!(error instanceof MusigError)) throw error
      this.error = error
      this.#isAtEnd = true
    }
  }
}
