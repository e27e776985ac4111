/**
 * Decides whether a flag that names a signer, such as `--accept-lost-history=SIGNER`, applies to
 * this one. Several signers may share one command line.
 */
import { equalBytes, toHex } from '../../base/bytes.js'
import type { Manifest } from '../../protocol/model/manifest.js'

/**
 * Whether `typed` names the signer with this key: by its name in the genesis manifest, otherwise by
 * its index there, or by the first 6 or more digits of its public key.
 */
export function namesSigner(typed: string, { signers }: Manifest, publicKey: Uint8Array): boolean {
  const named = signers.filter(({ name }) => name === typed.normalize())
  // A name that several signers have must not apply to all of them.
  if (named.length > 1) return false
  const signer = named[0] ?? (/^\d{1,5}$/.test(typed) ? signers[Number(typed)] : undefined)
  if (signer) return equalBytes(signer.publicKey, publicKey)
  return typed.length >= 6 && toHex(publicKey).startsWith(typed.toLowerCase())
}
