// runs in CI
/**
 * A signer opens all links again in each epoch. Signer 0 enters first and counts its old link to
 * signer 2, whose NOTICE then has no link to take. No honest signer is ever down or slow.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../../../src/lib/base/errors.js'
import { Signer } from '../../../../src/lib/protocol/core/signer.js'
import { certificateDigest, type Order } from '../../../../src/lib/protocol/model/certificate.js'
import { valueDigest } from '../../../../src/lib/protocol/model/signed-statement-digests.js'
import type { Batch } from '../../../../src/lib/protocol/model/transaction.js'
import { countedViews } from '../../../../src/lib/protocol/model/vote-set.js'
import { slowValue, tallyOf } from '../../../../src/lib/protocol/model/vote-tally.js'
import { Liars, view } from '../../model/evidence-samples.js'
import { change } from '../membership/eviction.js'
import { batchOf, FAKE, SmallCluster } from '../small-cluster.js'

const DELTA_MS = 50
const ACCEPTORS = [1, 2]
const LIARS = [3, 4]

class Story extends SmallCluster {
  readonly forger: Liars

  /** The `late` signers stay in the first epoch. With null, all do, and nothing is executed. */
  constructor(
    late: number[] | null = ACCEPTORS,
    timing = {},
    readonly acceptors = ACCEPTORS,
    readonly liars = LIARS,
  ) {
    const n = 2 * acceptors.length + 1
    super({ n, fanout: n - 1, deltaMs: DELTA_MS, timing, entersEpochs: true })
    this.run(3 * DELTA_MS)
    this.delay = ({ from, to, message }) => {
      if (this.liars.includes(from) && late?.includes(to) && message.type === 'finals') return undefined
      const isIgnored = this.liars.includes(to) && (!late || this.journalOf(to).manifest.epoch === 1)
      return isIgnored && batchOf(message) ? undefined : 1
    }
    if (late) {
      this.submit(0, change(this, { type: 'renew', time: 1 }, this.manifest, 2).transaction)
      assert.ok(
        this.runUntil(() =>
          [0, ...this.liars].every((one) => late.includes(one) || this.journalOf(one).manifest.epoch === 1),
        ),
      )
    }
    this.run(8 * DELTA_MS)
    this.forger = new Liars(FAKE, { manifest: this.journalOf(4).manifest, keys: this.keys })
  }

  journalOf(signer: number) {
    return present(this.signers[signer], 'a running signer').journal
  }

  /** The signer enters the epoch as a replica does. Its link to `slow` is the last to open. */
  enter(self: number, slow = 0): void {
    assert.is(this.journalOf(self).manifest.epoch, 0)
    const items = this.sentOf('finals').findLast(({ from }) => from === self)?.message.items ?? []
    this.cut(slow, self)
    for (const liar of this.liars) this.inject(liar, self, { type: 'finals', items })
    assert.is(this.journalOf(self).manifest.epoch, 1)
    this.start(self, [slow], false)
  }

  start(self: number, slow: readonly number[], isToCompare = true): void {
    const [journal, { bls, link }] = [this.journalOf(self), present(this.keys[self], 'keys')]
    for (const other of slow) this.cut(other, self)
    this.crash(self)
    const options = { self, manifest: this.manifest, crypto: FAKE, blsSecretKey: bls, linkSecretKey: link }
    const signer = new Signer({ ...options, check: () => undefined, journal, isToCompare })
    this.signers[self] = signer
    signer.step({ type: 'start', now: this.now })
    for (const other of this.signers.keys()) if (other !== self && !slow.includes(other)) this.join(self, other)
  }

  /** Returns once the signer has verified its log. Its `slow` links open only if it waits for them. */
  restartInTurn(self: number, slow: readonly number[]): void {
    const isVerified = () => this.signers[self]?.isVerifyingLog === false
    this.start(self, slow)
    if (!this.runUntil(isVerified, 6 * DELTA_MS)) for (const other of slow) this.join(self, other)
    assert.ok(this.runUntil(isVerified, 8 * DELTA_MS))
  }

  show(batch: Batch, signers: readonly number[]): void {
    for (const signer of signers) this.inject(batch.initiator, signer, { type: 'have', batch, certificate: null })
  }

  votes({ id }: Batch, honest: readonly number[], liarsName: string[] = []) {
    const viewOf = (signer: number) =>
      this.liars.includes(signer) ? view(liarsName) : present(this.journalOf(signer).get(id)?.vote, 'a vote').view
    return this.forger.votes(
      id,
      [...honest, ...this.liars].map((signer) => [signer, viewOf(signer)]),
    )
  }

  order(batch: Batch, liarsName: string[], voters = this.acceptors): Order {
    const votes = this.votes(batch, voters, liarsName)
    const tally = tallyOf(batch.keys, countedViews(votes), this.journalOf(1).logs)
    if (!tally || 'behindOn' in tally) throw new Error('the votes do not count together')
    const order = this.forger.order(batch, 0, slowValue(tally, this.manifest), { type: 'votes', votes })
    for (const signer of this.acceptors) this.inject(batch.initiator, signer, { type: 'order', order })
    return order
  }

  /** Has the acceptors execute the value of this order. */
  decide(order: Order): void {
    assert.ok(this.runUntil(() => this.isAccepted(order), 3 * DELTA_MS))
    const { batchId, value } = order
    const digest = valueDigest(this.manifest.clusterId, value)
    const { signers, signature } = this.forger.accepts(batchId, 0, digest, [...this.acceptors, ...this.liars])
    const certificate = { type: 'slow', epoch: 1, batchId, ballot: 0, value, signers, signature } as const
    for (const signer of this.acceptors)
      this.inject(present(this.liars.at(-1), 'a liar'), signer, { type: 'certificate', certificate })
    assert.ok(this.runUntil(() => this.acceptors.every((one) => this.journalOf(one).isExecuted(batchId)), 3 * DELTA_MS))
  }

  isAccepted({ batchId }: Order): boolean {
    return this.acceptors.every((signer) => this.journalOf(signer).get(batchId)?.accepted)
  }
}

