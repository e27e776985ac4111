/**
 * The product generates the vectors in test/vectors/protocol.json from fixed keys, with either
 * signature implementation. An independent implementation of spec/protocol.md, which shares only
 * CBOR and SHA-256 with the core, gives the same results.
 */
import { readFileSync } from 'node:fs'
import { encode as encodeCbor } from 'cborg'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { type ProtocolVectors, protocolVectors } from '../../../scripts/generators/protocol-vectors.js'
import type { Bls, SignedBy } from '../../../src/lib/base/bls/backend.js'
import { noble, nobleEd25519 } from '../../../src/lib/base/bls/noble-backend.js'
import { decodeCbor, type Plain } from '../../../src/lib/base/cbor.js'
import { sha256 } from '../../../src/lib/base/hash.js'
import { judgeEvidence } from '../../../src/lib/inspect/verification/verify-evidence.js'
import { AcceptorHandshake, DiallerHandshake, signerIdentity } from '../../../src/lib/node/links/handshake.js'
import { validateCertificate } from '../../../src/lib/protocol/model/certificate.js'
import { validateFairOrder } from '../../../src/lib/protocol/model/fair-order.js'
import { loadManifest, readManifest } from '../../../src/lib/protocol/model/manifest.js'
import { decodeMessage, encodeMessage, messageCodec } from '../../../src/lib/protocol/model/message.js'
import { decodeBatch } from '../../../src/lib/protocol/model/transaction.js'
import { blst } from '../../../src/lib/system/crypto/blst-backend.js'
import { nodeEd25519 } from '../../../src/lib/system/crypto/ed25519.js'
import { isLongRun, longTest } from '../../long-run.js'
import {
  having,
  hex,
  itemsOf,
  type Json,
  members,
  omit,
  parentsByText,
  permutationByText,
  plainOf,
  statement,
  u32,
  unhex,
} from './independent-decoder.js'

const vectors = JSON.parse(
  readFileSync(new URL('../../vectors/protocol.json', import.meta.url), 'utf8'),
) as ProtocolVectors
const json = vectors as unknown as Json
const { clusterId } = vectors
const signers = json.manifest?.signers as unknown as Json[]
const NO_CLUSTER = '00'.repeat(32)

const both = (check: (bls: Bls) => void): void => {
  if (isLongRun) check(noble)
  check(blst)
}

const publicKeys = (bitmap: string): Uint8Array[] =>
  members(bitmap).map((signer) => unhex(signers[signer]?.publicKey as string))

/** Whether an aggregate over (digest, bitmap) verifies, with either implementation. */
function verifies(parts: readonly { digest: string; bitmap: string }[], signature: string): void {
  const signed: SignedBy[] = parts.map(({ digest, bitmap }) => ({
    message: unhex(digest),
    publicKeys: publicKeys(bitmap),
  }))
  both((bls) => assert.ok(bls.verify(signed, unhex(signature)), bls.name))
}

/** The digests and bitmaps of a vote set, which must ascend. */
function voteParts(batchId: string, votes: Json): { digest: string; bitmap: string }[] {
  const parts = itemsOf(votes.entries).map((entry) => ({
    digest: statement('vote', clusterId, { epoch: 0, batchId, view: entry.view }),
    bitmap: entry.signers as string,
  }))
  assert.equal(
    parts,
    [...parts].sort((a, b) => (a.digest < b.digest ? -1 : 1)),
  )
  return parts
}

longTest('noble makes exactly the vectors in the file', () => {
  assert.equal(JSON.parse(JSON.stringify(protocolVectors({ bls: noble, ed25519: nobleEd25519 }))), vectors)
})

test('blst makes exactly the vectors in the file', () => {
  assert.equal(JSON.parse(JSON.stringify(protocolVectors({ bls: blst, ed25519: nodeEd25519 }))), vectors)
})

