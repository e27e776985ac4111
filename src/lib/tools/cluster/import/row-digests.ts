/**
 * Identifies the first rows of an import by the transactions that they become. Line ends, empty
 * rows and the order of columns do not count, whereas a flag that changes a payload or its sender does.
 */
import { createHash } from 'node:crypto'
import { toHex } from '../../../base/bytes.js'
import type { TransactionLine } from '../../../protocol/machines/transaction-file-parser.js'

/** The place of a row among the rows of its file. */
export interface RowPlace {
  /** The number of rows before it. */
  turn: number
  /** The digests of the rows before it, and of those up to and including it. */
  before: string
  digest: string
}

/** Takes the rows of a file in their order. */
export class RowDigests {
  count = 0
  #digest = ''
  readonly #sender: string

  constructor(senderKey: Uint8Array) {
    this.#sender = toHex(senderKey)
  }

  add(item: TransactionLine): RowPlace {
    const before = this.#digest
    this.#digest = this.digestOf(item, before)
    return { turn: this.count++, before, digest: this.#digest }
  }

  /** Without `before`, the digest identifies a row wherever it stands. */
  digestOf({ content, findsDeps, senderLabel }: TransactionLine, before = ''): string {
    const sender = 'nonce' in content ? toHex(content.nonce) : (senderLabel ?? this.#sender)
    const head = JSON.stringify([before, sender, findsDeps ? 'auto' : content.deps])
    return createHash('sha256').update(head).update(content.payload).digest('hex')
  }
}
