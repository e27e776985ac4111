/**
 * Caches signature verification across all simulated signers, so that a certificate that a thousand
 * signers verify is computed only once. Each signer's operations are counted before they reach this
 * cache, so the reported costs are not affected.
 */

import type { Bls, Crypto, Ed25519, SignedBy } from '../base/bls/backend.js'
import { equalBytes } from '../base/bytes.js'

interface CachedVerification {
  parts: readonly SignedBy[]
  holds: boolean
}

/**
 * Wraps a crypto backend so that verifying the same signature object again, with the same messages
 * and keys, returns the cached result.
 */
export function memoizeCrypto({ bls, ed25519 }: Crypto): Crypto {
  return { bls: memoizeBls(bls), ed25519: memoizeEd25519(ed25519) }
}

function memoizeBls(bls: Bls): Bls {
  const verdicts = new WeakMap<Uint8Array, CachedVerification[]>()
  const wellFormed = new WeakMap<Uint8Array, boolean>()
  return {
    ...bls,
    isSignature(bytes) {
      const known = wellFormed.get(bytes)
      if (known !== undefined) return known
      const result = bls.isSignature(bytes)
      wellFormed.set(bytes, result)
      return result
    },
    verify(parts, signature) {
      const known = verdicts.get(signature) ?? []
      const same = known.find((verdict) => sameParts(verdict.parts, parts))
      if (same) return same.holds
      const holds = bls.verify(parts, signature)
      verdicts.set(signature, [...known, { parts, holds }])
      return holds
    },
  }
}

function sameParts(a: readonly SignedBy[], b: readonly SignedBy[]): boolean {
  return a.length === b.length && a.every((part, i) => samePart(part, b[i] ?? part))
}

/** Keys are compared by object identity, because all keys come from the same manifest. */
function samePart(a: SignedBy, b: SignedBy): boolean {
  if (a.publicKeys.length !== b.publicKeys.length || !equalBytes(a.message, b.message)) return false
  for (let i = 0; i < a.publicKeys.length; i++) if (a.publicKeys[i] !== b.publicKeys[i]) return false
  return true
}

function memoizeEd25519(ed25519: Ed25519): Ed25519 {
  const verdicts = new WeakMap<Uint8Array, { publicKey: Uint8Array; message: Uint8Array; holds: boolean }[]>()
  return {
    ...ed25519,
    verify(publicKey, message, signature) {
      const known = verdicts.get(signature) ?? []
      const same = known.find((verdict) => verdict.publicKey === publicKey && equalBytes(verdict.message, message))
      if (same) return same.holds
      const holds = ed25519.verify(publicKey, message, signature)
      verdicts.set(signature, [...known, { publicKey, message, holds }])
      return holds
    },
  }
}
