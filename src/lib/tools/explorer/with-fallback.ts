/** Lets a page appear although one of its requests has failed. */
import { MusigError } from '../../base/errors.js'

/** Returns the response, or the fallback value if the request fails with an operating error. */
export async function withFallback<T>(response: Promise<T>, fallback: T): Promise<T> {
  try {
    return await response
  } catch (error) {
    if (error instanceof MusigError && error.code !== 'INTERNAL') return fallback
    throw error
  }
}
