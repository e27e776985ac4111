/** An order file proves the order of the signed reports, and states what it leaves open. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { MusigError } from '../../../src/lib/base/errors.js'
import { SeededRandom } from '../../../src/lib/base/prng.js'
import { judgeEvidence } from '../../../src/lib/inspect/verification/verify-evidence.js'
import { manifestToJson } from '../../../src/lib/protocol/model/manifest.js'
import type { CertifiedBatch } from '../../../src/lib/protocol/model/order-file.js'
import { loadManifest, verifyOrder } from '../../../src/pure.js'
import { FAKE } from '../../protocol/core/small-cluster.js'
import { assertTamperProof, provedBy, SignedOrder, START_US, seed, verify } from '../order-file-fixture.js'

function assertViolation(order: SignedOrder, batches: CertifiedBatch[], index: number, reason: RegExp): void {
  const verdict = verify(order.genesis, order.file(...batches))
  assert.ok(!verdict.valid)
  assert.match(verdict.reason, reason)
  assert.is(verdict.batchId, batches[index]?.batch.id)
}

test('the verdict of the pure library has the majority times, and marks duplicates', () => {
  const order = new SignedOrder(FAKE)
  const one = order.batch({ sequence: 0, arrived: ['a', 'b', 'c'], listed: ['a', 'b'] })
  const two = order.batch({ sequence: 1, arrived: ['b', 'c'] })
  const genesis = loadManifest(manifestToJson(order.genesis), { crypto: FAKE })
  const verdict = verifyOrder(genesis, order.file(order.decide(one, 0), order.decide(two, 1)), { crypto: FAKE })
  assert.ok(verdict.valid)
  const at = (name: string, us: number, duplicateOf: string | null = null) => ({
    txId: order.txId(name),
    majorityTimeUs: START_US + us,
    signer: 2,
    duplicateOf,
  })
  assert.equal(
    verdict.batches.map(({ transactions }) => transactions),
    [
      [at('a', 2), at('b', 12)],
      [at('b', 1_000_002, one.id), at('c', 1_000_012)],
    ],
  )
  assert.equal([verdict.doubts, verdict.evidence, verdict.batches[0]?.watermarkUs], [[], [], START_US + 500])
})

test('a decided batch that reorders, drops or inserts a transaction is the first violation', () => {
  const order = new SignedOrder(FAKE)
  const good = order.decide(order.batch({ sequence: 0, arrived: ['x'] }), 0)
  for (const [listed, index] of [
    [['b', 'a'], 0],
    [['a', 'c'], 1],
    [['a', 'b', 'c', 'z'], 3],
  ] as const) {
    const bad = [1, 2].map((sequence) =>
      order.decide(order.batch({ sequence, arrived: ['a', 'b', 'c'], listed: [...listed] }), sequence),
    )
    assertViolation(order, [good, ...bad], 1, new RegExp(`breaks the rule of fair order: transaction ${index} is not`))
  }
  assertViolation(
    order,
    [order.decide(good.batch, 0, [], [0, 1])],
    0,
    /does not prove that it was decided: 2 signatures/,
  )
  assertViolation(order, [good, good], 1, /lists the batch twice/)
})

test('batches in another order than that of their certificates are a violation', () => {
  const order = new SignedOrder(FAKE)
  const [a, b] = [order.batch({ sequence: 0, arrived: ['a'] }), order.batch({ root: 1, sequence: 0, arrived: ['b'] })]
  const first = order.decide(a, 7)
  for (const second of [order.decide(b, 8), order.decide(b, 7, [a])]) {
    assert.equal(provedBy(order.genesis, order.file(first, second)).doubts, [])
    assertViolation(order, [second, first], 1, new RegExp(`after batch ${b.id}, but their certificates put it first`))
  }
})

test('the order within a dependency cycle is reported as open', () => {
  const order = new SignedOrder(FAKE)
  const make = (root: number) => order.batch({ root, sequence: 0, arrived: [`${root}`] })
  const [a, b, c] = [make(0), make(1), make(2)]
  const doubtsOf = (...batches: CertifiedBatch[]) =>
    provedBy(order.genesis, order.file(...batches)).doubts.map(({ type, batchIds }) => [type, ...batchIds])
  assert.equal(doubtsOf(order.decide(a, 0, [b]), order.decide(b, 0, [a])), [['order', a.id, b.id]])
  assert.equal(doubtsOf(order.decide(a, 0, [b]), order.decide(b, 0, [c]), order.decide(c, 0, [a])), [
    ['order', a.id, b.id],
    ['order', b.id, c.id],
  ])
})

test('a missing batch shows as a gap in the sequence numbers of its root, or in the heights', () => {
  const order = new SignedOrder(FAKE)
  const first = order.decide(order.batch({ sequence: 0, arrived: ['a'] }), 3)
  const gapsBefore = (sequence: number, height: number) => {
    const next = order.decide(order.batch({ sequence, arrived: ['b'] }), height)
    return provedBy(order.genesis, order.file(first, next)).doubts.map(({ type, reason }) => `${type}: ${reason}`)
  }
  assert.equal(gapsBefore(1, 4), [])
  assert.equal(gapsBefore(2, 4), ['gap: root signer 0 numbered them 0 and 2'])
  assert.equal(gapsBefore(1, 5), ['gap: the later certificate counts more batches on k than the file has'])
})

test('two reports with one number in a file are evidence that verifies on its own', () => {
  const order = new SignedOrder(FAKE)
  const batches = [0, 1, 2].map((sequence) =>
    order.decide(order.batch({ sequence, arrived: [`${sequence}`], reportNumber: 9 }), sequence),
  )
  const { evidence } = provedBy(order.genesis, order.file(...batches))
  assert.equal(
    evidence.map(({ signer, epoch }) => [signer, epoch]),
    [[3, 0]],
  )
  const { valid, kind, signers } = judgeEvidence(FAKE, [order.genesis], evidence[0]?.document, 'document').verdict
  assert.equal([valid, kind, signers], [true, 'double-report', [3]])
})

test('changing any field makes a file invalid', () => {
  const order = new SignedOrder(FAKE)
  const [a, b] = [order.batch({ sequence: 0, arrived: ['a', 'b'] }), order.batch({ sequence: 1, arrived: ['c'] })]
  assertTamperProof(order.genesis, order.file(order.decide(a, 3), order.decide(b, 3, [a])))
})

test('changing any byte of a batch makes a file invalid', () => {
  const order = new SignedOrder(FAKE)
  const certified = order.decide(order.batch({ sequence: 0, arrived: ['a'] }), 0)
  const random = new SeededRandom(seed)
  for (const [i, byte] of certified.batch.bytes.entries()) {
    const bytes = certified.batch.bytes.with(i, byte ^ (1 << Math.floor(8 * random.fraction())))
    try {
      assert.not.ok(
        verify(order.genesis, order.file({ ...certified, batch: { ...certified.batch, bytes } })).valid,
        `seed ${seed}: byte ${i}`,
      )
    } catch (error) {
      if (!(error instanceof MusigError) || error.code !== 'BAD_ENCODING') throw error
    }
  }
})

test.run()