test('the manifest’s clusterId, proofs of possession, link signatures and order of signers are those of the vectors', () => {
  const identity = having(omit(json.manifest as Json, 'schema'), {
    signers: signers.map((signer) => omit(signer, 'proof', 'linkSignature')),
  })
  assert.is(statement('manifest', NO_CLUSTER, identity), clusterId)
  signers.forEach((signer, i) => {
    const secrets = vectors.signers[i]
    const digest = statement('proof', NO_CLUSTER, { publicKey: signer.publicKey })
    assert.is(digest, secrets?.proofDigest)
    const link = statement('link', NO_CLUSTER, { publicKey: signer.publicKey, linkKey: signer.linkKey })
    both((bls) => {
      assert.is(hex(bls.publicKey(unhex(secrets?.blsSecret ?? ''))), signer.publicKey)
      assert.is(hex(bls.sign(unhex(secrets?.blsSecret ?? ''), unhex(digest))), signer.proof)
      assert.is(hex(bls.sign(unhex(secrets?.blsSecret ?? ''), unhex(link))), signer.linkSignature)
    })
    if (i > 0) assert.ok((signers[i - 1]?.publicKey as string) < (signer.publicKey as string))
  })
  both((bls) => assert.is(loadManifest(vectors.manifest, bls).clusterId, clusterId))
})

test('the bytes, ids and signatures of transactions and batches are those of the vectors', () => {
  for (const { json: transaction, cbor, txId } of vectors.transactions as unknown as {
    json: Json
    cbor: string
    txId: string
  }[]) {
    assert.is(hex(encodeCbor(plainOf(transaction))), cbor)
    assert.is(statement('transaction', clusterId, omit(transaction, 'signature')), txId)
    if (transaction.client)
      assert.ok(nobleEd25519.verify(unhex(transaction.client), unhex(txId), unhex(transaction.signature as string)))
  }
  for (const { batchId, keys, cbor, signature } of vectors.batches) {
    const batch = decodeCbor(unhex(cbor), 1 << 20) as Map<string, never>
    const content = new Map([...batch].filter(([name]) => name !== 'signature'))
    const digest = sha256(Buffer.concat([Buffer.from('musig/v1/batch\0'), unhex(clusterId), encodeCbor(content)]))
    assert.is(hex(digest), batchId)
    assert.is(hex(batch.get('signature') as unknown as Uint8Array), signature)
    const linkKey = signers[batch.get('initiator') as unknown as number]?.linkKey as string
    assert.ok(nobleEd25519.verify(unhex(linkKey), digest, unhex(signature)))
    const deps = (batch.get('transactions') as unknown as Map<string, string[]>[]).flatMap(
      (transaction) => transaction.get('deps') ?? [],
    )
    assert.equal(
      keys,
      [...new Set(deps)].sort((a, b) => Buffer.compare(Buffer.from(a), Buffer.from(b))),
    )
  }
})

test('the permutation and parents of trees are those of the vectors', () => {
  for (const { batchId, root, regions, strategy, fanout, permutation, parents } of vectors.trees) {
    assert.equal(permutationByText(clusterId, batchId, root, regions, strategy), permutation)
    assert.equal(parentsByText(permutation, fanout), parents)
  }
})

test('the heads of key logs, and the orderDigest, are those of the vectors', () => {
  const heads = new Map<string, { height: number; head: Uint8Array }>()
  for (const step of vectors.keyLogs) {
    for (const key of step.keys) {
      const { height, head } = heads.get(key) ?? { height: 0, head: new Uint8Array(32) }
      const next = sha256(
        Buffer.concat([
          Buffer.from('musig/v1/key\0'),
          unhex(clusterId),
          Buffer.from(key),
          u32(height + 1),
          head,
          unhex(step.batchId),
        ]),
      )
      heads.set(key, { height: height + 1, head: next })
    }
    const expected = step.keys.map((key) => ({
      key,
      height: heads.get(key)?.height,
      head: hex(heads.get(key)?.head ?? new Uint8Array(0)),
    }))
    assert.equal(expected, step.heads)
    const pairs = [...heads].sort(([a], [b]) => (a < b ? -1 : 1)).map(([key, { head }]) => [key, head])
    const digest = sha256(Buffer.concat([Buffer.from('musig/v1/order-digest\0'), unhex(clusterId), encodeCbor(pairs)]))
    assert.is(hex(digest), step.orderDigest)
  }
})

