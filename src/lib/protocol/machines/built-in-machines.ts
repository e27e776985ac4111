/** The built-in state machines, by their names in manifests. */
import { shorten } from '../../base/bytes.js'
import { MusigError } from '../../base/errors.js'
import { Append } from './append-log.js'
import { InMemoryKeyedMachine } from './in-memory-keyed-machine.js'
import { Documents } from './json-document-store.js'
import type { KeyedApplication } from './keyed-application.js'
import { keyedDocuments, timedDocuments } from './keyed-documents.js'
import { keyedLedger } from './keyed-ledger.js'
import { Ledger } from './ledger.js'
import type { StateMachine } from './state-machine.js'
import { BUILT_IN_VERSIONS, isBuiltInVersion, parseMachineName } from './state-machine-versions.js'

const KEYED_MACHINES: ReadonlyMap<string, KeyedApplication> = new Map([
  ['ledger/4', keyedLedger],
  ['documents/5', keyedDocuments],
  ['documents/6', timedDocuments],
])

/** The names of the built-in state machines, without version numbers. */
export const MACHINE_NAMES: readonly string[] = [...BUILT_IN_VERSIONS.keys()]

/** Returns the built-in keyed state machine with this name in a manifest, if there is one. */
export function keyedBuiltIn(name: string): KeyedApplication | undefined {
  return KEYED_MACHINES.get(name)
}

/**
 * Creates an empty built-in state machine, with its state in memory, from its name in a manifest,
 * such as `ledger/4`. Throws `BAD_INPUT` if the name is unknown.
 */
export function machineByName(name: string): StateMachine {
  const keyed = keyedBuiltIn(name)
  if (keyed) return new InMemoryKeyedMachine(keyed)
  const { machine, version } = parseMachineName(name)
  if (!MACHINE_NAMES.includes(name) && !isBuiltInVersion(name))
    throw new MusigError(
      'BAD_INPUT',
      `unknown state machine “${shorten(name)}”; the built-in ones are ${MACHINE_NAMES.join(', ')}`,
    )
  if (machine === 'ledger') return new Ledger(version)
  return machine === 'documents' ? new Documents(version) : new Append(version)
}
