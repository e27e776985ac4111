/** Upgrades or repairs the state machine of a local cluster (protocol/upgrades.md). */
import { existsSync } from 'node:fs'
import { MusigError } from '../../../base/errors.js'
import { installMachineFile } from '../../../node/execution/machine-files.js'
import { requestPreparation, withdrawPreparation } from '../../../node/execution/versions/preparation-request.js'
import { parseMachineName } from '../../../protocol/machines/state-machine-versions.js'
import { activeSigners, clusterFlagSuffix } from '../cluster-folder.js'
import { awaitMachineStep, haltedAgain } from './await-machine-step.js'
import { type LocalReconfiguration, withReconfiguration } from './local-reconfiguration.js'
import { type MachineRequest, type PreparedStep, prepareMachineStep } from './prepare-machine-step.js'
import type { ReconfigurationOptions } from './submit-reconfiguration.js'

/** How many repairs one command orders, if each uncovers further fatal transactions. */
const MAX_REPAIRS = 32

export interface LocalMachineOptions extends MachineRequest, Omit<ReconfigurationOptions, 'warn'> {
  /** Stop after the rehearsal. */
  dryRun: boolean
  /** How long to wait for the signers to execute a step. */
  timeoutMs: number
  /** Called before each step is ordered. */
  onPrepared(prepared: PreparedStep): void
  /** Called once before anything is installed or ordered. If it returns false, nothing is. */
  confirm?: ((prepared: PreparedStep) => Promise<boolean>) | undefined
}

/** The result of an upgrade or repair. */
export interface MachineChange {
  cluster: string
  /** The names of the state machine before and after the change. */
  previous: string
  machine: string
  /** The epoch that the last step started, and that step's transaction; null if none was ordered. */
  epoch: number | null
  txId: string | null
  /** The ids of the repaired transactions. */
  repaired: string[]
  /** The rehearsal of the first step. */
  rehearsal: PreparedStep['rehearsal']
}

/**
 * Throws `MACHINE_FAILED` if the signers halt at the step, and the errors of `prepareMachineStep`,
 * `submitReconfiguration` and `awaitMachineStep`.
 */
export function changeLocalStateMachine(
  home: string,
  cluster: string,
  options: LocalMachineOptions,
): Promise<MachineChange> {
  return withReconfiguration(home, cluster, { ...options, upgrade: options }, async (local) => {
    const previous = local.manifest.machine
    const prepare = () =>
      local.whileQuorumRuns((signal) => prepareMachineStep(local.access, local.manifest, { ...options, signal }))
    const first = await prepare()
    const { machine } = first.step
    const change = { cluster, previous, machine, rehearsal: first.rehearsal, repaired: [] as string[] }
    options.onPrepared(first)
    if (options.dryRun || (await options.confirm?.(first)) === false) return { ...change, epoch: null, txId: null }
    const stores = await installEverywhere(local, options.file, machine)
    // After a refusal, the nodes go on preparing, so that the status shows when the data has been corrected.
    const abandonIfInterrupted = async (error: unknown): Promise<never> => {
      if (options.signal.aborted) await Promise.all(stores.map(withdrawPreparation))
      throw error
    }
    for (let [{ step }, count] = [first, 1]; ; count++) {
      const { epoch, txId } = await local.apply(step).catch(abandonIfInterrupted)
      if (step.type === 'repair') change.repaired.push(...step.transactions)
      options.progress(`Waiting for the signers to execute it`)
      const fatal = await local.whileQuorumRuns((signal) =>
        awaitMachineStep(local.access, local.manifest, { ...options, signal }),
      )
      if (fatal.length === 0) return { ...change, epoch, txId }
      // The old version may fail on further transactions that were ordered before the cluster
      // halted.
      const isFileAtFault = fatal.some((one) => one.txId === txId || change.repaired.includes(one.txId))
      if (step.type === 'upgrade' || isFileAtFault || count === MAX_REPAIRS)
        throw haltedAgain(fatal, `musig machine repair FILE${clusterFlagSuffix(cluster)}`)
      const next = await prepare()
      requireUnchanged(options.file, next.step.machine, machine)
      options.onPrepared(next)
      step = next.step
    }
  })
}

/**
 * Installs the file in the cluster's folder, from which nodes install it when they start, and in
 * the store of every node, whether or not the node runs. Returns these stores.
 */
async function installEverywhere(
  { folder, record }: LocalReconfiguration,
  file: string,
  name: string,
): Promise<string[]> {
  const { digest, path } = await installMachineFile(folder.path, file)
  requireUnchanged(file, digest, parseMachineName(name).machine)
  const stores = [...activeSigners(record), ...record.peers].map(({ store }) => folder.resolve(store))
  const existing = stores.filter((store) => existsSync(store))
  for (const store of existing) {
    await installMachineFile(store, path)
    await requestPreparation(store, digest)
  }
  return existing
}

function requireUnchanged(file: string, found: string, expected: string): void {
  if (found !== expected) throw new MusigError('BAD_INPUT', `${file} changed while this command ran; try again`)
}
