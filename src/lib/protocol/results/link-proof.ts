/**
 * Link proofs: proofs whose signers sign with their Ed25519 link keys, at a fraction of the cost of
 * BLS. They serve a client that waits for its result (protocol/results.md, *Link proofs*).
 */
import { setBitsOf } from '../../base/bitmap.js'
import type { Ed25519 } from '../../base/bls/backend.js'
import { fromHex, toHex } from '../../base/bytes.js'
import { bytes, fromJson, object, oneOf, skippedValue } from '../../base/codec.js'
import type { Manifest } from '../model/manifest.js'
import { LINK_SHARE_BYTES } from '../model/result-messages.js'
import { bitmapCodec, epochCodec } from '../model/signed-statement-digests.js'
import type { Fact } from './facts.js'
import { type Proof, provedDigest, readProofTree } from './proof.js'

/** The most shares in a link proof. Verifying more takes longer than one pairing. */
export const MAX_LINK_SHARES = 32

const linkProofCodec = object({
  keys: oneOf(['link']),
  epoch: epochCodec,
  signers: bitmapCodec,
  signature: bytes({ max: MAX_LINK_SHARES * LINK_SHARE_BYTES }),
  tree: skippedValue,
})

/** Whether an untrusted proof claims to be a link proof. */
export function isLinkProof(json: unknown): boolean {
  return typeof json === 'object' && json !== null && 'keys' in json
}

/** Like `readProof`, for a link proof. */
export function readLinkProof(json: unknown): Proof {
  const { epoch, signers, signature } = fromJson(linkProofCodec, json, 'proof')
  const tree = readProofTree((json as { tree: unknown }).tree, 'proof.tree')
  return { keys: 'link', epoch, signers: toHex(signers), signature: toHex(signature), tree }
}

/** Like `validateProof`, for a link proof. */
export function validateLinkProof(
  ed25519: Pick<Ed25519, 'verify'>,
  manifest: Manifest,
  proof: Proof,
  facts: readonly Fact[],
): string | undefined {
  const digest = provedDigest(manifest, proof, facts)
  if (typeof digest === 'string') return digest
  const [signers, shares] = [setBitsOf(fromHex(proof.signers)), fromHex(proof.signature)]
  if (shares.length !== signers.length * LINK_SHARE_BYTES) return 'it does not have one signature for each signer'
  const isValid = signers.every((signer, i) => {
    const linkKey = manifest.signers[signer]?.linkKey
    return linkKey && ed25519.verify(linkKey, digest, shares.subarray(i * LINK_SHARE_BYTES, (i + 1) * LINK_SHARE_BYTES))
  })
  return isValid ? undefined : 'its signature does not verify'
}
