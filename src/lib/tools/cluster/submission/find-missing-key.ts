/**
 * Finds a key that an operation of a built-in state machine lacks, before the operation is sent.
 * Once a signer has received a transaction, no rejection is definite (CLIENT-9).
 */
import { canonicalJson } from '../../../base/canonical-json.js'
import { MusigError } from '../../../base/errors.js'
import type { Draft } from '../../../protocol/machines/parse-operation-payloads.js'
import { parseMachineName } from '../../../protocol/machines/state-machine-versions.js'
import { operationDraft, readTypedJson } from '../../../protocol/machines/transaction-file-parser.js'

/** Returns the reason for the rejection. Any other fault of the payload is left to the signers. */
export function findMissingKey(machine: string, { deps, payload }: Draft): string | undefined {
  const name = parseMachineName(machine)
  if (name.machine !== 'ledger' && name.machine !== 'documents') return undefined
  try {
    const operation = readTypedJson(payload, 'the payload')
    if (typeof operation !== 'object' || operation === null || Array.isArray(operation)) return undefined
    const draft = operationDraft(operation, name)
    const missing = draft.deps.find((key) => !deps.includes(key))
    // A draft normalises names, and then has other keys than the payload as it was written.
    if (!missing || canonicalJson(readTypedJson(draft.payload, 'the draft')) !== canonicalJson(operation))
      return undefined
    return `“${missing}” is touched and not among the dependency keys; list all of them: ${draft.deps.join(',')}`
  } catch (error) {
    if (error instanceof MusigError) return undefined
    throw error
  }
}
