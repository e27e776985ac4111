/**
 * The manifest: the signers and the settings they share. Owns the quorums (protocol.md, *Parameters
 * and quorums*), the order of signers, the clusterId, proofs of possession and link keys. Addresses
 * are not in it, for they may change while the manifest stays.
 */
import { compareBytes, type Id, toHex } from '../../base/bytes.js'
import {
  bool,
  bytes,
  type Codec,
  type Decoded,
  fromJson,
  id,
  list,
  mapped,
  object,
  oneOf,
  quoted,
  refuse,
  text,
  toCbor,
  toJson,
  uint,
} from '../../base/codec.js'
import { getOrAdd } from '../../base/collections.js'
import { MusigError } from '../../base/errors.js'
import { statementDigest, statementId } from '../../base/hash.js'
import { readShare } from '../../base/share.js'
import type { Bls, Crypto } from '../../bls/backend.js'
import { type MultiSignature, multiSignatureFault } from '../../bls/multi-signature.js'
import { LIMITS } from './limits.js'

/**
 * Stands for the clusterId in what is signed before a cluster exists: proofs of possession and link
 * signatures.
 */
const NO_CLUSTER: Id = '00'.repeat(32)

const MINUTE_MS = 60_000

/**
 * The share of Byzantine signers that the cluster survives while messages are timely: 1/2 ≤ a/b <
 * 1.
 */
export interface Tolerance {
  a: number
  b: number
}

const TOLERANCE_BYTES = 15

const toleranceCodec: Codec<Tolerance> = mapped(
  text(TOLERANCE_BYTES, 3),
  (value, place) => {
    if (!/^([1-9]\d{0,5}\/[1-9]\d{0,5}|0\.\d{1,6})$/.test(value)) refuse(place, `“${value}” is no fraction`)
    const tolerance = readShare(value)
    const fault = outOfRange(tolerance, value)
    return fault === undefined ? tolerance : refuse(place, fault)
  },
  ({ a, b }) => `${a}/${b}`,
)

const timingCodec = object({
  /**
   * How long a parent waits for a leaf before it asks the leaf's children itself; one more such
   * wait for each level above a leaf.
   */
  hopTimeoutMs: uint(MINUTE_MS),
  /** How long a root with a quorum waits for votes that could still make the batch fast. */
  orderWaitMs: uint(MINUTE_MS),
  /** How long a batch waits for those with lower sequence numbers. */
  sequenceWaitMs: uint(MINUTE_MS),
  /** How long a signer holds its vote back to execute what the reference view names. */
  catchUpWaitMs: uint(MINUTE_MS),
  /**
   * After this long without progress on an undecided batch a signer sends TIMEOUT. Doubles with
   * each own attempt, up to 16 times as long.
   */
  recoveryTimeoutMs: uint(60 * MINUTE_MS),
  /** How far back a reference view reaches. Batches executed since are listed by id. */
  reachBackMs: uint(MINUTE_MS),
  /** How often a signer compares its log with that of another one. */
  syncIntervalMs: uint(60 * MINUTE_MS),
})

/** A signer in the manifest. */
export const signerCodec = object({
  name: text(64, 1),
  region: text(64),
  /** BLS public key (48 bytes). */
  publicKey: bytes(48),
  /** Ed25519 public key (32 bytes) under which it speaks alone. */
  linkKey: bytes(32),
  /** Proof of possession: BLS signature over its own public key. */
  proof: bytes(96),
  /** The link key, signed by the BLS key. */
  linkSignature: bytes(96),
})

const agreed = {
  name: text(64, 1),
  epoch: uint(2 ** 32),
  tolerance: toleranceCodec,
  /** Δ of the synchrony guard in milliseconds; 0: no guard. */
  deltaMs: uint(MINUTE_MS),
  /** The state machine of all signers: the name of a built-in one, or the digest of a file. */
  machine: text(128, 1),
  /** Whether the cluster is for tests: liars and faults of links may be started in it. */
  test: bool,
  tree: object({ strategy: oneOf(['random', 'regional']), fanout: uint(LIMITS.signers) }),
  /** Undecided batches that an initiator may have. */
  window: uint(1024),
  timing: timingCodec,
}

