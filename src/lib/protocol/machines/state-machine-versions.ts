/**
 * State machine versions. The result of a transaction must never change, because signers replay
 * their records at startup and signers of several releases share a cluster. New behaviour is
 * therefore a new version, which only new clusters get. The manifest names the version, as in
 * `documents/2`; a name without a number is version 1. A signer that does not know the version does
 * not start.
 *
 * A user's file is named by its digest. `sha256:HEX` and `sha256:HEX/2` are whole-state machines of
 * a genesis manifest, `sha256:HEX/3` is one that came in by an upgrade or a repair, and
 * `sha256:HEX/keyed` and `sha256:HEX/N/keyed` are keyed state machines.
 */

import { MusigError } from '../../base/errors.js'
import { parseEngineName, STACK_OFFSETS } from './formats/engine-names.js'
import type { SandboxBudgets, SandboxEngine } from './sandbox-budgets.js'

/** The newest version of a built-in state machine, and the first version with each feature. */
interface BuiltInVersions {
  newest: number
  /** A transaction with keys and no payload changes no state. */
  emptyTransactions: number
  /** The cost of a digest depends on the changes rather than on the state. */
  incrementalDigests: number
  keyed?: number
  /** The cluster needs a time bound. */
  timed?: number
}

export const BUILT_IN_VERSIONS: ReadonlyMap<string, BuiltInVersions> = new Map([
  ['ledger', { newest: 4, emptyTransactions: 2, incrementalDigests: 3, keyed: 4 }],
  ['documents', { newest: 6, emptyTransactions: 3, incrementalDigests: 4, keyed: 5, timed: 6 }],
  ['append', { newest: 3, emptyTransactions: 2, incrementalDigests: 3 }],
])

/** The version of the rules for subprocess state machines that new clusters get. */
const NEWEST_FOR_FILES = 2
/** The version of the rules for keyed files and upgrades, under which the core calls no `check`. */
const CHECKED_AT_EXECUTION = 3
/** The version of the rules for keyed files from which a stored object's `toJSON` is called. */
export const CALLS_TO_JSON = 4
/** The version from which a keyed file runs in UTC, and its `dataVersion` decides on migrations. */
export const PORTABLE_RULES = 5
/**
 * The version from which a call of a keyed module fails if it leaves asynchronous work unfinished,
 * a transaction without keys learns nothing of its batch, and the sandbox's engine is `quickjs2`.
 */
export const SYNCHRONOUS_RULES = 6
/** The version whose engine is `quickjs3`. Only sandboxed files have it. */
export const QUICKJS3_RULES = 7
/** The version whose engine is `quickjs4`, which has grants and the migration of timers. */
export const QUICKJS4_RULES = 8
const RULES_OF_ENGINES: Readonly<Record<SandboxEngine, number>> = {
  quickjs1: PORTABLE_RULES,
  quickjs2: SYNCHRONOUS_RULES,
  quickjs3: QUICKJS3_RULES,
  quickjs4: QUICKJS4_RULES,
}

/** A state machine as a manifest names it. */
export interface MachineName {
  /**
   * The name of a built-in state machine, such as `ledger`, or the digest of a state machine file.
   */
  machine: string
  version: number
  /** Set for a keyed state machine. */
  isKeyed?: true
  /** Set for a file that runs in the sandbox. */
  sandbox?: SandboxBudgets
}

/** Whether a manifest's state machine is a user's file rather than a built-in one. */
export function isMachineFile(name: string): boolean {
  return name.startsWith('sha256:')
}

/**
 * Parses a manifest's state machine name into its name and version. Throws `BAD_INPUT` for an
 * unknown version.
 */
