// runs in CI
/** No certificate is so large that a signer could not supply it, or decide its batch (CERT-9). */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { mergeMultiSignatures, singleSignature } from '../../../../src/lib/base/bls/multi-signature.js'
import { toHex } from '../../../../src/lib/base/bytes.js'
import { present } from '../../../../src/lib/base/errors.js'
import { encodeMessage, type Message, messageCodec } from '../../../../src/lib/protocol/model/message.js'
import { LIMITS } from '../../../../src/lib/protocol/model/protocol-limits.js'
import { voteDigest } from '../../../../src/lib/protocol/model/signed-statement-digests.js'
import { voteSetOf } from '../../../../src/lib/protocol/model/vote-set.js'
import { Attack } from '../attack.js'
import { FAKE } from '../small-cluster.js'

const LIARS = [13, 14, 15, 16]
const { batchBytes, messageBytes, largeMessageBytes } = LIMITS
test.after.each(() => void Object.assign(LIMITS, { batchBytes, messageBytes, largeMessageBytes }))

/**
 * Returns an undecided batch that all honest signers but the last hold, and a fast certificate for
 * it with four padded votes. The limits are lowered so that it exactly fills an ordinary message.
 * Every honest signer is needed for a quorum.
 */
function padCertificate(deltaMs = 0) {
  const story = new Attack({ n: 17, liars: LIARS, deltaMs, rules: { gossip: false } })
  const { cluster } = story
  const { manifest } = cluster
  // Votes can be padded with the heights of any keys that exist.
  const keys = Array.from({ length: LIMITS.keysPerTransaction }, (_, i) => `${i}`.padStart(LIMITS.keyBytes, 'k'))
  assert.ok(cluster.runUntil(executedBy(story, cluster.propose(0, keys).id)))
  const batch = story.batch(16)
  const voters = story.honest.slice(0, -1)
  story.arrive(batch, voters)
  const views = new Map([
    ...voters.map((signer) => [signer, { heights: new Map<string, number>(), pending: [] }] as const),
    ...LIARS.map((liar) => [liar, { heights: new Map(keys.slice(liar).map((key) => [key, 1])), pending: [] }] as const),
  ])
  const signed = [...views].map(([signer, { heights }]) => {
    const view = { heights, pending: [] }
    const digest = voteDigest(manifest, batch.id, view)
    const signature = FAKE.bls.sign(present(cluster.keys[signer], 'keys').bls, digest)
    return { view, digest, share: singleSignature(manifest.n, signer, digest, signature) }
  })
  const shares = signed.map(({ share }) => share)
  const votes = voteSetOf(
    present(mergeMultiSignatures(FAKE.bls, shares), 'the sum of the votes'),
    new Map(signed.map(({ view, digest }) => [toHex(digest), view])),
  )
  const message = { type: 'certificate', certificate: { type: 'fast', epoch: 0, batchId: batch.id, votes } } as const
  const sizeOf = (sent: Message) => encodeMessage(messageCodec(manifest.clusterId), sent).length
  const bytes = sizeOf(message)
  Object.assign(LIMITS, { batchBytes: bytes / 2, messageBytes: bytes, largeMessageBytes: 8 * bytes })
  const isTooLarge = (sent: Message) =>
    ['have', 'promise', 'order'].includes(sent.type) && sizeOf(sent) > LIMITS.largeMessageBytes
  story.isHeld = (sent) => isTooLarge(sent.message)
  return { story, cluster, batch, message, isTooLarge }
}

function executedBy({ cluster, honest }: Attack, batchId: string): () => boolean {
  return () => honest.every((signer) => cluster.signers[signer]?.journal.isExecuted(batchId))
}

test('a certificate that exceeds an ordinary message is refused', () => {
  const { story, cluster, batch, message } = padCertificate()
  Object.assign(LIMITS, { messageBytes: LIMITS.messageBytes - 100 })
  cluster.inject(16, 1, message)
  assert.not.ok(cluster.signers[1]?.journal.isDecided(batch.id))
  assert.ok(cluster.runUntil(executedBy(story, batch.id)))
})

test('a certificate that only one signer has executed under an earlier release reaches all others', () => {
  const { story, cluster, batch, message } = padCertificate()
  cluster.crash(2)
  cluster.records[2]?.push(message)
  cluster.restart(2)
  assert.ok(cluster.runUntil(executedBy(story, batch.id), 20_000))
})

test('with the guard, a ballot carries a padded certificate that is not final', () => {
  const isDecided = (hasLargeMessages: boolean) => {
    const { story, cluster, batch, message, isTooLarge } = padCertificate(50)
    if (!hasLargeMessages) Object.assign(LIMITS, { largeMessageBytes: LIMITS.messageBytes })
    story.isHeld = (sent) => sent.message.type === 'promise'
    assert.ok(cluster.runUntil(() => cluster.sentOf('promise', batch.id).length === story.honest.length))
    story.give(message.certificate, story.honest)
    assert.ok(story.honest.every((signer) => cluster.signers[signer]?.journal.get(batch.id)?.provisional))
    story.isHeld = (sent) => isTooLarge(sent.message)
    return cluster.runUntil(executedBy(story, batch.id), 15_000)
  }
  assert.ok(isDecided(true))
  Object.assign(LIMITS, { batchBytes, messageBytes, largeMessageBytes })
  assert.not.ok(isDecided(false))
})

test.run()
