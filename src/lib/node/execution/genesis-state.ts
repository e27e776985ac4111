/**
 * Checks an export against a manifest, and starts a state machine from it (protocol/execution.md,
 * *Genesis state*).
 */
import { dirname, join } from 'node:path'
import { type Id, toHex } from '../../base/bytes.js'
import { MusigError } from '../../base/errors.js'
import type { StateMachine } from '../../protocol/machines/state-machine.js'
import type { Manifest } from '../../protocol/model/manifest.js'

/** The name of a genesis state's file, beside a manifest and in a store. */
export const GENESIS_FILE = 'genesis.jsonl'

/**
 * Returns the path of the genesis state: the given one, or the default beside the manifest. Throws
 * `BAD_INPUT` if a file is given although the manifest has no genesis state.
 */
export function genesisFileOf({ genesisState }: Manifest, manifestFile: string, given: string | undefined): string {
  if (given !== undefined && !genesisState)
    throw new MusigError(
      'BAD_INPUT',
      `${manifestFile} has no genesis state, so its cluster cannot start from ${given}; create a new manifest with: musig manifest create --genesis FILE`,
    )
  return given ?? join(dirname(manifestFile), GENESIS_FILE)
}

/** Throws `BAD_INPUT` unless the given fields of an export are those in a genesis manifest. */
export function requireGenesisState(
  { name, machine, genesisState }: Manifest,
  found: { machine?: string; digest?: Id; checksum?: Id },
  file: string,
): void {
  const wanted = { machine, ...genesisState }
  const field = (['machine', 'digest', 'checksum'] as const).find(
    (field) => field in found && found[field] !== wanted[field],
  )
  if (field !== undefined)
    throw new MusigError(
      'BAD_INPUT',
      `${file} is not the genesis state of “${name}”: its ${field} is ${found[field]}, but the manifest has ${wanted[field]}; use the export from which the manifest was created`,
    )
}

/** Restores a snapshot. Throws `CHECK_FAILED` unless the state then has this digest. */
export function restoreExportedSnapshot(
  machine: Pick<StateMachine, 'restore' | 'digest'>,
  snapshot: Uint8Array,
  digest: Id,
  what: string,
): void {
  try {
    machine.restore(snapshot)
  } catch (error) {
    if (!(error instanceof MusigError)) throw error
    throw new MusigError('CHECK_FAILED', `the state machine cannot restore ${what}: ${error.message}`, { cause: error })
  }
  const found = toHex(machine.digest())
  if (found !== digest)
    throw new MusigError(
      'CHECK_FAILED',
      `${what} states the digest ${digest}, but its snapshot restores to ${found}; export from another node, and if that fails too, check the state machine’s snapshot and restore`,
    )
}
