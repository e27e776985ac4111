/**
 * The attack on peers (protocol/peers.md): false responses from a single Byzantine signer, which
 * cannot sign for other signers.
 */
import { bitmapOf, setBitsOf } from '../../base/bitmap.js'
import { type Id, toHex } from '../../base/bytes.js'
import type { Certificate } from '../model/certificate.js'
import type { Manifest } from '../model/manifest.js'
import type { Message, MessageOf } from '../model/message.js'
import { acceptDigest, valueDigest } from '../model/signed-statement-digests.js'
import { makeBatch } from '../model/transaction.js'
import type { Value } from '../model/vote-tally.js'
import { type Attack, type AttackContext, corruptSignature, rewriteMessages } from './byzantine-signer.js'

/**
 * Sends peers false responses: certificates that are forged, lack a quorum, or belong to another
 * cluster or batch; batches that no signer proposed; repeated responses; log pages with gaps and
 * duplicates; wrong log heads; or nothing. Messages to signers are not changed.
 */
export function misleadPeers(tools: AttackContext): Attack {
  const { manifest, random } = tools
  const sentBatches: MessageOf<'have'>[] = []
  const rewrite = rewriteMessages((message, to) => {
    if (to < manifest.n) return message
    switch (message.type) {
      case 'have':
        if (sentBatches.length < 64) sentBatches.push(message)
        return falsifyBatchMessage(tools, message, sentBatches)
      case 'page':
        return {
          ...message,
          ids: message.ids.filter(() => random.upTo(3) > 0).flatMap((id) => (random.upTo(3) > 0 ? [id] : [id, id])),
        }
      case 'heads':
        return {
          ...message,
          heads: new Map(
            [...message.heads].map(([key, { height }]) => [key, { height, head: toHex(random.bytes(32)) }]),
          ),
        }
      default:
        return message
    }
  })
  return (event, effects) => (random.upTo(9) > 0 ? rewrite(event, effects) : effects)
}

function falsifyBatchMessage(
  tools: AttackContext,
  message: MessageOf<'have'>,
  sentBatches: readonly MessageOf<'have'>[],
): Message | undefined {
  const { manifest, random } = tools
  const { batch, certificate } = message
  if (!certificate) return message
  const value: Value = { base: new Map(), predecessors: [], tallies: null }
  const everyone = bitmapOf(manifest.n, [...manifest.signers.keys()])
  switch (random.upTo(7)) {
    case 0:
      return undefined
    case 1:
      return random.pick(sentBatches)
    case 2:
      return { ...message, certificate: random.pick(sentBatches).certificate }
    case 3:
      return { ...message, certificate: withSignature(certificate, corruptSignature(signatureOf(certificate))) }
    case 4:
      return {
        ...message,
        certificate: forgeCertificate(tools, manifest, batch.id, value, bitmapOf(manifest.n, [tools.self])),
      }
    case 5:
      return {
        ...message,
        certificate: forgeCertificate(
          tools,
          { ...manifest, clusterId: toHex(random.bytes(32)) },
          batch.id,
          value,
          everyone,
        ),
      }
    case 6: {
      const { epoch, initiator, sequence, time, transactions } = batch
      const [first] = transactions
      if (!first) return message
      const other = makeBatch(tools.crypto.ed25519, manifest.clusterId, tools.linkSecretKey, {
        ...{ epoch, initiator, time, sequence: sequence + 1000 },
        transactions: [{ ...first, nonce: random.bytes(16), client: null, signature: null }],
      })
      return { type: 'have', batch: other, certificate: forgeCertificate(tools, manifest, other.id, value, everyone) }
    }
    default:
      return { ...message, certificate: forgeCertificate(tools, manifest, batch.id, value, everyone) }
  }
}

/** Forges a phase 3 certificate that lists `signers`, but is signed with random keys. */
function forgeCertificate(
  { crypto, random }: AttackContext,
  manifest: Manifest,
  batchId: Id,
  value: Value,
  signers: Uint8Array,
): Certificate {
  const message = acceptDigest(manifest, batchId, 0, valueDigest(manifest.clusterId, value))
  const signatures = setBitsOf(signers).map(() => {
    const key = random.bytes(32)
    key[0] = 0
    return crypto.bls.sign(key, message)
  })
  return {
    type: 'slow',
    epoch: manifest.epoch,
    batchId,
    ballot: 0,
    value,
    signers,
    signature: crypto.bls.aggregate(signatures) ?? new Uint8Array(96),
  }
}

function signatureOf(certificate: Certificate): Uint8Array {
  return certificate.type === 'fast' ? certificate.votes.signature : certificate.signature
}

function withSignature(certificate: Certificate, signature: Uint8Array): Certificate {
  return certificate.type === 'fast'
    ? { ...certificate, votes: { ...certificate.votes, signature } }
    : { ...certificate, signature }
}
