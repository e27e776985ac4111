/**
 * A certificate means the same at every signer and after every restart, whichever batches the signer
 * has garbage-collected (protocol/votes.md, *Garbage-collected batches*).
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { mergeMultiSignatures, singleSignature } from '../../../../src/lib/base/bls/multi-signature.js'
import { type Id, toHex } from '../../../../src/lib/base/bytes.js'
import { present } from '../../../../src/lib/base/errors.js'
import {
  CompactedJournal,
  findGcHorizon,
  horizonEntryOf,
  keyEntriesAtHorizon,
} from '../../../../src/lib/protocol/core/journal/garbage-collection.js'
import { Journal } from '../../../../src/lib/protocol/core/journal/journal.js'
import { decodeSnapshot, encodeSnapshot } from '../../../../src/lib/protocol/core/journal/snapshot.js'
import { Learner } from '../../../../src/lib/protocol/following/learner.js'
import type { ArrivalView } from '../../../../src/lib/protocol/model/arrival-view.js'
import { type Certificate, certifiedValue, signOrder } from '../../../../src/lib/protocol/model/certificate.js'
import type { MessageOf } from '../../../../src/lib/protocol/model/message.js'
import { voteDigest } from '../../../../src/lib/protocol/model/signed-statement-digests.js'
import { type Batch, makeBatch } from '../../../../src/lib/protocol/model/transaction.js'
import { countedViews, type VoteSet, voteSetOf } from '../../../../src/lib/protocol/model/vote-set.js'
import { slowValue, tallyOf } from '../../../../src/lib/protocol/model/vote-tally.js'
import { change } from '../membership/eviction.js'
import { FAKE, HOP_MS, SmallCluster } from '../small-cluster.js'

const LIAR = 5
const HONEST = [0, 1, 2, 3, 4]

/** Six signers that have executed the batch `old` on the key k. The last one is silent afterwards. */
class Story extends SmallCluster {
  readonly old: Id

  constructor(deltaMs = 0) {
    super({ n: 6, fanout: 5, deltaMs })
    this.old = this.propose(0, ['k']).id
    this.run(1000)
    this.delay = ({ from, to }) => (from === LIAR || to === LIAR ? undefined : HOP_MS)
  }

  journalOf(signer: number): Journal {
    return present(this.signers[signer], 'a running signer').journal
  }

  /** Starts the next epoch, and calls `behindFence` once the fence has arrived everywhere. */
  renew(behindFence = (_fenceId: Id) => {}): this {
    this.submit(1, change(this, { type: 'renew', time: 1 }, this.manifest, 2).transaction)
    assert.ok(this.runUntil(() => HONEST.every((signer) => this.journalOf(signer).fences.length > 0)))
    behindFence(present(this.journalOf(0).fences[0], 'the fence'))
    this.run(3000)
    this.restartEach()
    this.run(1000)
    assert.is(this.journalOf(0).manifest.epoch, 1)
    return this
  }

  /** Returns the journal that a signer would have if it collected the first epoch and restarted. */
  collected(signer: number): Journal {
    const journal = this.journalOf(signer)
    const { clusterId } = this.manifest
    const restored = new Journal(this.manifest)
    restored.restore(
      historyAtHorizon(journal),
      decodeSnapshot(clusterId, encodeSnapshot(clusterId, journal.snapshot())),
    )
    return restored
  }

  /** Lets a running signer collect the first epoch. */
  collect(signer: number): void {
    const journal = this.journalOf(signer)
    const compacted = new CompactedJournal(this.manifest.clusterId, undefined, journal.epochs)
    for (const entry of historyAtHorizon(journal)) compacted.addEntry(entry)
    while (compacted.logs.count < journal.logs.count) compacted.append(journal)
    journal.prune(journal.epochStartPosition)
    journal.garbageCollect(compacted)
  }

  /** Hands a batch of the Byzantine signer to the honest ones, which vote on it. */
  handOut(sequence = 0): Batch {
    const { clusterId, epoch } = this.journalOf(0).manifest
    const body = { epoch, initiator: LIAR, sequence, time: 1, transactions: [this.transaction(['k'])] }
    const batch = makeBatch(FAKE.ed25519, clusterId, present(this.keys[LIAR], 'keys').link, body)
    for (const to of HONEST) this.inject(LIAR, to, { type: 'have', batch, certificate: null })
    return batch
  }

  /** Signs these views in the name of the last signers, and adds the real votes of the others. */
  votes(batchId: Id, views: ArrivalView[], honest = 5 - views.length): VoteSet {
    const { manifest } = this.journalOf(0)
    const real = HONEST.slice(0, honest).map((signer) => ({
      signer,
      view: present(this.journalOf(signer).get(batchId)?.vote, 'a vote').view,
    }))
    const all = [...real, ...views.map((view, i) => ({ signer: LIAR - i, view }))].map((vote) => ({
      ...vote,
      digest: voteDigest(manifest, batchId, vote.view),
    }))
    const shares = all.map(({ signer, digest }) =>
      singleSignature(6, signer, digest, FAKE.bls.sign(present(this.keys[signer], 'keys').bls, digest)),
    )
    const merged = present(mergeMultiSignatures(FAKE.bls, shares), 'the sum of the votes')
    return voteSetOf(merged, new Map(all.map(({ digest, view }) => [toHex(digest), view])))
  }

