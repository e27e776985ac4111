/**
 * Verifies user-supplied signatures: public keys, messages and one signature, from flags or JSON.
 * If each signer's own share is also given, it identifies the faulty signers.
 */

import type { Bls, SignedBy } from '../../base/bls/backend.js'
import { PUBLIC_KEY_BYTES, SIGNATURE_BYTES } from '../../base/bls/input-validation.js'
import { findBadShares } from '../../base/bls/multi-signature.js'
import { fromHex, fromUtf8, toHex, utf8 } from '../../base/bytes.js'
import { MusigError } from '../../base/errors.js'
import { readJsonDocuments } from '../../base/text-decoding.js'
import { type Manifest, proofDigest } from '../../protocol/model/manifest.js'
import { LIMITS } from '../../protocol/model/protocol-limits.js'

/** The maximum number of signatures to verify in one input. */
const MAX_CLAIMS = 100_000

/**
 * The claim that these keys signed these messages. `messages` has one entry per key. `shares` holds
 * each signer's own signature, and `proofs` each key's proof of possession, if known.
 */
export interface SignatureClaim {
  publicKeys: Uint8Array[]
  messages: Uint8Array[]
  signature: Uint8Array
  shares?: Uint8Array[] | undefined
  proofs?: Uint8Array[] | undefined
}

/** The parts of a claim that a user may leave out, with one entry per key. */
interface OptionalParts {
  shares?: readonly unknown[] | undefined
  proofs?: readonly unknown[] | undefined
}

/** What is known about the keys of a claim. */
interface KnownKeys {
  manifest?: Manifest | undefined
  /** Whether the caller has verified a proof of possession for every key. */
  trustKeys?: boolean | undefined
}

/**
 * The result of verifying a signature claim. Signers are identified by their index in the manifest,
 * or by their position in the claim if there is no manifest.
 */
export interface SignatureVerdict {
  valid: boolean
  signers: number[]
  distinctMessages: number
  /** The quorum size, and whether the signers reach it. Present only if a manifest was given. */
  quorum?: number
  reachesQuorum?: boolean
  /**
   * The signers with invalid shares. Present only if the signature is invalid and shares were
   * given.
   */
  faulty?: number[]
  /** The signers whose keys lack a proof of possession. Present only if that alone makes `valid` false. */
  unproven?: number[]
  reason?: string
}

/**
 * Parses a message from the user: `0x…` as hex bytes, and any other text as UTF-8. Throws
 * `BAD_INPUT` if `0x` is not followed by valid hex.
 */
export function parseMessage(typed: string): Uint8Array {
  return /^0x/i.test(typed) ? fromHex(typed, 'the message (text that begins with 0x is read as bytes)') : utf8(typed)
}

function parseFixedHex(hex: unknown, length: number, what: string): Uint8Array {
  if (typeof hex !== 'string') throw new MusigError('BAD_INPUT', `${what} is missing or not hex text`)
  const bytes = fromHex(hex, what)
  if (bytes.length !== length) throw new MusigError('BAD_INPUT', `${what} has ${bytes.length} bytes, not ${length}`)
  return bytes
}

/**
 * Parses a BLS public key from hex, with or without `0x`. Throws `BAD_INPUT` unless it has 48
 * bytes. Does not check that it is a valid curve point.
 */
export function parsePublicKey(hex: unknown, what = 'the public key'): Uint8Array {
  return parseFixedHex(hex, PUBLIC_KEY_BYTES, what)
}

/**
 * Parses a BLS signature from hex, with or without `0x`. Throws `BAD_INPUT` unless it has 96 bytes.
 * Does not check that it is a valid curve point.
 */
export function parseSignature(hex: unknown, what = 'the signature'): Uint8Array {
  return parseFixedHex(hex, SIGNATURE_BYTES, what)
}

/**
 * Builds a claim with one message for all keys, or one message per key. Throws `BAD_INPUT` that
 * names the missing, malformed or superfluous part.
 */
