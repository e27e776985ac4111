/** Words the errors of calls that leave the outcome of a transaction unknown (CLIENT-10). */

import type { Id } from '../../base/bytes.js'
import { MusigError } from '../../base/errors.js'
import { PRUNED_WARNING, REJECTION_PREFIX, rejectionIn } from '../../contract/rejection.js'

const WARNING = '; the transaction may have happened, or may still happen'
/** The advice of a signer or of this file, which a caller replaces with more exact advice. */
const ADVICE = /: ask again with tx show [0-9a-f]+|; to find out, call [^;]* again: true$/g

/** Returns an error with the same code and message that is not definite. */
export function asUncertain(error: MusigError, message = error.message): MusigError {
  return new MusigError(error.code, message, { cause: error, isMaybe: true, afterMs: error.afterMs })
}

/** Whether an error shows that its transaction has not taken effect, in this call or before. */
export function isSettled(error: MusigError): boolean {
  return error.definite && rejectionIn(error)?.kind !== 'pruned'
}

/** Makes the message of an uncertain error say that it is one, and how to learn the outcome. */
export function explainUnknownOutcome(error: MusigError, txId: Id | undefined): MusigError {
  const rejection = rejectionIn(error)
  // Nobody could answer a lookup, and a Byzantine signer may have left out the warning.
  if (rejection?.kind === 'pruned')
    return asUncertain(error, rejection.message.replace(PRUNED_WARNING, '') + PRUNED_WARNING)
  const { own } = splitMessage(error)
  const warning = own.includes('may have happened') ? '' : WARNING
  // Signers let a user look up only a whole id.
  const id = txId ?? /tx show ([0-9a-f]+)/.exec(own)?.[1]
  const lookup = id === undefined ? 'show with its id' : `show('${id}')`
  const advice = `to find out, call ${lookup}, or submit the same transaction with again: true`
  return asUncertain(error, `${withoutAdvice(error)}${warning}; ${advice}`)
}

export function withoutAdvice(error: MusigError): string {
  const { quoted, own } = splitMessage(error)
  return quoted + own.replace(ADVICE, '')
}

/** Returns the signers' reason from the message of a `REJECTED` error. */
export function rejectionReason(error: MusigError): string {
  const { quoted, own } = splitMessage(error)
  return (quoted + own.replace(ADVICE, '').replace(WARNING, '')).replace(REJECTION_PREFIX, '')
}

/** Sets a rejection apart from the words after it, because it may quote any text of an application. */
function splitMessage(error: MusigError): { quoted: string; own: string } {
  const rejection = rejectionIn(error)?.message ?? ''
  const quoted = error.message.startsWith(rejection) ? rejection : ''
  return { quoted, own: error.message.slice(quoted.length) }
}
