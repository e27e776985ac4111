/**
 * Decides what the retry file says about each row of an import.
 *
 * A row that the state machine has declined stays in the file, so that the user can submit it again.
 * If the import is cut short, resuming must not do that: the row could now succeed, on top of the
 * later rows. It is therefore marked, and skipped until the import has reached its end.
 */
import { toJson } from '../../../base/codec.js'
import { parseExactly } from '../../../base/json-depth.js'
import {
  FAILURE_FIELD,
  SENDER_FIELD,
  type TransactionLine,
} from '../../../protocol/machines/transaction-file-parser.js'
import { type Transaction, transactionCodec } from '../../../protocol/model/transaction.js'
import { isAccepted } from '../submission/submit-one.js'
import type { IndexedItem, RetryFile } from './retry-file.js'
import type { Outcome } from './retrying-submitter.js'
import type { Senders } from './sender-keys.js'

export class ImportProgress {
  /** The last line that may have taken effect, and the last one with an outcome. */
  #lastApplied = 0
  #lastEnded = 0
  #isUntouched = true
  #hasUnsent = false

  constructor(
    private readonly file: RetryFile,
    private readonly senders: Senders,
  ) {}

  /** Returns what the file has about an item before it is sent. */
  initialEntryOf(item: TransactionLine): IndexedItem {
    const { content, failure } = item
    const json = 'nonce' in content ? this.#signedLineOf(item, content) : this.#withSender(item)
    return [item.line - 1, failure ? { ...json, [FAILURE_FIELD]: failure } : json]
  }

  /** Resolves when the transaction may be sent. */
  saveSigned(item: TransactionLine, transaction: Transaction): Promise<void> {
    return this.file.set(item.line - 1, this.#signedLineOf(item, transaction))
  }

  /** `lacksKey` says that the row has only failed because its keys were wrong. */
  async saveOutcome(item: TransactionLine, { txId, result, error }: Outcome, lacksKey = false): Promise<void> {
    const { line } = item
    this.#isUntouched &&= error?.definite === true
    this.#hasUnsent ||= error?.definite === true
    this.#lastEnded = Math.max(this.#lastEnded, line)
    if (item.failure || (result ? isAccepted(result) : !error?.definite))
      this.#lastApplied = Math.max(this.#lastApplied, line)
    // An item whose outcome is unknown stays signed, even after a rejection (CLIENT-10).
    if (item.failure || (result ? result.definite === false : !error?.definite)) return
    if (result && isAccepted(result)) return this.file.set(line - 1, undefined)
    // Programs rely on a failed item with listed keys being saved exactly as it was written.
    const json = result && !item.findsDeps && !item.senderLabel ? (item.json as object) : this.#withSender(item)
    const failure = result?.receipt?.ok === false && !lacksKey && { txId, reason: result.receipt.reason }
    return this.file.set(line - 1, failure ? { ...json, [FAILURE_FIELD]: failure } : json)
  }

  /** `isAtEnd` says whether every row has had its turn, and nothing was cut short. */
  async finish(isAtEnd: boolean): Promise<void> {
    // If nothing was sent, the user can submit the whole input again.
    if (this.#isUntouched && !this.file.isSource) return this.file.remove()
    const isComplete = isAtEnd && !this.#hasUnsent
    await this.file.finish((text, index) => {
      // A row that no later one has passed can be tried again without changing the order.
      const mayRetry = isComplete || (index >= this.#lastApplied && index < this.#lastEnded)
      if (!mayRetry || !text.startsWith('{') || !text.includes(`"${FAILURE_FIELD}":`)) return text
      const { [FAILURE_FIELD]: _, ...json } = parseExactly(text)
      return JSON.stringify(json)
    })
  }

  /** Returns the line that submits exactly this transaction again. */
  #signedLineOf(item: TransactionLine, transaction: Transaction): object {
    const json = { transaction: toJson(transactionCodec, transaction) }
    return item.findsDeps ? this.#withSender(item, { ...json, deps: 'auto' }) : json
  }

  #withSender(item: TransactionLine, json = item.json as object): object {
    const { label } = this.senders.of(item)
    return label ? { ...json, [SENDER_FIELD]: label } : json
  }
}
