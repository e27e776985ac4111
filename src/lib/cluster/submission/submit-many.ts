/**
 * Submits many items to a cluster concurrently. An item is signed only when its turn has come, so
 * that it cannot expire while it waits, and is saved in the retry file before it is sent.
 */
import { toJson } from '../../base/codec.js'
import { present } from '../../base/errors.js'
import { defaultAttemptsOf } from '../../client/submitting/submit-new.js'
import { type Transaction, transactionCodec } from '../../core/model/transaction.js'
import { SENDER_FIELD, type TransactionLine } from '../../machines/transaction-file-parser.js'
import { createSerialQueue } from '../../system/serial-queue.js'
import { type ClusterConnection, withCluster } from '../open-cluster-client.js'
import { findCurrentMachine } from './find-current-machine.js'
import { type Outcome, RetryingSubmitter } from './retrying-submitter.js'
import { openSenders, type SenderOf } from './sender-keys.js'
import { isAccepted, type SubmitSettings, signNew } from './submit-one.js'
import type { RetryFile } from './unfinished-transactions-file.js'

export type SubmitOutcome = Outcome & { line: number }

export interface SubmitManyOptions {
  /** Parses the input items for a cluster that runs the given state machine. */
  contentsOf: (machine: string) => readonly TransactionLine[]
  /** Called when an item is finished. Items that an interruption leaves unsent are left out. */
  done: (sent: SubmitOutcome) => void
  /** The file for items that must be submitted again. */
  rest?: RetryFile | undefined
}

/** The maximum number of transactions in flight. */
const MAX_IN_FLIGHT = 256

/**
 * Submits the items to the signer that default clients currently use, unless `to` names another
 * signer. Sending stops when the signal aborts, or when no result has arrived for `timeoutMs`.
 */
export function submitMany(settings: SubmitSettings, options: SubmitManyOptions): Promise<void> {
  // With a retry file, the requests in flight may finish after an interruption. Otherwise their
  // outcomes would be unknown permanently if the import is resumed after their receipts are pruned.
  return withCluster({ ...settings, signal: options.rest ? undefined : settings.signal }, async (connection) => {
    const items = options.contentsOf(await findCurrentMachine(connection))
    const senderOf = await openSenders(connection, settings, items)
    await new BulkSubmission(connection, settings, { ...options, items, senderOf }).run()
  })
}

class BulkSubmission {
  readonly #submitter: RetryingSubmitter
  /**
   * Items that lacked a key try again one at a time, and new items wait for them. If all items take
   * their key from one counter, only one of the concurrent attempts could succeed.
   */
  readonly #alone = createSerialQueue()
  #waitingAlone = 0
  #next = 0
  #isUntouched = true

  constructor(
    private readonly connection: ClusterConnection,
    private readonly settings: SubmitSettings,
    private readonly options: SubmitManyOptions & { items: readonly TransactionLine[]; senderOf: SenderOf },
  ) {
    this.#submitter = new RetryingSubmitter(connection, settings)
  }

  async run(): Promise<void> {
    const { items, rest } = this.options
    await rest?.begin(
      items.map((item) => ('nonce' in item.content ? this.#signedLineOf(item, item.content) : this.#withSender(item))),
    )
    const errors: unknown[] = []
    const fail = (error: unknown) => {
      errors.push(error)
      this.#next = items.length
    }
    await this.#submitter.checkReachable().catch(fail)
    await Promise.all(Array.from({ length: MAX_IN_FLIGHT }, () => this.#work(fail).catch(fail)))
    await rest?.finish()
    if (errors.length > 0) throw errors[0]
    // If nothing was sent, the user can submit the whole input again.
    if (this.#isUntouched && !rest?.isSource) await rest?.remove()
  }

  async #work(fail: (error: unknown) => void): Promise<void> {
    const { items, rest, done } = this.options
    for (;;) {
      while (this.#waitingAlone > 0) await this.#alone(() => {})
      if (this.#next >= items.length || this.settings.signal?.aborted) return
      const index = this.#next++
      const item = present(items[index], 'the next item')
      const outcome = await this.#submitItem(item, index)
      const { result, error } = outcome
      this.#isUntouched &&= error?.definite === true
      // An item whose outcome is unknown stays signed, even after a rejection (CLIENT-10).
      const isSettled = result ? result.definite !== false : error?.definite
      // Programs rely on a failed item with listed keys being saved exactly as it was written.
      const unsigned = result && !item.findsDeps && !item.senderLabel ? item.json : this.#withSender(item)
      if (isSettled) rest?.set(index, result && isAccepted(result) ? undefined : unsigned).catch(fail)
      if (error?.definite && this.settings.signal?.aborted) return
      done({ line: item.line, ...outcome })
    }
  }

  async #submitItem(item: TransactionLine, index: number): Promise<Outcome> {
    const { content } = item
    let outcome = await ('nonce' in content
      ? this.#submitter.submit(content, index, true)
      : this.#submitNew(item, index))
    if (!item.findsDeps || !(await this.#lackedKey(outcome))) return outcome
    await this.options.rest?.set(index, this.#withSender(item))
    this.#waitingAlone++
    return this.#alone(async () => {
      try {
        for (
          let left = defaultAttemptsOf(this.connection.manifest) - 1;
          left > 0 && !this.#submitter.isStopped;
          left--
        ) {
          outcome = await this.#submitNew(item, index)
          if (!(await this.#lackedKey(outcome))) break
        }
        return outcome
      } finally {
        this.#waitingAlone--
      }
    })
  }

  async #submitNew(item: TransactionLine, index: number): Promise<Outcome> {
    const { rest, senderOf } = this.options
    const { secretKey } = senderOf(item)
    const prepared = item.findsDeps
      ? await this.#submitter.prepare({ deps: 'auto', payload: item.content.payload, secretKey }, index)
      : signNew(this.connection, secretKey, item.content)
    if (!('nonce' in prepared)) return prepared
    if (!this.#submitter.isStopped) await rest?.set(index, this.#signedLineOf(item, prepared))
    return this.#submitter.submit(prepared, index, false)
  }

  async #lackedKey({ result }: Outcome): Promise<boolean> {
    return result !== undefined && this.connection.client.lackedKey(result, this.settings)
  }

  /** Returns the line that submits exactly this transaction again. */
  #signedLineOf(item: TransactionLine, transaction: Transaction): unknown {
    const json = { transaction: toJson(transactionCodec, transaction) }
    return item.findsDeps ? this.#withSender(item, { ...json, deps: 'auto' }) : json
  }

  #withSender(item: TransactionLine, json = item.json): unknown {
    const { label } = this.options.senderOf(item)
    return label ? { ...(json as object), [SENDER_FIELD]: label } : json
  }
}
