/**
 * Ed25519 for Node. It uses libsodium, which is twice as fast as OpenSSL, and falls back to OpenSSL
 * on platforms for which libsodium is not prebuilt. Both give the same verdict on every signature.
 */

import type { Ed25519 } from '../../base/bls/backend.js'
import { checkedSeed, isLinkKeyWellFormed, isLinkSignatureWellFormed } from '../../base/bls/input-validation.js'
import { cachePerKey } from '../../base/bls/key-cache.js'
import { opensslEd25519 } from './openssl-ed25519.js'
import { requireNative } from './require-native.js'

/** The functions of the package `sodium-native` that are used here. */
interface Sodium {
  crypto_sign_seed_keypair(publicKey: Uint8Array, secretKey: Uint8Array, seed: Uint8Array): void
  crypto_sign_detached(signature: Uint8Array, message: Uint8Array, secretKey: Uint8Array): void
  crypto_sign_verify_detached(signature: Uint8Array, message: Uint8Array, publicKey: Uint8Array): boolean
}

interface KeyPair {
  publicKey: Uint8Array
  secretKey: Uint8Array
}

/** Returns Ed25519 on libsodium, or undefined if its native module cannot be loaded. */
export function loadLibsodiumEd25519(): Ed25519 | undefined {
  let sodium: Sodium
  try {
    sodium = requireNative('sodium-native') as Sodium
  } catch {
    return undefined
  }
  // Deriving a key pair takes as long as signing, and a client needs it for every transaction.
  const keyPairOf = cachePerKey((seed): KeyPair => {
    const pair = { publicKey: new Uint8Array(32), secretKey: new Uint8Array(64) }
    sodium.crypto_sign_seed_keypair(pair.publicKey, pair.secretKey, checkedSeed(seed))
    return pair
  })
  // V8 keeps short arrays on its heap, and allocates memory for each that goes to native code.
  const [digest, output] = [new Uint8Array(32), new Uint8Array(64)]
  const inNativeMemory = (message: Uint8Array): Uint8Array => {
    if (!(message instanceof Uint8Array) || message.length !== digest.length) return message
    digest.set(message)
    return digest
  }
  return {
    publicKey: (seed) => keyPairOf(seed).publicKey.slice(),
    sign(seed, message) {
      sodium.crypto_sign_detached(output, inNativeMemory(message), keyPairOf(seed).secretKey)
      return output.slice()
    },
    // This version of libsodium verifies without the cofactor, as the protocol requires. Another
    // version may differ, so package.json pins it and test/base/bls/ed25519.test.ts checks it.
    verify: (publicKey, message, signature) =>
      isLinkSignatureWellFormed(signature) &&
      isLinkKeyWellFormed(publicKey) &&
      sodium.crypto_sign_verify_detached(signature, inNativeMemory(message), publicKey),
  }
}

let loaded: Ed25519 | undefined

/** Loads the implementation on first use, because most commands need none. */
function implementation(): Ed25519 {
  loaded ??= loadLibsodiumEd25519() ?? opensslEd25519
  return loaded
}

/** For a process with only a few signatures, which OpenSSL handles before libsodium has loaded. */
export function preferOpenssl(): void {
  loaded ??= opensslEd25519
}

/** Native Ed25519. It accepts and rejects exactly the same inputs as `nobleEd25519`. */
export const nodeEd25519: Ed25519 = {
  publicKey: (seed) => implementation().publicKey(seed),
  sign: (seed, message) => implementation().sign(seed, message),
  verify: (publicKey, message, signature) => implementation().verify(publicKey, message, signature),
}
