// runs in CI
/** A signer whose questions queue behind a slow disk still hears the responses in time (GUARD-48). */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../../../src/lib/base/errors.js'
import { Attack } from '../attack.js'
import { SmallCluster } from '../small-cluster.js'

const DELTA_MS = 50
const SLOW_MS = 4 * DELTA_MS

/** The disks of signers 1 and 2 are slow while `disks.areSlow` is set. */
function start(reportsSending: boolean) {
  const disks = { areSlow: false }
  const sendingMs = (signer: number) => (disks.areSlow && signer > 0 ? SLOW_MS : 0)
  const story = new Attack({ n: 5, liars: [3, 4], deltaMs: DELTA_MS, reportsSending, sendingMs })
  return { story, disks }
}

/** `succeeds` plays an attack, which must work only against signers that count from the queueing. */
function attack(name: string, succeeds: (setting: ReturnType<typeof start>) => boolean): void {
  test(name, () => assert.equal([succeeds(start(true)), succeeds(start(false))], [false, true]))
}

attack('GUARD-7: the objection to a NOTICE that left late prevents a fork', ({ story, disks }) => {
  const [u, b] = [story.batch(4), story.batch(3)]
  story.arrive(u, [0, 1])
  story.arrive(b, story.honest)
  story.arrive(u, [2])
  const votes = story.votes(b, [0, 1, 3, 4], [u])
  story.give({ type: 'fast', epoch: 0, batchId: b.id, votes }, [0])
  const alone = story.orderOfVotes(b, story.votes(b, [1, 2, 3, 4]))
  disks.areSlow = true
  story.order(alone, [1, 2], 2 * SLOW_MS)
  return [1, 2].every((signer) => story.cluster.recordsOf(signer, 'accept').length > 0)
})

attack('GUARD-33: the response to an INQUIRE that left late saves a final certificate', ({ story, disks }) => {
  const [u, b] = [story.batch(3), story.batch(4, [3])]
  story.arrive(u, [0, 1])
  story.arrive(b, story.honest)
  story.arrive(u, [2])
  const alone = story.orderOfVotes(b, story.votes(b, [1, 2, 3, 4]))
  story.order(alone, [1, 2], 3 * DELTA_MS)
  const replaced = story.certified(alone)
  story.prepare(b, 1, story.honest)
  const later = story.orderOfPromises(b, 1, [u])
  story.order(later, [0, 2], 3 * DELTA_MS)
  story.give(story.certified(later), [0])
  story.give(story.fast(u, [0, 1, 3, 4]), [0])
  story.give(replaced, [1, 2])
  const behind = story.orderOfVotes(u, story.votes(u, [1, 2, 3, 4], [b]))
  story.order(behind, [1, 2], DELTA_MS)
  disks.areSlow = true
  story.cluster.run(3 * SLOW_MS)
  return story.certified(behind) !== undefined
})

/** Whether signer 1 commits a certificate sooner than 2Δ after the messages of `cause` have left. */
function commitsEarly({ story, disks }: ReturnType<typeof start>, cause: 'have' | 'link'): boolean {
  const { cluster } = story
  const batch = story.batch(3)
  story.arrive(batch, story.honest)
  const certificate = story.fast(batch, [0, 1, 3, 4])
  disks.areSlow = true
  const causedAt = cluster.now
  if (cause === 'have') cluster.inject(3, 1, { type: 'have', batch, certificate })
  else {
    cluster.cut(0, 1)
    cluster.join(0, 1)
    cluster.inject(3, 1, { type: 'certificate', certificate })
  }
  assert.ok(cluster.runUntil(() => present(cluster.signers[1], 'a signer').journal.isDecided(batch.id), 2 * SLOW_MS))
  return cluster.now < causedAt + SLOW_MS + 2 * DELTA_MS
}

attack('GUARD-20: a late certificate stays a lock until the INQUIRE has been answered', (setting) =>
  commitsEarly(setting, 'have'),
)

attack('GUARD-18: the pause after a new connection lasts until its INQUIRE has been answered', (setting) => {
  const { cluster } = setting.story
  cluster.run(cluster.manifest.timing.recoveryTimeoutMs)
  return commitsEarly(setting, 'link')
})

attack('GUARD-6: an announced batch whose FETCH left late still keeps a fast certificate a lock', (setting) => {
  const { story, disks } = setting
  const { cluster } = story
  cluster.run(20 * DELTA_MS)
  const [u, b] = [story.batch(3), story.batch(4)]
  story.arrive(u, story.honest)
  story.arrive(b, [0, 2])
  // Signer 1 gets a NOTICE without its batch, as when a signer repeats it on a new connection.
  story.isHeld = ({ to }) => to === 1
  story.order(story.orderOfVotes(b, story.votes(b, [0, 2, 3, 4])), [0])
  story.isHeld = () => false
  disks.areSlow = true
  cluster.inject(0, 1, present(cluster.sentOf('notice', b.id)[0], 'a NOTICE').message)
  story.give(story.fast(u, [0, 1, 3, 4]), [1])
  const { journal } = present(cluster.signers[1], 'a signer')
  assert.ok(cluster.runUntil(() => journal.hasArrived(b.id), 2 * SLOW_MS))
  return journal.isDecided(u.id)
})

test('a NOTICE leaves at once, unless it carries a signature of its sender that may not be durable', () => {
  const cluster = new SmallCluster({ n: 5, deltaMs: DELTA_MS, fanout: 4 })
  cluster.run(20 * DELTA_MS)
  // Signers 0 and 1 get one batch first, and the others get the other one first.
  cluster.delay = ({ from, to }) => (from < 2 === to < 2 ? 1 : 20)
  for (const root of [0, 4]) cluster.submit(root, cluster.transaction(['k']))
  cluster.run(20 * DELTA_MS)
  const notices = cluster.done.flatMap(({ signer, effect }) =>
    effect.type === 'send' && effect.message.type === 'notice' ? [{ signer, effect, ...effect.message }] : [],
  )
  const kinds = notices.map(({ signer, effect, batchId }) => {
    const isRoot = cluster.signers[signer]?.journal.get(batchId)?.batch.initiator === signer
    return `${isRoot ? 'root' : 'other'} ${effect.isPassedOn ? 'at once' : 'after the disk'}`
  })
  assert.equal([...new Set(kinds)].sort(), ['other at once', 'root after the disk'])
})

/** Signer 0 of a large cluster gets the ORDER of the first of two conflicting batches. */
function startConflict() {
  const story = new Attack({ n: 20, liars: [18, 19], deltaMs: DELTA_MS })
  const batches = [story.batch(18), story.batch(19)]
  for (const batch of batches) story.arrive(batch, story.honest)
  const [first, second] = batches.map((batch) => story.orderOfVotes(batch, story.votes(batch, story.honest)))
  const announced = () => story.cluster.sentOf('notice').filter(({ from, to }) => from === 0 && to === 1)
  story.order(present(first, 'an ORDER'), [0], 1)
  return { story, second: present(second, 'an ORDER'), announced }
}

test('GUARD-47: the NOTICE messages of one conflict leave together, as soon as the last ORDER is there', () => {
  const { story, second, announced } = startConflict()
  assert.is(announced().length, 0)
  const { now } = story.cluster
  story.order(second, [0], 1)
  assert.equal(
    announced().map(({ at }) => at),
    [now, now],
  )
})

test('GUARD-47: a batch whose ORDER never comes delays the NOTICE of another only briefly', () => {
  const { story, announced } = startConflict()
  story.cluster.run(story.cluster.manifest.timing.hopTimeoutMs / 16)
  assert.is(announced().length, 1)
})

test.run()
