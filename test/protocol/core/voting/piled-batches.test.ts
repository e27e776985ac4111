// runs in CI
/**
 * No pile of unexecuted batches keeps the signers from voting (protocol/why.md, *Votes fit*).
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { Rules } from '../../../../src/lib/protocol/core/rules-that-tests-can-disable.js'
import { maxUnexecutedPerRoot } from '../../../../src/lib/protocol/model/cluster-size-limits.js'
import { boundsOf } from '../../../../src/lib/protocol/model/manifest.js'
import { LIMITS } from '../../../../src/lib/protocol/model/protocol-limits.js'
import type { Batch } from '../../../../src/lib/protocol/model/transaction.js'
import { Attack } from '../attack.js'
import { change } from '../membership/eviction.js'
import { batchOf } from '../small-cluster.js'

const LIAR = 5
const MAX_UNEXECUTED_PER_ROOT = maxUnexecutedPerRoot(boundsOf(6, { a: 1, b: 2 }))
const { pendingPerChange, pendingPerView, undecidedPerInitiator } = LIMITS
test.after.each(() => void Object.assign(LIMITS, { pendingPerChange, pendingPerView }))

class PileAttack extends Attack {
  #sequence = 0

  constructor(n = 6, liars = [LIAR], rules: Partial<Rules> = {}, tolerance = '1/2', deltaMs = 0) {
    // A signer that is ignored when the others close the epoch learns of that from them in the next.
    const entersEpochs = rules.backstop === true
    super({ n, liars, tolerance, deltaMs, entersEpochs, rules: { gossip: false, ...rules } })
  }

  batchOn(...keys: string[]): Batch {
    return this.batchWith(LIAR, this.#sequence++, this.cluster.transaction(keys))
  }

  fence(): Batch {
    const { transaction } = change(this.cluster, { type: 'renew', time: 1 }, this.cluster.manifest, 2)
    return this.batchWith(LIAR, this.#sequence++, transaction)
  }

  /** Delivers a batch without waiting for lower sequence numbers. */
  deliver(batch: Batch, signers: readonly number[] = this.honest): void {
    this.arrive(batch, signers)
    for (const signer of signers) this.cluster.signers[signer]?.components.admission.admitOutOfSequence(batch.id)
  }

  holds(batch: Batch): boolean {
    return this.cluster.signers[0]?.journal.hasArrived(batch.id) === true
  }

  executesEverywhere({ id }: Batch): boolean {
    return this.cluster.runUntil(() => this.honest.every((signer) => this.cluster.orderAt(signer).includes(id)))
  }
}

for (const hasFence of [false, true])
  test(`a batch is decided although more batches wait for it than a vote lists in ballot 0${hasFence ? ', and its epoch ends' : ''}`, () => {
    Object.assign(LIMITS, { pendingPerView: 10 })
    const story = new PileAttack()
    const keys = Array.from({ length: LIMITS.pendingPerView + 2 }, (_, i) => `k${i}`)
    const wide = story.batchOn(...keys)
    // The pile is ordered after the wide batch, which a quorum cannot decide without signers 3 and 4.
    story.deliver(wide, [0, 1, 2])
    for (const key of keys) story.deliver(story.batchOn(key))
    story.deliver(wide, [3, 4])
    const last = hasFence ? story.fence() : wide
    story.deliver(last)
    assert.ok(story.executesEverywhere(last))
    assert.ok(story.cluster.orderAt(0).includes(wide.id))
    assert.is(
      story.cluster.recordsOf(3, 'vote').find(({ batchId }) => batchId === wide.id)?.view.pending.length,
      keys.length,
    )
    assert.equal(
      story.cluster.suspicions.filter(({ signer }) => signer !== LIAR),
      [],
    )
  })

test('a Byzantine root signer cannot pile up decided batches, and is served again once they are executed', () => {
  const story = new PileAttack()
  const keys = Array.from({ length: LIMITS.keysPerTransaction }, (_, i) => `k${i}`)
  const undecided = story.batchOn(...keys)
  story.deliver(undecided)
  let piled = 1
  let next = story.batchOn('k0')
  for (story.deliver(next); story.holds(next) && piled <= pendingPerView; story.deliver(next)) {
    story.give(story.fast(next, story.honest), story.honest)
    next = story.batchOn(`k${piled++ % keys.length}`)
  }
  assert.is(piled, MAX_UNEXECUTED_PER_ROOT)
  story.give(story.fast(undecided, story.honest), story.honest)
  story.deliver(next)
  assert.ok(story.holds(next))
})

