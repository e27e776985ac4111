/**
 * The native BLS backend for signer processes, built on @chainsafe/blst. It enables the subgroup
 * and infinity checks, which blst skips by default when decoding. The native module is loaded on
 * first use, so that a missing module produces a helpful error.
 */

import type { Bls, SignedBy } from '../../base/bls/backend.js'
import {
  arePartsWellFormed,
  checkedSecretKey,
  PUBLIC_KEY_BYTES,
  SIGNATURE_BYTES,
} from '../../base/bls/input-validation.js'
import { cachePerKey } from '../../base/bls/key-cache.js'
import { toHex } from '../../base/bytes.js'
import { dropOldest } from '../../base/collections.js'
import { MusigError } from '../../base/errors.js'
import { requireNative } from './require-native.js'

type Native = typeof import('@chainsafe/blst')
type KeyPoint = InstanceType<Native['PublicKey']>
type SignaturePoint = InstanceType<Native['Signature']>
type SecretPoint = InstanceType<Native['SecretKey']>

let loaded: Native | undefined

function native(): Native {
  if (loaded) return loaded
  // The loader identifies the C library by a diagnostic report. With its network part, that report
  // blocks the process while it looks up the host names of all open sockets.
  const report = process.report as { excludeNetwork?: boolean }
  const { excludeNetwork = false } = report
  try {
    report.excludeNetwork = true
    loaded = requireNative('@chainsafe/blst') as Native
    return loaded
  } catch (error) {
    const why = (error instanceof Error ? error.message : String(error)).split('\n')[0]
    throw new MusigError('NOT_FOUND', `the native BLS module cannot be loaded here: ${why}`, { cause: error })
  } finally {
    report.excludeNetwork = excludeNetwork
  }
}

/** Returns the reason why the native module cannot be loaded, or undefined if it loads. */
export function blstLoadError(): string | undefined {
  try {
    native()
    return undefined
  } catch (error) {
    return (error as MusigError).message
  }
}

/**
 * Cache of recently created, aggregated or decoded signatures, keyed by hex, because signers in one
 * process use each other's signatures. The oldest entry is evicted first.
 */
const signaturePoints = new Map<string, SignaturePoint>()
const MAX_SIGNATURES = 1024

const keyPoint = cachePerKey((bytes): KeyPoint | undefined => {
  // Check the length, because blst would also accept the longer, uncompressed form.
  if (bytes.length !== PUBLIC_KEY_BYTES) return undefined
  const { PublicKey } = native()
  try {
    return PublicKey.fromBytes(bytes, true)
  } catch {
    return undefined
  }
})

const secretPoint = cachePerKey((secretKey): SecretPoint => native().SecretKey.fromBytes(checkedSecretKey(secretKey)))

function signaturePoint(bytes: Uint8Array): SignaturePoint | undefined {
  if (bytes.length !== SIGNATURE_BYTES) return undefined
  const name = toHex(bytes)
  const known = signaturePoints.get(name)
  if (known) return known
  const { Signature } = native()
  try {
    const point = Signature.fromBytes(bytes, true, true)
    remember(name, point)
    return point
  } catch {
    return undefined
  }
}

function remember(name: string, point: SignaturePoint): void {
  signaturePoints.set(name, point)
  dropOldest(signaturePoints, MAX_SIGNATURES)
}

/** Tests the infinity flag of an encoded point. An aggregate signature can be infinity. */
function isInfinity(bytes: Uint8Array): boolean {
  return ((bytes[0] ?? 0) & 0x40) !== 0
}

function keyPointsOf(publicKeys: readonly Uint8Array[]): KeyPoint[] | undefined {
  const points: KeyPoint[] = []
  for (const bytes of publicKeys) {
    const point = keyPoint(bytes)
    if (!point) return undefined
    points.push(point)
  }
  return points.length > 0 ? points : undefined
}

