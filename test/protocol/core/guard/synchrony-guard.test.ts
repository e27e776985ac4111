// runs in CI
/**
 * Tests the synchrony guard: notices of slow rounds, the wait of 2Δ, locks and how they become
 * final, and the requests of a restarted signer.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { bitmapOf } from '../../../../src/lib/base/bitmap.js'
import { fakeEd25519 } from '../../../../src/lib/base/bls/fake-signatures.js'
import type { Rules } from '../../../../src/lib/protocol/core/rules-that-tests-can-disable.js'
import type { Message } from '../../../../src/lib/protocol/model/message.js'
import {
  prepareDigest,
  timeoutDigest,
  valueDigest,
} from '../../../../src/lib/protocol/model/signed-statement-digests.js'
import { newIds } from '../../../held-memory.js'
import { arrivals, FAKE, HOP_MS, SmallCluster } from '../small-cluster.js'

const test = suite('guard')
const DELTA_MS = 50

/**
 * Seven signers, of which three receive V before U and four U before V, so that both batches need
 * phase 3.
 */
function contested(rules: Partial<Rules> = {}) {
  const cluster = new SmallCluster({ n: 7, deltaMs: DELTA_MS, rules })
  let first = ''
  cluster.delay = arrivals((to, id) => (to >= 4 && id === first ? cluster.now + 4 * HOP_MS : undefined))
  const u = cluster.propose(0, ['k'])
  first = u.id
  const v = cluster.propose(6, ['k'])
  return { cluster, u, v }
}

/** Returns a cluster of seven signers that has been idle for a while. */
function calm(rules: Partial<Rules> = {}) {
  const cluster = new SmallCluster({ n: 7, deltaMs: DELTA_MS, rules })
  cluster.run(3 * DELTA_MS)
  return cluster
}

test('without phase 3 the guard sends nothing', () => {
  const cluster = calm()
  const { id } = cluster.propose(2, ['k'])
  assert.ok(cluster.settle(id))
  for (const type of ['notice', 'inquire', 'finals'] as const)
    assert.is(cluster.sentOf(type).filter(({ at }) => at > 3 * DELTA_MS).length, 0, type)
})

test('every signer notifies all others of a slow round once, when it first sees the round', () => {
  const { cluster, u, v } = contested()
  assert.ok(cluster.settle(u.id, v.id))
  for (const { id } of [u, v]) {
    if (
      cluster
        .recordsOf(0, 'certificate')
        .some(({ certificate }) => certificate.batchId === id && certificate.type === 'fast')
    )
      continue
    const notices = cluster.sentOf('notice', id).filter(({ message }) => message.ballot === 0)
    const pairs = new Set(notices.map(({ from, to }) => `${from}>${to}`))
    assert.is(pairs.size, 7 * 6)
    assert.is(notices.length, pairs.size)
  }
  assert.ok(cluster.sentOf('notice').length > 0, 'phase 3 ran')
})

for (const noticeWait of [true, false])
  test(`a signer signs an accept no sooner than 2Δ after its own notice${noticeWait ? '' : ': does not hold without the rule'}`, () => {
    const { cluster, u, v } = contested({ noticeWait })
    assert.ok(cluster.settle(u.id, v.id))
    let accepts = 0
    let early = 0
    for (const { at, signer, effect } of cluster.done) {
      if (effect.type !== 'persist' || effect.record.type !== 'accept') continue
      const { batchId, ballot } = effect.record.order
      const noticedAt = cluster
        .sentOf('notice', batchId)
        .find(({ from, message }) => from === signer && message.ballot === ballot)?.at
      accepts++
      if (noticedAt === undefined || at < noticedAt + 2 * DELTA_MS) early++
    }
    assert.ok(accepts > 0)
    assert.is(early > 0, !noticeWait)
  })

/**
 * Builds a PREPARE of ballot 1 with the timeouts of more than f_s signers, as Byzantine signers
 * could with the help of honest signers.
 */
function prepareOf(cluster: SmallCluster, id: string, coordinator: number) {
  const { manifest, keys } = cluster
  const wanting = [3, 4, 5, 6]
  const crypto = FAKE
  const signatures = wanting.map((signer) =>
    crypto.bls.sign(keys[signer]?.bls ?? new Uint8Array(), timeoutDigest(manifest, id, 1)),
  )
  return {
    timeouts: { signers: bitmapOf(7, wanting), signature: crypto.bls.aggregate(signatures) ?? new Uint8Array(96) },
    signature: crypto.ed25519.sign(keys[coordinator]?.link ?? new Uint8Array(), prepareDigest(manifest, id, 1)),
  }
}

