/** Decides how long a client of a wide cluster waits for one signer's proof before it asks another signer too. */
import { isWide } from '../../protocol/model/wide-process.js'

/** A write and its proof take 5 to 25 ms for each signer that shares the process. */
const MS_PER_SIGNER = 40

/**
 * Returns `usualMs`, or for a wide cluster up to half of the timeout. Each further signer would collect a
 * proof of its own from n signers, or propose a conflicting batch, and so delay the result still more.
 */
export function patienceAmong(signers: number, usualMs: number, timeoutMs: number): number {
  return isWide(signers) ? Math.max(usualMs, Math.min(MS_PER_SIGNER * signers, timeoutMs / 2)) : usualMs
}
