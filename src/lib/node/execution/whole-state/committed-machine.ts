/**
 * The synchronous view of a whole-state runtime, through which the node captures and restores the
 * committed state, and the protocol core checks transactions.
 */
import type { MusigError } from '../../../base/errors.js'
import type { Transaction } from '../../../protocol/model/transaction.js'
import { BlockingMachine } from '../blocking-state-machine.js'
import type { MachineMonitor } from '../state-machine-monitor.js'
import { MachineEnded } from '../threads/machine-thread.js'
import type { Instances } from './start-instances.js'

interface RuntimeLink {
  failed(error: MusigError): void
  knownDigest(): Uint8Array | undefined
  onRestored(digest: Uint8Array): void
  /** Runs work in the state machine's thread before any further task. */
  runNext<T>(work: () => Promise<T>): Promise<T>
}

export class CommittedMachine extends BlockingMachine {
  constructor(
    private readonly instances: () => Instances,
    watch: MachineMonitor,
    private readonly runtime: RuntimeLink,
  ) {
    super(() => instances().state.thread, watch, runtime.failed)
  }

  override check(transaction: Transaction, batch?: readonly Transaction[]): string | undefined {
    return this.instances().checker.checkBlocking(transaction, batch)
  }

  override digest(): Uint8Array {
    return this.runtime.knownDigest() ?? this.#computeDigest()
  }

  /** The runtime rebuilds the state if the thread ends, so a request cannot stop the node. */
  override offer(): Uint8Array | undefined {
    return unlessEnded(() => super.offer(), undefined)
  }

  captureInBackground(): Promise<{ snapshot: Uint8Array; digest: Uint8Array }> {
    return this.runtime.runNext(async () => {
      const { state } = this.instances()
      return { snapshot: await state.thread.call('snapshot'), digest: await state.digest() }
    })
  }

  override restore(snapshot: Uint8Array): void {
    super.restore(snapshot)
    this.instances().state.onRestored(new Uint8Array(snapshot))
    this.runtime.onRestored(this.#computeDigest())
  }

  override close(): void {
    this.instances().close()
  }

  #computeDigest(): Uint8Array {
    const failed = new Uint8Array(32)
    return this.instances().state.hasDigests ? unlessEnded(() => super.digest(), failed) : failed
  }
}

function unlessEnded<T>(work: () => T, fallback: T): T {
  try {
    return work()
  } catch (error) {
    if (error instanceof MachineEnded) return fallback
    throw error
  }
}
