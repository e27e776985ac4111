// runs in CI
/**
 * A certificate can wait at a signer for its batch or for earlier batches. The others may replace it
 * meanwhile, and the signer must not take it for new when the wait ends.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../../../src/lib/base/errors.js'
import { RETRIES_PER_BATCH } from '../../../../src/lib/protocol/core/sync/batch-fetcher.js'
import type { Certificate } from '../../../../src/lib/protocol/model/certificate.js'
import { THRESHOLDS } from '../../../../src/lib/protocol/model/thresholds.js'
import type { Batch } from '../../../../src/lib/protocol/model/transaction.js'
import { countedViews } from '../../../../src/lib/protocol/model/vote-set.js'
import { slowValue, tallyOf } from '../../../../src/lib/protocol/model/vote-tally.js'
import { view } from '../../model/evidence-samples.js'
import { Attack, HIDING_LOGS } from '../attack.js'
import { fastWith } from '../finality/votes-with-heights.js'

const DELTA_MS = 50
const LIARS = [6, 7, 8]
const OTHERS = [0, 1, 2, 3, 4]
const AWAY = 5

/** Signer 5 is cut off while the others replace a hidden fast certificate for B. */
class Story extends Attack {
  readonly b = this.batch(6)
  readonly u = this.batch(7)

  constructor() {
    super({ n: 9, liars: LIARS, deltaMs: DELTA_MS, rules: HIDING_LOGS })
  }

  /** The Byzantine signers give the same height as the others. */
  #certificateOf(batch: Batch, signers: readonly number[], earlier: readonly Batch[] = []): Certificate {
    const height = this.cluster.orderAt(0).length
    const ids = earlier.map(({ id }) => id)
    return fastWith(this, batch, [...signers, ...LIARS], view(ids, height > 0 ? [['k', height]] : []))
  }

  hideCertificate(): Certificate {
    this.arrive(this.u, [4])
    this.arrive(this.b, OTHERS)
    this.arrive(this.u, OTHERS)
    return this.#certificateOf(this.b, [0, 1, 2, 3])
  }

  /** Decides B and U so that they list each other, which no later check of the order reveals. */
  replaceIt(): void {
    const { manifest, signers } = this.cluster
    const orders = [this.b, this.u].map((batch) => {
      const signed = this.#certificateOf(batch, OTHERS, batch === this.b ? [this.u] : [])
      if (signed.type !== 'fast') throw new Error('there are no votes')
      const { votes } = signed
      const tally = tallyOf(batch.keys, countedViews(votes), present(signers[0], 'a signer').journal.logs)
      if (!tally || 'behindOn' in tally) throw new Error('the votes do not count together')
      return this.forged(batch, slowValue(tally, manifest), { type: 'votes', votes })
    })
    for (const order of orders) {
      this.order(order, OTHERS, 3 * DELTA_MS)
      this.give(this.certified(order), OTHERS)
    }
    assert.ok(this.cluster.orderAt(0).includes(this.b.id))
  }

  leave(): void {
    for (const other of OTHERS) this.cluster.cut(AWAY, other)
  }

  comeBack(): void {
    for (const other of OTHERS) this.cluster.join(AWAY, other)
  }

  /** A Byzantine signer lists a long log, so that signer 5 reads no other and seems far behind. */
  distract(ids = ['cd'.repeat(32)]): void {
    const executed = 100_000
    this.cluster.inject(6, AWAY, { type: 'sync', executed, digest: 'ab'.repeat(32), from: 0 })
    this.cluster.inject(6, AWAY, { type: 'page', from: 0, ids, executed, pruned: 0 })
  }

  assertAgreement(): void {
    this.cluster.run(10_000)
    assert.equal([...new Set(this.committed(this.b))], [this.u.id])
    assert.equal(this.cluster.orderAt(AWAY), this.cluster.orderAt(0))
  }
}

test('GUARD-20: a certificate that has waited for its batch may be outdated', () => {
  const story = new Story()
  story.give(story.hideCertificate(), [AWAY])
  story.leave()
  story.replaceIt()
  story.comeBack()
  story.assertAgreement()
})

test('GUARD-12: a certificate that has waited for earlier batches does not displace a higher lock', () => {
  const story = new Story()
  const { cluster } = story
  const first = story.batch(8)
  story.leave()
  story.arrive(first, OTHERS)
  const certificate = story.fast(first, [...OTHERS, ...LIARS])
  story.give(certificate, OTHERS)
  cluster.run(2 * cluster.manifest.timing.reachBackMs)
  const batch = story.b
  cluster.inject(6, AWAY, { type: 'have', batch, certificate: story.hideCertificate() })
  story.replaceIt()
  story.comeBack()
  cluster.inject(6, AWAY, { type: 'have', batch: first, certificate })
  story.assertAgreement()
})