/** In the manifest of a later epoch: the cluster, and the digest of the manifest before. */
const succeeds = object({ clusterId: id, manifest: id })

const ofSigners = { signers: list(signerCodec, LIMITS.signers) }
const firstCodec = object({ ...agreed, ...ofSigners })
const laterCodec = object({ ...agreed, succeeds, ...ofSigners })

/** What the clusterId covers: everything but the proofs and link signatures. */
const ofIdentities = {
  signers: list(object({ name: text(64), region: text(64), publicKey: bytes(48), linkKey: bytes(32) }), LIMITS.signers),
}
const firstIdentity = object({ ...agreed, ...ofIdentities })
const laterIdentity = object({ ...agreed, succeeds, ...ofIdentities })

/** The waits of a cluster in milliseconds: how long signers wait for one another. */
export type Timing = Decoded<typeof timingCodec>
/** One signer: its keys, and the two signatures that show that it holds their secrets. */
export type SignerEntry = Decoded<typeof signerCodec>
/**
 * The content of a manifest's file. `machine`: the name of a built-in state machine or the digest
 * of a file; `window`: undecided batches that one initiator may have.
 */
export type ManifestContent = Decoded<typeof firstCodec> & { succeeds?: Decoded<typeof succeeds> }

/** Quorum and bounds, in signers. A predecessor is named by more than `inclusion` votes. */
export interface Bounds {
  n: number
  quorum: number
  crashBound: number
  asyncByzantineBound: number
  syncByzantineBound: number
  inclusion: number
}

/**
 * A manifest with what follows from it: signers in order, quorums and ids. `manifestId`: its own
 * digest. `clusterId`: the digest of the cluster's first manifest, which everything signed covers.
 */
export interface Manifest extends ManifestContent, Bounds {
  clusterId: Id
  manifestId: Id
}

/** Timing for signers on one machine or in one room. */
export const LOCAL_TIMING: Timing = {
  hopTimeoutMs: 1000,
  orderWaitMs: 20,
  sequenceWaitMs: 200,
  catchUpWaitMs: 100,
  recoveryTimeoutMs: 5000,
  reachBackMs: 1000,
  syncIntervalMs: 1000,
}

/** The quorums for n signers and a tolerance. */
export function boundsOf(n: number, { a, b }: Tolerance): Bounds {
  const quorum = Math.floor(((b + a) * n) / (2 * b)) + 1
  const asyncByzantineBound = Math.max(0, Math.ceil((3 * quorum - 2 * n) / 2) - 1)
  return {
    n,
    quorum,
    crashBound: n - quorum,
    asyncByzantineBound,
    syncByzantineBound: Math.floor((a * n) / b),
    inclusion: n - quorum + asyncByzantineBound,
  }
}

/** Reads a tolerance as people write it: `1/2`, `0.5`. Errors: `BAD_INPUT` outside 1/2 ≤ t < 1. */
export function parseTolerance(typed: string): Tolerance {
  // Callers in plain JavaScript may pass anything.
  if (typeof typed !== 'string') throw new MusigError('BAD_INPUT', 'the tolerance is no text; write it as in 1/2')
  const tolerance = readShare(typed)
  const fault = outOfRange(tolerance, typed)
  if (fault !== undefined)
    throw new MusigError('BAD_INPUT', `tolerance: ${fault}; give one from 1/2 up to, not including, 1`)
  return tolerance
}

/** What is wrong with a tolerance; `value` is how it was written. */
function outOfRange({ a, b }: Tolerance, value: string): string | undefined {
  if (2 * a < b) return `${value} is below 1/2, where a fast decision could not be recovered`
  if (a >= b) return `“${value}” is not below 1`
  return `${a}/${b}`.length > TOLERANCE_BYTES ? `${value} has too many digits` : undefined
}

