/**
 * Endorsements of temporary keys (protocol/links.md, *Admitting peers*). A node opens additional
 * peer links under a temporary key, and signs that key with its own link key, so that a signer can
 * tell whose link it is. The endorsement travels in an HTTP header.
 */
import type { IncomingHttpHeaders } from 'node:http'
import { fromHex, type Id, toHex } from '../../base/bytes.js'
import { statementDigest } from '../../base/hash.js'
import type { HandshakeContext } from './handshake.js'

const HEADER = 'musig-endorsement'
const TAG = 'musig/v1/endorsement'
const FORMAT = /^([0-9a-f]{64})\.([0-9a-f]{128})$/

/** Returns the header with which the owner of `ownerSecretKey` endorses the key of `self`. */
export function endorse(
  { self, manifest, ed25519 }: HandshakeContext,
  ownerSecretKey: Uint8Array,
): Record<string, string> {
  const signature = ed25519.sign(ownerSecretKey, statementDigest(TAG, manifest.clusterId, self.key))
  return { [HEADER]: `${toHex(ed25519.publicKey(ownerSecretKey))}.${toHex(signature)}` }
}

/** Returns the link key that has validly endorsed `key` in these headers, or else `key` itself. */
export function ownerOf({ manifest, ed25519 }: HandshakeContext, key: Uint8Array, headers: IncomingHttpHeaders): Id {
  const [, owner, signature] = FORMAT.exec(String(headers[HEADER])) ?? []
  if (owner === undefined || signature === undefined) return toHex(key)
  const digest = statementDigest(TAG, manifest.clusterId, key)
  return ed25519.verify(fromHex(owner), digest, fromHex(signature)) ? owner : toHex(key)
}