/** Signer 0 executes B before U. Returns whether the others accept a value that contradicts this. */
function isContradicted(handshakeMs: number, ordered: 'B' | 'U'): boolean {
  const story = new Story()
  const [b, u] = [story.forger.batch(4, ['k']), story.forger.batch(3, ['k'])]
  story.enter(1)
  story.show(b, [0, 1])
  story.inject(4, 0, {
    type: 'certificate',
    certificate: { type: 'fast', epoch: 1, batchId: b.id, votes: story.votes(b, [0, 1]) },
  })
  assert.ok(story.journalOf(0).isExecuted(b.id))
  story.enter(2)
  for (const batch of [u, b]) story.show(batch, ACCEPTORS)
  const order = ordered === 'B' ? story.order(b, [u.id]) : story.order(u, [])
  assert.equal(order.value.predecessors, ordered === 'B' ? [u.id] : [])
  story.run(handshakeMs)
  for (const signer of ACCEPTORS) story.join(0, signer)
  story.run(3 * DELTA_MS)
  return story.isAccepted(order)
}

for (const ordered of ['B', 'U'] as const)
  for (const deltas of [1, 4])
    test(`GUARD-7: an objection to a value of ${ordered} is heard after a handshake of ${deltas}Δ`, () => {
      assert.not.ok(isContradicted(deltas * DELTA_MS, ordered))
    })

for (const isDown of [false, true])
  test(`GUARD-7: the wait for links ends ${isDown ? 'although a signer is down' : '2Δ after the last one opens'}`, () => {
    const story = new Story()
    for (const signer of ACCEPTORS) story.enter(signer)
    const batch = story.forger.batch(4, ['k'])
    story.show(batch, ACCEPTORS)
    const order = story.order(batch, [])
    story.run(3 * DELTA_MS)
    if (!isDown) for (const signer of ACCEPTORS) story.join(0, signer)
    assert.ok(story.runUntil(() => story.isAccepted(order), (isDown ? 13 : 2) * DELTA_MS))
  })

