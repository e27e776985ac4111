/**
 * Runs the `check` of a whole-state machine in a second instance, which never has a state, so that
 * a check does not wait for `apply`. A check that ends the instance rejects its transaction, and
 * the next check starts a new instance.
 */

import { MusigError } from '../../../base/errors.js'
import type { Transaction } from '../../../protocol/model/transaction.js'
import type { CallerSignal } from '../../../system/caller.js'
import type { MachineCode } from '../machine-code.js'
import { MachineEnded, MachineThread, type MachineThreadOptions } from '../threads/machine-thread.js'
import { packTransactions } from '../threads/packed-transactions.js'
import { CHECK_FAILED, type WholeStateCalls } from '../threads/whole-state-calls.js'

export interface TransactionCheckerOptions extends MachineThreadOptions {
  /** Called if no instance can be started any more. */
  failed: (error: MusigError) => void
}

/** How often a call is made if the instance ends before it reaches any of the call's checks. */
const ATTEMPTS = 3

export class TransactionChecker {
  /** The result for each checked transaction. The protocol core asks again for the same object. */
  readonly #reasons = new WeakMap<Transaction, string | undefined>()
  #thread: MachineThread<WholeStateCalls> | undefined
  /** Calls from clients run one at a time, so that a blocking call waits for at most one. */
  #turn: Promise<unknown> = Promise.resolve()
  /** The thread to which such a call was sent, until its result is recorded. */
  #busyThread: MachineThread<WholeStateCalls> | undefined
  #isClosed = false

  constructor(
    private readonly code: MachineCode,
    private readonly options: TransactionCheckerOptions,
  ) {}

  /** Starts the instance before its first use, which would otherwise have to wait for it. */
  start(): Promise<void> {
    return this.#liveThread().ready
  }

  /** Returns for each transaction the reason why it is invalid, or undefined. */
  async check(transactions: readonly Transaction[], signal?: CallerSignal): Promise<(string | undefined)[]> {
    for (let attempts = 0, rest = this.#unchecked(transactions); rest.length > 0; rest = this.#unchecked(rest)) {
      const asked = rest
      const done = this.#turn.then(async () => {
        signal?.throwIfAborted()
        try {
          this.#busyThread = this.#liveThread()
          this.#record(asked, await this.#busyThread.call('check', packTransactions(asked)))
        } catch (error) {
          if (!this.#rejectKiller(asked, error)) this.#giveUpAt(++attempts, error)
        } finally {
          this.#busyThread = undefined
        }
      })
      this.#turn = done.catch(() => {})
      await done
    }
    return transactions.map((transaction) => this.#reasons.get(transaction))
  }

  /**
   * Checks a transaction for the protocol core, and blocks unless the result is known. The other
   * transactions of its batch are checked in the same call.
   */
  checkBlocking(transaction: Transaction, batch: readonly Transaction[] = [transaction]): string | undefined {
    for (let attempts = 0, others = batch; !this.#reasons.has(transaction); others = []) {
      const asked = this.#unchecked([transaction, ...others.filter((other) => other !== transaction)])
      const thread = this.#liveThread()
      try {
        this.#record(asked, thread.callBlocking('check', packTransactions(asked)))
      } catch (error) {
        // A client's transaction may have ended the thread, so a new thread must decide.
        if (thread === this.#busyThread && thread.isEnded) continue
        if (!this.#rejectKiller(asked, error)) this.#giveUpAt(++attempts, error)
      }
    }
    return this.#reasons.get(transaction)
  }

  close(): void {
    this.#isClosed = true
    this.#thread?.close()
  }

  #unchecked(transactions: readonly Transaction[]): Transaction[] {
    return transactions.filter((transaction) => !this.#reasons.has(transaction))
  }

  #record(transactions: readonly Transaction[], reasons: readonly (string | undefined)[]): void {
    for (const [index, transaction] of transactions.entries()) this.#reasons.set(transaction, reasons[index])
  }

  /** Rejects the transaction whose check ended the instance. Returns false if there is none. */
  #rejectKiller(asked: readonly Transaction[], error: unknown): boolean {
    const killer = error instanceof MachineEnded && error.step?.call === 'check' && asked[error.step.index]
    if (killer) this.#reasons.set(killer, CHECK_FAILED)
    return Boolean(killer)
  }

  #giveUpAt(attempts: number, error: unknown): void {
    if (this.#isClosed || !(error instanceof MusigError)) throw error
    this.#thread?.close()
    if (attempts < ATTEMPTS) return
    const failure = new MusigError('MACHINE_FAILED', `cannot start the state machine again: ${error.message}`)
    this.options.failed(failure)
    throw failure
  }

  #liveThread(): MachineThread<WholeStateCalls> {
    if (this.#isClosed) throw new MachineEnded(this.code.file, 'was closed')
    if (!this.#thread || this.#thread.isEnded) this.#thread = new MachineThread(this.code, 'whole-state', this.options)
    return this.#thread
  }
}
