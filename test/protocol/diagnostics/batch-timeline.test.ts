/**
 * Tests the timeline events that a signer records for batches, and the limits on the number of
 * batches and of events per kind.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { Effect, Event } from '../../../src/lib/protocol/core/events-and-effects.js'
import { BatchTimeline } from '../../../src/lib/protocol/diagnostics/batch-timeline.js'
import type { Message } from '../../../src/lib/protocol/model/message.js'
import { LIMITS } from '../../../src/lib/protocol/model/protocol-limits.js'
import type { Batch } from '../../../src/lib/protocol/model/transaction.js'

const hex = (i: number) => i.toString(16).padStart(64, '0')
const batch = (i: number): Batch => ({ id: hex(i) }) as Batch
const arrives = (i: number): Effect => ({ type: 'persist', record: { type: 'batch', batch: batch(i) } })
const tick = (now: number): Event => ({ type: 'tick', now })
const message = (now: number, from: number, of: Message): Event => ({ type: 'message', now, from, message: of })
const vote = (i: number): Message => ({ type: 'vote', batchId: hex(i), votes: null, postponed: new Uint8Array(1) })

test('timeline events are recorded in order, with the remote signer and the ballot', () => {
  const moments = new BatchTimeline()
  const propose: Message = { type: 'propose', batch: batch(1), reference: { heights: new Map(), pending: [] } }
  moments.recordStep(message(1, 4, propose), [arrives(1)])
  moments.recordStep(message(2, 5, propose), [])
  moments.recordStep(tick(3), [
    { type: 'suspect', signer: 7, kind: 'late', code: 'late-vote', reason: 'late in 1b', batchId: hex(1) },
    {
      type: 'suspect',
      signer: 7,
      kind: 'invalid',
      code: 'invalid-promise',
      reason: 'an invalid PROMISE',
      batchId: hex(1),
    },
  ])
  const wanted = { type: 'timeout', batchId: hex(1), ballot: 2, signature: new Uint8Array(96) } as const
  moments.recordStep(tick(4), [
    { type: 'send', to: 0, message: wanted },
    { type: 'send', to: 1, message: wanted },
    { type: 'persist', record: { type: 'promise', batchId: hex(1), ballot: 2 } },
  ])
  assert.equal(moments.of(hex(1)), [
    { what: 'proposed', at: 1, signer: 4 },
    { what: 'proposed', at: 2, signer: 5 },
    { what: 'late', at: 3, signer: 7 },
    { what: 'timed out', at: 4, ballot: 2 },
    { what: 'promised', at: 4, ballot: 2 },
  ])
})

test('a batch that waited for another batch of its root signer is attributed to its own proposer, not to the sender of the other batch', () => {
  const moments = new BatchTimeline()
  const propose = (i: number): Message => ({
    type: 'propose',
    batch: batch(i),
    reference: { heights: new Map(), pending: [] },
  })
  moments.recordStep(message(1, 4, propose(2)), [])
  moments.recordStep(message(2, 5, propose(1)), [arrives(1), arrives(2)])
  assert.equal(moments.of(hex(1)), [{ what: 'proposed', at: 2, signer: 5 }])
  assert.equal(moments.of(hex(2)), [{ what: 'proposed', at: 2, signer: 4 }])
})

test('a batch that arrived in a message other than a proposal has no recorded proposer', () => {
  const moments = new BatchTimeline()
  moments.recordStep(message(1, 4, vote(1)), [arrives(1)])
  assert.equal(moments.of(hex(1))?.[0], { what: 'proposed', at: 1 })
})

test('messages about unknown batches are not recorded', () => {
  const moments = new BatchTimeline()
  moments.recordStep(message(1, 3, vote(1)), [])
  assert.is(moments.of(hex(1)), undefined)
})

test('the number of remembered batches is limited, and the oldest batch is dropped first', () => {
  const moments = new BatchTimeline()
  for (let i = 0; i <= LIMITS.timedBatches; i++) moments.recordStep(tick(i), [arrives(i)])
  assert.is([...moments.all()].length, LIMITS.timedBatches)
  assert.is(moments.of(hex(0)), undefined)
  assert.ok(moments.of(hex(1)))
})

test('the number of events of one kind is limited, and the latest event is always kept', () => {
  const moments = new BatchTimeline()
  moments.recordStep(tick(0), [arrives(1)])
  for (let i = 1; i <= 500; i++) moments.recordStep(message(i, i, vote(1)), [])
  const votes = moments.of(hex(1))?.filter(({ what }) => what === 'vote received') ?? []
  assert.is(votes.length, LIMITS.momentsOfAKind)
  assert.is(votes.at(-1)?.at, 500)
})

test('messages that arrive after the decision are not recorded, so the last recorded vote is the one that the decision waited for', () => {
  const moments = new BatchTimeline()
  moments.recordStep(tick(0), [arrives(1)])
  moments.recordStep(message(1, 2, vote(1)), [
    { type: 'persist', record: { type: 'certificate', certificate: { type: 'fast', batchId: hex(1) } } } as Effect,
  ])
  moments.recordStep(message(2, 3, vote(1)), [])
  assert.equal(
    moments.of(hex(1))?.map(({ what, at }) => [what, at]),
    [
      ['proposed', 0],
      ['vote received', 1],
      ['certified', 1],
    ],
  )
})

test.run()
