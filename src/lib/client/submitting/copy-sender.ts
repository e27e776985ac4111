/**
 * Sends the copies of a client's transactions in a cluster with fair order: one to each signer
 * other than the signer at which the client waits for the results. A copy is answered at once, and
 * only with the transactions that the signer refused.
 *
 * No signer may see a transaction long before the others. A Byzantine signer could keep its
 * connection open while the honest ones close theirs, so the bodies are held back until a quorum of
 * connections is ready, and then leave together.
 */

import type { OrderRules } from '../../protocol/contract/fair-order-header.js'
import { isReconfiguration } from '../../protocol/model/dependency-keys.js'
import type { CopyRequest } from '../connections/node-connections.js'
import {
  encodeRequest,
  MAX_TRANSACTIONS_PER_REQUEST,
  type PendingTransaction,
  type SentCopies,
  takeNextRequest,
} from './pending-transaction.js'

/** The most unanswered requests with copies to one signer. Further copies are combined. */
export const MAX_COPIES_IN_FLIGHT = 16
/**
 * The limit while more signers have reached the first one than a quorum can do without. Otherwise
 * only the signers that respond fastest, which may be Byzantine, would get the copies in time.
 */
const MAX_COPIES_WHILE_MOST_ARE_SLOW = 128
/** The longest wait for a quorum of connections, in milliseconds and as a share of the timeout. */
const MAX_CONNECT_WAIT_MS = 1_000
const MAX_CONNECT_WAIT_SHARE = 1 / 4

export interface CopySenderOptions {
  /** Returns the indexes of the signers that have not been evicted. */
  signers: () => readonly number[]
  /** Returns undefined while the client does not know how the cluster orders transactions. */
  rules: () => OrderRules | undefined
  /** Sends a request, and resolves with the response. */
  post: (signer: number, request: CopyRequest) => Promise<unknown>
}

/**
 * The copies for one signer. `backlog` has only unfinished transactions, so a signer that never
 * responds holds no more memory than the callers do.
 */
interface Outbox {
  inFlight: number
  backlog: PendingTransaction[]
}

export class CopySender {
  readonly #outboxes: Outbox[] = []

  constructor(private readonly options: CopySenderOptions) {}

  /**
   * Returns the transactions that need copies with their next request: the new ones, and those that
   * most signers have refused. A transaction whose caller names a signer gets none. Neither does a
   * reconfiguration, which every signer that receives it would propose.
   */
  select(transactions: readonly PendingTransaction[]): PendingTransaction[] {
    if (this.options.rules()?.order !== 'fair' || this.options.signers().length < 2) return []
    return transactions.filter(
      (pending) =>
        typeof pending.to !== 'number' && !isReconfiguration(pending.transaction.deps) && !this.isSpread(pending),
    )
  }

  /** Whether at least half of the other signers may hold a copy. */
  isSpread({ copies }: PendingTransaction): boolean {
    return copies > 0 && 2 * copies >= this.options.signers().length - 1
  }

  /** Sends copies of the selected transactions of one request to all signers but `except`. */
  send(transactions: readonly PendingTransaction[], except: number, body: Uint8Array): SentCopies | undefined {
    const others = this.options.signers().filter((signer) => signer !== except)
    const [first] = transactions
    const rules = this.options.rules()
    if (!first || !rules) return undefined
    const spare = rules.n - rules.quorum
    const slow = others.filter((signer) => this.#outboxOf(signer).inFlight >= MAX_COPIES_IN_FLIGHT)
    const limit = slow.length > spare ? MAX_COPIES_WHILE_MOST_ARE_SLOW : MAX_COPIES_IN_FLIGHT
    const free: number[] = []
    for (const signer of others) {
      const outbox = this.#outboxOf(signer)
      if (outbox.inFlight < limit) free.push(signer)
      else outbox.backlog = [...outbox.backlog.filter(({ isDone }) => !isDone), ...transactions]
    }
    const connected = new Countdown(Math.min(free.length, others.length - spare))
    const acknowledged = new Countdown(Math.min(free.length, Math.ceil(others.length / 2)))
    const answered = new Countdown(free.length)
    const waitMs = Math.min(MAX_CONNECT_WAIT_MS, MAX_CONNECT_WAIT_SHARE * (first.deadline - performance.now()))
    const timer = setTimeout(connected.end, Math.max(1, waitMs))
    void connected.ended.then(() => clearTimeout(timer))
    for (const signer of free) {
      const whenConnected = () => connected.count(signer)
      void this.#post(signer, transactions, { body, whenConnected }).then(() => {
        for (const countdown of [connected, acknowledged, answered]) countdown.count(signer)
      })
    }
    const sent = {
      isToAll: others.length + 1 >= rules.n,
      left: connected.ended,
      acknowledged: acknowledged.ended,
      answered: answered.ended,
    }
    for (const pending of transactions) pending.lastCopies = sent
    return sent
  }

  #outboxOf(signer: number): Outbox {
    this.#outboxes[signer] ??= { inFlight: 0, backlog: [] }
    return this.#outboxes[signer]
  }

  /** Sends one request, and counts its copies as held unless the signer certainly has none. */
  async #post(signer: number, transactions: readonly PendingTransaction[], request: CopyRequest): Promise<void> {
    const outbox = this.#outboxOf(signer)
    outbox.inFlight++
    for (const pending of transactions) pending.recordCopySent()
    const onRepeat = () => {
      for (const pending of transactions) pending.recordRepeat()
    }
    try {
      const { refused } = (await this.options.post(signer, { ...request, onRepeat })) as { refused?: unknown }
      const indexes = new Set(Array.isArray(refused) ? refused : [])
      for (const [index, pending] of transactions.entries())
        pending.recordCopyReply(indexes.has(index) ? 'refused' : 'accepted')
    } catch (error) {
      for (const pending of transactions) pending.recordCopyReply(error as Error)
    }
    outbox.inFlight--
    if (outbox.backlog.length === 0) return
    outbox.backlog = outbox.backlog.filter(({ isDone }) => !isDone)
    while (outbox.backlog.length > 0 && outbox.inFlight < MAX_COPIES_IN_FLIGHT) {
      const next = takeNextRequest(outbox.backlog, MAX_TRANSACTIONS_PER_REQUEST)
      void this.#post(signer, next, { body: encodeRequest(next) })
    }
  }
}

/** Waits until a number of different signers have been counted. */
class Countdown {
  readonly ended: Promise<void>
  end = () => {}
  readonly #counted = new Set<number>()

  constructor(private readonly needed: number) {
    this.ended = new Promise((resolve) => {
      this.end = resolve
    })
    if (needed <= 0) this.end()
  }

  /** Returns `ended`. */
  count(signer: number): Promise<void> {
    if (this.#counted.add(signer).size >= this.needed) this.end()
    return this.ended
  }
}
