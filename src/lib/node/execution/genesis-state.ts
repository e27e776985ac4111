/** Starts a state machine from an exported state. */
import { type Id, toHex } from '../../base/bytes.js'
import { MusigError } from '../../base/errors.js'
import type { StateMachine } from '../../state-machines/state-machine.js'

/** Restores a snapshot. Throws `CHECK_FAILED` unless the state then has this digest. */
export function restoreExportedSnapshot(machine: StateMachine, snapshot: Uint8Array, digest: Id, what: string): void {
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