export function makeClaim(
  publicKeys: readonly unknown[],
  messages: readonly unknown[],
  signature: unknown,
  { shares, proofs }: OptionalParts = {},
  what = '',
): SignatureClaim {
  const at = (part: string) => (what ? `${what}: ${part}` : part)
  const reject = (problem: string): never => {
    throw new MusigError('BAD_INPUT', at(problem))
  }
  const n = publicKeys.length
  if (n === 0) reject('there are no public keys; at least one is needed')
  if (n > LIMITS.signers) reject(`${n} public keys were given; at most ${LIMITS.signers} are allowed`)
  if (messages.length !== 1 && messages.length !== n)
    reject(`${messages.length} messages for ${n} public keys; give one for all, or one for each`)
  if (shares && shares.length !== n)
    reject(`${shares.length} shares for ${n} public keys; give one for each, in the same order`)
  if (proofs && proofs.length !== n)
    reject(`${proofs.length} proofs for ${n} public keys; give one for each, in the same order`)
  const read = messages.map((message, i) => {
    if (message instanceof Uint8Array) return message
    return parseMessage(typeof message === 'string' ? message : reject(`message ${i} is not text`))
  })
  return {
    publicKeys: publicKeys.map((key, i) => parsePublicKey(key, at(`public key ${i}`))),
    messages: publicKeys.map((_, i) => read[read.length === 1 ? 0 : i] as Uint8Array),
    signature: parseSignature(signature, at('signature')),
    shares: shares?.map((share, i) => parseSignature(share, at(`share ${i}`))),
    proofs: proofs?.map((proof, i) => parseSignature(proof, at(`proof ${i}`))),
  }
}

/**
 * Reads a claim from `{publicKeys, messages, signature, signatures?, proofs?}`. A single signer may
 * use `publicKey` and `message` instead. Throws `BAD_INPUT` if the document is malformed.
 */
export function readClaim(document: unknown, what: string): SignatureClaim {
  if (typeof document !== 'object' || document === null || Array.isArray(document)) {
    throw new MusigError('BAD_INPUT', `${what} is not an object with publicKeys, messages and signature`)
  }
  const missing = [
    ['publicKeys', 'publicKey'],
    ['messages', 'message'],
    ['signature', 'signature'],
  ].find((names) => names.every((name) => !(name in document)))
  if (missing) throw new MusigError('BAD_INPUT', `${what}: “${missing[0]}” is missing`)
  const {
    publicKey,
    publicKeys = [publicKey],
    message,
    messages = [message],
    signature,
    signatures,
    proofs,
  } = document as Record<string, unknown>
  const list = (value: unknown, name: string): unknown[] => {
    if (!Array.isArray(value)) throw new MusigError('BAD_INPUT', `${what}: ${name} is not a list`)
    return value
  }
  const optional = {
    shares: signatures === undefined ? undefined : list(signatures, 'signatures'),
    proofs: proofs === undefined ? undefined : list(proofs, 'proofs'),
  }
  return makeClaim(list(publicKeys, 'publicKeys'), list(messages, 'messages'), signature, optional, what)
}

/**
 * Parses a single JSON document, a JSON list of documents, or JSON lines. Throws `BAD_INPUT` with
 * the line number if the text is malformed.
 */
export function readDocuments(text: string, what: string): { documents: unknown[]; single: boolean } {
  const { documents: read, isSingle } = readJsonDocuments(text, what, MAX_CLAIMS)
  const documents = read.map(({ json }) => json)
  if (isSingle) return { documents, single: true }
  if (documents.length === 0) throw new MusigError('BAD_INPUT', `${what} holds no signatures`)
  return { documents, single: false }
}

/**
 * Verifies a claim, at the cost of one pairing per distinct message plus one. If the signature is
 * invalid and shares are given, identifies the faulty signers.
 */
export function verifyClaim(
  bls: Bls,
  claim: SignatureClaim,
  { manifest, trustKeys }: KnownKeys = {},
): SignatureVerdict {
  const { publicKeys, messages, signature } = claim
  const parts = partsOf(publicKeys, messages)
  const indexes = manifest ? manifestIndexes(manifest, publicKeys) : publicKeys.map((_, i) => i)
  const signers = indexes.filter((index) => index >= 0)
  const quorum = manifest ? { quorum: manifest.quorum, reachesQuorum: signers.length >= manifest.quorum } : {}
  const summary = { signers, distinctMessages: parts.length, ...quorum }
  const error =
    validateClaim(bls, claim, indexes) ??
    (bls.verify(parts, signature) ? undefined : `the signature does not verify${otherForm(bls, parts, signature)}`)
  if (!error) {
    const unproven = manifest || trustKeys ? [] : findUnprovenKeys(bls, claim, parts)
    if (unproven.length === 0) return { valid: true, ...summary }
    const reason = `the signature verifies, but a rogue key could have forged it, because public key ${unproven[0]} shares its message and has no valid proof of possession; give a manifest or the proofs, or trust the keys`
    return { valid: false, ...summary, unproven, reason }
  }
  if (!claim.shares) return { valid: false, ...summary, reason: error }
  const shares = claim.shares.map((share, signer) => ({
    signer,
    message: messages[signer] as Uint8Array,
    signature: share,
  }))
  const bad = findBadShares(bls, publicKeys, shares)
  const faulty = bad.map((position) => indexes[position] as number).filter((index) => index >= 0)
  const reason =
    bad.length === 0
      ? `${error}, although every signer’s own share does: it is not their aggregate`
      : `${error}: ${bad.length === 1 ? 'one share is' : `${bad.length} shares are`} wrong`
  return { valid: false, ...summary, faulty, reason }
}

