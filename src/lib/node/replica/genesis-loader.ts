/**
 * Gives a starting node its cluster's genesis state (protocol/execution.md, *Genesis state*). The
 * state is the beginning of the node's history, so the store keeps a copy until it is pruned.
 */

import { join, resolve } from 'node:path'
import type { Logger } from 'pino'
import { invariant, MusigError } from '../../base/errors.js'
import type { ExportHeader, ExportTrailer, OpenState } from '../../protocol/contract/state-export.js'
import { isKeyedMachine } from '../../protocol/machines/state-machine-versions.js'
import type { Manifest } from '../../protocol/model/manifest.js'
import { existsSync, rm } from '../../system/disk.js'
import { copyPrivateFile } from '../../system/private-files.js'
import { GENESIS_FILE, requireGenesisState, restoreExportedSnapshot } from '../execution/genesis-state.js'
import type { MachineRuntime } from '../execution/machine-runtime.js'
import { openExportFile } from '../execution/state-export-file.js'
import { BASE_FILE, type Checkpoint } from '../storage/checkpoint-files.js'
import type { GenesisEntries } from '../storage/checkpoint-values.js'
import type { SignerStore } from '../storage/leveldb-record-store.js'
import { RepairableDamage } from '../storage/store-errors.js'
import { restoreProgressLogger } from './checkpoints/restore-progress.js'

/** The part of a node's configuration that concerns the genesis state. */
interface GenesisConfig {
  manifest: Manifest
  store: string
  genesisFile: string
}

/** The error of a file that cannot be read as the cluster's genesis state. */
export class UnusableGenesisFile extends MusigError {
  constructor(
    readonly file: string,
    cause: MusigError,
  ) {
    super(cause.code, cause.message, { cause })
  }
}

function blameFile(file: string, error: unknown): unknown {
  const isOfFile = error instanceof MusigError && ['BAD_INPUT', 'BAD_ENCODING', 'CHECK_FAILED'].includes(error.code)
  return isOfFile ? new UnusableGenesisFile(file, error) : error
}

/** Whether a node has neither its cluster's genesis state nor a checkpoint that replaces it. */
export function lacksGenesisState({ manifest, store, genesisFile }: GenesisConfig): boolean {
  const sources = [genesisFile, join(store, GENESIS_FILE), join(store, BASE_FILE)]
  return manifest.genesisState !== undefined && !sources.some((file) => existsSync(file))
}

/** Whether a store has neither a base checkpoint nor a record. */
export async function isEmptyStore(store: SignerStore): Promise<boolean> {
  return !store.files.hasBase && (await store.pointAt(1)) === undefined
}

/** The error of a node that needs the genesis state and does not have it. */
export function missingGenesisState({ manifest, genesisFile }: GenesisConfig): MusigError {
  return new MusigError(
    'NOT_FOUND',
    `the cluster “${manifest.name}” starts from a genesis state, but ${genesisFile} does not exist; give the export with --genesis FILE, or let a node with an empty store start from a snapshot: a peer with --from-snapshot, a signer with --accept-lost-history`,
  )
}

/**
 * Returns the genesis state of a keyed state machine, which the value store reads only if it must.
 * The entries throw the same errors as `loadGenesisState`.
 */
export function genesisEntriesOf(config: GenesisConfig, log: Logger): GenesisEntries | undefined {
  const { machine, genesisState } = config.manifest
  if (!genesisState || !isKeyedMachine(machine)) return undefined
  async function* groups() {
    let state: OpenState | undefined
    try {
      state = await openGenesisState(config, log)
      if (state.type === 'entries') yield* state.entries
    } catch (error) {
      throw blameFile(sourceOf(config), error)
    } finally {
      await state?.close()
    }
  }
  return { digest: genesisState.digest, groups }
}

/**
 * Restores the genesis state of a whole-state machine, unless the node starts from `checkpoint`.
 * Then makes or deletes the store's copy, for any state machine. Throws `NOT_FOUND`, `BAD_INPUT`,
 * `BAD_ENCODING` or `CHECK_FAILED` if the file is not the genesis state.
 */
export async function loadGenesisState(
  config: GenesisConfig,
  runtime: MachineRuntime,
  checkpoint: Checkpoint | undefined,
  log: Logger,
): Promise<void> {
  const { machine, genesisState } = config.manifest
  if (!genesisState) return
  const [file, copy] = [sourceOf(config), join(config.store, GENESIS_FILE)]
  if (existsSync(join(config.store, BASE_FILE))) return rm(copy, { force: true })
  if (!checkpoint && !isKeyedMachine(machine)) {
    try {
      const state = await openGenesisState(config, log)
      await state.close()
      invariant(state.type === 'snapshot', 'a whole-state machine is exported as a snapshot')
      restoreExportedSnapshot(runtime.machine, state.snapshot, genesisState.digest, file)
    } catch (error) {
      throw blameFile(file, error)
    }
  }
  if (file === copy || !existsSync(file)) return
  await copyPrivateFile(
    file,
    copy,
    restoreProgressLogger(log, (genesisChunksCopied) => ({ genesisChunksCopied })),
  )
  log.info({ file, digest: genesisState.digest }, 'the store now holds the genesis state')
}

/**
 * Deletes the store's copy if `error` is about its content and the given file can replace it.
 * Returns the error to throw.
 */
export async function discardDamagedCopy({ store, genesisFile }: GenesisConfig, error: unknown): Promise<unknown> {
  const copy = join(store, GENESIS_FILE)
  if (!(error instanceof UnusableGenesisFile) || error.file !== copy) return error
  if (resolve(genesisFile) === resolve(copy) || !existsSync(genesisFile)) return error
  await rm(copy)
  return new RepairableDamage(error.message)
}

/** Returns the path of the store's copy if there is one, and otherwise that of the given file. */
function sourceOf({ store, genesisFile }: GenesisConfig): string {
  const copy = join(store, GENESIS_FILE)
  return existsSync(copy) ? copy : genesisFile
}

/** Opens the export, and compares its header and its trailer with the manifest. */
async function openGenesisState(config: GenesisConfig, log: Logger): Promise<OpenState> {
  const file = sourceOf(config)
  if (!existsSync(file)) throw missingGenesisState(config)
  const check = (found: ExportHeader | ExportTrailer) => requireGenesisState(config.manifest, found, file)
  let genesisPercent = 0
  const logProgress = restoreProgressLogger(log, (genesisChunksRead) => ({ genesisChunksRead, genesisPercent }))
  return openExportFile(file, {
    onHeader: check,
    onTrailer: check,
    onProgress: (share) => {
      genesisPercent = Math.floor(100 * share)
      logProgress()
    },
  })
}