/** Signer 0 executes B, which signer 2 lacks. Returns whether the others accept U without B. */
function isWarningMissed(story: Story, deltas: number): boolean {
  const usual = story.delay
  story.delay = (sent) => (sent.from === 0 || sent.to === 0 ? usual(sent) && 0.9 * DELTA_MS : usual(sent))
  const [b, u] = [story.forger.batch(4, ['k']), story.forger.batch(3, ['k'])]
  story.show(b, [0, 1])
  story.inject(4, 0, {
    type: 'certificate',
    certificate: { type: 'fast', epoch: b.epoch, batchId: b.id, votes: story.votes(b, [0, 1]) },
  })
  assert.ok(story.journalOf(0).isExecuted(b.id))
  story.show(u, ACCEPTORS)
  const order = story.order(u, [])
  assert.equal(order.value.predecessors, [])
  story.run(deltas * DELTA_MS)
  story.join(0, 1)
  story.run(3 * DELTA_MS)
  return story.isAccepted(order)
}

// Signer 1 enters first, so its first link to signer 0 is an old one. Only signer 2 is warned.
for (const deltas of [0, 3])
  test(`GUARD-5: a signer that lacks B heeds a warning while another link needs ${deltas}Δ more`, () => {
    const story = new Story([0, ...ACCEPTORS])
    for (const signer of ACCEPTORS) {
      story.enter(signer)
      story.join(0, signer)
    }
    story.enter(0, 1)
    story.run(3 * DELTA_MS)
    assert.not.ok(isWarningMissed(story, deltas))
  })

// A signer without a log verifies nothing, so it votes before its last link opens.
for (const deltas of [0, 3])
  test(`GUARD-7: a warning is heeded while a signer starts and a link needs ${deltas}Δ more`, () => {
    const story = new Story(null)
    story.start(0, [1])
    story.run(8 * DELTA_MS)
    assert.not.ok(isWarningMissed(story, deltas))
  })

test('RESTART-6: a restarted signer is not verified while a link is opening', () => {
  const story = new Story([])
  story.start(0, [1])
  story.run(8 * DELTA_MS)
  assert.ok(story.signers[0]?.isVerifyingLog)
  story.join(0, 1)
  assert.ok(story.runUntil(() => story.signers[0]?.isVerifyingLog === false, DELTA_MS))
})

// Signer 1 alone has voted on B, so only its response to INQUIRE shows that U makes the certificate void.
for (const deltas of [0, 6])
  test(`GUARD-18: a late signer executes no void certificate while its link to the voter needs ${deltas}Δ`, () => {
    const story = new Story([0])
    const [b, u] = [story.forger.batch(4, ['k']), story.forger.batch(3, ['k'])]
    story.show(b, [1])
    story.show(u, ACCEPTORS)
    story.decide(story.order(u, []))
    story.delay = ({ from, to }) => (LIARS.includes(from) || LIARS.includes(to) ? undefined : 0.9 * DELTA_MS)
    story.enter(0, 1)
    story.show(b, [0])
    const certificate = { type: 'fast', epoch: 1, batchId: b.id, votes: story.votes(b, [0, 1]) } as const
    story.inject(4, 0, { type: 'certificate', certificate })
    story.run(deltas * DELTA_MS)
    story.join(0, 1)
    story.run(6 * DELTA_MS)
    assert.equal(story.orderAt(0).slice(1), [u.id])
  })

test('GUARD-18: a signer that cannot catch up waits only 16Δ for the link to a voter', () => {
  const story = new Story([0])
  const b = story.forger.batch(4, ['k'])
  story.delay = () => undefined
  story.enter(0, 1)
  story.show(b, [0, 1])
  const certificate = { type: 'fast', epoch: 1, batchId: b.id, votes: story.votes(b, [0, 1]) } as const
  story.inject(4, 0, { type: 'certificate', certificate })
  assert.ok(story.runUntil(() => story.journalOf(0).isExecuted(b.id), 17 * DELTA_MS))
})

