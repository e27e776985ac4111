/** Tests how signers collect link proofs, and what a verifier rejects. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { bitmapOf, setBitsOf } from '../../../src/lib/base/bitmap.js'
import { fakeEd25519 } from '../../../src/lib/base/bls/fake-signatures.js'
import { fromHex, toHex } from '../../../src/lib/base/bytes.js'
import { MAX_LINK_SHARES, readLinkProof, validateLinkProof } from '../../../src/lib/protocol/results/link-proof.js'
import { readProof } from '../../../src/lib/protocol/results/proof.js'
import { ResultCertificate } from '../../../src/lib/protocol/results/result-certificate.js'
import type { NodeAddress } from '../../../src/lib/protocol/results/result-host.js'
import { batchWith, PEER, ResultCluster } from './result-cluster.js'

const BATCH = batchWith('a')

function prove(cluster: ResultCluster, requester: NodeAddress = 3) {
  cluster.preferred = 'link'
  const call = cluster.certify(requester, cluster.execute(BATCH))
  cluster.run(60_000)
  assert.instance(call.outcome, ResultCertificate)
  return (call.outcome as ResultCertificate).prove(BATCH.subtree.facts)
}

const problemOf = ({ signers }: ResultCluster, proof: object, { facts } = BATCH.subtree) =>
  validateLinkProof(fakeEd25519, signers.manifest, readLinkProof(proof), facts)

test('a link proof needs no BLS operation, and the reader of proof files rejects it', () => {
  const cluster = new ResultCluster(5)
  const proof = prove(cluster)
  assert.is(problemOf(cluster, proof), undefined)
  for (let i = 0; i < 5; i++) assert.equal([cluster.node(i).signatures, cluster.node(i).verifications], [0, 0])
  assert.throws(() => readProof(proof))
})

test('a verifier rejects other facts, another epoch, and missing, repeated or misplaced shares', () => {
  const cluster = new ResultCluster(5)
  const proof = prove(cluster)
  const [a, b, c] = proof.signature.match(/.{128}/g) ?? []
  assert.ok(problemOf(cluster, proof, batchWith('a', [1, 2, 4]).subtree))
  assert.ok(problemOf(cluster, { ...proof, epoch: 1 }))
  for (const shares of [[], [a, b], [a, b, b], [a, c, b], [a, b, c, c]])
    assert.ok(problemOf(cluster, { ...proof, signature: shares.join('') }))
})

test('a verifier rejects valid shares that are too few, or that name a signer outside the manifest', () => {
  const cluster = new ResultCluster(5)
  const proof = prove(cluster)
  const two = setBitsOf(fromHex(proof.signers)).slice(0, 2)
  const signedBy = (signers: number[]) => ({
    ...proof,
    signers: toHex(bitmapOf(8, signers)),
    signature: proof.signature.slice(0, 128 * signers.length),
  })
  assert.is(problemOf(cluster, signedBy(two)), 'it has 2 signers, and needs 3')
  assert.is(problemOf(cluster, signedBy([...two, 7])), 'its signers are not a bitmap of 5 signers')
})

test('the reader rejects other keys, and more shares than the limit', () => {
  const proof = prove(new ResultCluster(5))
  assert.throws(() => readLinkProof({ ...proof, keys: 'bls' }), /proof.keys/)
  assert.throws(
    () => readLinkProof({ ...proof, signature: '0'.repeat(128 * (MAX_LINK_SHARES + 1)) }),
    /proof.signature/,
  )
})

test('an invalid share spoils the proof only without the rule resultSharesVerified', () => {
  const isProved = (resultSharesVerified: boolean) => {
    const cluster = new ResultCluster(5, { resultSharesVerified })
    cluster.intercept = ({ from, message }) =>
      message.type === 'link-result-share' && from === 4 ? { ...message, signature: new Uint8Array(64) } : message
    return problemOf(cluster, prove(cluster)) === undefined
  }
  assert.equal([isProved(true), isProved(false)], [true, false])
})

test('a silent signer and one that verifies its log are replaced', () => {
  const cluster = new ResultCluster(5)
  cluster.intercept = ({ from, message }) => (from === 4 ? undefined : message)
  cluster.node(0).isLogVerified = false
  assert.is(problemOf(cluster, prove(cluster)), undefined)
  assert.not.ok(cluster.sent.some(({ from, message }) => from === 0 && 'signature' in message && message.signature))
})

test('a peer and a very large cluster use BLS', () => {
  for (const proof of [prove(new ResultCluster(5), PEER), prove(new ResultCluster(67))])
    assert.equal(readProof(proof), proof)
})

test.run()
