/**
 * Checks that a browser has the newer features of JavaScript that the client uses. Without this
 * check, an old browser would fail in the middle of a request, and that would look like an outage.
 */
import { MusigError } from '../../base/errors.js'

const OLDEST_BROWSERS = 'Chrome or Edge 120, Firefox 124, or Safari 17.4'

/**
 * Each feature is the path of a function from the global object. Those from before 2023 are left
 * out, because a browser that lacks them fails with its own error before it creates a client.
 */
export const REQUIRED_FEATURES = [
  'AbortSignal.any',
  'Array.prototype.toReversed',
  'Array.prototype.toSorted',
  'URL.canParse',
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
