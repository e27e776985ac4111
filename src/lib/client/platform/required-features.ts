/**
 * Checks that a browser has the newer features of JavaScript that the client uses. Without this
 * check, an old browser would fail in the middle of a request, and that would look like an outage.
 */
import { MusigError } from '../../base/errors.js'

const OLDEST_BROWSERS = 'Chrome or Edge 120, Firefox 124, or Safari 17.4'

/** Each feature is the path of a function from the global object. */
export const REQUIRED_FEATURES = [
  'AbortSignal.any',
  'AbortSignal.prototype.throwIfAborted',
  'Array.prototype.at',
  'Array.prototype.findLast',
  'Array.prototype.findLastIndex',
  'Array.prototype.toReversed',
  'Array.prototype.toSorted',
  'Object.hasOwn',
  'URL.canParse',
  'WeakRef',
]

/** Throws `UNSUPPORTED`, and names every feature that is missing. */
export function checkRequiredFeatures(): void {
  const lookUp = (path: string) => path.split('.').reduce<unknown>((owner, name) => Object(owner)[name], globalThis)
  const missing = REQUIRED_FEATURES.filter((path) => typeof lookUp(path) !== 'function')
  if (missing.length === 0) return
  throw new MusigError(
    'UNSUPPORTED',
    `this browser is too old, because it lacks ${missing.join(', ')}; update it to at least ${OLDEST_BROWSERS}`,
  )
}
