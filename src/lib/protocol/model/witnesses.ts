/** Decides whether the signers that make a claim include an honest one. */
import { toHex } from '../../base/bytes.js'
import type { Manifest } from './manifest.js'

export function byzantineBoundOf({ deltaMs, syncByzantineBound, asyncByzantineBound }: Manifest): number {
  return deltaMs > 0 ? syncByzantineBound : asyncByzantineBound
}

/**
 * Returns how many signers of a manifest must make a claim before a node that is behind believes it
 * (protocol/epochs.md, *Witnesses*). `known` has the other manifests that the node has seen, and
 * `isMember` says that the node is a signer itself, and so is no witness.
 *
 * The manifest's own bound is not enough, because a Byzantine signer chooses how much of the
 * history the node sees. It can show an eviction that was never executed, or hide an admission, and
 * so present a signer set that tolerates no fault, in which its own word would do. Asking for more
 * than a quorum would gain nothing, because a quorum can approve any signer set.
 */
export function witnessesNeeded(manifest: Manifest, known: readonly Manifest[], isMember: boolean): number {
  const { n, quorum, deltaMs } = manifest
  const highestBound = known.reduce((highest, one) => Math.max(highest, byzantineBoundOf(one)), 1)
  // With the guard, a signer that is behind is one of the f_s faulty signers.
  const available = isMember ? Math.min(n - 1, deltaMs > 0 ? quorum - 1 : quorum) : quorum
  return Math.max(byzantineBoundOf(manifest) + 1, Math.min(highestBound + 1, available))
}

/** Returns how many signers of a manifest have one of these link keys. */
export function countWitnesses(manifest: Manifest, linkKeys: readonly Uint8Array[]): number {
  const keys = new Set(linkKeys.map((key) => toHex(key)))
  return manifest.signers.filter(({ linkKey }) => keys.has(toHex(linkKey))).length
}
