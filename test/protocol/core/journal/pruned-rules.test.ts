/**
 * Rules that depend on executed batches give the same result after those batches are pruned
 * (protocol.md).
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { mergeMultiSignatures, singleSignature } from '../../../../src/lib/base/bls/multi-signature.js'
import { utf8 } from '../../../../src/lib/base/bytes.js'
import { createIdleContext } from '../../../../src/lib/protocol/core/assemble-signer.js'
import type { KnownBatch } from '../../../../src/lib/protocol/core/journal/batch-state.js'
import type { ExecutedBatchSummary } from '../../../../src/lib/protocol/core/journal/snapshot.js'
import { snapshotAfterStateSync } from '../../../../src/lib/protocol/core/journal/snapshot.js'
import type { SignerContext } from '../../../../src/lib/protocol/core/shared-signer-state.js'
import { evaluateJustification } from '../../../../src/lib/protocol/core/voting/derive-value-from-votes.js'
import { emptyView } from '../../../../src/lib/protocol/model/arrival-view.js'
import { type Certificate, signOrder } from '../../../../src/lib/protocol/model/certificate.js'
import { voteDigest } from '../../../../src/lib/protocol/model/signed-statement-digests.js'
import { type Batch, makeBatch } from '../../../../src/lib/protocol/model/transaction.js'
import { voteSetOf } from '../../../../src/lib/protocol/model/vote-set.js'
import type { Value } from '../../../../src/lib/protocol/model/vote-tally.js'
import { getSigners, type SecretKeys } from '../../../../src/lib/simulator/signer-keys.js'
import { guardOf } from '../guard/parts.js'
import { FAKE, SmallCluster } from '../small-cluster.js'

const { manifest, keys } = getSigners(FAKE, { n: 5, tolerance: '1/2', deltaMs: 50, fanout: 2, regions: [], timing: {} })
const keysOf = (signer: number): SecretKeys => keys[signer] as SecretKeys

function batchOn(key: string, sequence = 0): Batch {
  const transaction = {
    deps: [key],
    payload: utf8(''),
    client: null,
    nonce: utf8(`${key}${sequence}`),
    expiry: null,
    signature: null,
  }
  return makeBatch(FAKE.ed25519, manifest.clusterId, keysOf(0).link, {
    epoch: 0,
    initiator: 0,
    sequence,
    time: 0,
    transactions: [transaction],
  })
}

/** Returns the votes of all signers for a batch, each with an empty arrival view. */
function emptyVotes(one: typeof manifest, secrets: readonly SecretKeys[], batchId: string) {
  const message = voteDigest(one, batchId, emptyView())
  const shares = secrets.map(({ bls }, signer) => singleSignature(one.n, signer, message, FAKE.bls.sign(bls, message)))
  const merged = mergeMultiSignatures(FAKE.bls, shares)
  assert.ok(merged)
  const [entry] = merged.entries
  return voteSetOf(merged, new Map([[Buffer.from(entry?.message ?? []).toString('hex'), emptyView()]]))
}

function contextWith(...past: ExecutedBatchSummary[]): SignerContext {
  const context = createIdleContext({
    self: 0,
    manifest,
    crypto: FAKE,
    blsSecretKey: keysOf(0).bls,
    linkSecretKey: keysOf(0).link,
    check: () => undefined,
  })
  context.journal.restore(past, snapshotAfterStateSync({ records: 0, executed: past.length, changes: [] }))
  return context
}

const outline = (batch: Batch, isFast: boolean): ExecutedBatchSummary => ({
  type: 'batch',
  id: batch.id,
  initiator: batch.initiator,
  isFast,
  keys: batch.keys,
  transactions: { txIds: new Uint8Array() },
})
const nothingBefore: Value = { base: new Map(), predecessors: [], tallies: null }

test('a fast certificate that omits a pruned batch is not final, and is void if the pruned batch took the slow path', () => {
  const [earlier, batch] = [batchOn('a', 0), batchOn('a', 1)]
  const known: KnownBatch = { batch, frozen: emptyView(), promised: 0, orders: new Map() }
  const certificate: Certificate = {
    type: 'fast',
    epoch: 0,
    batchId: batch.id,
    votes: emptyVotes(manifest, keys, batch.id),
  }
  for (const isFast of [true, false]) {
    const { finality } = contextWith(outline(earlier, isFast))
    const isFinal = (value: Value) => guardOf(finality).conditions.isFinal(known, { certificate, value })
    const isVoid = (value: Value) => !finality.bindingOf({ ...known, provisional: { certificate, value } })
    assert.is(isFinal(nothingBefore), false)
    assert.is(isVoid(nothingBefore), !isFast)
    const behind: Value = { base: new Map([['a', 1]]), predecessors: [], tallies: null }
    assert.is(isFinal(behind), true)
    assert.is(isVoid(behind), false)
  }
})

