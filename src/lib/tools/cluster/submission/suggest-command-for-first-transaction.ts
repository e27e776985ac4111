/** Suggests the command that submits a first transaction to a new cluster. */
import { parseMachineName } from '../../../protocol/machines/state-machine-versions.js'
import { type ClusterFolder, clusterFlagSuffix } from '../cluster-folder.js'

/** The command for each state machine. `account`: the name of the account to open. */
const COMMANDS: Readonly<Record<string, (account: string) => string>> = {
  ledger: (account) => `musig tx open ${account} 100`,
  documents: () => `musig tx put doc:1 '{"title":"first"}'`,
  append: () => 'musig tx submit hello --deps greetings',
}

/** Whether `exampleSubmitCommand` gives a valid transaction, rather than placeholders. */
export function hasExampleTransaction(folder: ClusterFolder): boolean {
  return Object.hasOwn(COMMANDS, parseMachineName(folder.manifest(folder.read()).machine).machine)
}

/**
 * Returns a ready-to-run command for the cluster's state machine, or a command with placeholders
 * for a custom state machine. `client` is the name of the signing key. Throws `NOT_FOUND` if there
 * is no such cluster.
 */
export function exampleSubmitCommand(folder: ClusterFolder, client?: string): string {
  const { machine, isKeyed } = parseMachineName(folder.manifest(folder.read()).machine)
  const command = COMMANDS[machine]?.(client ?? 'alice') ?? `musig tx submit PAYLOAD --deps ${isKeyed ? 'auto' : 'KEY'}`
  return `${command}${client === undefined ? '' : ` --as ${client}`}${clusterFlagSuffix(folder.name)}`
}
