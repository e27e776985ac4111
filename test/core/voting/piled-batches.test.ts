// runs in CI
/**
 * No pile of unexecuted batches keeps the signers from voting (protocol/why.md, *Pausing admission*).
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { LIMITS } from '../../../src/lib/core/model/protocol-limits.js'
import type { Batch } from '../../../src/lib/core/model/transaction.js'
import type { Rules } from '../../../src/lib/core/rules-that-tests-can-disable.js'
import { MAX_UNEXECUTED_PER_ROOT } from '../../../src/lib/core/voting/chain-limiter.js'
import { Attack } from '../attack.js'
import { change } from '../membership/eviction.js'

const LIAR = 5
const { pendingPerView, undecidedPerInitiator } = LIMITS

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
}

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

test.run()
