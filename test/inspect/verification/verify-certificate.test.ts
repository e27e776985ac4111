/**
 * Verdicts on fast certificates that honest signers would not produce: indecisive votes, different
 * heights, a batch of another root signer.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { bitmapOf } from '../../../src/lib/base/bitmap.js'
import { fake } from '../../../src/lib/base/bls/fake-signatures.js'
import { nobleEd25519 } from '../../../src/lib/base/bls/noble-backend.js'
import { compareBytes, utf8 } from '../../../src/lib/base/bytes.js'
import { verifyCertificate } from '../../../src/lib/inspect/verification/verify-certificate.js'
import type { ArrivalView } from '../../../src/lib/protocol/model/arrival-view.js'
import type { Certificate } from '../../../src/lib/protocol/model/certificate.js'
import { FENCE_KEYS } from '../../../src/lib/protocol/model/dependency-keys.js'
import { signerEntry } from '../../../src/lib/protocol/model/manifest.js'
import { voteDigest } from '../../../src/lib/protocol/model/signed-statement-digests.js'
import { makeBatch } from '../../../src/lib/protocol/model/transaction.js'
import { testManifest } from '../../manifest.js'

const crypto = { bls: fake, ed25519: nobleEd25519 }
const secrets = [1, 2, 3, 4, 5].map((i) => new Uint8Array(32).fill(i))
const manifest = testManifest(secrets.map((secret, i) => signerEntry(crypto, secret, secret, `s${i}`)))
/** In the manifest's order. */
const ordered = [...secrets].sort((a, b) => compareBytes(fake.publicKey(a), fake.publicKey(b)))
const transaction = {
  deps: ['k'],
  payload: utf8('x'),
  client: null,
  nonce: Uint8Array.of(1),
  expiry: null,
  signature: null,
}
const batchBy = (initiator: number, link = ordered[initiator] ?? new Uint8Array()) =>
  makeBatch(nobleEd25519, manifest.clusterId, link, {
    epoch: 0,
    initiator,
    sequence: 0,
    time: 0,
    transactions: [transaction],
  })
const batch = batchBy(0)
const other = 'ab'.repeat(32)

const view = (height: number, pending: string[] = []): ArrivalView => ({
  heights: new Map(height > 0 ? [['k', height]] : []),
  pending,
})

/** The certificate that these votes of signers 0, 1, … make. */
function fastOf(views: ArrivalView[], of = batch, domain = manifest): Certificate {
  const groups = new Map<string, { view: ArrivalView; signers: number[] }>()
  views.forEach((one, signer) => {
    const name = JSON.stringify([[...one.heights], one.pending])
    const group = groups.get(name) ?? { view: one, signers: [] }
    group.signers.push(signer)
    groups.set(name, group)
  })
  const entries = [...groups.values()]
    .map((group) => ({ message: voteDigest(domain, of.id, group.view), ...group }))
    .sort((a, b) => compareBytes(a.message, b.message))
  const shares = entries.flatMap(({ message, signers }) =>
    signers.map((signer) => fake.sign(ordered[signer] ?? new Uint8Array(), message)),
  )
  const signature = fake.aggregate(shares) ?? new Uint8Array(96)
  return {
    type: 'fast',
    epoch: 0,
    batchId: of.id,
    votes: { entries: entries.map((entry) => ({ view: entry.view, signers: bitmapOf(5, entry.signers) })), signature },
  }
}

const verdictOf = (certificate: Certificate, of: typeof batch | undefined = batch) =>
  verifyCertificate(crypto, manifest, { certificate, claims: {}, batch: of?.bytes, value: undefined })

test('votes that agree are decisive, and give the predecessors and the score', () => {
  const verdict = verdictOf(fastOf(Array.from({ length: 5 }, () => view(0, [other]))))
  assert.equal([verdict.valid, verdict.decisive, verdict.score, verdict.predecessors], [true, true, 1, [other]])
})

test('a quorum of signatures over indecisive votes is not a certificate', () => {
  const verdict = verdictOf(fastOf([view(0, [other]), view(0, [other]), view(0), view(0), view(0)]))
  assert.equal([verdict.valid, verdict.decisive], [false, false])
  assert.match(verdict.reason ?? '', /a quorum does not agree on every pair/)
})

