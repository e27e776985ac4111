/** A ballot goes on although a message is lost, a promise cannot be counted, or another batch is in its way. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { toHex } from '../../../../src/lib/base/bytes.js'
import { present } from '../../../../src/lib/base/errors.js'
import { promiseDigest, voteDigest } from '../../../../src/lib/protocol/model/signed-statement-digests.js'
import { Attack } from '../attack.js'
import { FAKE, HOP_MS } from '../small-cluster.js'
import { abandonedBatch } from './abandoned-batch.js'

test('a coordinator sends PREPARE again to a signer that repeats its request for the ballot', () => {
  const { cluster, coordinator } = abandonedBatch(0, 5)
  cluster.delay = ({ message }) => (message.type === 'prepare' ? undefined : HOP_MS)
  assert.ok(cluster.runUntil(() => cluster.sentOf('prepare').length > 0))
  cluster.run(3 * HOP_MS)
  const { from, message } = present(
    cluster.sentOf('timeout').find(({ to }) => to === coordinator),
    'a request',
  )
  cluster.forget()
  cluster.inject(from, coordinator, message)
  assert.equal(
    cluster.sentOf('prepare').map(({ to }) => to),
    [from],
  )
})

test('a coordinator leaves out a promise that claims a history which nobody has', () => {
  const story = new Attack({ n: 6, liars: [5] })
  const batch = story.batch(5, [0])
  story.arrive(batch, story.honest)
  const { manifest, keys } = story.cluster
  const sign = (digest: Uint8Array) => FAKE.bls.sign(present(keys[5], 'keys').bls, digest)
  const view = { heights: new Map([['k', 5]]), pending: [] }
  const vote = voteDigest(manifest, batch.id, view)
  const promise = { ...story.promise(5, batch, 1, []), view, voteDigest: toHex(vote), voteSignature: sign(vote) }
  promise.signature = sign(promiseDigest(manifest, batch.id, 1, promise))
  assert.ok(story.cluster.runUntil(() => story.cluster.sentOf('prepare').length > 0))
  story.cluster.inject(5, 0, { type: 'promise', batchId: batch.id, ballot: 1, promise })
  assert.ok(story.cluster.runUntil(() => story.cluster.orderAt(0).length > 0))
  const certificate = story.cluster.executed[0]?.[0]?.certificate
  assert.is(certificate?.type === 'slow' && certificate.ballot, 1)
})

test('a refused ORDER shortens the timeout of the batch that stands in its way', () => {
  const story = new Attack({ n: 5, liars: [3, 4], rules: { shortWaits: false, measuredWaits: false } })
  const { cluster } = story
  const [accepted, refused] = [story.batch(3), story.batch(4)]
  story.arrive(accepted, [0, 1])
  story.arrive(refused, story.honest)
  story.arrive(accepted, [2])
  story.order(story.orderOfVotes(accepted, story.votes(accepted, [0, 1, 3, 4])), [0])
  story.order(story.orderOfVotes(refused, story.votes(refused, [1, 2, 3, 4])), [0])
  assert.is(cluster.sentOf('refuse', refused.id).length, 1)
  cluster.run(cluster.manifest.timing.hopTimeoutMs)
  assert.ok(cluster.sentOf('timeout', accepted.id).some(({ from }) => from === 0))
})

test.run()
