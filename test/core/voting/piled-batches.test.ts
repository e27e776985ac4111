// runs in CI
/**
 * No pile of unexecuted batches keeps the signers from voting (protocol/why.md, *Votes fit*).
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { pendingLimitInPromise } from '../../../src/lib/core/model/arrival-view.js'
import { LIMITS } from '../../../src/lib/core/model/protocol-limits.js'
import type { Batch } from '../../../src/lib/core/model/transaction.js'
import type { Rules } from '../../../src/lib/core/rules-that-tests-can-disable.js'
import { MAX_UNEXECUTED_PER_ROOT } from '../../../src/lib/core/voting/chain-limiter.js'
import { Attack } from '../attack.js'
import { change } from '../membership/eviction.js'

const LIAR = 5
const { pendingPerChange, pendingPerView, undecidedPerInitiator } = LIMITS
test.after.each(() => void Object.assign(LIMITS, { pendingPerChange, pendingPerView }))

class PileAttack extends Attack {
  #sequence = 0

  constructor(n = 6, liars = [LIAR], rules: Partial<Rules> = {}) {
    super({ n, liars, rules: { gossip: false, ...rules } })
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

test('the admission limits let every vote fit in the cluster sizes that the guarantees state', () => {
  const honest = MAX_UNEXECUTED_PER_ROOT / 2
  const byzantine = MAX_UNEXECUTED_PER_ROOT + 3 * undecidedPerInitiator
  for (let n = 1; n <= 23; n++) {
    // The limit is lowest if the quorum needs all signers.
    const limit = pendingLimitInPromise(['k'], n)
    assert.ok(n * honest <= limit, `${n} honest signers`)
    assert.ok(n > 12 || (n - 1) * (honest + byzantine) <= limit, `one Byzantine signer of ${n}`)
  }
})

test('a quorum of the longest votes fits into an ORDER', () => {
  for (let quorum = 1; quorum <= LIMITS.promisesBytes / LIMITS.viewBytes; quorum++) {
    const bytes = LIMITS.viewBytes + 34 * (pendingLimitInPromise(['k'], quorum) - pendingPerView)
    assert.ok(quorum * bytes <= LIMITS.promisesBytes, `a quorum of ${quorum}`)
  }
})

test.run()
