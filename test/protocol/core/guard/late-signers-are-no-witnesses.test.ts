// runs in CI
/**
 * Byzantine signers withhold their reports of a fence, so that some honest signers enter the next
 * epoch late. Those are correct, but have missed the NOTICE messages of that epoch.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../../../src/lib/base/errors.js'
import { Signer } from '../../../../src/lib/protocol/core/signer.js'
import { type Certificate, digestsOf } from '../../../../src/lib/protocol/model/certificate.js'
import { valueDigest } from '../../../../src/lib/protocol/model/signed-statement-digests.js'
import type { Batch } from '../../../../src/lib/protocol/model/transaction.js'
import { countedViews } from '../../../../src/lib/protocol/model/vote-set.js'
import { slowValue, tallyOf } from '../../../../src/lib/protocol/model/vote-tally.js'
import { Liars, view } from '../../model/evidence-samples.js'
import { change } from '../membership/eviction.js'
import { FAKE, SmallCluster } from '../small-cluster.js'

const DELTA_MS = 50
const LATE = [0, 1]

/** The Byzantine signers run like honest ones, but ignore the `deciders` in the second epoch. */
class Story extends SmallCluster {
  readonly b: Batch
  readonly u: Batch
  readonly #forger: Liars

  constructor(
    n: number,
    readonly deciders: readonly number[],
    readonly liars: readonly number[],
  ) {
    super({ n, fanout: n - 1, deltaMs: DELTA_MS, entersEpochs: true })
    const hasEntered = (signer: number) => this.journalOf(signer).manifest.epoch === 1
    const isWithheld = (from: number, to: number) => liars.includes(from) && LATE.includes(to) && !hasEntered(to)
    this.run(3 * DELTA_MS)
    this.delay = ({ from, to, message }) => (isWithheld(from, to) && message.type === 'finals' ? undefined : 1)
    this.submit(2, change(this, { type: 'renew', time: 1 }, this.manifest, 2).transaction)
    assert.ok(this.runUntil(() => [...this.signers.keys()].every((one) => LATE.includes(one) || hasEntered(one))))
    this.run(3 * DELTA_MS)
    this.delay = ({ from, to }) => {
      if (isWithheld(from, to)) return undefined
      if (!deciders.includes(from) && !deciders.includes(to)) return 1
      return liars.includes(from) || liars.includes(to) ? undefined : DELTA_MS - 1
    }
    this.#forger = new Liars(FAKE, { manifest: this.journalOf(2).manifest, keys: this.keys })
    this.b = this.#forger.batch(n - 1, ['k'])
    this.u = this.#forger.batch(n - 2, ['k'])
    for (const batch of [this.b, this.u]) for (const signer of deciders) this.show(batch, signer)
  }

  journalOf(signer: number) {
    return present(this.signers[signer], 'a running signer').journal
  }

  show(batch: Batch, to: number): void {
    this.inject(batch.initiator, to, { type: 'have', batch, certificate: null })
  }

