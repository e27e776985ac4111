/** The flag `--initial-values` of the commands that create a cluster. */
import { printWarning } from './base-command.js'
import { fileFlag } from './path-flags.js'
import type { PublicKeyFinder } from './read-initial-values.js'

export const initialValuesFlag = {
  'initial-values': fileFlag({
    description:
      'Start a new cluster with the values in this JSON or YAML file, which maps each key to its value. In YAML, “!publicKey NAME” stands for the public key of a client, given by its name or its .pub.json file. The manifest commits to the values. Needs a keyed state machine.',
    exclusive: ['genesis'],
  }),
}

/** Reads the file of the flag, if it is given. The parsers are loaded on demand. */
export async function initialValuesOf(file: string | undefined, findPublicKey: PublicKeyFinder) {
  if (file === undefined) return undefined
  const values = await (await import('./read-initial-values.js')).readInitialValues(file, findPublicKey)
  const warning = (await import('../../protocol/machines/initial-grants.js')).explainUnknownKeys(values)
  if (warning) printWarning(warning)
  return values
}
