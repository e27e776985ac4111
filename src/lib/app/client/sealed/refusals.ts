/** Why a company's server does not store or deliver a sealed value. */
import { type ErrorCode, MusigError } from '../../../base/errors.js'

const REFUSALS = {
  malformed: [400, 'BAD_INPUT', 'the request is malformed, or its content does not match its reference'],
  signedOut: [401, 'REJECTED', 'the caller is not signed in; sign in again'],
  noPartner: [403, 'REJECTED', 'the server knows no partner with this name and key, or the clocks differ by minutes'],
  notFound: [404, 'NOT_FOUND', 'the sealed value is erased, is in no row, or is not shared with this caller'],
  tooLarge: [413, 'BAD_INPUT', 'the value is too large: the limit is 16 MiB, unless a proxy has a lower one'],
  damaged: [422, 'UNREACHABLE', 'no holder delivers the sealed value, and this server’s copy is damaged or unreadable'],
  missing: [424, 'UNREACHABLE', 'no holder delivers the sealed value; try again later'],
  // It travels as `missing`, because a server draws this conclusion only from the answers that it got itself.
  absent: [424, 'UNREACHABLE', 'every holder answers that it lacks the sealed value; its owner must seal it again'],
  busy: [429, 'BUSY', 'too many requests for sealed values; try again in a minute'],
  unsupported: [501, 'UNSUPPORTED', 'this server keeps no sealed values; give its Issuer the option sealed'],
  unavailable: [503, 'UNREACHABLE', 'the company’s server is unavailable or cannot reach the signers; try again later'],
  full: [507, 'REJECTED', 'the quota for sealed values is used up; delete some, or ask the company to raise it'],
} as const satisfies Record<string, [status: number, code: ErrorCode, message: string]>

type Reason = keyof typeof REFUSALS

/** An error that a server may show to its caller. Only the status travels, so no partner writes into our log. */
export class Refusal extends MusigError {
  readonly status: number

  constructor(
    readonly reason: Reason,
    detail?: string,
  ) {
    const [status, code, message] = REFUSALS[reason]
    super(code, detail ? `${message} (${detail})` : message)
    this.status = status
  }
}

/** It has no cause, because that could quote the value, and nothing erases a log. */
export class WrongForm extends MusigError {
  constructor(owner: string) {
    super('CHECK_FAILED', `${owner} has sealed a value of the wrong form`)
  }
}

/**
 * Catches an error of `issuer.sealed.open` or `openFile`. Returns undefined if the value is erased, is not
 * shared, has the wrong form, or every holder answers that it lacks it. Throws any other error again.
 *
 * @example
 * const bank = await issuer.sealed.open(event.bank, Bank.parse).catch(ignoreUnusable)
 */
export function ignoreUnusable(error: unknown): undefined {
  if (error instanceof WrongForm) return undefined
  if (error instanceof Refusal && (error.reason === 'notFound' || error.reason === 'absent')) return undefined
  throw error
}

/** Whether a request to the signers has failed because too few of them answer. */
export function isOutage(error: unknown): boolean {
  return error instanceof MusigError && ['UNREACHABLE', 'NO_QUORUM', 'TIMED_OUT'].includes(error.code)
}

export function errorOfStatus(status: number): MusigError {
  const reason = (Object.keys(REFUSALS) as Reason[]).find((one) => REFUSALS[one][0] === status)
  return reason ? new Refusal(reason) : new MusigError('UNREACHABLE', `the company’s server responds with ${status}`)
}
