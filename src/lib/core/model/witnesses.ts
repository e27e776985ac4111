/** Decides whether the signers that make a claim include an honest one. */
import { toHex } from '../../base/bytes.js'
import type { Manifest } from './manifest.js'

export function byzantineBoundOf({ deltaMs, syncByzantineBound, asyncByzantineBound }: Manifest): number {
  return deltaMs > 0 ? syncByzantineBound : asyncByzantineBound
}

/**
 * Whether these link keys belong to more signers of a manifest than can be Byzantine. The bound of
 * a signer set still holds after its epoch (protocol/waiting.md, *After a change of the signers*).
 */
export function exceedsByzantineBound(manifest: Manifest, linkKeys: readonly Uint8Array[]): boolean {
  const keys = new Set(linkKeys.map((key) => toHex(key)))
  return manifest.signers.filter(({ linkKey }) => keys.has(toHex(linkKey))).length > byzantineBoundOf(manifest)
}