export function parseMachineName(name: string): MachineName {
  const sandboxed = parseSandboxedName(name)
  if (sandboxed) return sandboxed
  const [, keyed, rules] = /^(sha256:[0-9a-f]+)(?:\/([456]))?\/keyed$/.exec(name) ?? []
  if (keyed !== undefined)
    return { machine: keyed, version: rules ? Number(rules) : CHECKED_AT_EXECUTION, isKeyed: true }
  const [, machine, digits] = /^(sha256:[0-9a-f]+|[a-z]+)\/(\d+)$/.exec(name) ?? []
  if (machine === undefined) return { machine: name, version: 1 }
  const version = Number(digits)
  const known = isMachineFile(machine) ? CHECKED_AT_EXECUTION : newestVersion(machine)
  const isKeyed = version >= firstVersion(machine, 'keyed')
  if (version > 1 && version <= known) return { machine, version, ...(isKeyed && { isKeyed }) }
  throw new MusigError(
    'BAD_INPUT',
    `the manifest requires version ${digits} of the state machine ${machine}, which this release of musig does not have; upgrade musig`,
  )
}

/**
 * The machine's name for the manifest of a new cluster: with the newest version, unless `machine`
 * names one, as in `ledger/1`.
 */
export function newestName(machine: string): string {
  if (isBuiltInVersion(machine)) return machine.replace(/\/1$/, '')
  const version = newestVersion(machine)
  return version > 1 ? `${machine}/${version}` : machine
}

/** Returns the latest version of a state machine, up to the named one, that needs no time bound. */
export function nameWithoutTimeBound(name: string): string {
  const { machine, version } = parseMachineName(name)
  const firstTimed = firstVersion(machine, 'timed')
  return version < firstTimed ? name : `${machine}/${firstTimed - 1}`
}

/** The name of the keyed state machine in the file with this digest. */
export function keyedName(
  digest: string,
  sandbox?: SandboxBudgets,
  version = sandbox ? QUICKJS4_RULES : SYNCHRONOUS_RULES,
): string {
  if (!sandbox) return `${digest}/${version}/keyed`
  const name = sandboxedName(digest, engineOf(version), sandbox)
  return version < QUICKJS3_RULES ? name : compatibleName(name)
}

function sandboxedName(digest: string, engine: SandboxEngine, { steps, memoryMiB, stackKiB }: SandboxBudgets): string {
  return `${digest}/${engine}-${steps}-${memoryMiB}-${stackKiB}/keyed`
}

/** Spells a name for people, with its real engine and budgets. */
export function displayName(name: string): string {
  const parsed = parseSandboxedName(name)
  return parsed?.sandbox ? sandboxedName(parsed.machine, engineOf(parsed.version), parsed.sandbox) : name
}

/** The engine of a sandboxed file with this version of the rules. */
export function engineOf(version: number): SandboxEngine {
  if (version >= QUICKJS4_RULES) return 'quickjs4'
  if (version >= QUICKJS3_RULES) return 'quickjs3'
  return version < SYNCHRONOUS_RULES ? 'quickjs1' : 'quickjs2'
}

/** The engine of a manifest's state machine, if it is sandboxed. */
export function engineIn(name: string): SandboxEngine | undefined {
  const sandboxed = parseSandboxedName(name)
  return sandboxed && engineOf(sandboxed.version)
}

/**
 * The name under which a version runs in a cluster that began with the state machine `genesis`. No
 * step can name version 6 outside the sandbox, so a cluster that began with it keeps it (UPGRADE-22).
 */
export function nameInCluster(name: string, genesis = name): string {
  const hasNewestRules = isMachineFile(genesis) && parseMachineName(genesis).version >= SYNCHRONOUS_RULES
  return hasNewestRules ? withSynchronousRules(name) : name
}

/** Raises the name of a file outside the sandbox from version 5 of the rules to version 6. */
export function withSynchronousRules(name: string): string {
  return name.replace(`/${PORTABLE_RULES}/keyed`, `/${SYNCHRONOUS_RULES}/keyed`)
}

/** The name of a keyed file under the earlier rules of the state machine `current`. */
export function earlierKeyedName(name: string, current: string): string {
  return `${parseMachineName(name).machine}${callsToJson(current) ? `/${CALLS_TO_JSON}` : ''}/keyed`
}