function keySum(publicKeys: readonly Uint8Array[]): KeyPoint | undefined {
  const points = keyPointsOf(publicKeys)
  return points && points.length > 1 ? native().aggregatePublicKeys(points, false) : points?.[0]
}

function aggregate(signatures: readonly Uint8Array[]): Uint8Array | undefined {
  const points: SignaturePoint[] = []
  for (const bytes of signatures) {
    const point = signaturePoint(bytes)
    if (!point) return undefined
    points.push(point)
  }
  if (points.length === 0) return undefined
  const sum = native().aggregateSignatures(points, false)
  const bytes = sum.toBytes()
  if (isInfinity(bytes)) return undefined
  remember(toHex(bytes), sum)
  return bytes
}

function verify(parts: readonly SignedBy[], signature: Uint8Array): boolean {
  if (!arePartsWellFormed(parts)) return false
  const point = signaturePoint(signature)
  if (!point) return false
  const blst = native()
  try {
    const [first] = parts
    if (first && parts.length === 1) {
      const points = keyPointsOf(first.publicKeys)
      return points !== undefined && blst.fastAggregateVerify(first.message, points, point, false)
    }
    const keys: KeyPoint[] = []
    for (const part of parts) {
      const key = keySum(part.publicKeys)
      if (!key) return false
      keys.push(key)
    }
    const messages = parts.map((part) => part.message)
    return blst.aggregateVerify(messages, keys, point, false, false)
  } catch {
    // blst throws if the public keys add up to the point at infinity.
    return false
  }
}

function verifyAll(items: readonly (SignedBy & { signature: Uint8Array })[]): boolean {
  if (items.length === 0) return true
  const blst = native()
  const groups = new Map<string, { message: Uint8Array; sets: { pk: KeyPoint; sig: Uint8Array }[] }>()
  try {
    for (const { message, publicKeys, signature } of items) {
      const pk = keySum(publicKeys)
      if (!pk || signature.length !== SIGNATURE_BYTES) return false
      const id = toHex(message)
      const group = groups.get(id) ?? { message, sets: [] }
      group.sets.push({ pk, sig: signature })
      groups.set(id, group)
    }
    // Aggregate first within each message and then across messages, each time with random 64-bit
    // coefficients. This costs one pairing per message, plus one.
    const sets = [...groups.values()].map(({ message, sets }) => ({
      msg: message,
      ...blst.aggregateWithRandomness(sets),
    }))
    const [only] = sets
    if (only && sets.length === 1) return blst.verify(only.msg, only.pk, only.sig, false, false)
    return blst.verifyMultipleAggregateSignatures(sets, false, false)
  } catch {
    return false
  }
}

function sign(secretKey: Uint8Array, message: Uint8Array): Uint8Array {
  const point = secretPoint(secretKey).sign(message)
  const bytes = point.toBytes()
  remember(toHex(bytes), point)
  return bytes
}

/**
 * Converts a 96-byte signature to its uncompressed 192-byte form. Throws `BAD_ENCODING` if the
 * signature is malformed.
 */
export function uncompressed(signature: Uint8Array): Uint8Array {
  const point = signaturePoint(signature)
  if (!point) throw new MusigError('BAD_ENCODING', 'the bytes are not a valid BLS signature')
  return point.toBytes(false)
}

/**
 * Caches a signature that another thread of this process created, without validating it. Never call
 * this with a signature from any other source.
 */
export function cacheTrustedSignature(signature: Uint8Array, long: Uint8Array): void {
  remember(toHex(signature), native().Signature.fromBytes(long, false, false))
}

/**
 * BLS signatures in native code. If the native module cannot be loaded, all calls that need it
 * throw `NOT_FOUND`.
 */
export const blst: Bls = {
  name: 'blst',
  publicKey: (secretKey) => secretPoint(secretKey).toPublicKey().toBytes(),
  sign,
  isPublicKey: (bytes) => keyPoint(bytes) !== undefined,
  isSignature: (bytes) => signaturePoint(bytes) !== undefined,
  aggregate,
  verify,
  verifyAll,
}
