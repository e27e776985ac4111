/** The digests by which a signer knows tokens, whether it is shown a token or a credential. */
import { createHash, randomBytes } from 'node:crypto'
import { formatToken, provedTokenKey } from '../../../protocol/contract/credentials.js'
import { nodeEd25519 } from '../../../system/crypto/ed25519.js'

/** Returns a new token, and the digest that an access file stores for it. */
export function newToken(): { token: string; sha256: Uint8Array } {
  const secretKey = randomBytes(32)
  return { token: formatToken(secretKey), sha256: digestOfKey(nodeEd25519.publicKey(secretKey)) }
}

/** Returns the digest of a token that `formatToken` has made, which is the same at every signer. */
export function digestOfNewToken(token: string): Uint8Array {
  return digestOfToken(token, new Uint8Array())
}

/**
 * Returns the digest of the token that `given` stands for at the signer with this link key. Without
 * a link key, every text is a plain token.
 */
export function digestOfToken(given: string, linkKey: Uint8Array | undefined): Uint8Array {
  const publicKey = linkKey && provedTokenKey(given, linkKey, nodeEd25519)
  return publicKey ? digestOfKey(publicKey) : createHash('sha256').update(given).digest()
}

/**
 * Every signer learns the public key. No UTF-8 text contains the byte 0xff, so a signer cannot
 * present that key to another as a plain token with the same digest.
 */
export function digestOfKey(publicKey: Uint8Array): Uint8Array {
  return createHash('sha256').update(Uint8Array.of(0xff)).update(publicKey).digest()
}
