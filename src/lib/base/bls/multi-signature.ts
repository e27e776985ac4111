/**
 * Multi-signatures (protocol/encoding.md, *Keys, manifest, clusterId*): one aggregate signature
 * over several messages, each with its own set of signers. This file validates, merges and verifies
 * them, and finds invalid shares. What the messages mean, and how many signers are enough, is
 * defined by certificates.
 */
import { type Bitmap, bitmapOf, countBits, emptyBitmap, isBitmap, overlaps, setBitsOf, unionOf } from '../bitmap.js'
import { compareBytes, toHex } from '../bytes.js'
import type { Bls, SignedBy } from './backend.js'
import { SIGNATURE_BYTES } from './input-validation.js'

/** The length of a signed message, which is always the SHA-256 digest of a statement. */
const MESSAGE_BYTES = 32

/** One message and its signers. */
export interface MultiSignatureEntry {
  /** A statement's digest, 32 bytes. */
  message: Uint8Array
  /** The signers, by their index in the manifest; at least one. */
  signers: Bitmap
}

/**
 * One signature of many signers over one or several messages. Entries are sorted by message, and no
 * signer is in two of them.
 */
export interface MultiSignature {
  entries: MultiSignatureEntry[]
  /** The sum of all signers' signatures, 96 bytes. */
  signature: Uint8Array
}

/** The signature of one signer over one message, before aggregation. */
export interface Share {
  /** The signer's index in the manifest. */
  signer: number
  message: Uint8Array
  signature: Uint8Array
}

/** Builds a multi-signature that holds the share of a single signer out of n. */
export function singleSignature(n: number, signer: number, message: Uint8Array, signature: Uint8Array): MultiSignature {
  return { entries: [{ message, signers: bitmapOf(n, [signer]) }], signature }
}

/** All signers in the entries of a multi-signature or vote set. */
export function signersOf({ entries }: { entries: readonly { signers: Bitmap }[] }): Bitmap {
  const [first, ...rest] = entries
  return rest.reduce((all, entry) => unionOf(all, entry.signers), first ? first.signers.slice() : emptyBitmap(0))
}

/**
 * Merges multi-signatures with different signers; equal messages share one entry. Undefined if
 * there are none, a signer is in two of them, or one is malformed. Does not verify signatures.
 */
export function mergeMultiSignatures(bls: Bls, parts: readonly MultiSignature[]): MultiSignature | undefined {
  const width = parts[0]?.entries[0]?.signers.length ?? 0
  if (parts.some((part) => validateMultiSignatureForm(width * 8, part) !== undefined)) return undefined
  const entries = new Map<string, MultiSignatureEntry>()
  let taken = emptyBitmap(width * 8)
  for (const { message, signers } of parts.flatMap((part) => part.entries)) {
    if (overlaps(taken, signers)) return undefined
    taken = unionOf(taken, signers)
    const id = toHex(message)
    const earlier = entries.get(id)
    entries.set(id, { message, signers: earlier ? unionOf(earlier.signers, signers) : signers })
  }
  const signature = bls.aggregate(parts.map((part) => part.signature))
  if (!signature) return undefined
  return { entries: [...entries.values()].sort((a, b) => compareBytes(a.message, b.message)), signature }
}

/**
 * Aggregates the signatures of several signers over one message. `signatures` maps signer indexes
 * to signatures. Returns undefined if there are none or one is malformed.
 */
export function jointSignature(
  bls: Bls,
  n: number,
  message: Uint8Array,
  signatures: ReadonlyMap<number, Uint8Array>,
): { signers: Bitmap; signature: Uint8Array } | undefined {
  const merged = mergeMultiSignatures(
    bls,
    [...signatures].map(([signer, signature]) => singleSignature(n, signer, message, signature)),
  )
  return merged && { signers: signersOf(merged), signature: merged.signature }
}

/**
 * Returns why a multi-signature of n signers is malformed, or undefined if it is well-formed. This
 * check is cheap, because it does no curve arithmetic.
 */
