/**
 * Simulates the clients of a run. Each client submits its planned transaction to a signer and waits
 * until that signer has executed it. If the signer crashes, is busy, or does not respond in time,
 * the client resubmits the same transaction to a randomly chosen signer.
 */
import type { Id } from '../base/bytes.js'
import type { SeededRandom } from '../base/prng.js'
import type { Effect } from '../protocol/core/events-and-effects.js'
import type { TransactionHistory } from './history-of-simulated-run.js'
import type { Timeline } from './virtual-clock.js'
import type { PlannedTransaction } from './workload.js'

/**
 * A client waits `RETRY_MS` before it retries after a failure, and `RESPONSE_TIMEOUT_MS` for a
 * response before it resubmits.
 */
const RETRY_MS = 50
const RESPONSE_TIMEOUT_MS = 15_000

/** The operations that simulated clients need from the rest of the simulation. */
export interface ClientPorts {
  timeline: Timeline
  random: SeededRandom
  /** Returns the signers that are running and accept connections. */
  upSigners(): number[]
  isUp(signer: number): boolean
  /** Whether a signer has executed a transaction. */
  hasExecuted(signer: number, txId: Id): boolean
  submit(signer: number, requestId: number, planned: PlannedTransaction): void
  /** Returns the transaction with the default expiry from now on, if the cluster needs one. */
  withExpiry(planned: PlannedTransaction): PlannedTransaction
}

interface PendingRequest {
  index: number
  signer: number
}

export class Clients {
  readonly #ports: ClientPorts
  readonly #plan: PlannedTransaction[]
  readonly transactions = new Map<Id, TransactionHistory>()
  /** The signers to which no client resubmits. */
  readonly avoided = new Set<number>()
  /** Requests that await a response, by request id. */
  readonly #waiting = new Map<number, PendingRequest>()
  #requests = 0
  /** The number of transactions that were acknowledged as executed or were rejected. */
  settled = 0

  constructor(ports: ClientPorts, plan: readonly PlannedTransaction[]) {
    this.#ports = ports
    this.#plan = []
    for (const planned of plan) this.add(planned)
  }

  /** Adds a transaction to the plan. */
  add(planned: PlannedTransaction): void {
    const index = this.#plan.push(planned) - 1
    this.#ports.timeline.at(planned.atMs, () => this.#start(index))
  }

  /** Whether every planned transaction was acknowledged or rejected. */
  get isDone(): boolean {
    return this.settled === this.#plan.length
  }

  /** The planned transactions that were neither acknowledged nor rejected yet. */
  get unsettled(): PlannedTransaction[] {
    return this.#plan.filter(({ txId }) => !this.#isSettled(txId))
  }