test('after a fence, a second Byzantine signer can supply only a limited number of batches', () => {
  const story = new PileAttack(11, [LIAR, 10])
  story.deliver(story.fence())
  const batches = Array.from({ length: 4 * undecidedPerInitiator }, (_, i) => story.batchOn(`k${i}`))
  for (const batch of batches) story.cluster.inject(10, 0, { type: 'have', batch, certificate: null })
  // The fence counts towards the limit of its root signer, and one more batch is the first ration.
  assert.is(batches.filter((batch) => story.holds(batch)).length, 2 * undecidedPerInitiator)
})

test('after a fence, Byzantine signers that supply each other’s batches do not fill a signer’s vote', () => {
  Object.assign(LIMITS, { pendingPerView: 10, pendingPerChange: 3 * undecidedPerInitiator })
  const liars = [LIAR, 10]
  const story = new PileAttack(11, liars)
  const { cluster } = story
  // The other signers order the pile after this batch, and its quorum needs the vote of signer 0.
  const first = story.batchOn('k')
  story.deliver(first, story.honest.slice(1))
  story.deliver(story.fence())
  for (const root of liars)
    for (const from of [root, ...liars.filter((liar) => liar !== root)])
      for (let i = 0; i < undecidedPerInitiator; i++) {
        const batch = story.batchWith(root, 0, cluster.transaction(['k']))
        cluster.inject(from, 0, { type: 'have', batch, certificate: null })
      }
  assert.ok(cluster.runUntil(() => cluster.signers[0]?.journal.isDecided(first.id) === true, 20_000))
})

test('an honest root signer stops proposing while many of its batches wait, and then continues', () => {
  // Early recovery would decide the batch for which the others wait.
  const story = new PileAttack(6, [LIAR], { shortWaits: false })
  const { cluster } = story
  story.delayOf = () => 1
  const keys = Array.from({ length: LIMITS.keysPerTransaction }, (_, i) => `k${i}`)
  const undecided = story.batchOn(...keys)
  story.deliver(undecided)
  let lastTxId = ''
  for (let i = 0; i < MAX_UNEXECUTED_PER_ROOT / 2 + 5; i++) {
    lastTxId = cluster.submit(0, cluster.transaction([`k${i % keys.length}`]))
    cluster.run(2)
  }
  assert.is(cluster.signers[0]?.journal.waiting.size, MAX_UNEXECUTED_PER_ROOT / 2)
  story.give(story.fast(undecided, story.honest), story.honest)
  assert.ok(cluster.runUntil(() => cluster.signers[0]?.journal.hasExecuted(lastTxId) === true, 100))
})

test('a root signer that may propose no ordinary batch still proposes a fence', () => {
  const story = new PileAttack(6, [LIAR], { shortWaits: false })
  const { cluster } = story
  story.delayOf = () => 1
  const keys = Array.from({ length: LIMITS.keysPerTransaction }, (_, i) => `k${i}`)
  story.deliver(story.batchOn(...keys))
  for (let i = 0; i < MAX_UNEXECUTED_PER_ROOT / 2 + 5; i++) {
    cluster.submit(0, cluster.transaction([`k${i % keys.length}`]))
    cluster.run(2)
  }
  const journal = cluster.signers[0]?.journal
  cluster.submit(0, change(cluster, { type: 'renew', time: 1 }, cluster.manifest, 2).transaction)
  assert.ok(cluster.runUntil(() => journal?.fences.length === 1))
  assert.is(journal?.waiting.size, MAX_UNEXECUTED_PER_ROOT / 2)
})

test('batches that wait for a lower sequence number count towards the limit of their root signer', () => {
  const story = new PileAttack(31)
  const batches = Array.from({ length: undecidedPerInitiator }, (_, i) =>
    story.batchWith(LIAR, i + 1, story.cluster.transaction([`k${i}`])),
  )
  for (const batch of batches) story.arrive(batch, [0])
  story.arrive(story.batchOn('k'), [0])
  story.cluster.run(story.cluster.manifest.timing.sequenceWaitMs)
  assert.is(batches.filter((batch) => story.holds(batch)).length, maxUnexecutedPerRoot(story.cluster.manifest))
})

