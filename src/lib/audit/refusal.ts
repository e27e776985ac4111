/** The error by which the verifier refuses a history. It becomes the verdict. */
import { MusigError } from '../base/errors.js'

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

/** Runs a decoder, and turns its complaint into a refusal. */
export function decodeAt<T>(place: Place, decode: () => T): T {
  try {
    return decode()
  } catch (error) {
    throw error instanceof MusigError ? new Refusal(place, `the file is malformed: ${error.message}`) : error
  }
}
