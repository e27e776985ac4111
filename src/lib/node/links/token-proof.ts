/**
 * Proofs with which a node on the signer's machine shows that it knows the signer's token
 * (protocol/links.md, *Admitting peers*). Any user can listen on a free loopback port, so the token
 * itself is never sent. A proof covers the dialler's link key, and is useless without that key.
 */
import { createHmac, timingSafeEqual } from 'node:crypto'
import type { IncomingHttpHeaders } from 'node:http'

const HEADER = 'musig-token-proof'
const TAG = 'musig/v1/token-proof'

/** Returns the header with which the holder of the link key `key` proves `token`. */
export function proveToken(token: string, key: Uint8Array): Record<string, string> {
  return { [HEADER]: proofOf(token, key) }
}

export function hasTokenProof(token: string, key: Uint8Array, headers: IncomingHttpHeaders): boolean {
  const [given, expected] = [Buffer.from(String(headers[HEADER])), Buffer.from(proofOf(token, key))]
  return given.length === expected.length && timingSafeEqual(given, expected)
}

function proofOf(token: string, key: Uint8Array): string {
  return createHmac('sha256', token).update(TAG).update(key).digest('hex')
}
