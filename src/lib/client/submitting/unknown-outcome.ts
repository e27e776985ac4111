/** Words the errors of calls that leave the outcome of a transaction unknown (CLIENT-10). */
import type { Id } from '../../base/bytes.js'
import { MusigError } from '../../base/errors.js'

const WARNING = '; the transaction may have happened, or may still happen'
/** The advice of a signer or of this file, which a caller replaces with more exact advice. */
const ADVICE = /: ask again with tx show [0-9a-f]+|; to find out, call [^;]* again: true$/g

/** Returns an error with the same code and message that is not definite. */
export function asUncertain(error: MusigError, message = error.message): MusigError {
  return new MusigError(error.code, message, { cause: error, isMaybe: true, afterMs: error.afterMs })
}

/** Makes the message of an uncertain error say that it is one, and how to learn the outcome. */
export function explainUnknownOutcome(error: MusigError, txId: Id | undefined): MusigError {
  const warning = error.message.includes('may have happened') ? '' : WARNING
  const id = txId?.slice(0, 12) ?? /tx show ([0-9a-f]+)/.exec(error.message)?.[1]
  const lookup = id === undefined ? 'show with its id' : `show('${id}')`
  const advice = `to find out, call ${lookup}, or submit the same transaction with again: true`
  return asUncertain(error, `${withoutAdvice(error.message)}${warning}; ${advice}`)
}

export function withoutAdvice(message: string): string {
  return message.replace(ADVICE, '')
}

/** Returns the signers' reason from the message of a `REJECTED` error. */
export function rejectionReason({ message }: MusigError): string {
  return withoutAdvice(message)
    .replace(WARNING, '')
    .replace(/^the transaction was rejected: /, '')
}
