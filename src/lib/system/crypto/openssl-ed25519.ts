/**
 * Ed25519 implemented with node:crypto (OpenSSL), including the conversion between raw keys and
 * DER. `base/bls/input-validation.ts` adds the checks that OpenSSL lacks.
 */
import { createPrivateKey, createPublicKey, type KeyObject, sign, verify } from 'node:crypto'
import type { Ed25519 } from '../../base/bls/backend.js'
import { checkedSeed, isLinkKeyWellFormed, isLinkSignatureWellFormed } from '../../base/bls/input-validation.js'
import { cachePerKey } from '../../base/bls/key-cache.js'
import { concat, fromHex } from '../../base/bytes.js'

/** The bytes before the raw key in PKCS#8 and in SPKI (RFC 8410). */
const PKCS8_PREFIX = fromHex('302e020100300506032b657004220420')
const SPKI_PREFIX = fromHex('302a300506032b6570032100')

/** Converts a secret seed to a node:crypto key. Throws `BAD_INPUT` if the seed is invalid. */
export const secretKeyObject: (seed: Uint8Array) => KeyObject = cachePerKey((seed) =>
  createPrivateKey({ key: Buffer.from(concat(PKCS8_PREFIX, checkedSeed(seed))), format: 'der', type: 'pkcs8' }),
)

/**
 * Extracts the raw Ed25519 key from a node:crypto public key. Returns undefined for other types.
 */
export function rawPublicKey(key: KeyObject): Uint8Array | undefined {
  if (key.asymmetricKeyType !== 'ed25519') return undefined
  return Uint8Array.from(key.export({ format: 'der', type: 'spki' }).subarray(SPKI_PREFIX.length))
}

/**
 * Cache of each seed's public key. Deriving a public key takes as long as signing, and a client
 * needs its public key for every transaction.
 */
const publicKeyFrom = cachePerKey((seed) => rawPublicKey(createPublicKey(secretKeyObject(seed))) ?? new Uint8Array(0))

/** Ed25519 on node:crypto. It accepts and rejects exactly the same inputs as `nobleEd25519`. */
export const opensslEd25519: Ed25519 = {
  publicKey: (seed) => publicKeyFrom(seed).slice(),
  sign: (secretKey, message) => Uint8Array.from(sign(null, message, secretKeyObject(secretKey))),
  verify(publicKey, message, signature) {
    if (!isLinkSignatureWellFormed(signature) || !isLinkKeyWellFormed(publicKey)) return false
    try {
      const key = createPublicKey({ key: Buffer.from(concat(SPKI_PREFIX, publicKey)), format: 'der', type: 'spki' })
      // OpenSSL rejects S ≥ L, and compares R as bytes, without the cofactor.
      return verify(null, message, key, signature)
    } catch {
      return false
    }
  },
}