  fast(batchId: Id, view: ArrivalView): Certificate {
    return { type: 'fast', epoch: this.journalOf(0).manifest.epoch, batchId, votes: this.votes(batchId, [view]) }
  }

  /** A view that names `old` twice: by its height and by its id. */
  get paddedView(): ArrivalView {
    return { heights: new Map([['k', 1]]), pending: [this.old] }
  }

  /** Restarts signers with a certificate in their records, as an earlier release has left them. */
  store(certificate: Certificate, signers: readonly number[]): void {
    for (const signer of signers) {
      this.crash(signer)
      this.records[signer]?.push({ type: 'certificate', certificate })
      this.restart(signer)
    }
  }

  executesEverywhere(batchId: Id): boolean {
    return this.runUntil(() => HONEST.every((signer) => this.journalOf(signer).isExecuted(batchId)))
  }
}

function historyAtHorizon(journal: Journal) {
  const horizon = present(findGcHorizon(journal, journal.logs.count), 'the horizon')
  return [...keyEntriesAtHorizon(journal.logs, horizon), horizonEntryOf(journal.logs, horizon, 0)]
}

test('votes that list a batch of the previous epoch are counted alike before and after its collection', () => {
  const story = new Story().renew()
  const { id, keys } = story.handOut()
  const certificate = story.fast(id, story.paddedView)
  const verdictOf = ({ manifest, logs }: Journal) => [
    certifiedValue(manifest, certificate, keys, logs),
    tallyOf(keys, countedViews(story.votes(id, [story.paddedView])), logs),
  ]
  assert.equal(verdictOf(story.journalOf(0)), verdictOf(story.collected(0)))
})

test('such a certificate of a Byzantine root signer strands no signer', () => {
  const story = new Story().renew()
  for (const signer of HONEST.slice(1)) story.collect(signer)
  const { id } = story.handOut()
  for (const to of HONEST)
    story.inject(LIAR, to, { type: 'certificate', certificate: story.fast(id, story.paddedView) })
  assert.ok(story.executesEverywhere(id))
})

test('a root signer leaves such a vote out, because earlier releases would count it differently', () => {
  const story = new Story().renew()
  const { id } = story.propose(0, ['k'])
  const votes = story.votes(id, [story.paddedView], 0)
  story.inject(LIAR, 0, { type: 'vote', batchId: id, votes, postponed: new Uint8Array(1) })
  assert.ok(story.executesEverywhere(id))
  const certificate = story.journalOf(0).get(id)?.committed?.certificate
  assert.equal(certificate?.type === 'fast' && countedViews(certificate.votes).map(({ count }) => count), [5])
})

test('no signer accepts a value whose predecessor is of the previous epoch', () => {
  const story = new Story().renew()
  const { id, keys } = story.handOut()
  const { manifest, logs } = story.journalOf(0)
  const votes = story.votes(id, [story.paddedView, story.paddedView, story.paddedView])
  const tally = tallyOf(keys, countedViews(votes), logs)
  assert.ok(tally && 'inc' in tally)
  const content = {
    batchId: id,
    ballot: 0,
    value: slowValue(tally, manifest),
    proof: { type: 'votes', votes },
  } as const
  assert.equal(content.value.predecessors, [story.old])
  story.inject(LIAR, 0, {
    type: 'order',
    order: signOrder(FAKE, manifest, present(story.keys[LIAR], 'keys').link, content),
  })
  assert.is(story.journalOf(0).get(id)?.accepted, undefined)
})

test('a certificate that an earlier release has recorded replays, with and without the collected batch', () => {
  const story = new Story().renew()
  const { id } = story.handOut()
  const [collected, certificate] = [story.collected(0), story.fast(id, story.paddedView)]
  collected.apply({ type: 'certificate', certificate })
  story.store(certificate, [0])
  for (const journal of [collected, story.journalOf(0)]) {
    assert.ok(journal.isExecuted(id))
    assert.equal(journal.get(id)?.committed?.value, { base: new Map([['k', 1]]), predecessors: [], tallies: null })
  }
})

test('the other signers adopt that certificate once more than f have executed it', () => {
  const story = new Story().renew()
  story.collect(4)
  const { id } = story.handOut()
  const certificate = story.fast(id, story.paddedView)
  story.store(certificate, [0])
  story.run(20_000)
  assert.not.ok(story.journalOf(2).isDecided(id))
  story.store(certificate, [1])
  assert.ok(story.executesEverywhere(id))
})