test('GUARD-19: a doubtful certificate that has waited for earlier batches may be outdated', () => {
  const story = new Story()
  const { cluster } = story
  const first = story.batch(8)
  story.leave()
  story.arrive(first, OTHERS)
  const certificate = story.fast(first, [...OTHERS, ...LIARS])
  story.give(certificate, OTHERS)
  cluster.run(2 * cluster.manifest.timing.reachBackMs)
  story.hideCertificate()
  const batch = story.b
  const doubtful = fastWith(story, batch, [0, 1, 2, 3, ...LIARS], view([first.id]))
  cluster.inject(6, AWAY, { type: 'have', batch, certificate: doubtful })
  story.replaceIt()
  // The certificate becomes a lock after the links have opened, and before the others list their logs.
  cluster.inject(6, AWAY, { type: 'have', batch: first, certificate })
  cluster.run(2 * DELTA_MS - 1)
  story.comeBack()
  story.assertAgreement()
})

for (const isDistracted of [false, true]) {
  const state = isDistracted ? 'seems far behind' : 'reads honest logs'

  test(`GUARD-32: a signer that ${state} hears objections to a certificate that waits for earlier batches`, () => {
    const story = new Story()
    const { cluster } = story
    const first = story.batch(8)
    // The links have failed, but the signer has not noticed yet.
    story.isHeld = ({ to, from }) => to === AWAY || from === AWAY
    story.arrive(first, OTHERS)
    const certificate = story.fast(first, [...OTHERS, ...LIARS])
    story.give(certificate, OTHERS)
    cluster.run(2 * cluster.manifest.timing.reachBackMs)
    story.arrive(story.b, [AWAY])
    story.give(story.hideCertificate(), [AWAY])
    story.leave()
    story.replaceIt()
    story.isHeld = () => false
    if (isDistracted) story.distract()
    story.comeBack()
    cluster.run(DELTA_MS)
    cluster.inject(6, AWAY, { type: 'have', batch: first, certificate })
    story.assertAgreement()
  })

  test(`GUARD-19: a signer that ${state} does not rely on an inquiry from before it was cut off`, () => {
    const story = new Story()
    const certificate = story.hideCertificate()
    const indecisive = story.fast(story.b, [0, 1, 2, 4, ...LIARS])
    story.cluster.inject(6, AWAY, { type: 'have', batch: story.b, certificate: indecisive })
    story.leave()
    story.replaceIt()
    if (isDistracted) story.distract()
    story.comeBack()
    story.cluster.run((isDistracted ? 3 : 30) * DELTA_MS)
    story.give(certificate, [AWAY])
    story.assertAgreement()
  })
}

for (const type of ['certificate', 'have'] as const)
  test(`GUARD-32: a replacement in a ${type} message that waits to be vouched for outlasts a commit`, () => {
    const story = new Story()
    const { cluster, b: batch } = story
    story.arrive(batch, [AWAY])
    // The signer is frozen, and its links lose messages.
    story.isHeld = ({ to, from }) => to === AWAY || from === AWAY
    const outdated = story.hideCertificate()
    story.replaceIt()
    const { certificate } = present(cluster.signers[0]?.journal.get(batch.id)?.committed, 'a decision')
    const ids = [batch.id, ...Array.from({ length: THRESHOLDS.attestedBatches }, (_, i) => `${i}`.padStart(64, '0'))]
    story.distract(ids)
    cluster.inject(0, AWAY, type === 'have' ? { type, batch, certificate } : { type, certificate })
    // No certificate waits for a repeated query.
    story.distract([...ids, ...ids])
    story.give(outdated, [AWAY])
    assert.is(story.committed(batch)[AWAY], '')
    story.isHeld = ({ message }) => message.type === 'certificate'
    story.assertAgreement()
  })

for (const orders of [1, RETRIES_PER_BATCH])
  test(`GUARD-11: votes that decide nothing stop no batch once they can be counted, behind ${orders} ORDERs`, () => {
    const story = new Attack({ n: 7, liars: [6], deltaMs: DELTA_MS })
    const { cluster } = story
    const onKey = (sequence: number) => story.batchWith(6, sequence, cluster.transaction(['k']))
    const [first, b, u] = [onKey(0), onKey(1), onKey(1)]
    const voters = [1, 2, 3, 4, 5]
    story.arrive(first, story.honest)
    const certificate = story.fast(first, story.honest)
    story.isHeld = ({ to }) => to === 0
    story.give(certificate, voters)
    cluster.run(2 * cluster.manifest.timing.reachBackMs)
    story.arrive(u, [1, 2, 3])
    story.arrive(b, story.honest)
    const indecisive = fastWith(story, b, [...voters, 6], view([], [['k', 1]]))
    if (indecisive.type !== 'fast') throw new Error('there are no votes')
    story.give(indecisive, [0])
    // The ORDER waits for the same batch as the certificate, and each copy takes a place.
    const value = { base: new Map([['k', 1]]), predecessors: [], tallies: null }
    const order = story.forged(b, value, { type: 'votes', votes: indecisive.votes })
    for (let i = 0; i < orders; i++) cluster.inject(6, 0, { type: 'order', order })
    assert.equal(cluster.orderAt(0), [])
    story.isHeld = () => false
    story.give(certificate, [0])
    assert.ok(cluster.runUntil(() => story.honest.every((signer) => cluster.orderAt(signer).includes(b.id)), 300_000))
  })

test.run()
