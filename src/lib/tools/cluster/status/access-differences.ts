/** Compares the digests of the signers' access files. */
import { listOf } from '../../../base/normalize-user-input.js'

interface Signer {
  index: number
  name: string
  seat: number | null
  accessDigest?: string | null
}

/** Returns the digest that a signer has reported, which is not trusted. */
export function readAccessDigest(reported: unknown): string | null {
  return typeof reported === 'string' && /^[0-9a-f]{64}$/.test(reported) ? reported : null
}

/** Names the current signers whose access files differ from that of the largest group. */
export function accessWarnings(signers: readonly Signer[]): string[] {
  const groups = new Map<string, string[]>()
  for (const { index, name, seat, accessDigest } of signers)
    if (seat !== null && accessDigest)
      groups.set(accessDigest, [...(groups.get(accessDigest) ?? []), `signer ${index} (${name})`])
  const [largest = [], ...others] = [...groups.values()].sort((a, b) => b.length - a.length)
  const [second] = others
  if (!second) return []
  const odd = others.flat()
  const fact =
    second.length === largest.length
      ? `The signers have different access files: ${[largest, ...others].map((group) => `one at ${listOf(group)}`).join('; ')}`
      : odd.length === 1
        ? `The access file of ${listOf(odd)} differs from that of the others`
        : `The access files of ${listOf(odd)} differ from that of the others`
  return [
    `${fact}, so a token or a peer may work at only some signers. The operators can compare them with: musig access list --file FILE`,
  ]
}
