/**
 * A signer with a signing thread keeps working while votes are signed and verified, and still votes
 * only once.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { fake } from '../../../src/lib/base/bls/fake-signatures.js'
import { utf8 } from '../../../src/lib/base/bytes.js'
import { HOP_MS, SmallCluster } from './small-cluster.js'

test('with a signing thread a batch gets the same decision, only later, and each signer votes once', () => {
  const taken = [0, 7].map((ms) => {
    const cluster = new SmallCluster({ n: 5, fanout: 4, signingMs: () => ms })
    const begun = cluster.now
    const { id } = cluster.propose(0, ['k'])
    assert.ok(cluster.settle(id))
    assert.is(cluster.sentOf('order', id).length, 0)
    for (let signer = 0; signer < 5; signer++) assert.is(cluster.recordsOf(signer, 'vote').length, 1)
    return cluster.now - begun
  })
  assert.is((taken[1] ?? 0) - (taken[0] ?? 0), 2 * 7)
})

test('a signer whose signing thread hangs votes by itself when a coordinator asks, and only once', () => {
  const hangsMs = 100_000
  const cluster = new SmallCluster({ n: 4, signingMs: (signer) => (signer === 2 ? hangsMs : 1) })
  const { id } = cluster.propose(0, ['k'])
  assert.ok(cluster.settle(id))
  assert.ok(cluster.now < hangsMs / 2, `decided after ${cluster.now} ms`)
  assert.ok(cluster.sentOf('promise', id).some(({ from }) => from === 2))
  cluster.run(2 * hangsMs)
  assert.is(cluster.recordsOf(2, 'vote').length, 1)
})

test('votes that arrive during the verification of other votes count immediately if one of those is invalid', () => {
  const cluster = new SmallCluster({ n: 5, fanout: 4, signingMs: () => HOP_MS })
  let spoilt = 0
  cluster.delay = ({ from, message }) => {
    if (message.type !== 'vote' || !message.votes) return HOP_MS
    if (from === 3 && spoilt++ === 0)
      message.votes = {
        ...message.votes,
        signature: fake.sign(cluster.keys[3]?.bls ?? new Uint8Array(), utf8('another view')),
      }
    // This vote arrives after the quorum of four, but before the root signer knows that their
    // aggregate is invalid.
    return from === 4 ? 1.5 * HOP_MS : HOP_MS
  }
  const begun = cluster.now
  const { id } = cluster.propose(0, ['k'])
  assert.ok(cluster.runUntil(() => cluster.signers[0]?.journal.isExecuted(id) === true))
  assert.is(spoilt, 1)
  // Five steps: proposal, signing, vote, failed verification, successful verification.
  assert.is(cluster.now - begun, 5 * HOP_MS)
})

test.run()