/** What a signer signs to prove that it holds the secret key of this public key. */
export function proofDigest(publicKey: Uint8Array): Uint8Array {
  return statementDigest('musig/v1/proof', NO_CLUSTER, toCbor(object({ publicKey: bytes(48) }), { publicKey }))
}

/** What a signer signs with its BLS key to claim a link key. */
export function linkDigest(publicKey: Uint8Array, linkKey: Uint8Array): Uint8Array {
  const content = toCbor(object({ publicKey: bytes(48), linkKey: bytes(32) }), { publicKey, linkKey })
  return statementDigest('musig/v1/link', NO_CLUSTER, content)
}

/** What a signer signs to agree to the first manifest of a cluster, before the cluster begins. */
export function foundingDigest({ clusterId, manifestId }: Manifest): Uint8Array {
  return statementDigest('musig/v1/found', clusterId, toCbor(object({ manifest: id }), { manifest: manifestId }))
}

/** A signer's entry with its proof of possession and its signed link key. */
export function signerEntry(
  crypto: Crypto,
  blsSecretKey: Uint8Array,
  linkSecretKey: Uint8Array,
  name: string,
  region = '',
): SignerEntry {
  const publicKey = crypto.bls.publicKey(blsSecretKey)
  const linkKey = crypto.ed25519.publicKey(linkSecretKey)
  return {
    name,
    region,
    publicKey,
    linkKey,
    proof: crypto.bls.sign(blsSecretKey, proofDigest(publicKey)),
    linkSignature: crypto.bls.sign(blsSecretKey, linkDigest(publicKey, linkKey)),
  }
}

/**
 * Makes a manifest: sorts the signers, derives quorums and ids. Errors: `BAD_INPUT`, as where there
 * are no signers, or two with one key.
 */
export function makeManifest(content: ManifestContent): Manifest {
  const signers = [...content.signers].sort((x, y) => compareBytes(x.publicKey, y.publicKey))
  return deriveManifest({ ...content, signers })
}

function deriveManifest(content: ManifestContent): Manifest {
  const { signers } = content
  if (signers.length === 0) throw new MusigError('BAD_INPUT', 'the manifest has no signers; it needs at least one')
  for (let i = 1; i < signers.length; i++) {
    const order = compareBytes((signers[i - 1] as SignerEntry).publicKey, (signers[i] as SignerEntry).publicKey)
    if (order === 0)
      throw new MusigError('BAD_INPUT', `signers ${i - 1} and ${i} of the manifest have the same public key`)
    if (order > 0)
      throw new MusigError(
        'BAD_INPUT',
        `signers ${i - 1} and ${i} of the manifest are not in the order of their public keys`,
      )
  }
  const linkKeys = new Set(signers.map((signer) => toHex(signer.linkKey)))
  if (linkKeys.size < signers.length)
    throw new MusigError('BAD_INPUT', 'two signers of the manifest have the same link key')
  if (content.tree.fanout < Math.min(2, signers.length - 1))
    throw new MusigError('BAD_INPUT', `a fanout of ${content.tree.fanout} makes no tree; it must be at least 2`)
  for (const name of ['hopTimeoutMs', 'recoveryTimeoutMs', 'syncIntervalMs'] as const) {
    if (content.timing[name] === 0)
      throw new MusigError('BAD_INPUT', `the manifest’s ${name} is 0; it must be at least 1`)
  }
  if (content.epoch > 0 !== (content.succeeds !== undefined))
    throw new MusigError(
      'BAD_INPUT',
      `epoch ${content.epoch} of the manifest ${content.succeeds ? 'succeeds nothing' : 'does not say what it succeeds'}`,
    )
  const identity = content.succeeds
    ? toCbor(laterIdentity, { ...content, succeeds: content.succeeds })
    : toCbor(firstIdentity, content)
  const manifestId = statementId('musig/v1/manifest', content.succeeds?.clusterId ?? NO_CLUSTER, identity)
  return {
    ...content,
    ...boundsOf(signers.length, content.tolerance),
    clusterId: content.succeeds?.clusterId ?? manifestId,
    manifestId,
  }
}