export function validateMultiSignatureForm(n: number, multiSignature: MultiSignature): string | undefined {
  const { entries, signature } = multiSignature
  if (entries.length === 0) return 'it has no entries'
  if (entries.length > n) return `it has ${entries.length} entries for ${n} signers`
  if (signature.length !== SIGNATURE_BYTES) return `its signature has ${signature.length} bytes, not ${SIGNATURE_BYTES}`
  if (isInfinity(signature)) return 'its signature is the point at infinity'
  const taken = emptyBitmap(n)
  let previous: Uint8Array | undefined
  for (const [i, { message, signers }] of entries.entries()) {
    if (message.length !== MESSAGE_BYTES) return `message ${i} has ${message.length} bytes, not ${MESSAGE_BYTES}`
    const order = previous ? compareBytes(previous, message) : -1
    if (order === 0) return `message ${i} occurs twice`
    if (order > 0) return `message ${i} is not in ascending order`
    previous = message
    if (!isBitmap(signers, n)) return `the signers of message ${i} are not a bitmap of ${n} signers`
    if (countBits(signers) === 0) return `message ${i} has no signers`
    for (let at = 0; at < signers.length; at++) {
      const byte = signers[at] ?? 0
      if ((taken[at] ?? 0) & byte) return `signer ${at * 8 + lowestBit((taken[at] ?? 0) & byte)} occurs twice`
      taken[at] = (taken[at] ?? 0) | byte
    }
  }
  return undefined
}

function lowestBit(byte: number): number {
  return 31 - Math.clz32(byte & -byte)
}

function isInfinity(signature: Uint8Array): boolean {
  return signature[0] === 0xc0 && signature.subarray(1).every((byte) => byte === 0)
}

/**
 * Returns why a multi-signature is invalid, or undefined if it verifies. `publicKeys` holds the
 * keys of all signers in manifest order, with verified proofs of possession. Costs one pairing per
 * distinct message, plus one.
 */
export function validateMultiSignature(
  bls: Bls,
  publicKeys: readonly Uint8Array[],
  multiSignature: MultiSignature,
): string | undefined {
  const problem = validateMultiSignatureForm(publicKeys.length, multiSignature)
  if (problem) return problem
  return bls.verify(signedParts(publicKeys, multiSignature), multiSignature.signature)
    ? undefined
    : 'its signature does not verify'
}

/** Lists each message of a well-formed multi-signature with the public keys of its signers. */
export function signedParts(publicKeys: readonly Uint8Array[], { entries }: MultiSignature): SignedBy[] {
  return entries.map(({ message, signers }) => ({
    message,
    publicKeys: setBitsOf(signers).map((signer) => publicKeys[signer] as Uint8Array),
  }))
}

/**
 * Returns the signers whose shares are invalid, in ascending order. The search bisects with random
 * coefficients, so it also finds errors that cancel out in the plain sum. One invalid share among m
 * takes at most 2·⌈log₂ m⌉ + 1 calls of `verifyAll`.
 */
export function findBadShares(bls: Bls, publicKeys: readonly Uint8Array[], shares: readonly Share[]): number[] {
  const bad = new Set<number>()
  const candidates: (SignedBy & { signature: Uint8Array; signer: number })[] = []
  for (const { signer, message, signature } of shares) {
    const publicKey = publicKeys[signer]
    if (publicKey && bls.isSignature(signature))
      candidates.push({ signer, message, signature, publicKeys: [publicKey] })
    else bad.add(signer)
  }
  // Bisects a group that is known to contain at least one invalid share.
  const search = (group: typeof candidates): void => {
    const [only] = group
    if (only && group.length === 1) {
      bad.add(only.signer)
      return
    }
    const left = group.slice(0, group.length >> 1)
    const right = group.slice(group.length >> 1)
    const isLeftValid = bls.verifyAll(left)
    if (!isLeftValid) search(left)
    if (isLeftValid || !bls.verifyAll(right)) search(right)
  }
  if (!bls.verifyAll(candidates)) search(candidates)
  return [...bad].sort((a, b) => a - b)
}
