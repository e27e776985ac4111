/**
 * Decides which error a verifying client reports for a transaction without a verified result. A
 * signer that has received a transaction can propose it, whatever it tells the client. An error is
 * therefore definite only if no signer received the transaction, or if the client sees for itself
 * that it can never be valid (CLIENT-9). The agreement of signers decides only the error's code.
 */

import type { Crypto } from '../../base/bls/backend.js'
import { MusigError } from '../../base/errors.js'
import { Rejection, rejectionIn } from '../../protocol/contract/rejection.js'
import type { Manifest } from '../../protocol/model/manifest.js'
import { type Transaction, validateClientSignature } from '../../protocol/model/transaction.js'
import { Unproved } from '../connections/culprits.js'
import type { Endpoint } from '../connections/endpoints.js'
import {
  clientClosedError,
  errorForCaller,
  isAboutExpiry,
  isOverloadRefusal,
  isResponse,
  mayHaveLapsed,
  mayHaveTakenEffect,
  withoutOverloadClaim,
  withProblem,
} from '../connections/retry-policy.js'
import { UnknownOutcome } from '../platform/http-response.js'
import { includesWorkingSigner } from '../verifying/matching-replies.js'
import { hasCode, type SignerPoll } from '../verifying/signer-poll.js'
import type { Verification } from '../verifying/verify-results.js'
import { encodingError, type Outcome, type PendingTransaction } from './pending-transaction.js'
import { asUncertain } from './unknown-outcome.js'
import { withClockAdvice } from './wrong-clock.js'

/**
 * Returns the error that every honest signer has for this transaction, if the client can tell.
 * `isRepeat` means that an earlier call has submitted a transaction with the same id.
 */
export function ownObjection(
  { ed25519 }: Crypto,
  { clusterId }: Manifest,
  transaction: Transaction,
  isRepeat: boolean,
) {
  const malformed = encodingError({ ...transaction, signature: null })
  if (malformed) return malformed
  // The id does not cover the signature. A signer can remove a needless one or cut off a padded
  // one, and an earlier copy may have had the right one.
  const misshapen = encodingError(transaction)
  if (misshapen) return asUncertain(misshapen)
  const problem = validateClientSignature(ed25519, clusterId, transaction)
  if (problem === undefined) return undefined
  const isMaybe = isRepeat || transaction.client === null
  return new Rejection('invalid', problem, { isMaybe })
}

/**
 * Returns the error for a transaction whose poll has ended without a result. The poll keeps only
 * the latest reply of each signer, so its `attempts` show who may have the transaction.
 */
