/** The built-in state machines, by their names in manifests. */
import { shorten } from '../base/bytes.js'
import { MusigError } from '../base/errors.js'
import { Append } from './append-only-log-state-machine.js'
import { Documents } from './json-document-store.js'
import { Ledger } from './ledger.js'
import type { StateMachine } from './state-machine.js'
import { parseMachineName } from './state-machine-versions.js'

const MACHINES: ReadonlyMap<string, () => StateMachine> = new Map<string, () => StateMachine>([
  ['ledger', () => new Ledger()],
  ['ledger/2', () => new Ledger(2)],
  ['ledger/3', () => new Ledger(3)],
  ['documents', () => new Documents()],
  ['documents/2', () => new Documents(2)],
  ['documents/3', () => new Documents(3)],
  ['documents/4', () => new Documents(4)],
  ['append', () => new Append()],
  ['append/2', () => new Append(2)],
  ['append/3', () => new Append(3)],
])

/** The names of the built-in state machines, without version numbers. */
export const MACHINE_NAMES: readonly string[] = ['ledger', 'documents', 'append']

/**
 * Creates an empty built-in state machine from its name in a manifest. Throws `BAD_INPUT` if the
 * name is unknown.
 */
export function machineByName(name: string): StateMachine {
  parseMachineName(name)
  const make = MACHINES.get(name)
  if (!make)
    throw new MusigError(
      'BAD_INPUT',
      `unknown state machine “${shorten(name)}”; the built-in ones are ${MACHINE_NAMES.join(', ')}`,
    )
  return make()
}
