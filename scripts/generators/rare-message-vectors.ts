/**
 * Generates the test vectors for less frequent messages between signers: the link handshake,
 * reconfigurations, and every kind of evidence. They are part of test/vectors/protocol.json.
 */

import { encode as encodeCbor } from 'cborg'
import type { Crypto } from '../../src/lib/base/bls/backend.js'
import { jointSignature } from '../../src/lib/base/bls/multi-signature.js'
import { fromHex, type Id, toHex, utf8 } from '../../src/lib/base/bytes.js'
import type { Plain } from '../../src/lib/base/cbor.js'
import { toCbor, toJson } from '../../src/lib/base/codec.js'
import { statementDigest } from '../../src/lib/base/hash.js'
import { SetDigest } from '../../src/lib/base/set-digest.js'
import { closingCertificateCodec, closingDigest } from '../../src/lib/protocol/model/epoch-closing-certificate.js'
import { evidenceCodec } from '../../src/lib/protocol/model/evidence.js'
import { manifestToJson, signerEntry } from '../../src/lib/protocol/model/manifest.js'
import {
  approve,
  decodeReconfiguration,
  makeReconfigurationTransaction,
  manifestAfter,
  type ReconfigurationStep,
  type ReconfigurationVersion,
} from '../../src/lib/protocol/model/reconfiguration.js'
import { transactionCodec, transactionId } from '../../src/lib/protocol/model/transaction.js'
import { Liars, type Signing } from '../../test/protocol/model/evidence-samples.js'

const map = (fields: Record<string, Plain>): Map<string, Plain> => new Map(Object.entries(fields))

/**
 * The handshake of signer 0, which connects, with signer 1: its four messages, and what each side
 * signs. Each nonce repeats one byte.
 */
export function handshakeVectors({ ed25519 }: Crypto, { manifest, keys }: Signing) {
  const { clusterId, signers } = manifest
  const ends = [0, 1].map((index) => ({
    identity: { role: 'signer', index, key: toHex(signers[index]?.linkKey ?? new Uint8Array()) },
    nonce: toHex(new Uint8Array(32).fill(index + 1)),
  }))
  const plainEnd = (index: number) => {
    const { identity, nonce } = ends[index] ?? { identity: { key: '' }, nonce: '' }
    return { identity: map({ role: 'signer', index, key: fromHex(identity.key) }), nonce: fromHex(nonce) }
  }
  const [dialler, acceptor] = [plainEnd(0), plainEnd(1)]
  const signed = (['dialler', 'acceptor'] as const).map((signedBy, signer) => {
    const content = map({
      epoch: 0,
      answeredIn: 0,
      version: 2,
      signedBy,
      dialler: map(dialler),
      acceptor: map(acceptor),
    })
    const digest = statementDigest('musig/v1/hello', clusterId, encodeCbor(content))
    return { signedBy, digest: toHex(digest), signature: ed25519.sign(keys[signer]?.link ?? new Uint8Array(), digest) }
  })
  const introduction = ({ identity, nonce }: typeof dialler) => ({
    version: 2,
    clusterId: fromHex(clusterId),
    epoch: 0,
    nonce,
    self: identity,
  })
  const messages: Record<string, Plain>[] = [
    { type: 'hello', ...introduction(dialler), wanted: acceptor.identity },
    { type: 'answer', ...introduction(acceptor), signature: signed[1]?.signature ?? null },
    { type: 'proof', signature: signed[0]?.signature ?? null },
    { type: 'welcome' },
  ]
  return {
    dialler: ends[0],
    acceptor: ends[1],
    statements: signed.map(({ signedBy, digest, signature }) => ({ signedBy, digest, signature: toHex(signature) })),
    messages: messages.map((message) => ({ type: String(message['type']), cbor: toHex(encodeCbor(map(message))) })),
  }
}

/** One reconfiguration of each kind, approved by six of seven signers, with the next manifest. */
export function changeVectors(
  crypto: Crypto,
  { manifest, keys }: Signing,
  [bls, link]: readonly [Uint8Array, Uint8Array],
  version: ReconfigurationVersion,
) {
  const publicKey = manifest.signers[6]?.publicKey ?? new Uint8Array(48)
  const signer = signerEntry(crypto, bls, link, 'newcomer', 'eu')
  const steps: ReconfigurationStep[] = [
    { type: 'evict', publicKey },
    { type: 'admit', signer },
    { type: 'renew', time: 1_800_000_000 },
  ]
  const machine = `sha256:${'5a'.repeat(32)}/3`
  if (version === 2)
    steps.push(
      { type: 'replace', publicKey, signer },
      { type: 'upgrade', machine },
      { type: 'repair', machine, transactions: ['01'.repeat(32), '02'.repeat(32)] },
    )
  return steps.map((step) => {
    const approvals = new Map(
      keys.slice(0, manifest.quorum).map((key, i) => [i, approve(crypto.bls, manifest, step, key.bls, version)]),
    )
    const transaction = makeReconfigurationTransaction(crypto, manifest, step, approvals, utf8(step.type), version)
    if (!transaction) throw new Error('cannot aggregate the approvals of a test vector')
    const { approvals: given, ...change } = decodeReconfiguration(transaction)
    const next = manifestAfter(manifest, step)
    return {
      step: step.type,
      approvals: { signers: toHex(given.signers), signature: toHex(given.signature) },
      change: { epoch: change.epoch, manifest: change.manifest },
      json: toJson(transactionCodec, transaction),
      cbor: toHex(toCbor(transactionCodec, transaction)),
      txId: transactionId(manifest.clusterId, transaction),
      next: { manifestId: next.manifestId, manifest: manifestToJson(next) },
    }
  })
}

/** A closing certificate of six signers for an epoch with these batches, and one signed report. */
export function closingVectors(crypto: Crypto, { manifest, keys }: Signing, ids: readonly Id[], batchId: Id) {
  const set = new SetDigest()
  for (const id of ids) set.add(id)
  const executed = { epoch: manifest.epoch, executed: ids.length, digest: set.digest }
  const digest = closingDigest(manifest, { ...executed, batchId })
  const signatures = keys.slice(0, manifest.quorum).map(({ bls }) => crypto.bls.sign(bls, digest))
  const joint = jointSignature(crypto.bls, manifest.n, digest, new Map(signatures.entries()))
  const [signature] = signatures
  if (!joint || !signature) throw new Error('cannot aggregate the closing statements of a test vector')
  const certificate = { ...executed, batchId, ...joint }
  return {
    reports: [null, { batchId, signature }].map((fence) => ({ type: 'executed' as const, ...executed, fence })),
    certificate,
    json: { ids, digest: toHex(digest), certificate: toJson(closingCertificateCodec, certificate) },
  }
}

/** One piece of evidence of each kind, with the signers that it proves faulty. */
export function evidenceVectors(crypto: Crypto, signers: Signing) {
  const codec = evidenceCodec(signers.manifest.clusterId)
  return new Liars(crypto, signers).samples().map(({ evidence, guilty }) => ({
    guilty,
    json: toJson(codec, evidence),
    cbor: toHex(toCbor(codec, evidence)),
  }))
}
