/**
 * The two reconfiguration steps that change a cluster's state machine, and the conditions under
 * which they are valid (protocol/upgrades.md). They depend only on the names of state machines,
 * because a signer votes on such a step even if it lacks the file.
 */
import { type Decoded, id, list, object, text } from '../../base/codec.js'
import { LIMITS } from './protocol-limits.js'

const machine = text(128, 1)

/** The fields of an upgrade: the name of the state machine that takes over. */
export const upgradeCodec = object({ machine })

/** The fields of a repair: the fixed state machine, and the ids of the fatal transactions. */
export const repairCodec = object({ machine, transactions: list(id, LIMITS.transactionsPerRepair) })

/** A step that replaces the state machine and migrates the state. */
export type UpgradeStep = { type: 'upgrade' } & Decoded<typeof upgradeCodec>

/** A step that resumes execution at fatal transactions with a fixed state machine. */
export type RepairStep = { type: 'repair' } & Decoded<typeof repairCodec>

/** A step that sets the field `machine` of the manifest. */
export type MachineStep = UpgradeStep | RepairStep

/**
 * The names that a step may set: a keyed file, or a whole-state file with version 3 of the rules.
 * Commands spell every engine as `quickjs1` (SANDBOX-14), because nodes and clients of 0.10.0 refuse the others.
 */
const NAME_IN_STEP = /^sha256:[0-9a-f]{64}\/((([45]|quickjs[1-4](-[1-9]\d{0,9}){3})\/)?keyed|3)$/

/** The versions of the built-in state machines that are keyed. */
const KEYED_BUILT_IN = ['ledger/4', 'documents/5', 'documents/6']

/** Whether a reconfiguration step is an upgrade or a repair. */
export function isMachineStep(step: { type: string }): step is MachineStep {
  return step.type === 'upgrade' || step.type === 'repair'
}

/** Whether a manifest's state machine is a keyed one, whose state the nodes keep. */
function isKeyed(name: string): boolean {
  return name.endsWith('/keyed') || KEYED_BUILT_IN.includes(name)
}

/** Returns the reason why a step cannot follow the state machine `current`, or undefined. */
export function validateMachineStep(current: string, step: MachineStep): string | undefined {
  if (!NAME_IN_STEP.test(step.machine))
    return 'the state machine must be a file, named sha256:DIGEST/quickjs1-STEPS-MEMORY-STACK/keyed, sha256:DIGEST/5/keyed, sha256:DIGEST/4/keyed, sha256:DIGEST/keyed or sha256:DIGEST/3'
  if (step.type === 'upgrade') {
    if (step.machine === current) return 'the cluster runs this state machine already'
    const losesKeys = isKeyed(current) && !isKeyed(step.machine)
    return losesKeys ? 'a keyed state machine cannot be replaced by a whole-state machine' : undefined
  }
  // After a failed upgrade, `current` is not the version that runs, so a repair may differ from it.
  const { transactions } = step
  if (transactions.length === 0) return 'a repair must list at least one transaction'
  // Operators who propose the same repair independently then sign the same statement.
  const isAscending = transactions.every((txId, i) => txId > (transactions[i - 1] ?? ''))
  return isAscending ? undefined : 'the transactions of a repair must be sorted and unique'
}
