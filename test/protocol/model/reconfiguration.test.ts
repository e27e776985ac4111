/** Tests when a reconfiguration is valid, and the manifest that results from it. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { fake, fakeEd25519 } from '../../../src/lib/base/bls/fake-signatures.js'
import { fromHex } from '../../../src/lib/base/bytes.js'
import { Epochs } from '../../../src/lib/protocol/core/journal/epochs.js'
import {
  EPOCH_KEY,
  FENCE_KEYS,
  isReconfiguration,
  keysConflict,
} from '../../../src/lib/protocol/model/dependency-keys.js'
import { type Manifest, manifestToJson, readManifest, signerEntry } from '../../../src/lib/protocol/model/manifest.js'
import { LIMITS } from '../../../src/lib/protocol/model/protocol-limits.js'
import {
  approve,
  decodeReconfiguration,
  makeReconfigurationTransaction,
  manifestAfter,
  type ReconfigurationStep,
  type ReconfigurationVersion,
  signerIndexOf,
  validateReconfiguration,
} from '../../../src/lib/protocol/model/reconfiguration.js'
import { decodeBatch, makeBatch, type Transaction } from '../../../src/lib/protocol/model/transaction.js'
import { getSigners } from '../../../src/lib/simulator/signer-keys.js'
import { isCode } from '../core/refusal.js'
import { HOP_MS, SmallCluster } from '../core/small-cluster.js'

const FAKE = { bls: fake, ed25519: fakeEd25519 }
const N = 5
const { manifest, keys, publicKeys } = getSigners(FAKE, {
  n: N,
  tolerance: '1/2',
  fanout: 2,
  regions: [],
  timing: {},
  deltaMs: 0,
  spare: 1,
})
const evicting = (seat: number): ReconfigurationStep => ({
  type: 'evict',
  publicKey: manifest.signers[seat]?.publicKey ?? new Uint8Array(48),
})
const newcomer = () =>
  signerEntry(FAKE, keys[N]?.bls ?? new Uint8Array(32), keys[N]?.link ?? new Uint8Array(32), 'newcomer')

/** Builds a reconfiguration of this manifest, approved by these signers. */
function changing(
  step: ReconfigurationStep,
  approving: readonly number[],
  of: Manifest = manifest,
  version: ReconfigurationVersion = 1,
): Transaction {
  const approvals = new Map(
    approving.map((seat) => [seat, approve(fake, of, step, keys[seat]?.bls ?? new Uint8Array(32), version)]),
  )
  const transaction = makeReconfigurationTransaction(FAKE, of, step, approvals, new Uint8Array(16), version)
  assert.ok(transaction)
  return transaction
}

const QUORUM = [0, 1, 2, 3]
const replacing = (seat: number, signer = newcomer()): ReconfigurationStep => ({
  type: 'replace',
  publicKey: manifest.signers[seat]?.publicKey ?? new Uint8Array(48),
  signer,
})

test('an approved reconfiguration cannot be turned into the other version', () => {
  const [first, second] = [changing(evicting(4), QUORUM), changing(evicting(4), QUORUM, manifest, 2)]
  assert.equal(second.deps, FENCE_KEYS)
  assert.is(validateReconfiguration(FAKE, manifest, second), undefined)
  assert.match(validateReconfiguration(FAKE, manifest, { ...first, deps: second.deps }) ?? '', /^approvals with /)
  assert.match(validateReconfiguration(FAKE, manifest, { ...second, deps: first.deps }) ?? '', /^approvals with /)
})

test('a version 2 approval counts for no other step, and not after any step of the operators', () => {
  const renewal: ReconfigurationStep = { type: 'renew', time: 5 }
  const approvals = new Map(
    QUORUM.map((i) => [i, approve(fake, manifest, renewal, keys[i]?.bls ?? new Uint8Array(32), 2)]),
  )
  function problemOf(from: Manifest, step: ReconfigurationStep): string {
    const transaction = makeReconfigurationTransaction(FAKE, from, step, approvals, new Uint8Array(16), 2)
    assert.ok(transaction)
    return validateReconfiguration(FAKE, from, transaction) ?? 'valid'
  }
  assert.is(problemOf(manifest, renewal), 'valid')
  assert.match(problemOf(manifest, { type: 'renew', time: 6 }), /^approvals with /)
  assert.match(problemOf(manifest, evicting(4)), /^approvals with /)
  assert.match(problemOf(manifestAfter(manifest, renewal), renewal), /^approvals with /)
  const signer = newcomer()
  const restored = manifestAfter(manifestAfter(manifest, { type: 'admit', signer }), {
    type: 'evict',
    publicKey: signer.publicKey,
  })
  assert.equal(restored.signers, manifest.signers)
  assert.match(problemOf(restored, renewal), /^approvals with /)
})

