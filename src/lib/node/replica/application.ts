/** Starts the application of a signer or peer, in the version that belongs to its checkpoint. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Logger } from 'pino'
import type { Id } from '../../base/bytes.js'
import { MusigError } from '../../base/errors.js'
import { decodeSnapshot } from '../../protocol/core/journal/snapshot.js'
import { parseMachineName } from '../../protocol/machines/state-machine-versions.js'
import type { Manifest } from '../../protocol/model/manifest.js'
import { decodeReconfiguration } from '../../protocol/model/reconfiguration.js'
import { isMachineStep } from '../../protocol/model/state-machine-steps.js'
import { transactionId } from '../../protocol/model/transaction.js'
import { machineFileName } from '../execution/machine-code.js'
import { findMachineFile } from '../execution/machine-files.js'
import { describeMissingFile, InstalledVersion, type VersionOptions } from '../execution/versions/installed-version.js'
import type { RunningVersion } from '../execution/versions/running-version.js'
import { FILE_POLL_MS, VersionedRuntime } from '../execution/versions/versioned-runtime.js'
import type { Checkpoint } from '../storage/checkpoint-files.js'
import type { SignerStore } from '../storage/leveldb-record-store.js'

/** A node that waits for a file logs that once in this many polls. */
const POLLS_PER_REMINDER = 60

/** The part of a node's configuration that concerns its application. */
export interface ApplicationConfig {
  /** The genesis manifest, and the file of its state machine. */
  manifest: Manifest
  machineFile: string | undefined
  store: string
  machineWorkers?: number | undefined
  /** Starts any version without a file, in a simulation. */
  openVersion?: (options: Omit<VersionOptions, 'file'>) => Promise<RunningVersion>
}

export interface ApplicationOptions {
  config: ApplicationConfig
  store: Pick<SignerStore, 'values'>
  checkpoint: Pick<Checkpoint, 'journal'> | undefined
  isSigner: boolean
  openRuntime?: VersionOptions['openRuntime']
  hasReceipt: (txId: Id) => boolean
  onListedExecuted?: () => void
  log: Logger
  failed: (error: MusigError) => void
}

/** Starts the runtime of a node. Throws `NOT_FOUND`, and the errors of `openRuntime`. */
export async function openApplication(options: ApplicationOptions): Promise<VersionedRuntime> {
  const { config, store, checkpoint, isSigner, hasReceipt, openRuntime, log, failed } = options
  const steps = stepsIn(config.manifest, checkpoint)
  const name = steps.at(-1)?.machine ?? config.manifest.machine
  const openValues = () => store.values.open()
  const version = await openVersion(config, { name, isSigner, openRuntime, openValues, log, failed })
  return new VersionedRuntime(version, {
    hasReceipt,
    earlierSteps: steps.map(({ txId }) => txId),
    onListedExecuted: options.onListedExecuted,
    onSwitched: ({ type, machine }, ms) => log.info({ machine, ms: Math.round(ms) }, `the ${type} has taken effect`),
    failed: (error) =>
      failed(error instanceof MusigError ? error : new MusigError('INTERNAL', String(error), { cause: error })),
  })
}

/** Starts one version of the application. Throws like `openApplication`. */
export async function openVersion(
  config: ApplicationConfig,
  version: Omit<VersionOptions, 'file' | 'folder' | 'workers'>,
): Promise<RunningVersion> {
  const options = { ...version, folder: config.store, workers: config.machineWorkers, genesis: config.manifest.machine }
  if (config.openVersion) return config.openVersion(options)
  return InstalledVersion.open({ ...options, file: await requireVersionFile(config, version.name) })
}

/**
 * Returns the upgrades and repairs that a checkpoint covers (UPGRADE-18). A snapshot that cannot be
 * decoded is reported when the node restores it.
 */
function stepsIn(
  { clusterId }: Manifest,
  checkpoint: ApplicationOptions['checkpoint'],
): { txId: Id; machine: string }[] {
  try {
    const changes = checkpoint ? decodeSnapshot(clusterId, checkpoint.journal).changes : []
    return changes.flatMap(({ transaction }) => {
      const { step } = decodeReconfiguration(transaction)
      return isMachineStep(step) ? [{ txId: transactionId(clusterId, transaction), machine: step.machine }] : []
    })
  } catch (error) {
    if (error instanceof MusigError && error.code === 'BAD_ENCODING') return []
    throw error
  }
}

/**
 * Returns the file of a version, or undefined if it is built in. Throws `NOT_FOUND` if the file of
 * a later version is missing.
 */
async function requireVersionFile(config: ApplicationConfig, name: string): Promise<string | undefined> {
  const { manifest, machineFile, store } = config
  const isFirst = name === manifest.machine
  // An operator may have overwritten the configured file with a later version.
  const digest = isFirst && machineFile && (await machineFileName(machineFile).catch(() => undefined))
  if (digest === parseMachineName(name).machine) return machineFile
  const installed = await findMachineFile(store, name)
  if (!isFirst && installed === undefined) throw new MusigError('NOT_FOUND', describeMissingFile(store, name))
  return installed ?? machineFile
}

/** Whether the node has the file of a version. It has that of the first one since its start. */
export async function hasVersionFile(config: ApplicationConfig, name: string): Promise<boolean> {
  if (name === config.manifest.machine || config.openVersion) return true
  return (await findMachineFile(config.store, name)) !== undefined
}

/**
 * Calls `proceed` as soon as the node has the file of a version, on which state sync must verify a
 * snapshot. Returns a function that cancels the wait.
 */
export function awaitVersionFile(config: ApplicationConfig, name: string, log: Logger, proceed: () => void) {
  let isCancelled = false
  const wait = async () => {
    for (let polls = 0; !isCancelled; polls++) {
      if (await hasVersionFile(config, name)) break
      if (polls % POLLS_PER_REMINDER === 0) log.error(`state sync waits: ${describeMissingFile(config.store, name)}`)
      await sleep(FILE_POLL_MS, undefined, { ref: false })
    }
    if (!isCancelled) proceed()
  }
  void wait()
  return () => {
    isCancelled = true
  }
}