for (const noHigherNotice of [true, false])
  test(`a certificate below a noticed ballot is a lock until enough other signers report it as final${noHigherNotice ? '' : ': does not hold without the rule'}`, () => {
    const cluster = calm({ noHigherNotice })
    // Signer 1 gets no certificate by itself.
    cluster.delay = ({ to, message }) =>
      to === 1 && (message.type === 'certificate' || message.type === 'page') ? undefined : HOP_MS
    const { id, tree } = cluster.propose(0, ['k'])
    cluster.runUntil(() => cluster.signers[0]?.journal.isExecuted(id) === true)
    const coordinator = tree.permutation[1] ?? 0
    cluster.inject(3, 1, {
      type: 'notice',
      batchId: id,
      ballot: 1,
      heights: new Map(),
      round: { type: 'prepare', ...prepareOf(cluster, id, coordinator) },
    })
    const certificate = cluster.recordsOf(0, 'certificate')[0]?.certificate
    assert.ok(certificate)
    if (!certificate) return
    cluster.inject(0, 1, { type: 'certificate', certificate })
    assert.is(cluster.signers[1]?.journal.isExecuted(id), !noHigherNotice)
    if (!noHigherNotice) return
    const value = cluster.signers[0]?.journal.get(id)?.committed?.value
    if (!value) throw new Error('nothing is committed')
    const items = [{ batchId: id, valueDigest: valueDigest(cluster.manifest.clusterId, value) }]
    for (const signer of [2, 3, 4]) cluster.inject(signer, 1, { type: 'finals', items })
    // A Byzantine signer's notices of nonexistent batches do not evict other notices.
    for (let i = 0; i < 17; i++) {
      const others = newIds(1024).map((batchId) => ({ batchId, valueDigest: id }))
      cluster.signers[1]?.step({
        type: 'message',
        now: cluster.now,
        from: 6,
        message: { type: 'finals', items: others },
      })
    }
    cluster.inject(2, 1, { type: 'finals', items })
    assert.not.ok(cluster.signers[1]?.journal.isExecuted(id), 'three others are f_s, not more')
    cluster.inject(5, 1, { type: 'finals', items })
    assert.ok(cluster.signers[1]?.journal.isExecuted(id))
  })

test('a NOTICE without proof changes nothing, and its sender is suspected', () => {
  const cluster = calm()
  cluster.delay = ({ to, message }) => (to === 1 && message.type === 'certificate' ? undefined : HOP_MS)
  const { id, tree } = cluster.propose(0, ['k'])
  cluster.runUntil(() => cluster.signers[0]?.journal.isExecuted(id) === true)
  const coordinator = tree.permutation[1] ?? 0
  const good = prepareOf(cluster, id, coordinator)
  const few = { ...good, timeouts: { ...good.timeouts, signers: bitmapOf(7, [3]) } }
  const another = cluster.keys[coordinator === 2 ? 3 : 2]
  const foreign = {
    ...good,
    signature: fakeEd25519.sign(another?.link ?? new Uint8Array(), prepareDigest(cluster.manifest, id, 1)),
  }
  cluster.inject(3, 1, {
    type: 'notice',
    batchId: id,
    ballot: 1,
    heights: new Map(),
    round: { type: 'prepare', ...few },
  })
  cluster.inject(3, 1, {
    type: 'notice',
    batchId: id,
    ballot: 1,
    heights: new Map(),
    round: { type: 'prepare', ...foreign },
  })
  assert.is(cluster.suspicions.filter(({ reason }) => reason === 'a NOTICE without proof').length, 2)
  const certificate = cluster.recordsOf(0, 'certificate')[0]?.certificate
  if (certificate) cluster.inject(0, 1, { type: 'certificate', certificate })
  assert.ok(cluster.signers[1]?.journal.isExecuted(id))
})

for (const settling of [true, false])
  test(`after a restart no certificate becomes final for 2Δ${settling ? '' : ': does not hold without the rule'}`, () => {
    // A separate rule imposes the same wait on a certificate that arrives before the signer has
    // caught up.
    const cluster = calm({ settling, lateDoubted: settling })
    cluster.delay = ({ to, message }) => (to === 1 && message.type === 'certificate' ? undefined : HOP_MS)
    const { id } = cluster.propose(0, ['k'])
    cluster.runUntil(() => cluster.signers[0]?.journal.isExecuted(id) === true)
    cluster.crash(1)
    cluster.run(DELTA_MS)
    cluster.restart(1)
    const restartedAt = cluster.now
    const certificate = cluster.recordsOf(0, 'certificate')[0]?.certificate
    if (certificate) cluster.inject(0, 1, { type: 'certificate', certificate })
    assert.is(cluster.signers[1]?.journal.isExecuted(id), !settling)
    assert.ok(cluster.runUntil(() => cluster.signers[1]?.journal.isExecuted(id) === true))
    if (settling) assert.ok(cluster.now >= restartedAt + HOP_MS)
    assert.is(cluster.recordsOf(1, 'lock').length > 0, settling)
  })

