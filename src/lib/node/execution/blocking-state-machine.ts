/**
 * A whole-state machine in its own thread, behind the synchronous `StateMachine` interface. Each
 * method blocks until the thread has answered. If the state is no longer known, because the thread
 * ended or a snapshot failed, the owner is notified and the method throws `MACHINE_FAILED`.
 */
import { toHex } from '../../base/bytes.js'
import { invariant, MusigError } from '../../base/errors.js'
import type { Position, Receipt, StateMachine } from '../../protocol/machines/state-machine.js'
import { isCheckedAtExecution } from '../../protocol/machines/state-machine-versions.js'
import type { Transaction } from '../../protocol/model/transaction.js'
import type { MachineCode } from './machine-code.js'
import { MachineHistory } from './state-digest-history.js'
import { type MachineLog, MachineMonitor } from './state-machine-monitor.js'
import { MachineEnded, MachineThread } from './threads/machine-thread.js'
import { packTransactions } from './threads/packed-transactions.js'
import type { MachineLimits } from './threads/thread-protocol.js'
import type { WholeStateCalls } from './threads/whole-state-calls.js'

export interface LoadOptions {
  /** The log for the state machine's failures and output. */
  log?: MachineLog | undefined
  /** Called with a failure after which the state machine cannot be trusted. */
  failed?: (error: MusigError) => void
  limits?: Partial<MachineLimits>
}

export class BlockingMachine implements StateMachine {
  /** Starts the state machine. Throws `BAD_INPUT` or `MACHINE_FAILED`. */
  static async start(code: MachineCode, { log, limits, failed = () => {} }: LoadOptions): Promise<BlockingMachine> {
    let watch: MachineMonitor | undefined
    const thread = new MachineThread<WholeStateCalls>(code, 'whole-state', {
      ...{ log, limits, onEnded: failed },
      onFailure: (call, error, txId) => watch?.failed(call, error, txId),
    })
    try {
      const digest = (await thread.call('initialDigest')) ?? new Uint8Array(32)
      watch = new MachineMonitor(code.digest, new MachineHistory(toHex(digest)), log)
      return new BlockingMachine(() => thread, watch, failed, isCheckedAtExecution(code.version))
    } catch (error) {
      thread.close()
      throw error
    }
  }

  protected constructor(
    private readonly thread: () => MachineThread<WholeStateCalls>,
    readonly watch: MachineMonitor,
    private readonly failed: (error: MusigError) => void,
    private readonly checksFirst = false,
  ) {}

  check(transaction: Transaction): string | undefined {
    return this.thread().callBlocking('check', packTransactions([transaction]))[0]
  }

  apply(transaction: Transaction, position: Position): Receipt {
    const transactions = packTransactions([transaction])
    const request = { transactions, positions: [position], checksFirst: this.checksFirst, digests: 'none' } as const
    const [applied] = this.thread().callBlocking('apply', request).applied
    invariant(applied, 'a transaction has a receipt')
    return applied.receipt
  }

  query(path: string): unknown {
    return this.thread().callBlocking('query', path)
  }

  keysOf(path: string): readonly string[] | undefined {
    return this.thread().callBlocking('keysOf', path)
  }

  /** Returns the digest of the state, or 32 zero bytes if the state machine fails. */
  digest(): Uint8Array {
    return this.thread().callBlocking('digest')
  }

  snapshot(): Uint8Array {
    return this.#orStop(() => this.thread().callBlocking('snapshot'))
  }

  /** Like `snapshot`, but returns undefined if the state machine reports a failure. */
  offer(): Uint8Array | undefined {
    try {
      return this.thread().callBlocking('snapshot')
    } catch (error) {
      if (error instanceof MachineEnded) throw error
      return undefined
    }
  }

  restore(snapshot: Uint8Array): void {
    // Copy a view, because a message contains the whole underlying buffer.
    this.#orStop(() => this.thread().callBlocking('restore', new Uint8Array(snapshot)))
  }

  /** Stops the state machine's thread. No method may be called afterwards. */
  close(): void {
    this.thread().close()
  }

  #orStop<T>(work: () => T): T {
    try {
      return work()
    } catch (error) {
      // The thread reports its own end.
      if (error instanceof MusigError && !(error instanceof MachineEnded)) this.failed(error)
      throw error
    }
  }
}
