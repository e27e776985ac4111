/** Why a company's server does not store or deliver a sealed value. */
import { type ErrorCode, MusigError } from '../../base/errors.js'

const REFUSALS = {
  malformed: [400, 'BAD_INPUT', 'the request is malformed, or its content does not match its reference'],
  signedOut: [401, 'REJECTED', 'the caller is not signed in; sign in again'],
  noPartner: [403, 'REJECTED', 'the server knows no partner with this name and key, or the clocks differ by minutes'],
  notFound: [404, 'NOT_FOUND', 'the sealed value is erased, is in no row, or is not shared with this caller'],
  tooLarge: [413, 'BAD_INPUT', 'the value is too large: the limit is 16 MiB, unless a proxy has a lower one'],
  missing: [424, 'UNREACHABLE', 'no holder delivers the sealed value; try again later'],
  busy: [429, 'BUSY', 'too many requests for sealed values; try again in a minute'],
  unsupported: [501, 'UNSUPPORTED', 'this server keeps no sealed values; give its Issuer the option sealed'],
  full: [507, 'REJECTED', 'the quota for sealed values is used up; delete some, or ask the company to raise it'],
} as const satisfies Record<string, [status: number, code: ErrorCode, message: string]>

type Reason = keyof typeof REFUSALS

/** An error that a server may show to its caller. Only the status travels, so no partner writes into our log. */
export class Refusal extends MusigError {
  readonly status: number

  constructor(reason: Reason, detail?: string) {
    const [status, code, message] = REFUSALS[reason]
    super(code, detail ? `${message} (${detail})` : message)
    this.status = status
  }
}

export function errorOfStatus(status: number): MusigError {
  const reason = (Object.keys(REFUSALS) as Reason[]).find((one) => REFUSALS[one][0] === status)
  return reason ? new Refusal(reason) : new MusigError('UNREACHABLE', `the company’s server responds with ${status}`)
}