/** Signer 0 enters late and opens all links. Returns a fast certificate that an executed batch makes void. */
function enterAfterDecision() {
  const story = new Story([0, 5], {}, [1, 2, 3, 4], [6, 7, 8])
  const [b, u] = [story.forger.batch(8, ['k']), story.forger.batch(7, ['k'])]
  story.show(b, [1, 2])
  story.show(u, [...story.acceptors, ...story.liars])
  const order = story.order(u, [])
  for (const liar of story.liars) story.inject(7, liar, { type: 'order', order })
  story.run(3 * DELTA_MS)
  story.decide(order)
  const { certificate } = present(story.journalOf(1).get(u.id)?.committed, 'a decision')
  for (const liar of story.liars) story.inject(1, liar, { type: 'have', batch: u, certificate })
  story.run(3 * DELTA_MS)
  const usual = story.delay
  story.delay = (sent) => (story.liars.includes(sent.from) && [0, 5].includes(sent.to) ? undefined : usual(sent))
  // They forget to repeat the certificate of U (GUARD-39).
  for (const signer of story.acceptors) story.restartInTurn(signer, [])
  for (const signer of [5, 0]) {
    story.enter(signer, signer)
    story.inject(6, signer, { type: 'page', from: 1, ids: ['22'.repeat(32)], executed: 2, pruned: 0 })
  }
  story.show(b, [0, 5])
  story.run(3 * DELTA_MS)
  const fast = { type: 'fast', epoch: 1, batchId: b.id, votes: story.votes(b, [0, 1, 2, 5]) } as const
  return { story, fast, u }
}

for (const deltas of [0, 6])
  test(`GUARD-20: no void certificate is executed while the links to restarted voters need ${deltas}Δ`, () => {
    const { story, fast, u } = enterAfterDecision()
    for (const voter of [1, 2]) story.restartInTurn(voter, deltas === 0 ? [] : [0])
    story.inject(8, 0, { type: 'certificate', certificate: fast })
    story.run(deltas * DELTA_MS)
    story.run(4 * DELTA_MS)
    assert.equal(story.orderAt(0).slice(1), [u.id])
  })

// Each restarts once the previous one has verified its log. The late signers never got a NOTICE.
for (const areLinksSlow of [false, true])
  test(`RESTART-6: acceptors that restart in turn over ${areLinksSlow ? 'slow' : 'fast'} links keep the NOTICE`, () => {
    const story = new Story([0, 5], {}, [1, 2, 3, 4], [6, 7, 8])
    const [b, u] = [story.forger.batch(8, ['k']), story.forger.batch(7, ['k'])]
    story.show(u, [4])
    for (const batch of [b, u]) story.show(batch, story.acceptors)
    const order = story.order(b, [u.id])
    assert.equal(order.value.predecessors, [u.id])
    assert.ok(story.runUntil(() => story.isAccepted(order), 3 * DELTA_MS))
    for (const signer of story.acceptors) {
      const slow = story.acceptors.filter((other) => areLinksSlow && other > signer)
      story.restartInTurn(signer, slow)
    }
    for (const signer of [0, 5]) story.enter(signer, signer)
    story.show(b, [0])
    const certificate = { type: 'fast', epoch: 1, batchId: b.id, votes: story.votes(b, [0, 1, 2, 3]) } as const
    story.inject(8, 0, { type: 'certificate', certificate })
    story.run(6 * DELTA_MS)
    assert.not.ok(story.journalOf(0).isDecided(b.id))
  })

// A restarted acceptor opens its link to signer 0 before it gets the NOTICE back from the others.
for (const areLinksSlow of [false, true])
  test(`GUARD-19: a late signer with ${areLinksSlow ? 'slow' : 'fast'} links gets the NOTICE of restarting acceptors`, () => {
    const story = new Story([0, 5], {}, [1, 2, 3, 4], [6, 7, 8])
    const [b, u] = [story.forger.batch(8, ['k']), story.forger.batch(7, ['k'])]
    story.show(u, [4])
    for (const batch of [b, u]) story.show(batch, story.acceptors)
    const order = story.order(b, [u.id])
    assert.equal(order.value.predecessors, [u.id])
    assert.ok(story.runUntil(() => story.isAccepted(order), 3 * DELTA_MS))
    story.enter(0)
    story.start(0, areLinksSlow ? story.acceptors : [], false)
    story.show(b, [0])
    story.run(DELTA_MS)
    for (const signer of story.acceptors) story.restartInTurn(signer, [])
    const certificate = { type: 'fast', epoch: 1, batchId: b.id, votes: story.votes(b, [0, 1, 2, 3]) } as const
    story.run(DELTA_MS)
    story.inject(8, 0, { type: 'certificate', certificate })
    story.run(3 * DELTA_MS)
    assert.ok(story.journalOf(0).get(b.id)?.provisional)
    assert.not.ok(story.journalOf(0).isDecided(b.id))
  })

