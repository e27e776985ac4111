/**
 * The error `REJECTED`. Its reason may be any text of an application, so programs decide by its
 * kind instead (reference/errors.md, *Rejections*).
 */

import { type ErrorDetail, MusigError } from '../../base/errors.js'
import { expiryDetailIn, PRUNED_WARNING, REJECTION_PREFIX } from './parsed-messages.js'

/**
 * - `expiry`: the expiry is missing, past or too far ahead, so the verdict may depend on the time.
 * - `pruned`: the transaction expired so long ago that the node would not remember executing it.
 * - `invalid`: any other reason, including those of the application's `check`.
 */
export const REJECTION_KINDS = ['expiry', 'pruned', 'invalid'] as const
export type RejectionKind = (typeof REJECTION_KINDS)[number]

/** `reason` is that of the signer or the application, without any words around it. */
export class Rejection extends MusigError {
  constructor(
    readonly kind: RejectionKind,
    readonly reason: string,
    { isMaybe = kind === 'pruned', detail }: { isMaybe?: boolean; detail?: ErrorDetail | undefined } = {},
  ) {
    super('REJECTED', REJECTION_PREFIX + reason + warningFor(kind), { isMaybe, detail })
  }
}

/** A client adds the warning itself, because a Byzantine signer may have left it out. */
const warningFor = (kind: RejectionKind): string => (kind === 'pruned' ? PRUNED_WARNING : '')

/** Returns the signers' reason for the rejection behind an error, or else the error's message. */
export function rejectionReason(error: MusigError): string {
  const rejection = rejectionIn(error)
  return rejection ? rejection.reason + warningFor(rejection.kind) : error.message
}

/** Returns the rejection that a node reports. Its words count only where it names no kind or detail. */
export function reportedRejection(
  reason: string,
  kind?: RejectionKind,
  { isMaybe = false, detail }: { isMaybe?: boolean; detail?: ErrorDetail | undefined } = {},
): Rejection {
  const known = kind === 'invalid' ? undefined : (detail ?? expiryDetailIn(reason))
  return new Rejection(kind ?? (known ? 'expiry' : 'invalid'), reason, { isMaybe, detail: known })
}

/** Returns the rejection that an error is, or that has caused it. */
export function rejectionIn(error: unknown): Rejection | undefined {
  if (error instanceof Rejection) return error
  return error instanceof MusigError ? rejectionIn(error.cause) : undefined
}
