// runs in CI
/**
 * Tests log verification after a restart, with the guard on: with many keys, and with Byzantine
 * signers that interfere.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ExecutedWatermark } from '../../../../src/lib/protocol/model/executed-batches-watermark.js'
import type { MessageOf } from '../../../../src/lib/protocol/model/message.js'
import { LIMITS } from '../../../../src/lib/protocol/model/protocol-limits.js'
import { isLongRun, longTestOf } from '../../../long-run.js'
import { HOP_MS, SmallCluster } from '../small-cluster.js'

const test = suite('comparing')
const longTest = longTestOf(test)
const DELTA_MS = 50
const KEYS_OF_A_BATCH = 64

function isComparing(cluster: SmallCluster, signer: number): boolean {
  return cluster.signers[signer]?.isVerifyingLog === true
}

const PAGES = isLongRun ? 5 : 2

/** A cluster with several pages of keys. */
function withManyKeys(pages = PAGES): SmallCluster {
  const cluster = new SmallCluster({ n: 4, deltaMs: DELTA_MS })
  for (let i = 0; i * KEYS_OF_A_BATCH < pages * LIMITS.keysPerBatch; i++) {
    const keys = Array.from({ length: KEYS_OF_A_BATCH }, (_, k) => `key ${i}/${k}`)
    assert.ok(cluster.settle(cluster.propose(i % 4, keys).id))
  }
  return cluster
}

/** Returns the keys whose heads a signer has requested. */
function askedOf(cluster: SmallCluster, signer: number): string[] {
  return cluster
    .sentOf('heads-request')
    .flatMap(({ from, message }) => (from === signer ? [...message.heights.keys()] : []))
}

test('log verification requests heads only for the keys of batches that other signers lack', () => {
  const cluster = withManyKeys()
  cluster.delay = ({ message }) => (message.type === 'certificate' ? undefined : HOP_MS)
  const { id } = cluster.propose(3, ['key 0/0', 'new'])
  assert.ok(cluster.runUntil(() => cluster.signers[3]?.journal.isExecuted(id) === true))
  cluster.crash(3)
  cluster.forget()
  cluster.restart(3)
  assert.ok(cluster.runUntil(() => !isComparing(cluster, 3), 20 * DELTA_MS))
  assert.equal([...new Set(askedOf(cluster, 3))].sort(), ['key 0/0', 'new'])
})

test('the digest of many keys is computed in slices, and matches although the logs grow meanwhile', () => {
  const cluster = withManyKeys(8)
  // The restarted signer executes this batch only after it has requested the digests.
  cluster.delay = ({ to, message }) => (to === 3 && message.type === 'certificate' ? undefined : HOP_MS)
  const { id } = cluster.propose(0, ['key 0/0', 'key 100/0', 'new'])
  assert.ok(cluster.runUntil(() => [0, 1, 2].every((signer) => cluster.signers[signer]?.journal.isExecuted(id))))
  assert.not.ok(cluster.signers[3]?.journal.isExecuted(id))
  cluster.crash(3)
  cluster.forget()
  cluster.delay = ({ message }) => (message.type === 'logs' ? 10 * DELTA_MS : HOP_MS)
  cluster.restart(3)
  assert.ok(cluster.runUntil(() => cluster.sentOf('logs-request').length > 0))
  const requestedAt = cluster.now
  assert.ok(cluster.runUntil(() => cluster.sentOf('logs').length > 0))
  assert.ok(cluster.now > requestedAt + HOP_MS + 10, 'the response takes several slices')
  assert.ok(cluster.runUntil(() => cluster.signers[3]?.journal.isExecuted(id) === true))
  assert.ok(isComparing(cluster, 3))
  assert.ok(cluster.runUntil(() => !isComparing(cluster, 3), 40 * DELTA_MS))
  assert.equal(askedOf(cluster, 3), [])
})

test('log verification compares any number of keys with signers of an older version', () => {
  const cluster = withManyKeys()
  cluster.delay = ({ message }) => (message.type === 'logs-request' ? undefined : 0.9 * DELTA_MS)
  cluster.crash(3)
  cluster.forget()
  cluster.restart(3)
  assert.ok(isComparing(cluster, 3))
  assert.ok(
    cluster.runUntil(() => !isComparing(cluster, 3), cluster.manifest.timing.hopTimeoutMs + 20 * DELTA_MS),
    'it compares for ever',
  )
  assert.ok(new Set(askedOf(cluster, 3)).size >= PAGES * LIMITS.keysPerBatch)
})

test('a log that differs as a whole from the logs of other signers is compared key by key', () => {
  const cluster = withManyKeys()
  cluster.crash(3)
  cluster.forget()
  cluster.restart(3)
  cluster.delay = ({ message }) => (message.type === 'logs' ? undefined : HOP_MS)
  const reached = (cluster.executed[0] ?? []).reduce((all, { batch }) => all.with(batch), new ExecutedWatermark(0))
  for (const from of [0, 1, 2]) cluster.inject(from, 3, { type: 'logs', whole: { reached, digest: 'f'.repeat(64) } })
  cluster.run(HOP_MS)
  assert.ok(isComparing(cluster, 3))
  assert.ok(cluster.runUntil(() => !isComparing(cluster, 3), 20 * DELTA_MS))
  assert.ok(new Set(askedOf(cluster, 3)).size >= PAGES * LIMITS.keysPerBatch)
})