test('a replacement exchanges one signer for one with new keys, under version 2 only', () => {
  const problemOf = (step: ReconfigurationStep, of = manifest) =>
    validateReconfiguration(FAKE, of, changing(step, QUORUM.slice(0, of.n), of, 2)) ?? 'valid'
  assert.is(problemOf(replacing(4)), 'valid')
  const next = manifestAfter(manifest, replacing(4))
  assert.equal([next.epoch, next.n], [1, N])
  assert.is(signerIndexOf(next, manifest.signers[4]?.publicKey ?? new Uint8Array()), -1)
  assert.ok(signerIndexOf(next, newcomer().publicKey) >= 0)
  assert.match(validateReconfiguration(FAKE, manifest, changing(replacing(4), QUORUM)) ?? '', /needs a version 2/)
  assert.match(problemOf(replacing(4, { ...newcomer(), proof: newcomer().linkSignature })), /does not prove/)
  const [old, fresh] = [keys[4], keys[N]]
  assert.ok(old && fresh)
  assert.match(problemOf(replacing(4, signerEntry(FAKE, old.bls, fresh.link, 'same'))), /needs new keys/)
  assert.match(problemOf(replacing(4, signerEntry(FAKE, fresh.bls, old.link, 'same'))), /needs new keys/)
  const single = [1, 2, 3, 4].reduce((from, seat) => manifestAfter(from, evicting(seat)), manifest)
  assert.match(problemOf(replacing(0), single), /only signer/)
  assert.match(problemOf(replacing(4), manifestAfter(manifest, evicting(4))), /does not belong/)
})

test('a reconfiguration needs the approval of a quorum of the old signer set', () => {
  assert.is(manifest.quorum, 4)
  assert.is(validateReconfiguration(FAKE, manifest, changing(evicting(2), [0, 1, 3, 4])), undefined)
  assert.is(
    validateReconfiguration(FAKE, manifest, changing(evicting(2), [0, 1, 3])),
    '3 signers approve, 4 are needed',
  )
  assert.is(
    validateReconfiguration(FAKE, manifest, changing({ type: 'admit', signer: newcomer() }, [0, 1, 2, 3])),
    undefined,
  )
})

test('approvals of a reconfiguration do not count for another reconfiguration or epoch', () => {
  const good = changing(evicting(2), [0, 1, 3, 4])
  const other = changing(evicting(1), [0, 2, 3, 4])
  const swapped = { ...other, payload: other.payload.slice() }
  // Combines the step of one reconfiguration with the approvals of the other. The payload contains
  // the public key's bytes verbatim.
  const [from, to] = [manifest.signers[1]?.publicKey, manifest.signers[2]?.publicKey]
  assert.ok(from && to)
  const at = Buffer.from(swapped.payload).indexOf(Buffer.from(from))
  swapped.payload.set(to, at)
  assert.match(validateReconfiguration(FAKE, manifest, swapped) ?? '', /does not result from its step/)
  const next = manifestAfter(manifest, evicting(2))
  assert.is(
    validateReconfiguration(FAKE, next, good),
    'the reconfiguration leads to epoch 1, but the current epoch is 1',
  )
  assert.match(validateReconfiguration(FAKE, manifest, { ...good, payload: good.payload.slice(1) }) ?? '', /./)
})

test('only a signer can be evicted, and only a non-signer can be admitted, with proof of its keys', () => {
  const stranger: ReconfigurationStep = { type: 'evict', publicKey: publicKeys[N] ?? new Uint8Array(48) }
  assert.match(
    validateReconfiguration(FAKE, manifest, changing(stranger, [0, 1, 2, 3])) ?? '',
    /does not belong to any signer/,
  )
  const known = manifest.signers[1]
  assert.ok(known)
  isCode(() => manifestAfter(manifest, { type: 'admit', signer: known }), 'BAD_INPUT')
  const unproved: ReconfigurationStep = { type: 'admit', signer: { ...newcomer(), proof: new Uint8Array(96) } }
  assert.match(validateReconfiguration(FAKE, manifest, changing(unproved, [0, 1, 2, 3])) ?? '', /does not prove/)
  const unlinked: ReconfigurationStep = { type: 'admit', signer: { ...newcomer(), linkSignature: new Uint8Array(96) } }
  assert.match(validateReconfiguration(FAKE, manifest, changing(unlinked, [0, 1, 2, 3])) ?? '', /does not prove/)
  const full = { ...manifest, n: LIMITS.signers }
  assert.is(
    validateReconfiguration(FAKE, full, changing({ type: 'admit', signer: newcomer() }, [0, 1, 2, 3])),
    `more than ${LIMITS.signers} signers`,
  )
})

test('approvals need valid signatures of existing signers', () => {
  const step = evicting(2)
  // Signer 4 signs for signer 3 too.
  const forged = new Map(
    [0, 1, 3, 4].map((seat) => [
      seat,
      approve(fake, manifest, step, keys[seat === 3 ? 4 : seat]?.bls ?? new Uint8Array(32)),
    ]),
  )
  const transaction = makeReconfigurationTransaction(FAKE, manifest, step, forged, new Uint8Array(16))
  assert.ok(transaction)
  assert.match(validateReconfiguration(FAKE, manifest, transaction) ?? '', /^approvals with /)
  const few = changing(step, [0, 1, 3])
  const payload = few.payload.slice()
  // Sets the bit of a sixth signer in the bitmap of the three approvers, which is the byte after
  // the field name.
  const at = Buffer.from(payload).indexOf('signers') + 'signers'.length
  assert.equal([...payload.subarray(at, at + 2)], [0x41, 0b1011])
  payload[at + 1] = 0b101011
  assert.is(validateReconfiguration(FAKE, manifest, { ...few, payload }), 'approvals of unknown signers')
})

