/** Verifies the signed TIMEOUT messages with which a coordinator starts its ballot. */
import { countBits, isBitmap } from '../../../base/bitmap.js'
import { validateSignatures } from '../../model/manifest.js'
import type { MessageOf } from '../../model/message.js'
import { timeoutDigest } from '../../model/signed-statement-digests.js'
import type { SignerContext } from '../shared-signer-state.js'

/** Whether the PREPARE proves that enough signers requested exactly this ballot with TIMEOUT. */
export function hasEnoughTimeouts(
  { manifest, crypto, byzantineBound: witnessBound }: SignerContext,
  { batchId, ballot, timeouts }: Pick<MessageOf<'prepare'>, 'batchId' | 'ballot' | 'timeouts'>,
): boolean {
  const { signers, signature } = timeouts
  if (!isBitmap(signers, manifest.n) || countBits(signers) <= witnessBound) return false
  const entries = [{ message: timeoutDigest(manifest, batchId, ballot), signers }]
  return validateSignatures(crypto, manifest, { entries, signature }) === undefined
}
