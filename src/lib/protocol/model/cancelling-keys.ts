/**
 * Finds signers whose BLS keys add up to zero (protocol/encoding.md, KEY-11). Their shares are
 * valid one by one, but an aggregate is invalid if exactly these signers have signed one message.
 */
import { type Bitmap, countBits, setBitsOf } from '../../base/bitmap.js'
import type { Crypto } from '../../base/bls/backend.js'
import { present } from '../../base/errors.js'
import { keyProofsOf, type Manifest } from './manifest.js'

/**
 * Returns the entries whose signers' keys cancel out. The proof of possession of any signer shows
 * that: it stays valid if such keys are added to that signer's key.
 */
export function entriesWithCancellingKeys<E extends { signers: Bitmap }>(
  { bls }: Crypto,
  manifest: Manifest,
  entries: readonly E[],
): E[] {
  const signerAt = (index: number) => present(manifest.signers[index], 'a signer')
  const [{ message, publicKeys, signature }] = keyProofsOf(signerAt(0))
  return entries.filter(({ signers }) => {
    if (countBits(signers) < 2) return false
    const added = setBitsOf(signers).map((signer) => signerAt(signer).publicKey)
    return bls.verify([{ message, publicKeys: [...publicKeys, ...added] }], signature)
  })
}