test('a view is encoded as close to the reference as its set allows, and the set stays the same', () => {
  const logs = new Map<string, string[]>()
  for (const { batchId, keys } of vectors.keyLogs)
    for (const key of keys) logs.set(key, [...(logs.get(key) ?? []), batchId])
  for (const { name, keys, own, referenceHeights, written } of vectors.views as unknown as Json[]) {
    const set = (view: Json) =>
      [
        ...new Set([
          ...itemsOf<string>(view.pending),
          ...itemsOf<string>(keys).flatMap((key) => logs.get(key)?.slice(0, Number(view.heights?.[key] ?? 0)) ?? []),
        ]),
      ].sort()
    const view = written?.json as Json
    assert.equal(set(view), set(own as Json), name as string)
    assert.is(hex(encodeCbor(plainOf(view))), written?.cbor)
    for (const key of itemsOf<string>(keys)) {
      const height = Number(view.heights?.[key] ?? 0)
      const frozen = Number(own?.heights?.[key] ?? 0)
      const wanted = Number(referenceHeights?.[key] ?? 0)
      const pending = itemsOf<string>(own?.pending)
      const log = logs.get(key) ?? []
      let best = Math.min(frozen, wanted)
      while (best >= frozen && best < wanted && pending.includes(log[best] ?? '')) best++
      assert.is(height, best, `${name} ${key}`)
    }
  }
})

test('the digests of statements are those of the vectors', () => {
  const { batchId, vote, accept, endorse, timeout, prepare, promise, state } = json.statements as Json
  const at = (ballot: number) => ({ epoch: 0, batchId, ballot })
  assert.is(statement('vote', clusterId, { epoch: 0, batchId, view: vote?.view }), vote?.digest)
  assert.is(statement('accept', clusterId, { ...at(0), valueDigest: accept?.valueDigest }), accept?.digest)
  assert.is(statement('endorse', clusterId, { ...at(0), valueDigest: endorse?.valueDigest }), endorse?.digest)
  assert.is(statement('timeout', clusterId, at(1)), timeout?.digest)
  assert.is(statement('prepare', clusterId, at(1)), prepare?.digest)
  assert.is(statement('state', clusterId, having(omit(state as Json, 'digest'), { epoch: 0 })), state?.digest)
  const { voteDigest, accepted, blockers } = promise as Json
  assert.is(statement('promise', clusterId, { ...at(1), voteDigest, accepted, blockers }), promise?.digest)
})

test('the entries of the history are those of the vectors, and their digest does not depend on their order', () => {
  const { entries, digest } = vectors.past
  for (const { json: entry, cbor } of entries) assert.is(hex(encodeCbor(plainOf(entry))), cbor)
  const leaves = entries.map(({ cbor }) => hex(sha256(unhex(cbor)))).sort()
  assert.is(
    hex(sha256(Buffer.concat([Buffer.from('musig/v1/past\0'), unhex(clusterId), ...leaves.map(unhex)]))),
    digest,
  )
  const body = Buffer.concat(entries.flatMap(({ cbor }) => [u32(cbor.length / 2), unhex(cbor)]))
  const part = vectors.messages.find(({ type }) => type === 'part')?.json as Json | undefined
  assert.is(part?.bytes, hex(body))
})

test('the digest of the epochs of these entries is that of the vectors', () => {
  const { entries, epochs } = vectors.past
  const hashOf = (tag: string, parts: Uint8Array[]) =>
    sha256(Buffer.concat([Buffer.from(`musig/v1/${tag}\0`), unhex(clusterId), ...parts]))
  const leaves = entries.map(({ cbor }) =>
    hex(sha256(Buffer.concat([u32(epochs.reconfigurationsBefore), sha256(unhex(cbor))]))),
  )
  assert.is(hex(hashOf('epochs', [hashOf('past', leaves.sort().map(unhex))])), epochs.digest)
})