// The ratio of the timeout to Δ is that of `--delta 500`. The Byzantine signers hide a slow certificate.
for (const deltas of [4, 15])
  test(`GUARD-34: a signer whose link needs ${deltas}Δ to open does not stand in for a report`, () => {
    const story = new Story([0], { recoveryTimeoutMs: 10 * DELTA_MS })
    story.delay = ({ from, to }) => (LIARS.includes(from) || LIARS.includes(to) ? undefined : 1)
    const [b, u] = [story.forger.batch(4, ['k']), story.forger.batch(3, ['k'])]
    for (const batch of [b, u]) story.show(batch, ACCEPTORS)
    const order = story.order(b, [u.id])
    assert.ok(story.runUntil(() => story.isAccepted(order), 3 * DELTA_MS))
    story.enter(0, 1)
    story.show(b, [0])
    story.run(10)
    const certificate = { type: 'fast', epoch: 1, batchId: b.id, votes: story.votes(b, ACCEPTORS) } as const
    story.inject(4, 0, { type: 'certificate', certificate })
    const { value } = present(story.journalOf(0).get(b.id)?.provisional, 'a lock')
    assert.not.equal(value.predecessors, order.value.predecessors)
    const items = [{ batchId: b.id, valueDigest: valueDigest(story.manifest.clusterId, value) }]
    for (const liar of LIARS) story.inject(liar, 0, { type: 'finals', items })
    story.run(deltas * DELTA_MS)
    story.join(0, 1)
    story.run(4 * DELTA_MS)
    assert.not.ok(story.journalOf(0).isDecided(b.id))
  })

// Signers 0 and 12 are cut off in turn, so at most f_s = 6 signers are faulty at a time.
test('GUARD-13: a report from before a rollback makes no void certificate final', () => {
  const story = new Story([12], {}, [1, 2, 3, 4, 5, 6], [7, 8, 9, 10, 11])
  const { acceptors, liars, forger, manifest } = story
  const [b, u] = [forger.batch(8, ['k']), forger.batch(7, ['k'])]
  story.delay = ({ from, to, message }) => {
    const isHidden = batchOf(message) || message.type === 'finals' || message.type === 'inquire'
    return isHidden && (liars.includes(from) || liars.includes(to)) ? undefined : 1
  }
  story.run(10 * DELTA_MS)
  for (const signer of [...acceptors, 12]) story.cut(0, signer)
  story.show(b, [1, 2, 3, 4, 5])
  story.show(u, [0, ...acceptors])
  const certificate = { type: 'fast', epoch: 1, batchId: b.id, votes: story.votes(b, [1, 2, 3, 4, 5]) } as const
  const order = story.order(u, [], [0, 1, 2, 3, 6])
  story.inject(8, 0, { type: 'have', batch: b, certificate })
  story.decide(order)
  story.run(DELTA_MS)
  const { value } = present(story.journalOf(0).get(b.id)?.committed, 'a decision')
  story.inject(8, 1, { type: 'certificate', certificate })
  for (const signer of [...acceptors, 12]) story.join(0, signer)
  story.run(6 * DELTA_MS)
  assert.ok(story.journalOf(0).isExecuted(u.id) && !story.signers[0]?.isVerifyingLog)
  story.enter(12, 12)
  for (const signer of [0, ...acceptors]) story.cut(12, signer)
  story.inject(8, 12, { type: 'have', batch: b, certificate })
  assert.ok(story.runUntil(() => story.journalOf(12).isExecuted(b.id), 4 * DELTA_MS))
  const items = [{ batchId: b.id, valueDigest: valueDigest(manifest.clusterId, value) }]
  for (const liar of liars) story.inject(liar, 1, { type: 'finals', items })
  story.join(12, 1)
  story.run(3 * DELTA_MS)
  assert.equal(story.recordsOf(1, 'forget'), [])
})