/** A NOTICE of a batch that does not exist. */
function strange(number: number): MessageOf<'notice'> {
  const batchId = number.toString(16).padStart(64, 'a')
  const round = { type: 'order', valueDigest: batchId, proofDigest: batchId, signature: new Uint8Array(64) } as const
  return { type: 'notice', batchId, ballot: 0, heights: new Map(), round }
}

test('a NOTICE of a batch that never arrives causes no log rollback', () => {
  const cluster = new SmallCluster({ n: 7, deltaMs: DELTA_MS })
  for (let i = 0; i < 3; i++) assert.ok(cluster.settle(cluster.propose(0, ['k']).id))
  // The last batch is committed only at its root signer when that signer crashes.
  cluster.delay = ({ from, message }) => (from === 4 && message.type === 'certificate' ? undefined : 10)
  const { id } = cluster.propose(4, ['k'])
  assert.ok(cluster.runUntil(() => cluster.signers[4]?.journal.isExecuted(id) === true))
  cluster.crash(4)
  cluster.delay = () => 10
  cluster.run(300)
  cluster.forget()
  cluster.restart(4)
  cluster.run(4 * DELTA_MS - 10)
  cluster.inject(6, 4, strange(1))
  for (let i = 2; i < 30; i++) {
    cluster.run(2 * DELTA_MS)
    cluster.inject(6, 4, strange(i))
  }
  assert.not.ok(cluster.done.some(({ effect }) => effect.type === 'start-over'))
  assert.not.ok(isComparing(cluster, 4))
  assert.ok(cluster.settle(id))
})

test('NOTICEs of batches that never arrive delay the fast path only once', () => {
  const cluster = new SmallCluster({ n: 7, deltaMs: DELTA_MS })
  for (let i = 0; i < 40; i++) {
    for (let to = 0; to < 6; to++) cluster.inject(6, to, strange(i))
    cluster.run(2 * DELTA_MS)
  }
  const { id } = cluster.propose(0, ['k'])
  const isExecuted = () => cluster.signers.every((signer) => signer?.journal.isExecuted(id))
  for (let i = 40; i < 60 && !isExecuted(); i++) {
    for (let to = 0; to < 6; to++) cluster.inject(6, to, strange(i))
    cluster.run(DELTA_MS)
  }
  assert.ok(isExecuted())
})

test('a signer that lists batches without supplying them does not delay catching up from other signers for long', () => {
  const cluster = new SmallCluster({ n: 7 })
  cluster.crash(5)
  const ids = Array.from({ length: 10 }, (_, i) => {
    const { id } = cluster.propose(i % 3, ['k'])
    assert.ok(cluster.settle(id))
    return id
  })
  cluster.restart(5)
  // The messages of the real signer 6 are not delivered.
  cluster.cut(5, 6)
  cluster.signers[5]?.step({ type: 'connected', now: cluster.now, signer: 6 })
  let invented = 0
  const lie = (): void => {
    cluster.inject(6, 5, { type: 'sync', executed: 1_000_000, digest: 'f'.repeat(64), from: 0 })
    const listed = Array.from({ length: 8 }, () => (++invented).toString(16).padStart(64, 'b'))
    cluster.inject(6, 5, { type: 'page', from: 0, ids: listed, executed: 1_000_000, pruned: 0 })
  }
  const begun = cluster.now
  const isThrough = () => ids.every((id) => cluster.signers[5]?.journal.isExecuted(id))
  while (!isThrough() && cluster.now < begun + 60_000) {
    lie()
    cluster.run(10)
  }
  assert.ok(cluster.now - begun < 2 * cluster.manifest.timing.recoveryTimeoutMs, `it took ${cluster.now - begun} ms`)
})

for (const idsInPage of [60, 1])
  longTest(
    `a signer that supplies batches one by one, and lists ${idsInPage} at once, does not keep a restarted signer from fetching from others`,
    () => {
      const cluster = new SmallCluster({ n: 7 })
      const [victim, liar] = [1, 6]
      cluster.crash(victim)
      const ids = Array.from({ length: 60 }, (_, i) => cluster.propose(0, [`${i}`]).id)
      assert.ok(cluster.settle(...ids))
      cluster.delay = ({ from }) => (from === liar ? undefined : HOP_MS)
      cluster.restart(victim)
      const begun = cluster.now
      const missing = () => ids.filter((id) => !cluster.signers[victim]?.journal.isExecuted(id))
      for (let fedAt = begun; missing().length > 0 && cluster.now - begun < 60_000; cluster.run(HOP_MS / 2)) {
        // The Byzantine signer is asked for its log because it claims to have executed more, and it
        // responds before any other signer can.
        cluster.inject(liar, victim, { type: 'sync', executed: 2 ** 40, digest: ids[0] ?? '', from: 0 })
        const from =
          cluster.sentOf('sync').findLast((sent) => sent.from === victim && sent.to === liar)?.message.from ?? 0
        cluster.inject(liar, victim, {
          type: 'page',
          from,
          ids: missing().slice(0, idsInPage),
          executed: 2 ** 40,
          pruned: 0,
        })
        if (cluster.now - fedAt < 3.5 * cluster.manifest.timing.hopTimeoutMs) continue
        fedAt = cluster.now
        const known = cluster.signers[0]?.journal.get(missing()[0] ?? '')
        if (known?.committed)
          cluster.inject(liar, victim, { type: 'have', batch: known.batch, certificate: known.committed.certificate })
      }
      assert.ok(cluster.now - begun < 30_000, `${missing().length} of 60 are missing after ${cluster.now - begun} ms`)
    },
  )

test.run()
