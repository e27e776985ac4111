/**
 * Counts the signatures and verifications of one signer, which are most of the cost of a small
 * batch.
 */
import type { Crypto } from './backend.js'

/** Counters of the cryptographic operations of one signer. */
export interface CryptoCounts {
  /** The number of BLS signatures made. */
  signatures: number
  /** The number of BLS aggregate signatures verified. */
  verifications: number
  /** The number of pairings computed for BLS verifications. */
  pairings: number
  linkSignatures: number
  linkVerifications: number
}

export const zeroCryptoCounts = (): CryptoCounts => ({
  signatures: 0,
  verifications: 0,
  pairings: 0,
  linkSignatures: 0,
  linkVerifications: 0,
})

/** Wraps a crypto backend so that every operation increments `counts`. */
export function countedCrypto(crypto: Crypto, counts: CryptoCounts): Crypto {
  const { bls, ed25519 } = crypto
  return {
    bls: {
      ...bls,
      sign(secretKey, message) {
        counts.signatures++
        return bls.sign(secretKey, message)
      },
      verify(parts, signature) {
        counts.verifications++
        counts.pairings += parts.length + 1
        return bls.verify(parts, signature)
      },
      verifyAll(items) {
        counts.verifications += items.length
        counts.pairings += items.length > 0 ? items.length + 1 : 0
        return bls.verifyAll(items)
      },
    },
    ed25519: {
      ...ed25519,
      sign(secretKey, message) {
        counts.linkSignatures++
        return ed25519.sign(secretKey, message)
      },
      verify(publicKey, message, signature, isOfClient) {
        counts.linkVerifications++
        return ed25519.verify(publicKey, message, signature, isOfClient)
      },
    },
  }
}
