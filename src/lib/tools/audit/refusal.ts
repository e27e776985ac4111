/** The error by which the verifier refuses a history. It becomes the verdict. */
import { MusigError, reasonOf } from '../../base/errors.js'

/** Where a fault is. The file is null if it is missing, or if no single file is to blame. */
export interface Place {
  epoch: number
  file: string | null
}

export class Refusal extends MusigError {
  constructor(
    readonly place: Place,
    reason: string,
  ) {
    super('CHECK_FAILED', reason)
  }
}

/** The files may be true, but something is missing, unreadable, or beyond this machine's limits. */
export class Inconclusive extends Refusal {}

export function unreadable(place: Place, error: unknown): Inconclusive {
  return new Inconclusive(
    place,
    `the file cannot be read: ${reasonOf(error)}; check its owner, its permissions and its disk`,
  )
}

/** Runs a decoder, and turns its complaint into a refusal. */
export function decodeAt<T>(place: Place, decode: () => T): T {
  try {
    return decode()
  } catch (error) {
    if (error instanceof MusigError && error.code === 'UNSUPPORTED')
      throw new Inconclusive(place, `the file is too new: ${error.message}`)
    throw error instanceof MusigError ? new Refusal(place, `the file is malformed: ${error.message}`) : error
  }
}
