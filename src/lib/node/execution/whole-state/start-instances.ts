/** Starts the two instances of one version of a whole-state machine. */
import type { MusigError } from '../../../base/errors.js'
import type { MachineCode } from '../machine-code.js'
import type { MachineLog, MachineMonitor } from '../state-machine-monitor.js'
import type { MachineEnded, MachineThreadOptions } from '../threads/machine-thread.js'
import type { MachineLimits } from '../threads/thread-protocol.js'
import { RecoverableMachine, type RecoverableMachineOptions } from './recoverable-machine.js'
import { TransactionChecker } from './transaction-checker.js'

export interface InstanceOptions extends Pick<RecoverableMachineOptions, 'recovery'> {
  log?: MachineLog | undefined
  /** Called with a failure after which the node cannot go on. The process must exit. */
  failed: (error: MusigError) => void
  limits?: Partial<MachineLimits> | undefined
  /** Whether the instance for `check` starts at once. A peer never needs it. */
  isSigner?: boolean | undefined
  /** The initial state, if it is not the empty one. */
  snapshot?: Uint8Array | undefined
  /** Whether `snapshot` is of an earlier version, and passes through `migrate` first. */
  migrates?: boolean | undefined
}

export interface Instances {
  state: RecoverableMachine
  checker: TransactionChecker
  /** The digest of the initial state. */
  digest: Uint8Array
  close(): void
}

/** Throws `BAD_INPUT` or `MACHINE_FAILED` if the code does not load or rejects the snapshot. */
export async function startInstances(
  code: MachineCode,
  { log, limits, failed, recovery, isSigner, snapshot, migrates }: InstanceOptions,
  monitor: () => MachineMonitor | undefined,
): Promise<Instances> {
  const reporting: MachineThreadOptions = {
    ...{ log, limits },
    onFailure: (call, error, txId) => monitor()?.failed(call, error, txId),
    onEnded: (error) => reportEnd(error, monitor(), log),
  }
  const state = new RecoverableMachine(code, { ...reporting, recovery })
  const checker = new TransactionChecker(code, { ...reporting, failed })
  const close = closerOf(state, checker)
  try {
    const [digest] = await Promise.all([initialize(state, snapshot, migrates), isSigner && checker.start()])
    return { state, checker, digest, close }
  } catch (error) {
    close()
    throw error
  }
}

function closerOf(...instances: { close(): void }[]): () => void {
  return () => {
    for (const instance of instances) instance.close()
  }
}

/** Gives the instance its initial state, and returns the digest of that state. */
async function initialize(state: RecoverableMachine, snapshot?: Uint8Array, migrates?: boolean): Promise<Uint8Array> {
  const { thread } = state
  if (!snapshot) return (await thread.call('initialDigest')) ?? new Uint8Array(32)
  // Copy a view, because a message contains the whole underlying buffer.
  const copy = new Uint8Array(snapshot)
  const initial = (migrates && (await thread.call('migrate', copy))) || copy
  await thread.call('restore', initial)
  state.onRestored(initial)
  return thread.call('digest')
}

/** A fatal transaction halts the node, which reports that itself. Other ends count as failures. */
function reportEnd(error: MachineEnded, monitor: MachineMonitor | undefined, log: MachineLog | undefined): void {
  const { call, txId } = error.step ?? {}
  const counted = call === 'keysOf' ? 'query' : call
  if (!txId && (counted === 'check' || counted === 'query' || counted === 'digest' || counted === 'snapshot'))
    monitor?.failed(counted, error, null)
  else log?.error({ err: error, txId }, 'the state machine ended')
}
