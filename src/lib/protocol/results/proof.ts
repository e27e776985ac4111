/**
 * Defines the proof of one or many facts: its JSON form, the statement that its signers signed, and
 * its verification (protocol/results.md, *Proofs*).
 */
import { type Bitmap, countBits, isBitmap } from '../../base/bitmap.js'
import type { Bls, SignedBy } from '../../base/bls/backend.js'
import { signedParts } from '../../base/bls/multi-signature.js'
import { fromHex, type Id, toHex } from '../../base/bytes.js'
import { fromJson, id, object, rejectValue, skippedValue, toCbor, uint } from '../../base/codec.js'
import { statementDigest } from '../../base/hash.js'
import { type Manifest, publicKeysOf } from '../model/manifest.js'
import { operatorBaseOf } from '../model/reconfiguration.js'
import { bitmapCodec, blsSignatureCodec, epochCodec } from '../model/signed-statement-digests.js'
import { type PrunedTree, pairHash } from './fact-tree.js'
import { type Fact, isHashedExactly, leafHashes } from './facts.js'

/** The limits of a proof's tree. An honest node's tree is at most 20 pairs deep. */
export const PROOF_LIMITS = { depth: 32, pairs: 2 ** 19 } as const

/**
 * Proves facts with a result certificate, in the form that JSON responses carry. The facts
 * themselves are not part of the proof.
 */
export interface Proof {
  /** The epoch in which the signers signed. The facts may be older. */
  epoch: number
  /** The bitmap of the signers, in hex. @schema Bitmap */
  signers: string
  /** Only with `linkProof`: the signers signed with their link keys. */
  keys?: 'link'
  /**
   * Their aggregate BLS signature, or with `keys` their concatenated Ed25519 signatures.
   * @schema hex
   */
  signature: string
  /** The paths from the facts to the signed root. @schema ProofTree */
  tree: PrunedTree
}

const proofCodec = object({ epoch: epochCodec, signers: bitmapCodec, signature: blsSignatureCodec, tree: skippedValue })
const factIndexCodec = uint(PROOF_LIMITS.pairs)

/** Parses an untrusted proof without verifying it. Throws `BAD_ENCODING` with the field path. */
export function readProof(json: unknown, path = 'proof'): Proof {
  const { epoch, signers, signature } = fromJson(proofCodec, json, path)
  const tree = readProofTree((json as { tree: unknown }).tree, `${path}.tree`)
  return { epoch, signers: toHex(signers), signature: toHex(signature), tree }
}

/** Parses the tree of an untrusted proof. Throws `BAD_ENCODING`. */
export function readProofTree(json: unknown, treePath: string): PrunedTree {
  let pairs = 0
  const readTree = (node: unknown, depth: number): PrunedTree => {
    if (typeof node === 'number') return fromJson(factIndexCodec, node, treePath)
    if (!Array.isArray(node)) return fromJson(id, node, treePath)
    if (node.length !== 2) rejectValue(treePath, `a list of ${node.length} items, not a pair`)
    if (depth === PROOF_LIMITS.depth) rejectValue(treePath, `nested more than ${PROOF_LIMITS.depth} deep`)
    if (++pairs > PROOF_LIMITS.pairs) rejectValue(treePath, `more than ${PROOF_LIMITS.pairs} pairs`)
    return [readTree(node[0], depth + 1), readTree(node[1], depth + 1)]
  }
  return readTree(json, 0)
}

/**
 * Returns the number of signers in a result certificate: more than f_s, with or without the
 * synchrony guard, and a majority. One signer with wrong results thus never certifies them alone.
 */
export function resultThreshold(manifest: Pick<Manifest, 'resultThreshold'>): number {
  return manifest.resultThreshold
}

const statementCodec = object({ epoch: epochCodec, base: id, root: id })

/**
 * Returns the digest that the signers of a manifest sign in an epoch for the root of a tree. It
 * covers the operator base, which identifies the manifest apart from automatic renewals.
 */
export function resultsDigest(manifest: Manifest, epoch: number, root: Id): Uint8Array {
  const content = toCbor(statementCodec, { epoch, base: operatorBaseOf(manifest), root })
  return statementDigest('musig/v1/results', manifest.clusterId, content)
}

/** Returns why these signers cannot form a result certificate, or undefined. */
export function validateResultSigners(manifest: Manifest, signers: Bitmap): string | undefined {
  if (!isBitmap(signers, manifest.n)) return `its signers are not a bitmap of ${manifest.n} signers`
  const [count, needed] = [countBits(signers), resultThreshold(manifest)]
  return count < needed ? `it has ${count} signers, and needs ${needed}` : undefined
}

/** Returns the digest that the signers of a proof must have signed, or why the proof is invalid. */
export function provedDigest(manifest: Manifest, proof: Proof, facts: readonly Fact[]): Uint8Array | string {
  const problem = validateResultSigners(manifest, fromHex(proof.signers))
  if (problem) return problem
  if (!facts.every(isHashedExactly)) return 'a fact is not plain JSON, or is nested too deeply'
  const root = rootOf(proof.tree, leafHashes(facts))
  if (root === undefined) return 'its tree does not consist of the paths to exactly these facts'
  return resultsDigest(manifest, proof.epoch, root)
}

/** The arguments of the `Bls.verify` call that decides whether a proof is valid. */
export interface SignatureCheck {
  parts: SignedBy[]
  signature: Uint8Array
}

/**
 * Does all of `validateProof` except the pairing. Returns why the proof is invalid, or the
 * signature check that remains. Proofs from one certificate leave the same check, so a caller can
 * cache its result.
 */
export function prepareProofCheck(manifest: Manifest, proof: Proof, facts: readonly Fact[]): SignatureCheck | string {
  const message = provedDigest(manifest, proof, facts)
  if (typeof message === 'string') return message
  const entries = [{ message, signers: fromHex(proof.signers) }]
  const signature = fromHex(proof.signature)
  return { parts: signedParts(publicKeysOf(manifest), { entries, signature }), signature }
}

/**
 * Returns why a proof from `readProof` does not prove all these facts, or undefined if it does.
 * The manifest must be trusted. Under retention, renewals may lie between its epoch and the
 * proof's.
 */
export function validateProof(bls: Bls, manifest: Manifest, proof: Proof, facts: readonly Fact[]): string | undefined {
  const check = prepareProofCheck(manifest, proof, facts)
  if (typeof check === 'string') return check
  return bls.verify(check.parts, check.signature) ? undefined : 'its signature does not verify'
}

/**
 * Returns the root of a pruned tree. Returns undefined unless the tree refers to every distinct
 * leaf once, by its first index, and has no pair that could have been pruned.
 */
function rootOf(tree: PrunedTree, leaves: readonly Id[]): Id | undefined {
  const unproved = new Map<Id, number>()
  for (const [index, leaf] of leaves.entries()) if (!unproved.has(leaf)) unproved.set(leaf, index)
  const hashOf = (node: PrunedTree): Id | undefined => {
    if (typeof node === 'string') return node
    if (typeof node === 'number') {
      const leaf = leaves[node]
      return leaf !== undefined && unproved.get(leaf) === node && unproved.delete(leaf) ? leaf : undefined
    }
    if (typeof node[0] === 'string' && typeof node[1] === 'string') return undefined
    const left = hashOf(node[0])
    const right = left && hashOf(node[1])
    return left && right && pairHash(left, right)
  }
  const root = hashOf(tree)
  return leaves.length > 0 && unproved.size === 0 ? root : undefined
}
