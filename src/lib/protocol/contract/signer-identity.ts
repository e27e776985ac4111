/**
 * The statement with which a signer proves that it listens at a loopback address, where no TLS
 * does that (protocol/reads.md, *Finding the signers*).
 */
import type { Id } from '../../base/bytes.js'
import { bytes, id, list, object, text, toCbor } from '../../base/codec.js'
import { statementDigest } from '../../base/hash.js'
import { LIMITS } from '../model/protocol-limits.js'

/** The response to GET /api/identity. `addresses` are hints that nothing proves. */
export const identityCodec = object({
  publicKey: bytes(48),
  signature: bytes(64),
  addresses: list(text(512), LIMITS.signers),
})

const statementCodec = object({ challenge: id, address: text(512) })

/** Returns what the link key signs. It covers the address, so that a proxy cannot relay it. */
export function identityDigest(clusterId: Id, challenge: Id, { origin: address }: URL): Uint8Array {
  return statementDigest('musig/v1/identity', clusterId, toCbor(statementCodec, { challenge, address }))
}
