/**
 * Aggregates public keys, so that external tools can verify a signature of many signers against one
 * key. The protocol itself never stores an aggregate key.
 */
import { bls12_381 } from '@noble/curves/bls12-381.js'

/**
 * Returns the sum of valid 48-byte public keys. Returns undefined if there are none or the sum is
 * the point at infinity, which only rogue keys can cause.
 */
export function aggregatePublicKeys(publicKeys: readonly Uint8Array[]): Uint8Array | undefined {
  const { Point } = bls12_381.G1
  const sum = publicKeys.reduce((total, publicKey) => total.add(Point.fromBytes(publicKey)), Point.ZERO)
  return sum.is0() ? undefined : sum.toBytes(true)
}