test('GUARD-13: a report of a batch that is undecided again makes no void certificate final', () => {
  const story = new Story([12], {}, [1, 2, 3, 4, 5, 6], [7, 8, 9, 10, 11])
  const { acceptors, liars, forger, manifest } = story
  const [b, u, undecided] = [forger.batch(8, ['j', 'k']), forger.batch(7, ['k']), forger.batch(9, ['j'])]
  story.delay = ({ from, to, message }) => {
    const isHidden = batchOf(message) || message.type === 'finals' || message.type === 'inquire'
    return isHidden && (liars.includes(from) || liars.includes(to)) ? undefined : 1
  }
  story.run(10 * DELTA_MS)
  for (const signer of [...acceptors, 12]) story.cut(0, signer)
  for (const batch of [undecided, b]) story.show(batch, [1, 2, 3, 4, 5])
  story.show(u, [0, ...acceptors])
  const votes = story.votes(b, [1, 2, 3, 4, 5], [undecided.id])
  const certificate = { type: 'fast', epoch: 1, batchId: b.id, votes } as const
  const order = story.order(u, [], [0, 1, 2, 3, 6])
  story.inject(8, 0, { type: 'have', batch: b, certificate })
  story.decide(order)
  story.run(DELTA_MS)
  const { value } = present(story.journalOf(0).get(b.id)?.committed, 'a decision')
  story.inject(8, 1, { type: 'certificate', certificate })
  for (const signer of acceptors) story.join(0, signer)
  story.run(6 * DELTA_MS)
  assert.ok(story.journalOf(0).isExecuted(u.id) && !story.journalOf(0).isDecided(b.id))
  story.join(0, 12)
  assert.ok(story.runUntil(() => story.journalOf(12).manifest.epoch === 1, DELTA_MS))
  story.start(12, [], false)
  for (const signer of [0, ...acceptors]) story.cut(12, signer)
  story.inject(8, 12, { type: 'have', batch: b, certificate })
  assert.ok(story.runUntil(() => story.journalOf(12).isDecided(b.id), 4 * DELTA_MS))
  const items = [{ batchId: b.id, valueDigest: valueDigest(manifest.clusterId, value) }]
  for (const liar of liars) story.inject(liar, 1, { type: 'finals', items })
  story.join(12, 1)
  story.run(3 * DELTA_MS)
  assert.equal(story.recordsOf(1, 'forget'), [])
})

/** Signer 0 is cut off, and commits a certificate of B that U makes void. Signer 12 is in the first epoch. */
function commitVoid(isExecuted: boolean) {
  const story = new Story([12], {}, [1, 2, 3, 4, 5, 6], [7, 8, 9, 10, 11])
  const { acceptors, liars, forger, manifest } = story
  const [b, u, undecided] = [forger.batch(8, ['j', 'k']), forger.batch(7, ['k']), forger.batch(9, ['j'])]
  const earlier = isExecuted ? [] : [undecided]
  story.delay = ({ from, to, message }) => {
    const isComparison = /^(logs|heads|certified)/.test(message.type) && (from === 0 || to === 0)
    return !isComparison && (liars.includes(from) || liars.includes(to)) ? undefined : 1
  }
  story.run(10 * DELTA_MS)
  for (const signer of [...acceptors, 12]) story.cut(0, signer)
  for (const batch of [...earlier, b]) story.show(batch, [1, 2, 3, 4, 5])
  story.show(u, [0, ...acceptors])
  const votes = story.votes(b, [1, 2, 3, 4, 5], isExecuted ? [] : [undecided.id])
  const certificate = { type: 'fast', epoch: 1, batchId: b.id, votes } as const
  const order = story.order(u, [], [0, 1, 2, 3, 6])
  const have = { type: 'have', batch: b, certificate } as const
  story.inject(8, 0, have)
  const digest = valueDigest(manifest.clusterId, present(story.journalOf(0).get(b.id)?.provisional, 'a lock').value)
  const report = (from: number, valueDigest = digest) =>
    story.inject(from, 0, { type: 'finals', items: [{ batchId: b.id, valueDigest }] })
  if (!isExecuted) report(12)
  story.decide(order)
  story.run(DELTA_MS)
  assert.ok(story.journalOf(0).isDecided(b.id))
  return { story, b, u, have, report }
}

