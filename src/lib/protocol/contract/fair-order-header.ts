/**
 * The response header by which the nodes of a cluster with fair order tell a client without a
 * manifest to send its transactions to all signers.
 */
import type { Manifest } from '../model/manifest.js'

export const FAIR_ORDER_HEADER = 'musig-fair-order'

/** What a client must know about a cluster to decide where its transactions go. */
export type OrderRules = Pick<Manifest, 'order' | 'n' | 'quorum'>

export function formatFairOrderHeader({ n, quorum }: OrderRules): string {
  return `n=${n}, quorum=${quorum}`
}

/** Returns undefined if the header is absent or malformed. */
export function readFairOrderHeader(headers: Readonly<Record<string, unknown>>): OrderRules | undefined {
  const value = headers[FAIR_ORDER_HEADER]
  const match = typeof value === 'string' ? /^n=(\d{1,4}), quorum=(\d{1,4})\b/.exec(value) : null
  return match ? { order: 'fair', n: Number(match[1]), quorum: Number(match[2]) } : undefined
}