export function errorWithoutResult(
  { nodes, verifier }: Verification,
  poll: SignerPoll,
  { first, outcome }: { first: PendingTransaction; outcome: Outcome | undefined },
  attempts: readonly PendingTransaction[],
): Error {
  const errors = [...poll.replies].filter((entry): entry is [Endpoint, Error] => entry[1] instanceof Error)
  const all = [...(outcome instanceof Error ? [outcome] : []), ...errors.map(([, error]) => error)]
  const sent = [first, ...attempts]
  const mayBeAdmitted =
    sent.some((one) => one.mayBeAdmitted) || poll.isWaiting || poll.claimants.length > 0 || all.some(mayHaveTakenEffect)
  const wasReceived = sent.some((one) => one.wasReceived) || errors.some(([, error]) => isResponse(error))
  const rejections = errors.filter(([, error]) => hasCode(error, 'REJECTED'))
  const mayHaveExpired = mayBeAdmitted && first.transaction.expiry !== null
  const rejection = commonest(mayHaveExpired ? mostCautious(rejections) : rejections, ({ message }) => message)
  // Even a refusal by all signers settles nothing. One of them may keep the transaction, and propose
  // it when the load has dropped, its expiry is near enough, or an upgrade has changed `check`.
  const refusal = (error: Error, isTimeDependent: boolean) => {
    const reported = errorForCaller(error, mayBeAdmitted, isTimeDependent)
    return wasReceived && reported instanceof MusigError ? asUncertain(reported) : reported
  }
  if (rejection && poll.isRejected) {
    const explained = withClockAdvice(rejection, first.transaction, verifier.manifest)
    // One signer's `definite: false` must not keep the code `REJECTED` for a transaction that has lapsed.
    if (mayHaveExpired && isAboutExpiry(rejection) && mayHaveTakenEffect(rejection))
      return new MusigError('TIMED_OUT', explained.message, { cause: explained, isMaybe: true })
    return refusal(explained, mayHaveLapsed(first.transaction, rejection))
  }
  if (nodes.isClosed) return clientClosedError(mayBeAdmitted || wasReceived)
  const lies = new Set([first.bestError, ...all].flatMap((error) => (error instanceof Unproved ? [error.message] : [])))
  const withLies = (problem: string) => [...[...lies].filter((lie) => !problem.includes(lie)), problem].join('; ')
  const unconfirmed = (signers: readonly Endpoint[], claim: string) =>
    new UnknownOutcome('TIMED_OUT', { problem: withLies(poll.unconfirmed(signers, claim)) })
  if (poll.claimants.length > 0) return unconfirmed(poll.claimants, 'the transaction was executed')
  if (rejection) {
    const signers = rejections.map(([signer]) => signer)
    return unconfirmed(signers, rejection.message)
  }
  const overloads = errors.filter(([, error]) => isOverloadRefusal(error))
  const [, overload] = overloads[0] ?? []
  const overloaded = overloads.map(([signer]) => signer)
  if (overload && includesWorkingSigner(verifier.manifest, overloaded)) return refusal(overload, true)
  const reported = errors.filter(([, error]) => error instanceof MusigError && !(error instanceof Unproved))
  const common = commonest(reported, (error) => (error as MusigError).code) as MusigError | undefined
  const agreeing = reported.filter(([, error]) => common && hasCode(error, common.code)).map(([signer]) => signer)
  // The first attempt's error describes all the signers that it tried.
  const chosen = outcome instanceof MusigError && (!common || outcome.code === common.code) ? outcome : common
  if (!chosen) return all[0] ?? clientClosedError(true)
  const error = withoutOverloadClaim(chosen)
  const problem = withLies(UnknownOutcome.wordingOf(error).problem)
  if (!error.definite)
    return lies.size > 0 ? withProblem(error, problem, error instanceof Unproved ? 'TIMED_OUT' : error.code) : error
  const votes = verifier.replies()
  if (!wasReceived || agreeing.some((signer) => votes.add(signer, ''))) return refusal(error, true)
  const names = agreeing.map(({ name }) => name).join(', ') || 'one signer'
  const warning = `only ${names} reported this, so the transaction may have happened`
  // The other codes would tell a script that its request was wrong, which is not established.
  return new UnknownOutcome(
    error.exitCode === 3 ? error.code : 'TIMED_OUT',
    { problem, warning },
    { detail: error.detail },
  )
}

/**
 * Returns the rejections that leave most room for an earlier execution. Only one of the signers may
 * be honest, and the others must not make a payment that it has pruned look invalid.
 */
function mostCautious(rejections: readonly [Endpoint, Error][]): readonly [Endpoint, Error][] {
  const byKind = ['pruned', 'expiry'].map((kind) => rejections.filter(([, error]) => rejectionIn(error)?.kind === kind))
  return byKind.find(({ length }) => length > 0) ?? rejections
}

/** Returns the first error of the largest group with the same key. */
function commonest(errors: readonly [Endpoint, Error][], keyOf: (error: Error) => string): Error | undefined {
  const counts = new Map<string, number>()
  for (const [, error] of errors) counts.set(keyOf(error), (counts.get(keyOf(error)) ?? 0) + 1)
  const most = Math.max(...counts.values())
  return errors.find(([, error]) => counts.get(keyOf(error)) === most)?.[1]
}