  /** Records a transaction of an operator or a signer for the checkers. No client waits for it. */
  track(txId: Id, keys: string[]): void {
    this.transactions.set(txId, { txId, keys, submittedAt: this.#ports.timeline.now })
  }

  /** Handles a signer's response to a submitted transaction. */
  onReply(signer: number, reply: Extract<Effect, { type: 'reply' }>): void {
    const waiting = this.#waiting.get(reply.requestId)
    if (!waiting) return
    const { index } = waiting
    if (!('reason' in reply)) {
      if (this.#ports.hasExecuted(signer, reply.txId)) this.#acknowledge(signer, reply.txId)
      return
    }
    this.#waiting.delete(reply.requestId)
    const history = this.transactions.get(reply.txId)
    if (reply.status === 'busy' || !history) return this.#ports.timeline.after(RETRY_MS, () => this.#submit(index))
    if (this.#isSettled(reply.txId)) return
    // Only a rejection for the expiry has a detail.
    if (reply.detail !== undefined) return this.#replace(index)
    history.rejectedAt = this.#ports.timeline.now
    history.rejection = reply.reason
    this.#settle(index)
  }

  /**
   * Acknowledges transactions that a signer has executed to the clients that wait at that signer.
   */
  onExecuted(signer: number, txIds: readonly Id[]): void {
    for (const { index, signer: where } of [...this.#waiting.values()]) {
      const txId = this.#plan[index]?.txId
      if (where === signer && txId !== undefined && txIds.includes(txId)) this.#acknowledge(signer, txId)
    }
  }

  /** Makes the clients of a crashed signer resubmit their transactions. */
  onSignerCrashed(signer: number): void {
    for (const [requestId, waiting] of [...this.#waiting]) {
      if (waiting.signer !== signer) continue
      this.#waiting.delete(requestId)
      this.#ports.timeline.after(RETRY_MS, () => this.#submit(waiting.index))
    }
  }

  /** Marks the acknowledgements of a signer as invalid after it rolled back or lost its log. */
  invalidateAcknowledgements(signer: number): void {
    for (const history of this.transactions.values())
      if (history.acknowledgedBy === signer) history.isAcknowledgementInvalid = true
  }

  #start(index: number): void {
    const after = this.#plan[index]?.after
    const before = after === null || after === undefined ? undefined : this.#plan[after]
    // A transaction that depends on an earlier one is submitted only when the earlier one is
    // settled.
    if (before && !this.#isSettled(before.txId)) return
    this.#submit(index)
  }

  /**
   * Submits a transaction with a new expiry to a random signer. The rejected one stays unsettled in
   * the history, because another signer may have executed it or may still do so.
   */
  #replace(index: number): void {
    this.#ports.timeline.after(RETRY_MS, () => {
      const planned = this.#plan[index]
      if (!planned || this.#isSettled(planned.txId)) return
      this.#plan[index] = { ...this.#ports.withExpiry(planned), signer: -1 }
      this.#submit(index)
    })
  }

  #submit(index: number): void {
    const latest = this.#plan[index]
    if (!latest || this.#isSettled(latest.txId)) return
    const planned = latest.transaction.expiry === null ? this.#ports.withExpiry(latest) : latest
    this.#plan[index] = planned
    const { timeline, random } = this.#ports
    const known = this.transactions.get(planned.txId)
    const signer = !known && this.#ports.isUp(planned.signer) ? planned.signer : this.#anySigner(random)
    if (signer === undefined) return timeline.after(RETRY_MS, () => this.#submit(index))
    if (!known)
      this.transactions.set(planned.txId, {
        txId: planned.txId,
        keys: planned.transaction.deps,
        submittedAt: timeline.now,
      })
    const requestId = ++this.#requests
    this.#waiting.set(requestId, { index, signer })
    timeline.after(RESPONSE_TIMEOUT_MS, () => {
      if (!this.#waiting.delete(requestId)) return
      this.#submit(index)
    })
    this.#ports.submit(signer, requestId, planned)
  }

  #anySigner(random: SeededRandom): number | undefined {
    const up = this.#ports.upSigners().filter((signer) => !this.avoided.has(signer))
    return up.length === 0 ? undefined : random.pick(up)
  }

  #isSettled(txId: Id): boolean {
    const known = this.transactions.get(txId)
    return known?.acknowledgedAt !== undefined || known?.rejectedAt !== undefined
  }

  #acknowledge(signer: number, txId: Id): void {
    const history = this.transactions.get(txId)
    const index = this.#plan.findIndex((planned) => planned.txId === txId)
    if (!history || this.#isSettled(txId)) return
    history.acknowledgedAt = this.#ports.timeline.now
    history.acknowledgedBy = signer
    this.#settle(index)
  }

  #settle(index: number): void {
    this.settled++
    for (const [requestId, waiting] of [...this.#waiting]) if (waiting.index === index) this.#waiting.delete(requestId)
    const { timeline } = this.#ports
    for (const [dependent, planned] of this.#plan.entries())
      if (planned.after === index && planned.atMs <= timeline.now) timeline.after(0, () => this.#submit(dependent))
  }
}
