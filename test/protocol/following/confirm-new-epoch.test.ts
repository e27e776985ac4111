/** A node believes in a later epoch only with a valid chain and enough signers of that epoch. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { fake } from '../../../src/lib/base/bls/fake-signatures.js'
import { toHex } from '../../../src/lib/base/bytes.js'
import { present } from '../../../src/lib/base/errors.js'
import { EpochWitnesses } from '../../../src/lib/protocol/following/epoch-confirmation.js'
import type { Manifest } from '../../../src/lib/protocol/model/manifest.js'
import {
  approve,
  makeReconfigurationTransaction,
  manifestAfter,
  type ReconfigurationStep,
} from '../../../src/lib/protocol/model/reconfiguration.js'
import type { Transaction } from '../../../src/lib/protocol/model/transaction.js'
import { getSigners } from '../../../src/lib/simulator/signer-keys.js'
import { FAKE } from '../core/small-cluster.js'

/** A cluster with the synchrony guard, and the chain that evicts its signer 0. */
function evictionIn(n: number, approvers = n, deltaMs = 50) {
  const { manifest, keys } = getSigners(FAKE, { n, tolerance: '1/2', deltaMs, fanout: 2, regions: [], timing: {} })
  const step: ReconfigurationStep = { type: 'evict', publicKey: manifest.signers[0]?.publicKey ?? new Uint8Array() }
  const approvals = new Map(
    keys.slice(0, approvers).map(({ bls }, index) => [index, approve(fake, manifest, step, bls)]),
  )
  const transaction = makeReconfigurationTransaction(FAKE, manifest, step, approvals, new Uint8Array(16)) as Transaction
  const linkKey = (index: number): Uint8Array => manifest.signers[index]?.linkKey ?? new Uint8Array(32)
  return { manifest, chain: { changes: [transaction] }, linkKey }
}

test('only distinct signers of the later epoch count, and more of them than can be Byzantine', () => {
  const { manifest, chain, linkKey } = evictionIn(6)
  const witnesses = new EpochWitnesses(FAKE, manifest)
  // The evicted signer, a stranger, and three of the five remaining signers, one of them twice.
  // Three exceed the bound of five signers, but the eviction may never have been executed.
  for (const index of [0, 99, 1, 2, 3, 3]) assert.is(witnesses.report(linkKey(index), chain), undefined)
  assert.is(witnesses.report(linkKey(4), chain)?.epoch, 1)
})

test('a signer of the later epoch needs at most all the other signers, and a peer needs more', () => {
  const { manifest, chain, linkKey } = evictionIn(3)
  assert.is(new EpochWitnesses(FAKE, manifest, linkKey(1)).report(linkKey(2), chain)?.epoch, 1)
  assert.is(new EpochWitnesses(FAKE, manifest).report(linkKey(2), chain), undefined)
})

test('a chain does not count if it comes with the link key of a signer at another address', () => {
  const { manifest, chain, linkKey } = evictionIn(3)
  const witnesses = new EpochWitnesses(FAKE, manifest, linkKey(1))
  const [evicted, , other] = manifest.signers.map(({ publicKey }) => toHex(publicKey))
  assert.is(witnesses.report(linkKey(2), chain, evicted), undefined)
  assert.is(witnesses.report(linkKey(2), chain, other)?.epoch, 1)
})

test('a chain without the approval of a quorum is invalid, and an empty chain shows no later epoch', () => {
  const { manifest, chain, linkKey } = evictionIn(6, 3)
  const witnesses = new EpochWitnesses(FAKE, manifest)
  assert.throws(() => witnesses.report(linkKey(1), chain), /3 signers approve/)
  for (const index of manifest.signers.keys()) assert.is(witnesses.report(linkKey(index), { changes: [] }), undefined)
})

test('a signer learns of its eviction from a chain, or from more refusals than can be Byzantine', () => {
  const { manifest, chain, linkKey } = evictionIn(6)
  const witnesses = new EpochWitnesses(FAKE, manifest)
  const later = present([1, 2, 3, 4].map((index) => witnesses.report(linkKey(index), chain)).at(-1), 'the later epoch')
  assert.equal(
    manifest.signers.slice(0, 2).map(({ publicKey }) => witnesses.evictionOf(publicKey, later)),
    [1, undefined],
  )
  for (const index of [99, 1, 2, 3, 3]) assert.not.ok(witnesses.reportEviction(linkKey(index), 1))
  assert.not.ok(witnesses.reportEviction(linkKey(4), 2))
  assert.ok(witnesses.reportEviction(linkKey(4), 1))
  assert.not.ok([1, 2, 3, 4, 5].some((index) => witnesses.reportEviction(linkKey(index), 0)))
})

test('under retention, one signer cannot move an eviction to another epoch', () => {
  const options = { n: 5, tolerance: '1/3' as const, deltaMs: 0, fanout: 2, regions: [], timing: {} }
  const { manifest, keys } = getSigners(FAKE, { ...options, retentionSeconds: 60 })
  const signer = (index: number) => present(manifest.signers[index], 'a signer')
  const ordered = (before: Manifest, step: ReconfigurationStep): Transaction => {
    const approvals = new Map(keys.slice(0, before.n).map(({ bls }, i) => [i, approve(fake, before, step, bls, 2)]))
    return present(makeReconfigurationTransaction(FAKE, before, step, approvals, new Uint8Array(16), 2), 'a step')
  }
  const { publicKey } = signer(4)
  const evict = { type: 'evict', publicKey } as const
  const renew = { type: 'renew', time: 1 } as const
  const renewed = manifestAfter(manifest, renew)
  const last = ordered(manifestAfter(renewed, evict), renew)
  const honest = { changes: [ordered(manifest, renew), ordered(renewed, evict), last] }
  // The approvals of the eviction are valid in epoch 0 too, and a gap may precede a renewal.
  const moved = { changes: [ordered(manifest, evict), last] }
  for (const lists of [
    [moved, honest, honest],
    [honest, moved, honest],
  ]) {
    const witnesses = new EpochWitnesses(FAKE, manifest)
    const epochs = lists.flatMap((list, index) => {
      const later = witnesses.report(signer(index).linkKey, list)
      return later ? [witnesses.evictionOf(publicKey, later)] : []
    })
    assert.equal(new Set(epochs), new Set([2]))
  }
})

test('one signer proves neither an epoch nor an eviction, even if the manifests tolerate no fault', () => {
  for (const n of [3, 6]) {
    const { manifest, chain, linkKey } = evictionIn(n, n, 0)
    const witnesses = new EpochWitnesses(FAKE, manifest, linkKey(0))
    assert.equal(
      [1, 2].map((index) => witnesses.report(linkKey(index), chain)?.epoch),
      [undefined, 1],
    )
    assert.equal(
      [1, 2].map((index) => witnesses.reportEviction(linkKey(index), 1)),
      [false, true],
    )
  }
})

test.run()