const ACCOMPLICE = 6
const LIARS = [LIAR, ACCOMPLICE]
const TOLERANCES = ['1/2', '1/3']

/** A cluster that needs every honest signer, and whose short votes allow a root signer 32 batches. */
function withShortVotes(tolerance = '1/2', deltaMs = 0, backstop = false): PileAttack {
  const n = tolerance === '1/2' ? 11 : 7
  Object.assign(LIMITS, { pendingPerView: 10, pendingPerChange: 84 * (n - LIARS.length) })
  const story = new PileAttack(n, LIARS, { backstop }, tolerance, deltaMs)
  assert.is(maxUnexecutedPerRoot(story.cluster.manifest), 32)
  return story
}

for (const tolerance of TOLERANCES)
  test(`Byzantine root signers that hand other batches to each honest signer do not fill a vote, at ${tolerance}`, () => {
    const story = withShortVotes(tolerance)
    const { cluster } = story
    // The other signers order the pile after this batch, and its quorum needs the vote of signer 0.
    const first = story.batchOn('k')
    story.isHeld = ({ message }) => batchOf(message) !== first.id
    story.deliver(first, story.honest.slice(1))
    for (const root of LIARS)
      for (const holder of story.honest.toReversed())
        for (let i = 0; i < undecidedPerInitiator; i++) {
          const batch = story.batchWith(root, 0, cluster.transaction(['k']))
          story.arrive(batch, [holder])
          if (holder === 0 || !cluster.signers[holder]?.journal.hasArrived(batch.id)) continue
          // With three holders, the batch is needed.
          for (const from of [...LIARS, holder]) cluster.inject(from, 0, { type: 'have', batch, certificate: null })
        }
    story.isHeld = ({ message }) => ![first.id, undefined].includes(batchOf(message))
    story.deliver(first, [0])
    assert.ok(cluster.runUntil(() => cluster.signers[0]?.journal.isDecided(first.id) === true, 12_000))
  })

/** Gives a signer as many batches of a Byzantine root signer as it takes, and returns them. */
function fill(story: PileAttack, signer: number): Batch[] {
  const batches = Array.from({ length: undecidedPerInitiator }, (_, i) =>
    story.batchWith(LIAR, 0, story.cluster.transaction([`k${signer} ${i}`])),
  )
  for (const batch of batches) story.cluster.inject(ACCOMPLICE, signer, { type: 'have', batch, certificate: null })
  return batches.filter(({ id }) => story.cluster.signers[signer]?.journal.hasArrived(id))
}

for (const tolerance of TOLERANCES)
  test(`a fence does not lift the limit, and its epoch ends although each signer holds other batches, at ${tolerance}`, () => {
    const story = withShortVotes(tolerance)
    for (const signer of story.honest) assert.is(fill(story, signer).length, 32)
    const fence = story.fence()
    story.deliver(fence)
    assert.equal(fill(story, 0), [])
    assert.ok(story.executesEverywhere(fence))
  })

for (const tolerance of TOLERANCES)
  test(`an epoch ends although each signer holds another fence of a root signer that is at its limit, at ${tolerance}`, () => {
    const story = withShortVotes(tolerance)
    const { cluster } = story
    const fences = story.honest.map((signer) => {
      const fence = story.fence()
      story.deliver(fence, [signer])
      fill(story, signer)
      return fence.id
    })
    const hasEnded = (signer: number) => cluster.orderAt(signer).some((batchId) => fences.includes(batchId))
    assert.ok(cluster.runUntil(() => story.honest.every(hasEnded)))
  })