test('all certificates that reach a restarted signer at once are reviewed after the other signers were queried', () => {
  const cluster = calm()
  cluster.delay = ({ to, message }) =>
    to === 1 && ['certificate', 'page', 'finals'].includes(message.type) ? undefined : HOP_MS
  const ids = ['a', 'b', 'c'].map((key) => cluster.propose(0, [key]).id)
  cluster.runUntil(() =>
    cluster.signers.every((signer, i) => i === 1 || ids.every((id) => signer?.journal.isExecuted(id))),
  )
  cluster.crash(1)
  cluster.restart(1)
  // Δ after its restart, the signer is waiting only for the responses.
  cluster.run(DELTA_MS)
  for (const { certificate } of cluster.recordsOf(0, 'certificate'))
    cluster.inject(0, 1, { type: 'certificate', certificate })
  assert.is(cluster.recordsOf(1, 'lock').length, ids.length)
  cluster.run(2 * DELTA_MS)
  assert.equal(cluster.orderAt(1).sort(), [...ids].sort())
})

test('TIMEOUTs for a final batch do not postpone the timeouts of later batches', () => {
  const cluster = calm()
  const { id } = cluster.propose(0, ['k'])
  // The next batch on the key gets no votes, so its timeouts expire. It follows the first batch in
  // every arrival order.
  cluster.delay = ({ message }) => (message.type === 'vote' && message.batchId !== id ? undefined : HOP_MS)
  cluster.run(HOP_MS)
  const behind = cluster.propose(4, ['k'])
  assert.ok(
    cluster.runUntil(
      () =>
        cluster.signers[1]?.journal.isExecuted(id) === true && cluster.signers[1].journal.get(behind.id) !== undefined,
    ),
  )
  assert.ok(
    cluster.signers[1]?.journal.get(behind.id)?.frozen.pending.includes(id),
    'it arrived before the first was executed',
  )
  cluster.forget()
  const { recoveryTimeoutMs } = cluster.manifest.timing
  for (let ballot = 1; ballot <= 20; ballot++) {
    for (let signer = 0; signer < 7; signer++)
      if (signer !== 3)
        cluster.inject(3, signer, { type: 'timeout', batchId: id, ballot, signature: new Uint8Array(96) })
    cluster.run(recoveryTimeoutMs / 10)
  }
  assert.ok(cluster.sentOf('timeout', behind.id).some(({ from }) => from === 1))
})

test('with the guard off no guard messages are sent, and certificates decide immediately', () => {
  const cluster = new SmallCluster({ n: 7, deltaMs: 0 })
  const { id } = cluster.propose(0, ['k'])
  assert.ok(cluster.settle(id))
  assert.is(cluster.sentOf('notice').length + cluster.sentOf('inquire').length + cluster.sentOf('finals').length, 0)
  assert.is(cluster.recordsOf(1, 'lock').length, 0)
})

test('a batch is decided even if its certificate is lost with the only signer that had it, and a later batch’s is not', () => {
  const cluster = calm()
  const others = [1, 2, 3, 4, 5, 6]
  const u = cluster.propose(0, ['k'])
  // Signer 0 has executed U and reports this to no signer. Later it refers to U only by its height.
  cluster.delay = ({ from, message }) => (from === 0 && tells(message, u.id) ? undefined : HOP_MS)
  assert.ok(cluster.runUntil(() => cluster.signers[0]?.journal.isExecuted(u.id) === true))
  cluster.run(cluster.manifest.timing.reachBackMs + HOP_MS)
  const v = cluster.propose(0, ['k'])
  assert.ok(cluster.runUntil(() => cluster.signers[0]?.journal.isExecuted(v.id) === true))
  const hasCome = () => cluster.sentOf('certificate', v.id).some(({ at }) => cluster.now >= at + 3 * HOP_MS)
  assert.ok(cluster.runUntil(hasCome))
  cluster.crash(0)
  assert.ok(others.every((one) => !cluster.signers[one]?.journal.isExecuted(u.id)))
  assert.ok(cluster.runUntil(() => others.every((one) => cluster.signers[one]?.journal.isExecuted(v.id)), 60_000))
  for (const one of others) assert.equal(cluster.orderAt(one), [u.id, v.id])
})

/** Whether a message reports the outcome of a batch. */
function tells(message: Message, batchId: string): boolean {
  if (message.type === 'have') return message.certificate?.batchId === batchId
  return (
    message.type === 'page' ||
    message.type === 'finals' ||
    (message.type === 'certificate' && message.certificate.batchId === batchId)
  )
}

test.run()
