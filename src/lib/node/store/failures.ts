/** The errors of a store whose disk refuses something. */
import { MusigError } from '../../base/errors.js'

export const SEE_TO_DISK = 'see to the disk, then start it again'

/** The error for something that could not be done, with its cause. */
export function failed(what: string, cause: unknown): MusigError {
  return new MusigError('STORE_FAILED', `${what}: ${cause instanceof Error ? cause.message : String(cause)}`, { cause })
}

/** Does some work; whatever it throws becomes such an error. */
export function orFailed<T>(what: string, work: () => T): T {
  try {
    return work()
  } catch (error) {
    throw failed(what, error)
  }
}