test('the justification of a pruned blocker is verified as it was before pruning', () => {
  const [earlier, batch] = [batchOn('a', 0), batchOn('a', 1)]
  const context = contextWith(outline(earlier, true))
  const certificate: Certificate = {
    type: 'fast',
    epoch: 0,
    batchId: earlier.id,
    votes: emptyVotes(manifest, keys, earlier.id),
  }
  assert.equal(evaluateJustification(context, { type: 'certificate', certificate }, batch), {
    type: 'read',
    value: true,
  })
  const forged: Certificate = { ...certificate, votes: emptyVotes(manifest, keys, batch.id) }
  assert.is(evaluateJustification(context, { type: 'certificate', certificate: forged }, batch).type, 'fault')
  const order = signOrder(FAKE, manifest, keysOf(0).link, {
    batchId: earlier.id,
    ballot: 0,
    value: { ...nothingBefore, tallies: { m: 5, inc: new Map() } },
    proof: { type: 'votes', votes: emptyVotes(manifest, keys, earlier.id) },
  })
  assert.equal(evaluateJustification(context, { type: 'order', order }, batch), { type: 'read', value: true })
  assert.is(
    evaluateJustification(context, { type: 'order', order: { ...order, signature: new Uint8Array(64) } }, batch).type,
    'fault',
  )
})

test('an order that omits a pruned batch is rejected', () => {
  for (const snapshotEvery of [5, 0]) {
    const cluster = new SmallCluster({ n: 5, snapshotEvery: () => snapshotEvery })
    // The last batches, which are not pruned, are on another key.
    for (let i = 0; i < 30; i++) {
      assert.ok(cluster.settle(cluster.propose(i % 5, [i < 5 ? 'a' : 'b']).id))
      cluster.run(cluster.manifest.timing.syncIntervalMs)
    }
    const pruned = cluster.signers[2]?.journal.pruned ?? 0
    assert.is(pruned > 5, snapshotEvery > 0)
    // The batch's votes reach signer 2 in an order message that no honest votes could produce: all
    // of them claim that no batch arrived earlier.
    cluster.delay = ({ to, message }) => (to === 2 && message.type === 'propose' ? 10 : undefined)
    const { id, tree } = cluster.propose(0, ['a'])
    const parent = tree.parentOf(2) ?? 0
    const { batch } = cluster.signers[0]?.journal.get(id) ?? {}
    assert.ok(batch)
    cluster.inject(parent, 2, { type: 'propose', batch, reference: emptyView() })
    const proof = { type: 'votes' as const, votes: emptyVotes(cluster.manifest, cluster.keys, id) }
    const value: Value = { base: new Map(), predecessors: [], tallies: { m: 5, inc: new Map() } }
    const order = signOrder(FAKE, cluster.manifest, cluster.keys[0]?.link ?? new Uint8Array(), {
      batchId: id,
      ballot: 0,
      value,
      proof,
    })
    cluster.forget()
    cluster.inject(parent, 2, { type: 'order', order })
    assert.equal(cluster.recordsOf(2, 'accept'), [])
    const [refusal] = cluster.sentOf('refuse', id)
    assert.is(refusal?.message.backings.length, pruned > 0 ? 0 : 5)
  }
})

test('a batch that returns from the archive pushes none into it whose records are about to be deleted', () => {
  const cluster = new SmallCluster({ n: 4 })
  for (const key of ['a', 'b']) assert.ok(cluster.settle(cluster.propose(0, [key]).id))
  const [archived, recent] = cluster.orderAt(0)
  const journal = cluster.signers[0]?.journal
  assert.ok(journal && archived && recent)
  assert.equal([...journal.batches.inMemory.keys()], [recent])
  journal.prepareRecordDeletion(journal.recordCount, [archived])
  assert.ok(journal.batches.inMemory.has(recent))
})

test.run()