/**
 * Keys that share a message are added up. One of them may have been chosen to cancel the others, and
 * its owner could then sign for all. Such a key can sign nothing alone, neither a proof nor a share.
 */
function findUnprovenKeys(bls: Bls, claim: SignatureClaim, parts: readonly SignedBy[]): number[] {
  const added = new Set(parts.flatMap(({ publicKeys }) => (publicKeys.length > 1 ? publicKeys : [])))
  return claim.publicKeys.flatMap((key, i) => {
    const hasSigned = (message: Uint8Array | undefined, signature: Uint8Array | undefined): boolean =>
      message !== undefined && signature !== undefined && bls.verify([{ message, publicKeys: [key] }], signature)
    if (!added.has(key) || hasSigned(proofDigest(key), claim.proofs?.[i])) return []
    return hasSigned(claim.messages[i], claim.shares?.[i]) ? [] : [i]
  })
}

/** Common ways in which the signed text differs from the text that the user supplied. */
const FORMS: readonly [form: string, of: (text: string) => string][] = [
  ['in composed letters (NFC)', (text) => text.normalize('NFC')],
  ['in decomposed letters (NFD)', (text) => text.normalize('NFD')],
  ['without the white space around it', (text) => text.trim()],
  ['with a trailing newline', (text) => `${text}\n`],
]

/**
 * Checks whether a variant of the message was signed instead. Returns a hint to append to the
 * error, or an empty string if no variant verifies.
 */
function otherForm(bls: Bls, [part, ...others]: readonly SignedBy[], signature: Uint8Array): string {
  const text = part && others.length === 0 ? fromUtf8(part.message) : undefined
  if (part === undefined || text === undefined) return ''
  const signed = FORMS.find(([, of]) => {
    const other = of(text)
    return other !== text && bls.verify([{ ...part, message: utf8(other) }], signature)
  })
  return signed ? `, but does for the message ${signed[0]}` : ''
}

function partsOf(publicKeys: readonly Uint8Array[], messages: readonly Uint8Array[]): SignedBy[] {
  const parts = new Map<string, { message: Uint8Array; publicKeys: Uint8Array[] }>()
  publicKeys.forEach((publicKey, i) => {
    const message = messages[i] as Uint8Array
    const id = toHex(message)
    const part = parts.get(id)
    if (part) part.publicKeys.push(publicKey)
    else parts.set(id, { message, publicKeys: [publicKey] })
  })
  return [...parts.values()]
}

/** Returns the index of each key in the manifest, or −1 for a key that is not in it. */
function manifestIndexes(manifest: Manifest, publicKeys: readonly Uint8Array[]): number[] {
  const indexes = new Map(manifest.signers.map((signer, index) => [toHex(signer.publicKey), index]))
  return publicKeys.map((publicKey) => indexes.get(toHex(publicKey)) ?? -1)
}

/**
 * Runs the checks that need no pairing. Returns the reason why the claim is invalid, or undefined
 * if it passes.
 */
function validateClaim(
  bls: Bls,
  { publicKeys, signature }: SignatureClaim,
  indexes: readonly number[],
): string | undefined {
  const positions = new Map<string, number>()
  for (const [i, publicKey] of publicKeys.entries()) {
    const hex = toHex(publicKey)
    const earlier = positions.get(hex)
    if (earlier !== undefined) return `signer ${i} appears twice: it has the public key of signer ${earlier}`
    positions.set(hex, i)
    if (!bls.isPublicKey(publicKey))
      return `public key ${i} is ${isInfinity(publicKey) ? 'the point at infinity' : 'not a point of the group'}: ${hex.slice(0, 16)}…`
    if ((indexes[i] ?? -1) < 0) return `public key ${i} is not in the manifest: ${hex.slice(0, 16)}…`
  }
  if (!bls.isSignature(signature))
    return `the signature is ${isInfinity(signature) ? 'the point at infinity' : 'not a point of the group'}`
  return undefined
}

function isInfinity(point: Uint8Array): boolean {
  return point[0] === 0xc0 && point.subarray(1).every((byte) => byte === 0)
}