test('counts, predecessors, score and value are those of the vectors', () => {
  const { quorum, inclusion } = vectors.bounds
  for (const { m, inc, fast, score, predecessors, value, valueDigest } of vectors.tallies) {
    const counts = Object.entries(inc)
    assert.equal(
      predecessors,
      counts
        .filter(([, count]) => count > inclusion)
        .map(([id]) => id)
        .sort(),
    )
    assert.is(fast, m >= quorum && counts.every(([, count]) => count >= quorum || m - count >= quorum))
    assert.is(score, Math.min(m, ...counts.map(([, count]) => Math.max(count, m - count))))
    assert.is(statement('value', clusterId, value.json), valueDigest)
    assert.is(hex(encodeCbor(plainOf(value.json))), value.cbor)
  }
})

test('the certificates of the vectors have a quorum, and verify', () => {
  const manifest = readManifest(vectors.manifest)
  for (const { json: certificate, cbor, certificateId } of vectors.certificates as unknown as {
    json: Json
    cbor: string
    certificateId: string
  }[]) {
    assert.is(hex(encodeCbor(plainOf(certificate))), cbor)
    const { type, batchId, ballot, value } = certificate
    const blank = '00'.repeat(96)
    const nameless =
      type === 'fast'
        ? having(certificate, { votes: having(certificate.votes as Json, { signature: blank }) })
        : having(certificate, { signature: blank })
    assert.is(statement('certificate', clusterId, nameless), certificateId)
    const accepted = () => ({
      digest: statement('accept', clusterId, {
        epoch: 0,
        batchId,
        ballot,
        valueDigest: statement('value', clusterId, value),
      }),
      bitmap: certificate.signers as unknown as string,
    })
    const votes = certificate.votes as Json
    const parts = type === 'fast' ? voteParts(batchId as string, votes) : [accepted()]
    assert.ok(parts.flatMap(({ bitmap }) => members(bitmap)).length >= vectors.bounds.quorum)
    verifies(parts, (type === 'fast' ? votes.signature : certificate.signature) as string)
    const decoded = decodeMessage(
      messageCodec(clusterId),
      encodeCbor(
        new Map([
          ['type', 'certificate'],
          ['certificate', plainOf(certificate)],
        ] as never),
      ),
    )
    assert.ok(decoded.type === 'certificate')
    if (decoded.type !== 'certificate') return
    for (const bls of isLongRun ? [noble, blst] : [blst])
      assert.is(validateCertificate({ bls, ed25519: nobleEd25519 }, manifest, decoded.certificate), undefined)
  }
})

test('the orders of the vectors are signed by the coordinator over value and proof', () => {
  for (const { coordinator, json: order, cbor } of vectors.orders as unknown as {
    coordinator: number
    json: Json
    cbor: string
  }[]) {
    assert.is(hex(encodeCbor(plainOf(order))), cbor)
    const { batchId, ballot, value, proof } = order
    assert.is(coordinator, vectors.trees[0]?.permutation[ballot as unknown as number])
    const digest = statement('order', clusterId, {
      epoch: 0,
      batchId,
      ballot,
      valueDigest: statement('value', clusterId, value),
      proofDigest: statement('proof-of-order', clusterId, proof),
    })
    assert.ok(
      nobleEd25519.verify(
        unhex(signers[coordinator]?.linkKey as string),
        unhex(digest),
        unhex(order.signature as string),
      ),
    )
    const votes = (proof?.type === 'votes' ? proof.votes : proof?.promises?.votes) as Json
    verifies(voteParts(batchId as string, votes), votes.signature as string)
    if (proof?.type !== 'promises') continue
    const set = proof.promises as Json
    const parts = itemsOf(set.statements).map((said) => ({
      digest: statement('promise', clusterId, having(omit(said, 'signers'), { epoch: 0, batchId, ballot })),
      bitmap: said.signers as string,
    }))
    verifies(parts, set.signature as string)
  }
})