// Signer 12 is cut off only once signer 0 has caught up. Until then, its links are opening.
for (const isAskedEarly of [false, true])
  test(`SYNC-12: an attestation ${isAskedEarly ? 'before' : 'after'} a rollback makes no void certificate final`, () => {
    const { story, b, u, have } = commitVoid(true)
    const { acceptors, liars } = story
    const invented = Array.from({ length: 32 }, (_, i) => (i + 16).toString(16).repeat(32))
    const attest = (from: number, batchId: string) =>
      story.inject(from, 1, { type: 'certified', items: [{ batchId, digest: certificateDigest(have.certificate) }] })
    const ask = () => {
      story.join(7, 1)
      story.inject(7, 1, { type: 'page', from: 1, ids: [b.id, ...invented], executed: 34, pruned: 0 })
      for (const liar of liars) attest(liar, b.id)
      story.cut(7, 1)
      story.join(7, 1)
    }
    const renewWait = () => attest(8, present(invented.pop(), 'an id'))
    const items = story.sentOf('finals').findLast(({ from }) => from === 12)?.message.items ?? []
    for (const signer of acceptors) story.cut(12, signer)
    for (const liar of liars) story.inject(liar, 12, { type: 'finals', items })
    story.start(12, [0, ...acceptors], false)
    if (isAskedEarly) ask()
    for (const signer of acceptors) story.join(0, signer)
    story.run(6 * DELTA_MS)
    if (!isAskedEarly) ask()
    renewWait()
    story.join(0, 12)
    assert.ok(story.runUntil(() => story.signers[0]?.isVerifyingLog === false, DELTA_MS))
    assert.equal(story.journalOf(0).logs.from(1), [u.id])
    for (const signer of [2, 3, 4, 5, 6]) story.cut(12, signer)
    story.cut(12, 0)
    const usual = story.delay
    story.delay = (sent) => (sent.from === 12 || sent.to === 12 ? undefined : usual(sent))
    for (const signer of [2, 3, 4, 5, 6]) story.join(12, signer)
    story.inject(8, 12, have)
    while (!story.runUntil(() => story.journalOf(12).isExecuted(b.id), 2 * DELTA_MS)) renewWait()
    story.delay = (sent) => (sent.from === 1 || sent.to === 1 ? usual(sent) : undefined)
    story.join(12, 1)
    story.run(2)
    story.inject(8, 1, have)
    assert.equal(story.recordsOf(1, 'forget'), [])
  })

test('GUARD-13: a withdrawal counts although it arrives while the batch is committed', () => {
  const { story, b, u, report } = commitVoid(false)
  report(12, '0'.repeat(64))
  for (const signer of story.acceptors) story.join(0, signer)
  story.run(6 * DELTA_MS)
  assert.ok(story.journalOf(0).isExecuted(u.id) && !story.journalOf(0).isDecided(b.id))
  for (const signer of [6, ...story.liars]) report(signer)
  assert.equal(story.recordsOf(0, 'forget'), [])
})

for (const isReconnected of [false, true])
  test(`EPOCH-18: another value counts ${isReconnected ? 'no longer on a new' : 'on its'} connection`, () => {
    const story = new Story()
    story.delay = () => undefined
    const batchId = present(story.journalOf(1).closingReconfiguration, 'a reconfiguration')
    const contradict = (from: number) =>
      story.inject(from, 1, { type: 'finals', items: [{ batchId, valueDigest: 'f'.repeat(64) }] })
    contradict(2)
    if (isReconnected) for (const change of ['cut', 'join'] as const) story[change](1, 2)
    for (const from of LIARS) contradict(from)
    assert.is(story.recordsOf(1, 'forget').length > 0, !isReconnected)
    if (isReconnected) contradict(2)
    assert.is(story.recordsOf(1, 'forget').length, 1)
  })

test.run()