for (const backstop of [false, true])
  test(`an epoch ends although the signers request each other’s fences that wait for a lower sequence number, ${backstop ? 'with' : 'without'} the backstop`, () => {
    const story = withShortVotes('1/3', 0, backstop)
    const { cluster, honest } = story
    const { transaction } = change(cluster, { type: 'renew', time: 1 }, cluster.manifest, 2)
    story.isHeld = ({ message }) => message.type !== 'have'
    for (const signer of honest) story.deliver(story.fence(), [signer])
    // If each pair of signers shared a fence of its own, no fence would have three holders.
    for (let turn = 1; turn < honest.length; turn++) {
      const pairs = honest.map((holder) => {
        const fence = story.batchWith(LIAR, 1000 * turn + holder, transaction)
        const requester = (holder + turn) % honest.length
        // A missing batch is requested from every signer, and these requests are slow.
        cluster.inject(LIAR, requester, {
          type: 'timeout',
          batchId: fence.id,
          ballot: 1,
          signature: new Uint8Array(96),
        })
        return { fence, holder, requester }
      })
      const requestOf = ({ fence, holder, requester }: (typeof pairs)[number]) =>
        cluster
          .sentOf('fetch')
          .find(({ from, to, message }) => from === requester && to === holder && message.ids.includes(fence.id))
      for (let waits = 0; waits < 100 && !pairs.every(requestOf); waits++) cluster.run(5000)
      for (const pair of pairs) {
        const request = requestOf(pair)
        assert.ok(request)
        story.arrive(pair.fence, [pair.holder])
        cluster.inject(pair.requester, pair.holder, request.message)
      }
      cluster.run(cluster.manifest.timing.hopTimeoutMs)
      cluster.forget()
    }
    for (const signer of honest) fill(story, signer)
    story.isHeld = () => false
    assert.ok(cluster.runUntil(() => honest.every((signer) => cluster.orderAt(signer).length > 0), 200_000))
  })

test('with the guard, an epoch ends although each signer has announced another fence to each other one', () => {
  const story = withShortVotes('1/2', 50)
  const { cluster, honest } = story
  const { transaction } = change(cluster, { type: 'renew', time: 1 }, cluster.manifest, 2)
  story.isHeld = () => true
  for (const signer of honest) story.deliver(story.fence(), [signer])
  for (let turn = 1; turn < honest.length; turn++) {
    cluster.run(cluster.manifest.timing.hopTimeoutMs)
    for (const [i, holder] of honest.entries()) {
      const fence = story.batchWith(LIAR, 0, { ...transaction, nonce: Uint8Array.of(turn, holder) })
      story.deliver(fence, [holder])
      // Only one link of the signer works when it announces the round.
      story.isHeld = ({ to, message }) => message.type !== 'have' || to !== honest[(i + turn) % honest.length]
      story.order(story.orderOfVotes(fence, story.votes(fence, LIARS)), [holder], 0)
      story.isHeld = () => true
    }
  }
  cluster.run(cluster.manifest.timing.sequenceWaitMs)
  // Further fences bring the root signer to its limit.
  while ((cluster.signers[0]?.journal.fences.length ?? 0) < 32 && cluster.now < 60_000) {
    cluster.run(cluster.manifest.timing.hopTimeoutMs)
    for (const signer of honest) story.deliver(story.fence(), [signer])
  }
  story.isHeld = () => false
  const journals = honest.map((signer) => cluster.signers[signer]?.journal)
  assert.ok(cluster.runUntil(() => journals.every((one) => one?.fences.some((id) => one.isDecided(id))), 40_000))
})

test('a signer supplies its first fence before another, and takes only one of each supplier beyond the limit', () => {
  const story = withShortVotes()
  const { cluster } = story
  story.isHeld = () => true
  const [first, second, third] = [story.fence(), story.fence(), story.fence()]
  story.deliver(first, [0])
  fill(story, 0)
  for (const batch of [second, third]) {
    cluster.run(cluster.manifest.timing.hopTimeoutMs)
    cluster.inject(ACCOMPLICE, 0, { type: 'have', batch, certificate: null })
  }
  cluster.run(cluster.manifest.timing.sequenceWaitMs)
  assert.equal(cluster.signers[0]?.journal.fences, [first.id, second.id])
  cluster.forget()
  cluster.inject(1, 0, { type: 'fetch', ids: [second.id] })
  assert.equal(
    cluster.sentOf('have').map(({ message }) => message.batch.id),
    [first.id, second.id],
  )
})

test('only one of the fences that wait for a lower sequence number counts as the first', () => {
  const story = withShortVotes('1/3')
  const { cluster } = story
  const { transaction } = change(cluster, { type: 'renew', time: 1 }, cluster.manifest, 2)
  story.isHeld = () => true
  fill(story, 0)
  for (let i = 0; i < undecidedPerInitiator; i++) story.arrive(story.batchWith(LIAR, 1000 + i, transaction), [0])
  cluster.run(2 * cluster.manifest.timing.sequenceWaitMs)
  assert.is(cluster.signers[0]?.journal.fences.length, 1)
})

test.run()
