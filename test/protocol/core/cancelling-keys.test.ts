// runs in CI
/**
 * Two Byzantine signers can choose BLS keys whose sum is zero. If only they sign a statement, each
 * signature is valid, but no aggregate with both is. That must not stop a root signer or a
 * coordinator. The fake signatures have no such keys, so these tests use real ones.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { bitmapOf } from '../../../src/lib/base/bitmap.js'
import type { Bls } from '../../../src/lib/base/bls/backend.js'
import { withVerificationCache } from '../../../src/lib/base/bls/verification-cache.js'
import { equalBytes, fromHex, toHex } from '../../../src/lib/base/bytes.js'
import { present } from '../../../src/lib/base/errors.js'
import type { ArrivalView } from '../../../src/lib/protocol/model/arrival-view.js'
import { rankOf } from '../../../src/lib/protocol/model/certificate.js'
import type { Message } from '../../../src/lib/protocol/model/message.js'
import { promiseDigest, voteDigest } from '../../../src/lib/protocol/model/signed-statement-digests.js'
import { makeBatch } from '../../../src/lib/protocol/model/transaction.js'
import { blst } from '../../../src/lib/system/crypto/blst-backend.js'
import { FAKE, HOP_MS, type Sent, SmallCluster, type SmallClusterOptions } from './small-cluster.js'

const GROUP_ORDER = 0x73eda753299d7d483339d80809a1d80553bda402fffe5bfeffffffff00000001n
const INVENTED: ArrivalView = { heights: new Map(), pending: ['ab'.repeat(32)] }
const EMPTY: ArrivalView = { heights: new Map(), pending: [] }

/** Real signatures, except that the second secret key stands for the negative of the first. */
const secrets: Uint8Array[] = []
function actual(secret: Uint8Array): Uint8Array {
  if (secrets.length < 2) secrets.push(secret)
  const [first, second] = secrets
  if (!first || !second || !equalBytes(secret, second)) return secret
  return fromHex((GROUP_ORDER - BigInt(`0x${toHex(first)}`)).toString(16).padStart(64, '0'))
}
const bls: Bls = {
  ...blst,
  publicKey: (secret) => blst.publicKey(actual(secret)),
  sign: (secret, message) => blst.sign(actual(secret), message),
}
const crypto = withVerificationCache({ bls, ed25519: FAKE.ed25519 })

function setUp(options: SmallClusterOptions) {
  const cluster = new SmallCluster({ ...options, crypto })
  const liars = secrets.map((secret) => cluster.keys.findIndex((keys) => equalBytes(keys.bls, secret)))
  const honest = [...cluster.keys.keys()].filter((signer) => !liars.includes(signer))
  const sign = (liar: number, message: Uint8Array) => bls.sign(present(cluster.keys[liar], 'keys').bls, message)
  /** Runs until the honest signers have executed the batch. The liars respond with `respond`. */
  const executes = (batchId: string, respond: (sent: Sent) => Message | undefined): boolean => {
    const isDone = () => honest.every((signer) => cluster.orderAt(signer).includes(batchId))
    for (let seen = 0; !isDone() && cluster.now < 120_000; ) {
      for (; seen < cluster.sent.length; seen++) {
        const sent = present(cluster.sent[seen], 'a message')
        const response = liars.includes(sent.to) && respond(sent)
        if (response) cluster.inject(sent.to, sent.from, response)
      }
      cluster.runUntil(() => cluster.sent.length > seen || isDone())
    }
    return isDone()
  }
  for (const liar of liars) cluster.signers[liar] = undefined
  cluster.delay = () => HOP_MS
  return { cluster, liars, honest, sign, executes }
}

for (const [name, options, rank] of [
  ['the fast path', { n: 11, fanout: 10 }, -1],
  ['the fast path with a signing thread', { n: 11, fanout: 10, signingMs: () => 20 }, -1],
  ['the slow path', { n: 7, tolerance: '1/3', fanout: 6 }, 0],
  ['a tree with several levels', { n: 11, fanout: 2 }, -1],
] as const)
  test(`votes under keys that cancel out do not stop ${name}`, () => {
    const { cluster, honest, sign, executes } = setUp(options)
    const root = present(honest[0], 'a root signer')
    const { id } = cluster.propose(root, ['k'])
    const { manifest } = cluster
    const vote = ({ to, message }: Sent): Message | undefined => {
      if (message.type !== 'propose') return undefined
      const entries = [{ view: INVENTED, signers: bitmapOf(manifest.n, [to]) }]
      const votes = { entries, signature: sign(to, voteDigest(manifest, id, INVENTED)) }
      return { type: 'vote', batchId: id, votes, postponed: bitmapOf(manifest.n, []) }
    }
    assert.ok(executes(id, vote))
    assert.is(rankOf(present(cluster.signers[root]?.journal.get(id)?.committed, 'a decision').certificate), rank)
  })

for (const [name, view, blockers] of [
  ['votes', INVENTED, []],
  ['promises', EMPTY, INVENTED.pending],
] as const)
  test(`${name} under keys that cancel out do not stop recovery`, () => {
    const { cluster, liars, honest, sign, executes } = setUp({ n: 7, tolerance: '1/3' })
    const { manifest } = cluster
    const initiator = present(liars[0], 'a root signer')
    const body = { epoch: 0, initiator, sequence: 0, time: 1, transactions: [cluster.transaction(['k'])] }
    const batch = makeBatch(FAKE.ed25519, manifest.clusterId, present(cluster.keys[initiator], 'keys').link, body)
    for (const signer of honest) cluster.inject(initiator, signer, { type: 'have', batch, certificate: null })
    const voted = voteDigest(manifest, batch.id, view)
    const statement = { voteDigest: toHex(voted), accepted: null, blockers: [...blockers] }
    const promise = ({ to, message }: Sent): Message | undefined => {
      if (message.type !== 'prepare') return undefined
      const { batchId, ballot } = message
      const signature = sign(to, promiseDigest(manifest, batchId, ballot, statement))
      const rest = { view, voteSignature: sign(to, voted), value: null, backings: [], certificate: null, signature }
      return { type: 'promise', batchId, ballot, promise: { ...statement, ...rest } }
    }
    assert.ok(executes(batch.id, promise))
  })

test.run()