/** The manifest of the next epoch, with these signers. Errors: as `makeManifest`. */
export function succeed({ clusterId, manifestId, ...content }: Manifest, signers: readonly SignerEntry[]): Manifest {
  return makeManifest({
    ...content,
    epoch: content.epoch + 1,
    succeeds: { clusterId, manifest: manifestId },
    signers: [...signers],
  })
}

/** A manifest as JSON for its file, bytes in hex; `readManifest` reads it. */
export function manifestToJson(manifest: ManifestContent): object {
  const { succeeds: before } = manifest
  return {
    schema: 1,
    ...((before ? toJson(laterCodec, { ...manifest, succeeds: before }) : toJson(firstCodec, manifest)) as object),
  }
}

/**
 * Reads a manifest without checking its proofs. That is enough to draw, to read and to make
 * transactions, but not to trust signatures. Errors: `BAD_ENCODING`, `BAD_INPUT`.
 */
export function readManifest(json: unknown): Manifest {
  return manifestIn(json, 'manifest')
}

/** The same; `what` names it in errors. */
function manifestIn(json: unknown, what: string): Manifest {
  if (typeof json !== 'object' || json === null) throw new MusigError('BAD_ENCODING', `${what}: not an object`)
  const { schema, ...rest } = json as Record<string, unknown>
  if (schema === undefined) throw new MusigError('BAD_ENCODING', `${what}: “schema” is missing`)
  if (schema !== 1)
    throw new MusigError('BAD_ENCODING', `${what}.schema: ${quoted(schema)} is not 1, the version that is known`)
  return deriveManifest('succeeds' in rest ? fromJson(laterCodec, rest, what) : fromJson(firstCodec, rest, what))
}

/**
 * Reads a manifest and checks every key, proof of possession and link signature. `what`: names it
 * in errors. Errors: `BAD_ENCODING`, and `BAD_INPUT`, which names the signer.
 */
export function loadManifest(json: unknown, bls: Bls, what = 'manifest'): Manifest {
  return checkProofs(manifestIn(json, what), bls)
}

/** What a signer signed to show that it holds its BLS key and its link key, to be verified. */
export function keyProofsOf({ publicKey, linkKey, proof, linkSignature }: SignerEntry) {
  return [
    { message: proofDigest(publicKey), publicKeys: [publicKey], signature: proof },
    { message: linkDigest(publicKey, linkKey), publicKeys: [publicKey], signature: linkSignature },
  ] as const
}

/**
 * The same manifest, its keys and their proofs checked. Errors: `BAD_INPUT`, which names the
 * signer.
 */
export function checkProofs(manifest: Manifest, bls: Bls): Manifest {
  manifest.signers.forEach((signer, i) => {
    if (!bls.isPublicKey(signer.publicKey))
      throw new MusigError('BAD_INPUT', `signer ${i} (${signer.name}) of the manifest has an invalid public key`)
  })
  const proofs = manifest.signers.map(keyProofsOf)
  if (bls.verifyAll(proofs.flat())) return manifest
  const unproved = proofs.findIndex(([proof]) => !bls.verifyAll([proof]))
  if (unproved >= 0)
    throw new MusigError('BAD_INPUT', `signer ${unproved} of the manifest lacks a valid proof of possession`)
  const unlinked = proofs.findIndex(([, link]) => !bls.verifyAll([link]))
  throw new MusigError('BAD_INPUT', `signer ${unlinked} of the manifest has a link key that its BLS key did not sign`)
}

/** The public keys of all signers, by index. */
export function publicKeysOf(manifest: Manifest): Uint8Array[] {
  return getOrAdd(publicKeys, manifest, () => manifest.signers.map((signer) => signer.publicKey))
}
const publicKeys = new WeakMap<Manifest, Uint8Array[]>()

/** What is wrong with a multi-signature of a manifest's signers, if anything. */
export function signaturesFault({ bls }: Crypto, manifest: Manifest, signed: MultiSignature): string | undefined {
  return multiSignatureFault(bls, publicKeysOf(manifest), signed)
}
