/**
 * After a rollback, a signer must decide a batch again while it holds certificates that build on that batch
 * (ACCEPT-12, GUARD-11, GUARD-16). If they stood in the way, each batch would wait for the other.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { bitmapOf } from '../../../../src/lib/base/bitmap.js'
import { present } from '../../../../src/lib/base/errors.js'
import { AcceptConditions } from '../../../../src/lib/protocol/core/guard/accept-conditions.js'
import { bindingOf } from '../../../../src/lib/protocol/core/guard/void-certificates.js'
import { ALL_RULES } from '../../../../src/lib/protocol/core/rules-that-tests-can-disable.js'
import type { SignerContext } from '../../../../src/lib/protocol/core/shared-signer-state.js'
import type { Certificate } from '../../../../src/lib/protocol/model/certificate.js'
import type { Value } from '../../../../src/lib/protocol/model/vote-tally.js'
import { Attack } from '../attack.js'
import { guardOf } from './parts.js'

const DELTA_MS = 50

/** The journal does not verify signatures. */
function slowCertificate(batchId: string, value: Value): Certificate {
  return {
    type: 'slow',
    epoch: 0,
    batchId,
    ballot: 0,
    value,
    signers: bitmapOf(5, [0, 1, 2, 3]),
    signature: new Uint8Array(96),
  }
}

/** Signer 0 holds a slow certificate of a later batch. That lists no predecessor, but its base may cover `first`. */
function withLaterCertificate(isCovered: boolean) {
  const story = new Attack({ n: 5, liars: [3, 4], deltaMs: DELTA_MS })
  const [first, later] = [story.batch(3), story.batch(4)]
  for (const batch of [first, later]) story.arrive(batch, story.honest)
  const order = story.orderOfVotes(first, story.votes(first, [0, 1, 3, 4]))
  const { journal } = present(story.cluster.signers[0], 'the signer')
  const base = new Map(isCovered ? [['k', 1]] : [])
  journal.apply({ type: 'lock', certificate: slowCertificate(later.id, { ...order.value, base }) })
  return { story, first, order, journal }
}

test('a value whose base must contain a batch does not keep a signer from accepting that batch', () => {
  for (const isCovered of [true, false]) {
    const { story, order } = withLaterCertificate(isCovered)
    story.order(order, [0], 4 * DELTA_MS)
    assert.is(story.cluster.recordsOf(0, 'accept').length, isCovered ? 1 : 0)
  }
})

test('a value whose base must contain a batch does not make its fast certificate void', () => {
  for (const isCovered of [true, false]) {
    const { story, first, journal } = withLaterCertificate(isCovered)
    journal.apply({ type: 'lock', certificate: story.fast(first, [0, 1, 3, 4]) })
    const binding = bindingOf(
      { journal, rules: ALL_RULES } as SignerContext,
      present(journal.get(first.id), 'the batch'),
    )
    assert.is(binding !== undefined, isCovered)
  }
})

for (const type of ['fast', 'slow'])
  test(`votes that cannot be counted yet do not forbid a value that has a ${type} certificate`, () => {
    const story = new Attack({ n: 5, liars: [3, 4], deltaMs: DELTA_MS })
    const [first, later, voters] = [story.batch(3), story.batch(4), [0, 1, 3, 4]]
    for (const batch of [first, later]) story.arrive(batch, story.honest)
    const { journal, components } = present(story.cluster.signers[0], 'the signer')
    const parts = guardOf(components.finality)
    const view = { heights: new Map([['k', 1]]), pending: [] }
    const votes = { entries: [{ view, signers: bitmapOf(5, voters) }], signature: new Uint8Array(96) }
    parts.unevaluated.hold(later.id, 4, { votes, on: { key: 'k', height: 1 }, retry() {} })
    const conditions = new AcceptConditions({ journal, manifest: journal.manifest } as SignerContext, parts)
    const known = present(journal.get(first.id), 'the batch')
    const { value } = story.orderOfVotes(first, story.votes(first, voters))
    assert.ok(conditions.mayContradictUnevaluated(known, value))
    const certificate = type === 'fast' ? story.fast(first, voters) : slowCertificate(first.id, value)
    journal.apply({ type: 'lock', certificate })
    assert.not.ok(conditions.mayContradictUnevaluated(known, present(known.provisional, 'the certificate').value))
  })

test.run()
