import { invariant } from '../../../../src/lib/base/errors.js'
import type { Finality } from '../../../../src/lib/protocol/core/finality-interface.js'
import { GuardedFinality } from '../../../../src/lib/protocol/core/guard/guarded-finality.js'

/** Returns the state of a signer's synchrony guard, which must be on. */
export function guardOf(finality: Finality | undefined) {
  invariant(finality instanceof GuardedFinality, 'the guard is on')
  return finality.parts
}
