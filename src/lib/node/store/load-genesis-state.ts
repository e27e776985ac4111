/**
 * Gives a starting node its cluster's genesis state (protocol/execution.md, *Genesis state*). The
 * state is the beginning of the node's history, so the store keeps a copy until it is pruned.
 */
import { existsSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import type { Logger } from 'pino'
import { MusigError } from '../../base/errors.js'
import type { Manifest } from '../../core/model/manifest.js'
import { GENESIS_FILE, requireGenesisState, restoreExportedSnapshot } from '../execution/genesis-state.js'
import type { MachineRuntime } from '../execution/machine-runtime.js'
import { withExportFile } from '../execution/state-export-file.js'
import { copyPrivateFile } from '../system/files-with-owner-only-permissions.js'
import type { Checkpoint, CheckpointName } from './checkpoint-files.js'

/** The part of a node's configuration that concerns the genesis state. */
interface GenesisConfig {
  manifest: Manifest
  store: string
  genesisFile: string
}

const BASE: CheckpointName = 'base'

/** Whether a node has neither its cluster's genesis state nor a checkpoint that replaces it. */
export function lacksGenesisState({ manifest, store, genesisFile }: GenesisConfig): boolean {
  const sources = [genesisFile, join(store, GENESIS_FILE), join(store, BASE)]
  return manifest.genesisState !== undefined && !sources.some((file) => existsSync(file))
}

/** The error of a node that needs the genesis state and does not have it. */
export function missingGenesisState({ manifest, genesisFile }: GenesisConfig): MusigError {
  return new MusigError(
    'NOT_FOUND',
    `the cluster “${manifest.name}” starts from a genesis state, but ${genesisFile} does not exist; give the export with --genesis FILE, or let a node with an empty store start from a snapshot: a peer with --from-snapshot, a signer with --accept-lost-history`,
  )
}

/**
 * Loads the genesis state into a new runtime, unless the node starts from `checkpoint`. Throws
 * `NOT_FOUND`, `BAD_INPUT`, `BAD_ENCODING` or `CHECK_FAILED` if the file is not that state.
 */
export async function loadGenesisState(
  config: GenesisConfig,
  runtime: MachineRuntime,
  checkpoint: Checkpoint | undefined,
  log: Logger,
): Promise<void> {
  const { manifest, store, genesisFile } = config
  if (!manifest.genesisState) return
  const copy = join(store, GENESIS_FILE)
  if (checkpoint?.kept === null) return rm(copy, { force: true })
  const file = existsSync(copy) ? copy : genesisFile
  if (!checkpoint) await restore(config, file, runtime)
  if (file === copy || !existsSync(file)) return
  await copyPrivateFile(file, copy)
  log.info({ file, digest: manifest.genesisState.digest }, 'the store now holds the genesis state')
}

async function restore(config: GenesisConfig, file: string, { machine }: MachineRuntime): Promise<void> {
  if (!existsSync(file)) throw missingGenesisState(config)
  await withExportFile(
    file,
    async (state) => {
      if (state.type !== 'snapshot') throw new MusigError('BAD_INPUT', `${file} holds entries instead of a snapshot`)
      restoreExportedSnapshot(machine, state.snapshot, state.header.digest, file)
    },
    (trailer, header) => requireGenesisState(config.manifest, { ...header, ...trailer }, file),
  )
}