test('the vectors have messages of every type, which give the same bytes after decoding', () => {
  const codec = messageCodec(clusterId)
  const types = new Set(vectors.messages.map(({ type }) => type))
  assert.is(types.size, 71)
  for (const { type, json: message, cbor } of vectors.messages as unknown as {
    type: string
    json: Json
    cbor: string
  }[]) {
    assert.is(hex(encodeCbor(plainOf(message))), cbor, type)
    const decoded = decodeMessage(codec, unhex(cbor))
    assert.is(decoded.type, type)
    assert.is(hex(encodeMessage(codec, decoded)), cbor)
  }
})

test('the arrival reports have the signatures of the vectors, and give the order of the example', () => {
  const { manifest, clusterId: fairId, reports, watermarkUs, order, batch } = vectors.fairOrder
  const linkKeys = itemsOf((manifest as Json).signers).map(({ linkKey }) => unhex(linkKey as string))
  for (const { signer, run, sequence, root, upToUs, txIds, timesUs, signature } of itemsOf(reports)) {
    const content = statement('arrivals', fairId, { root, upToUs, txIds, timesUs })
    const digest = statement('report', fairId, { epoch: 0, signer, run, sequence, content })
    assert.ok(nobleEd25519.verify(linkKeys[Number(signer)] as Uint8Array, unhex(digest), unhex(signature as string)))
  }
  const sinceStartMs = (timeUs: number) => timeUs / 1000 - 1_800_000_000_000
  assert.equal([watermarkUs, ...order.map(({ timeUs }) => timeUs)].map(sinceStartMs), [40, 16, 21])
  const fields = decodeCbor(unhex(batch.cbor), 1 << 20) as Map<string, Uint8Array>
  assert.is(hex(fields.get('reports') as Uint8Array), hex(encodeCbor(plainOf(reports))))
  assert.is(validateFairOrder(nobleEd25519, readManifest(manifest), decodeBatch(fairId, unhex(batch.cbor))), undefined)
})

test('the handshake has the bytes and signatures of the vectors, and a real one signs the same statement', () => {
  const manifest = readManifest(vectors.manifest)
  const { dialler: first, acceptor: second, statements, messages } = vectors.handshake
  const fieldsOf = (bytes: Uint8Array) => decodeCbor(bytes, 4096) as Map<string, unknown>
  const nonceOf = (bytes: Uint8Array) => hex(fieldsOf(bytes).get('nonce') as Uint8Array)
  const said = (signedBy: string, dialler = first?.nonce, acceptor = second?.nonce) =>
    statement('hello', clusterId, {
      ...{ epoch: 0, answeredIn: 0, version: 2, signedBy },
      dialler: { ...first, nonce: dialler },
      acceptor: { ...second, nonce: acceptor },
    })
  const isSigned = (signer: number, digest: string, message: Uint8Array | undefined) =>
    nobleEd25519.verify(
      unhex(signers[signer]?.linkKey as string),
      unhex(digest),
      fieldsOf(message ?? new Uint8Array()).get('signature') as Uint8Array,
    )

  const [hello, answer, proof, welcome] = messages.map(({ cbor }) => unhex(cbor))
  assert.equal(
    statements.map(({ signedBy, digest }) => digest === said(signedBy)),
    [true, true],
  )
  assert.ok(isSigned(1, said('acceptor'), answer))
  assert.ok(isSigned(0, said('dialler'), proof))

  const context = (self: number) => ({
    self: signerIdentity(manifest, self),
    manifest,
    ed25519: nobleEd25519,
    linkSecretKey: unhex(vectors.signers[self]?.linkSecret ?? ''),
  })
  const [dialler, acceptor] = [new DiallerHandshake(context(0), 1), new AcceptorHandshake(context(1))]
  const greeting = dialler.hello()
  const reply = acceptor.answer(greeting)
  const nonces = [nonceOf(greeting), nonceOf(reply)] as const
  assert.ok(isSigned(1, said('acceptor', ...nonces), reply))
  assert.ok(isSigned(0, said('dialler', ...nonces), dialler.proof(reply)))
  assert.equal([...fieldsOf(reply).keys()], [...fieldsOf(answer ?? reply).keys()])
  assert.is(hex(acceptor.welcome()), hex(welcome ?? new Uint8Array()))
  new AcceptorHandshake(context(1)).answer(hello ?? new Uint8Array())
})