test('with the tolerance 1/3, a quorum of agreeing votes is not a fast certificate', () => {
  const third = testManifest([...manifest.signers], { tolerance: { a: 1, b: 3 }, timeBoundMs: 1000 })
  const body = { epoch: 0, initiator: 0, sequence: 0, time: 0, transactions: [transaction] }
  const of = makeBatch(nobleEd25519, third.clusterId, ordered[0] ?? new Uint8Array(), body)
  const judge = (views: ArrivalView[]) =>
    verifyCertificate(crypto, third, {
      certificate: fastOf(views, of, third),
      claims: {},
      batch: of.bytes,
      value: undefined,
    })
  const four = Array.from({ length: 4 }, () => view(3))
  assert.equal([third.quorum, third.fastQuorum, judge([...four, view(3)]).valid], [4, 5, true])
  assert.match(judge(four).reason ?? '', /4 signatures, 5 are needed/)
  assert.match(
    judge([...four.map(() => view(0)), view(0, [other])]).reason ?? '',
    /fast quorum does not agree on every/,
  )
  assert.match(judge([...four, { ...view(4), untimely: true }]).reason ?? '', /does not agree on the timestamp/)
})

test('at a non-zero height the verdict needs the history, because a listed batch may lie below that height', () => {
  const verdict = verdictOf(fastOf([view(3, [other]), view(3, [other]), view(3), view(3), view(3)]))
  assert.equal([verdict.valid, verdict.decisive], [true, null])
  assert.match(verdict.note ?? '', /needs the history/)
})

test('votes from different heights need the history of that key', () => {
  const verdict = verdictOf(fastOf([view(2), view(3), view(3), view(3), view(3)]))
  assert.equal([verdict.valid, verdict.decisive], [true, null])
  assert.match(verdict.note ?? '', /different heights of k/)
})

test('a batch that its root signer did not sign is rejected', () => {
  const forged = batchBy(1, ordered[2])
  const verdict = verdictOf(
    fastOf(
      Array.from({ length: 5 }, () => view(0)),
      forged,
    ),
    forged,
  )
  assert.equal([verdict.valid, verdict.reason], [false, 'the batch is not signed by its root signer'])
})

test('keys that match the batch’s keys only when joined are not accepted', () => {
  const strange = makeBatch(nobleEd25519, manifest.clusterId, ordered[0] ?? new Uint8Array(), {
    epoch: 0,
    initiator: 0,
    sequence: 0,
    time: 0,
    transactions: [{ ...transaction, deps: ['a\nb'] }],
  })
  const certificate = fastOf(
    Array.from({ length: 5 }, () => view(0)),
    strange,
  )
  const validWith = (keys: string[]) =>
    verifyCertificate(crypto, manifest, { certificate, claims: { keys }, batch: strange.bytes, value: undefined }).valid
  assert.equal([validWith(['a\nb']), validWith(['a', 'b'])], [true, false])
})

test('too few signatures, and signatures over another batch, are invalid', () => {
  assert.match(verdictOf(fastOf([view(0), view(0), view(0)])).reason ?? '', /3 signatures, 4 are needed/)
  const certificate = fastOf(
    Array.from({ length: 5 }, () => view(0)),
    batchBy(1),
  )
  assert.match(verdictOf({ ...certificate, batchId: batch.id }).reason ?? '', /does not verify/)
})

test('equal votes of all signers are not a certificate for a fence', () => {
  const body = { epoch: 0, initiator: 0, sequence: 0, time: 0 }
  const transactions = [{ ...transaction, deps: [...FENCE_KEYS] }]
  const fence = makeBatch(nobleEd25519, manifest.clusterId, ordered[0] ?? new Uint8Array(), { ...body, transactions })
  const certificate = fastOf(Array(5).fill(view(0)), fence)
  const verdict = verifyCertificate(crypto, manifest, { certificate, claims: {}, batch: fence.bytes, value: undefined })
  assert.is(verdict.valid, false)
  assert.match(verdict.reason ?? '', /version 2 reconfiguration/)
})

test.run()
