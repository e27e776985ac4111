/** The interface through which upgrades and repairs act on a node's application. */
import type { Id } from '../../../base/bytes.js'
import type { BatchTasks, MachineRuntime, RepairableRuntime } from '../machine-runtime.js'

/** The batch of an upgrade or a repair. */
export type StepPosition = Pick<BatchTasks, 'number' | 'batchId'>

/**
 * The version of the application that runs. `replace` and `resume` change nothing if they throw.
 * The codes `MACHINE_FAILED` and `BAD_INPUT` mean that a state machine is at fault, not the node.
 */
export interface RunningVersion {
  /** The version's name, as in a manifest. */
  readonly name: string
  readonly runtime: MachineRuntime
  readonly preparer?: MachineRuntime['preparer']
  /** Undefined for a built-in state machine, which has no fatal transactions. */
  readonly repairable: Pick<RepairableRuntime<never>, 'hold' | 'idle' | 'held'> | undefined
  /** Gets ready to switch to a version. Returns the reason if the node lacks its file. */
  prepare(name: string): Promise<string | undefined>
  /** Whether the value store has the effect of a step from before a restart. */
  isStored(step: StepPosition): boolean
  /** Makes the node execute the next batch and all later ones, even if they are stored. */
  discardStored(): void
  /**
   * Starts another version once every batch before `step` is committed, and migrates the state
   * unless `keepsState`. Returns true if that has committed the step's batch to the value store.
   */
  replace(name: string, step: StepPosition, keepsState: boolean): Promise<boolean>
  /** Gives the idle runtime the code of another version, and runs these held transactions on it. */
  resume(name: string, txIds: readonly Id[]): Promise<void>
  close(): Promise<void>
}