test('the statement that a quorum approves, and the manifest after a reconfiguration, match the vectors', () => {
  for (const { step, approvals, change, json: transaction, cbor, txId, next } of vectors.changes as unknown as Json[]) {
    assert.is(hex(encodeCbor(plainOf(transaction))), cbor)
    assert.is(statement('transaction', clusterId, omit(transaction as Json, 'signature')), txId)
    const manifest = next?.manifest as Json
    const following = itemsOf(manifest.signers).map((signer) => omit(signer, 'proof', 'linkSignature'))
    const content = having(omit(manifest, 'schema'), {
      signers: following,
      succeeds: { clusterId, manifest: clusterId },
    })
    assert.is(statement('manifest', clusterId, content), next?.manifestId)
    assert.equal(change, { epoch: 1, manifest: next?.manifestId })
    assert.is(itemsOf(manifest.signers).length, { evict: 6, admit: 8, renew: 7 }[step as string])
    const digest = statement('approve', clusterId, {
      epoch: 0,
      manifest: next?.manifestId,
      time: step === 'renew' ? 1_800_000_000 : null,
    })
    verifies([{ digest, bitmap: approvals?.signers as string }], approvals?.signature as string)
  }
})

test('the approvals of version 2 reconfigurations and the closing certificate match the vectors', () => {
  for (const { approvals, json: transaction, next, step } of vectors.fences as unknown as Json[]) {
    const change = decodeCbor(unhex(transaction?.payload as string), 4096) as Map<string, Plain>
    const machine = (change.get('step') as Map<string, Plain>).get('machine')
    assert.is(machine !== undefined, step === 'upgrade' || step === 'repair')
    assert.equal(transaction?.deps, ['musig:epoch', 'musig:fence', ...(machine ? ['musig:machine'] : [])])
    assert.is(next?.manifest?.machine, machine ?? json.manifest?.machine)
    assert.is(itemsOf(next?.manifest?.signers).length, { evict: 6, admit: 8 }[step as string] ?? 7)
    const content = encodeCbor(
      new Map([
        ['base', unhex(clusterId)],
        ['step', change.get('step') ?? null],
      ]),
    )
    const digest = hex(sha256(Buffer.concat([Buffer.from('musig/v2/approve\0'), unhex(clusterId), content])))
    verifies([{ digest, bitmap: approvals?.signers as string }], approvals?.signature as string)
  }
  const certificate = json.closing?.certificate as Json
  const digest = statement('close', clusterId, omit(certificate, 'signers', 'signature'))
  assert.is(digest, vectors.closing.digest)
  verifies([{ digest, bitmap: certificate.signers as string }], certificate.signature as string)
})

test('the vectors have a proof of each kind, which proves the right signers faulty', () => {
  const manifest = loadManifest(vectors.manifest, blst)
  const crypto = { bls: blst, ed25519: nodeEd25519 }
  assert.is(new Set(vectors.evidence.map(({ json: proof }) => (proof as { type: string }).type)).size, 8)
  for (const { guilty, json: proof, cbor } of vectors.evidence) {
    assert.is(hex(encodeCbor(plainOf(proof))), cbor)
    const { verdict } = judgeEvidence(crypto, [manifest], { schema: 1, clusterId, evidence: proof }, 'a vector')
    assert.equal([verdict.valid, verdict.signers], [true, guilty], verdict.reason)
  }
})

test.run()