test('the next manifest continues the cluster, refers to the previous manifest, and round-trips through its file', () => {
  const next = manifestAfter(manifest, evicting(2))
  assert.equal([next.epoch, next.n, next.quorum, next.clusterId], [1, 4, 4, manifest.clusterId])
  assert.is(next.succeeds?.manifest, manifest.manifestId)
  assert.is.not(next.manifestId, manifest.manifestId)
  assert.is(readManifest(JSON.parse(JSON.stringify(manifestToJson(next)))).manifestId, next.manifestId)
  const after = manifestAfter(next, { type: 'admit', signer: newcomer() })
  assert.equal(
    [after.epoch, after.n, after.clusterId, after.succeeds?.manifest],
    [2, 5, manifest.clusterId, next.manifestId],
  )
  assert.is(signerIndexOf(after, publicKeys[2] ?? new Uint8Array(48)), -1)
  isCode(() => readManifest({ ...manifestToJson(manifest), epoch: 1 }), 'BAD_INPUT')
})

test('the epochs follow from the reconfigurations alone, and are rolled back with them', () => {
  const epochs = new Epochs(manifest)
  const first = changing(evicting(2), [0, 1, 3, 4])
  epochs.begin({ batchId: 'a', transaction: first })
  assert.is(epochs.manifest.manifestId, decodeReconfiguration(first).manifest)
  assert.is(epochs.manifestOf(0), manifest)
  epochs.rollBackTo((batchId) => batchId !== 'a')
  assert.is(epochs.manifest, manifest)
  assert.equal(epochs.reconfigurations, [])
})

test('a reconfiguration conflicts with every batch, and gets a batch of its own', () => {
  assert.ok(keysConflict([EPOCH_KEY], ['a']))
  assert.ok(keysConflict([], [EPOCH_KEY]))
  assert.not.ok(keysConflict([], ['a']))
  const change = changing(evicting(2), [0, 1, 3, 4])
  const other: Transaction = { ...change, deps: ['a'] }
  const made = (transactions: Transaction[]) => {
    const body = { epoch: 0, initiator: 0, sequence: 0, time: 1, transactions }
    return makeBatch(fakeEd25519, manifest.clusterId, keys[0]?.link ?? new Uint8Array(32), body)
  }
  assert.ok(isReconfiguration(decodeBatch(manifest.clusterId, made([change]).bytes).keys))
  isCode(() => decodeBatch(manifest.clusterId, made([change, other]).bytes), 'BAD_ENCODING')
  isCode(() => decodeBatch(manifest.clusterId, made([{ ...change, deps: ['a', EPOCH_KEY] }]).bytes), 'BAD_ENCODING')
  assert.is(fromHex(made([change]).id).length, 32)
})

test('a reconfiguration is decided even if many batches were in flight when it arrived', () => {
  const cluster = new SmallCluster({ n: N })
  // Votes are so slow that the reconfiguration does not wait for the batches in flight. Its own
  // votes are slower still, so that all those batches are executed when the votes are counted.
  cluster.delay = ({ at, message }) => (message.type !== 'vote' ? HOP_MS : at < 1000 ? 700 : 1500)
  const batches = 12
  for (let i = 0; i < batches; i++) {
    const some = Array.from({ length: 16 }, (_, t) =>
      cluster.transaction(Array.from({ length: 64 }, (_, k) => `${i}/${t}/${k}`)),
    )
    cluster.submitAll(i % N, some)
    cluster.run(1)
  }
  const step: ReconfigurationStep = {
    type: 'evict',
    publicKey: cluster.manifest.signers[2]?.publicKey ?? new Uint8Array(48),
  }
  const approvals = new Map(
    [0, 1, 3, 4].map((seat) => [
      seat,
      approve(fake, cluster.manifest, step, cluster.keys[seat]?.bls ?? new Uint8Array(32)),
    ]),
  )
  const change = makeReconfigurationTransaction(FAKE, cluster.manifest, step, approvals, new Uint8Array(16))
  assert.ok(change)
  cluster.submit(0, change)
  assert.ok(
    cluster.runUntil(() =>
      cluster.signers.every(
        (signer) => signer?.journal.closingReconfiguration !== undefined || signer?.journal.manifest.epoch === 1,
      ),
    ),
  )
  const [vote] = cluster.recordsOf(0, 'vote').slice(-1)
  assert.is(vote?.view.pending.length, batches)
  assert.equal(cluster.recordsOf(0, 'promise'), [])
})

test.run()
