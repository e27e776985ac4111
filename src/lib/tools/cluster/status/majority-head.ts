/** Finds the head of the history on which the signers agree. */
import type { Manifest } from '../../../protocol/model/manifest.js'
import { resultThreshold } from '../../../protocol/results/proof.js'

/** Only current signers count, because the head is what protects against retired keys. */
export function findMajorityHead(
  manifest: Manifest,
  signers: readonly { seat: number | null; head: string | null }[],
): string | null {
  const heads = signers.flatMap(({ seat, head }) => (seat === null || head === null ? [] : head))
  const needed = Math.max(resultThreshold(manifest), Math.floor(manifest.n / 2) + 1)
  return heads.find((head) => heads.filter((other) => other === head).length >= needed) ?? null
}