/** Under any other state machine, clients may have written the keys of grants themselves. */
export function hasGrants(name: string): boolean {
  return (parseSandboxedName(name)?.version ?? 0) >= QUICKJS4_RULES
}

export function hasPortableRules(name: string): boolean {
  return isMachineFile(name) && parseMachineName(name).version >= PORTABLE_RULES
}

/** Whether a manifest's state machine is a file whose objects are stored by their `toJSON`. */
export function callsToJson(name: string): boolean {
  return isMachineFile(name) && parseMachineName(name).version >= CALLS_TO_JSON
}

/** Converts a state machine's name for a new cluster to its name for an upgrade or a repair. */
export function upgradeName(name: string): string {
  const { machine, isKeyed } = parseMachineName(name)
  return isMachineFile(name) && !isKeyed ? `${machine}/${CHECKED_AT_EXECUTION}` : compatibleName(name)
}

/** Converts a name to the one for steps and exports, in the spelling that release 0.10.0 accepts there. */
export function compatibleName(name: string): string {
  const { machine, version, sandbox } = parseMachineName(name)
  if (!isMachineFile(name) || version < SYNCHRONOUS_RULES) return name
  const offset = STACK_OFFSETS[engineOf(version)]
  return keyedName(machine, sandbox && { ...sandbox, stackKiB: sandbox.stackKiB + offset }, PORTABLE_RULES)
}

/** Whether a manifest's state machine is a keyed one. */
export function isKeyedMachine(name: string): boolean {
  return parseMachineName(name).isKeyed === true
}

/**
 * Whether signers call the state machine's `check` before they vote. Otherwise `check` runs when a
 * client submits a transaction and again before `apply`, where a reason becomes a failed receipt.
 */
export function hasCheckInConsensus(name: string): boolean {
  return !isMachineFile(name) || parseMachineName(name).version < CHECKED_AT_EXECUTION
}

/** Whether `check` runs before each `apply` under this version of the rules for files. */
export function isCheckedAtExecution(version: number): boolean {
  return version >= CHECKED_AT_EXECUTION
}

/** Whether a name is a built-in state machine with a known version, as in `ledger/1`. */
export function isBuiltInVersion(name: string): boolean {
  const [, machine = '', digits] = /^([a-z]+)\/([1-9]\d*)$/.exec(name) ?? []
  return Number(digits) <= (BUILT_IN_VERSIONS.get(machine)?.newest ?? 0)
}

export function hasIncrementalDigests({ machine, version }: MachineName): boolean {
  return version >= firstVersion(machine, 'incrementalDigests')
}

export function hasEmptyTransactions({ machine, version }: MachineName): boolean {
  return version >= firstVersion(machine, 'emptyTransactions')
}

/** Returns infinity if no version of the state machine has the feature. */
function firstVersion(machine: string, feature: keyof BuiltInVersions): number {
  return BUILT_IN_VERSIONS.get(machine)?.[feature] ?? Number.POSITIVE_INFINITY
}

function newestVersion(machine: string): number {
  return isMachineFile(machine) ? NEWEST_FOR_FILES : (BUILT_IN_VERSIONS.get(machine)?.newest ?? 1)
}

/** The budgets in the name of a sandboxed file (protocol/sandbox.md). */
export function sandboxOf(name: string): SandboxBudgets | undefined {
  return parseSandboxedName(name)?.sandbox
}

/** A node asks about the name of its own state machine for each transaction and each check of a grant. */
let latestParsed: { name: string; parsed: ReturnType<typeof parseEngineName> } | undefined

function parseSandboxedName(name: string): MachineName | undefined {
  if (latestParsed?.name !== name) latestParsed = { name, parsed: parseEngineName(name) }
  const { parsed } = latestParsed
  return (
    parsed && {
      machine: parsed.digest,
      version: RULES_OF_ENGINES[parsed.engine],
      isKeyed: true,
      sandbox: { ...parsed.sandbox },
    }
  )
}

/** The state machine of a new cluster whose creator names none. */
export const DEFAULT_MACHINE = 'ledger'