test('a peer follows a history with that certificate', () => {
  const story = new Story().renew()
  const learner = new Learner({ manifest: story.manifest, crypto: FAKE })
  learner.restore(
    story.records[0]?.filter(({ type }) => ['batch', 'certificate', 'closing', 'epoch'].includes(type)) ?? [],
  )
  learner.step({ type: 'start', now: 0 })
  learner.step({ type: 'connected', now: 0, signer: 0 })
  const batch = story.handOut()
  const supply = (view: ArrivalView) => {
    const message = { type: 'have', batch, certificate: story.fast(batch.id, view) } as const
    return learner.step({ type: 'message', now: 0, from: 0, message }).some(({ type }) => type === 'execute')
  }
  assert.ok(supply(story.paddedView))
})

test('a batch that was decided behind the fence does not keep a signer from restarting', () => {
  const story = new Story()
  let abandoned = ''
  story.renew((fenceId) => {
    abandoned = story.handOut().id
    // This valid vote gives a lower height than the others, so counting needs the old log.
    const certificate = story.fast(abandoned, { heights: new Map(), pending: [story.old, fenceId].sort() })
    for (const to of HONEST) story.inject(LIAR, to, { type: 'certificate', certificate })
  })
  assert.ok(story.collected(0).get(abandoned)?.committed)
})

test('a committed batch that waits does not postpone garbage collection, and is executed afterwards', () => {
  const story = new Story().renew()
  const [first, second] = [story.handOut(0).id, story.handOut(1).id]
  const commit = (batchId: Id) => {
    const certificate: Certificate = { type: 'fast', epoch: 1, batchId, votes: story.votes(batchId, []) }
    story.inject(LIAR, 0, { type: 'certificate', certificate })
  }
  commit(second)
  assert.equal([...story.journalOf(0).waiting.keys()], [second])
  story.collect(0)
  commit(first)
  assert.equal(story.journalOf(0).logs.executed, [first, second])
})

/** Two batches on the key k in the first epoch, and one in the second. */
function withThreeBatches(deltaMs = 0): Story {
  const story = new Story(deltaMs)
  assert.ok(story.executesEverywhere(story.propose(0, ['k']).id))
  story.renew()
  assert.ok(story.executesEverywhere(story.propose(0, ['k']).id))
  return story
}

const headsAt = ({ logs }: Journal, height: number) =>
  ({ type: 'heads', heads: logs.headsAt(new Map([['k', height]])) }) as const

/** Passes heads from two signers to a peer that has ordered a batch, and returns its new records. */
function recordsAfterHeads(story: Story, learner: Learner, position: number, heads: MessageOf<'heads'>) {
  const { batch, certificate } = present(story.executed[2]?.[position], 'an executed batch')
  for (const signer of HONEST) learner.step({ type: 'connected', now: 0, signer })
  learner.step({ type: 'message', now: 0, from: 2, message: { type: 'have', batch, certificate } })
  assert.ok(learner.journal.isExecuted(batch.id))
  const effects = [0, 1].flatMap((from) => learner.step({ type: 'message', now: 0, from, message: heads }))
  return effects.flatMap((effect) => (effect.type === 'persist' ? effect.record.type : []))
}

test('signers that have collected the start of a log do not contradict a peer that replays it', () => {
  const story = withThreeBatches()
  const recordsAfter = (heads: MessageOf<'heads'>) =>
    recordsAfterHeads(story, new Learner({ manifest: story.manifest, crypto: FAKE, confirm: 2 }), 0, heads)
  const lastCollected = headsAt(story.journalOf(0), 2)
  assert.equal(recordsAfter(headsAt(story.journalOf(0), 1)), ['confirm'])
  story.collect(0)
  assert.equal(recordsAfter(headsAt(story.journalOf(0), 1)), [])
  assert.equal(headsAt(story.journalOf(0), 2), lastCollected)
})

test('signers that are behind do not contradict a peer that has collected the start of a log', () => {
  const story = new Story()
  assert.ok(story.executesEverywhere(story.propose(0, ['k']).id))
  const journal = story.renew().collected(0)
  assert.ok(story.executesEverywhere(story.propose(0, ['k']).id))
  const learner = new Learner({ manifest: journal.manifest, crypto: FAKE, journal, confirm: 2 })
  assert.equal(recordsAfterHeads(story, learner, story.orderAt(2).length - 1, headsAt(story.journalOf(0), 1)), [])
})

test('signers that are behind do not contradict a restarted signer that has collected the start of a log', () => {
  const story = withThreeBatches(50)
  const heads = headsAt(story.journalOf(1), 1)
  story.delay = ({ message }) => (message.type === 'heads' || message.type === 'logs' ? undefined : HOP_MS)
  story.crash(0)
  story.forget()
  story.restart(0)
  story.collect(0)
  assert.ok(story.runUntil(() => story.sentOf('heads-request').filter(({ from }) => from === 0).length >= 4))
  const rollbacks = story.recordsOf(0, 'forget').length
  for (const from of HONEST.slice(1)) story.inject(from, 0, heads)
  story.run(1000)
  assert.equal([story.recordsOf(0, 'forget').length, story.journalOf(0).logs.heightOf('k')], [rollbacks, 3])
  assert.equal(
    story.done.filter(({ effect }) => effect.type === 'start-over'),
    [],
  )
})

test.run()