  #votes({ id }: Batch, liarsName: readonly string[], honest = this.deciders) {
    const viewOf = (signer: number) =>
      this.liars.includes(signer) ? view([...liarsName]) : present(this.journalOf(signer).get(id)?.vote, 'a vote').view
    return this.#forger.votes(
      id,
      [...honest, ...this.liars].map((signer) => [signer, viewOf(signer)]),
    )
  }

  /** Shows B with a fast certificate that gives it no predecessor. */
  showFastCertificate(to: number): void {
    const certificate: Certificate = { type: 'fast', epoch: 1, batchId: this.b.id, votes: this.#votes(this.b, []) }
    this.show(this.b, to)
    this.inject(this.b.initiator, to, { type: 'certificate', certificate })
  }

  /** Has the deciders execute B and U with values that list each other. */
  replaceIt(): void {
    const { b, u, deciders } = this
    const orders = [b, u].map((batch) => {
      const votes = this.#votes(batch, [batch === b ? u.id : b.id])
      const tally = tallyOf(batch.keys, countedViews(votes), this.journalOf(3).logs)
      if (!tally || 'behindOn' in tally) throw new Error('the votes do not count together')
      const order = this.#forger.order(batch, 0, slowValue(tally, this.manifest), { type: 'votes', votes })
      for (const signer of deciders) this.inject(batch.initiator, signer, { type: 'order', order })
      return order
    })
    this.run(3 * DELTA_MS)
    for (const { batchId, value } of orders) {
      for (const signer of deciders) assert.equal(this.journalOf(signer).get(batchId)?.accepted?.value, value)
      const digest = valueDigest(this.manifest.clusterId, value)
      const { signers, signature } = this.#forger.accepts(batchId, 0, digest, [...deciders, ...this.liars])
      const certificate: Certificate = { type: 'slow', epoch: 1, batchId, ballot: 0, value, signers, signature }
      for (const signer of deciders) this.inject(b.initiator, signer, { type: 'certificate', certificate })
    }
    this.run(3 * DELTA_MS)
    for (const signer of deciders) assert.ok(this.journalOf(signer).isExecuted(b.id))
    for (const signer of LATE) assert.is(this.journalOf(signer).manifest.epoch, 0)
  }

  /** Signer 0 enters the epoch as a replica does: it keeps its journal, and opens all links again. */
  enterWithLinksToLiars(): void {
    assert.ok(this.runUntil(() => this.journalOf(0).manifest.epoch === 1))
    const [journal, { bls, link }] = [this.journalOf(0), present(this.keys[0], 'keys')]
    this.crash(0)
    const options = { self: 0, manifest: this.manifest, crypto: FAKE, blsSecretKey: bls, linkSecretKey: link }
    const signer = new Signer({ ...options, check: () => undefined, journal, isToCompare: false })
    this.signers[0] = signer
    signer.step({ type: 'start', now: this.now })
    for (const other of [1, ...this.deciders]) this.cut(0, other)
    for (const liar of this.liars) this.join(0, liar)
  }

  /** The only decider with a link to signer 0 announces a batch that voids a fast certificate. */
  executesVoidCertificate(): boolean {
    const [fast, slow] = [this.#forger.batch(5, ['j']), this.#forger.batch(6, ['j'], 5, 'other')]
    for (const signer of [2, 3]) this.show(fast, signer)
    for (const signer of this.deciders) this.show(slow, signer)
    this.run(this.manifest.timing.sequenceWaitMs)
    const votes = this.#votes(slow, [])
    const tally = tallyOf(slow.keys, countedViews(votes), this.journalOf(3).logs)
    if (!tally || 'behindOn' in tally) throw new Error('the votes do not count together')
    const order = this.#forger.order(slow, 0, slowValue(tally, this.manifest), { type: 'votes', votes })
    for (const signer of this.deciders) this.inject(6, signer, { type: 'order', order })
    this.run(3 * DELTA_MS)
    for (const signer of this.deciders)
      assert.equal(this.journalOf(signer).get(slow.id)?.accepted?.value.predecessors, [])
    assert.is(this.journalOf(0).manifest.epoch, 0)
    this.enterWithLinksToLiars()
    for (const signer of this.deciders) this.cut(1, signer)
    const round = { type: 'order', ...digestsOf(this.journalOf(0).manifest, order) } as const
    this.inject(6, 0, { type: 'notice', batchId: slow.id, ballot: 0, heights: new Map(), round })
    this.show(fast, 0)
    this.run(2.5 * DELTA_MS)
    for (const other of [1, 4]) this.join(0, other)
    this.run(2.2 * DELTA_MS)
    const certificate = { type: 'fast', epoch: 1, batchId: fast.id, votes: this.#votes(fast, [], [0, 2, 3]) } as const
    this.inject(5, 0, { type: 'certificate', certificate })
    return this.journalOf(0).isExecuted(fast.id)
  }

  predecessorsAt(signer: number): string[] | undefined {
    return this.journalOf(signer).get(this.b.id)?.committed?.value.predecessors
  }
}

test('GUARD-20: the log of another late signer does not show that a signer has caught up', () => {
  const story = new Story(9, [2, 3, 4], [5, 6, 7, 8])
  story.replaceIt()
  assert.ok(story.runUntil(() => story.journalOf(0).manifest.epoch === 1))
  story.run(DELTA_MS)
  story.showFastCertificate(0)
  story.run(10_000)
  assert.equal(story.predecessorsAt(0), [story.u.id])
})

test('GUARD-18: a signer that enters an epoch waits for links whose handshakes take several Δ', () => {
  const story = new Story(9, [2, 3, 4], [5, 6, 7, 8])
  story.replaceIt()
  story.enterWithLinksToLiars()
  story.showFastCertificate(0)
  story.run(4 * DELTA_MS)
  for (const other of [1, ...story.deciders]) story.join(0, other)
  assert.ok(story.runUntil(() => story.journalOf(0).isDecided(story.b.id)))
  assert.equal(story.predecessorsAt(0), [story.u.id])
})

test('GUARD-6: an earlier NOTICE of a Byzantine signer does not shorten the wait for a batch', () => {
  assert.not.ok(new Story(9, [2, 3, 4], [5, 6, 7, 8]).executesVoidCertificate())
})

test('RESTART-8: the silence of late signers does not confirm a certificate after a restart', () => {
  const story = new Story(13, [3, 4, 5, 6, 7], [8, 9, 10, 11, 12])
  story.showFastCertificate(2)
  assert.ok(story.runUntil(() => story.journalOf(2).isExecuted(story.b.id), 3 * DELTA_MS))
  story.crash(2)
  story.replaceIt()
  story.restart(2)
  assert.not.ok(
    story.runUntil(() => story.signers[2]?.isVerifyingLog === false && story.predecessorsAt(2)?.length === 0, 10_000),
  )
  assert.equal(story.predecessorsAt(2), [story.u.id])
})

test('RESTART-8: a restarted signer that has asked all signers does not wait for their logs', () => {
  const story = new Story(13, [3, 4, 5, 6, 7], [8, 9, 10, 11, 12])
  story.showFastCertificate(2)
  assert.ok(story.runUntil(() => story.journalOf(2).isExecuted(story.b.id), 3 * DELTA_MS))
  story.crash(2)
  for (const signer of story.deciders) story.cut(2, signer)
  story.restart(2)
  assert.ok(story.runUntil(() => story.signers[2]?.isVerifyingLog === false, 20 * DELTA_MS))
  assert.equal(story.predecessorsAt(2), [])
})

test.run()
