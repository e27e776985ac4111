// runs in CI
// time limit: 180 s
/** A signer records no certificate that it could not supply to a signer that is catching up. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { toHex } from '../../../src/lib/base/bytes.js'
import { present } from '../../../src/lib/base/errors.js'
import { mergeMultiSignatures, singleSignature } from '../../../src/lib/bls/multi-signature.js'
import { encodeMessage, messageCodec } from '../../../src/lib/core/model/message.js'
import { LIMITS } from '../../../src/lib/core/model/protocol-limits.js'
import { voteDigest } from '../../../src/lib/core/model/signed-statement-digests.js'
import { voteSetOf } from '../../../src/lib/core/model/vote-set.js'
import { FAKE, SmallCluster } from '../small-cluster.js'

const VOTERS = [0, 1, 2, 3]

/**
 * Returns an undecided batch, and a certificate for it that fits into a message only by itself.
 * The signers after the first four are down, and miss the batch.
 */
function padCertificate(n = VOTERS.length) {
  const cluster = new SmallCluster({ n, fanout: n - 1 })
  const { manifest } = cluster
  // Votes can be padded with the heights of any keys that exist.
  const keys = Array.from({ length: 15_400 }, (_, i) => `${i}`.padStart(LIMITS.keyBytes, 'k'))
  for (let from = 0; from < keys.length; from += LIMITS.keysPerTransaction)
    cluster.submit(0, cluster.transaction(keys.slice(from, from + LIMITS.keysPerTransaction)))
  const { journal } = present(cluster.signers[1], 'a signer')
  assert.ok(cluster.runUntil(() => journal.logs.heightOf(keys.at(-1) ?? '') > 0))
  for (let signer = VOTERS.length; signer < n; signer++) cluster.crash(signer)
  cluster.delay = ({ message }) => (message.type === 'vote' ? undefined : 1)
  cluster.submitAll(
    0,
    ['a', 'b', 'c'].map((key) => cluster.transaction([key], 'x'.repeat(200_000))),
  )
  cluster.run(50)
  const { batch } = present(journal.get([...journal.undecided][0] ?? ''), 'the batch')
  const views = VOTERS.map((signer) => ({
    heights: new Map(keys.slice(signer).map((key) => [key, 1])),
    pending: [],
  }))
  const digests = views.map((view) => voteDigest(manifest, batch.id, view))
  const shares = digests.map((digest, signer) =>
    singleSignature(n, signer, digest, FAKE.bls.sign(present(cluster.keys[signer], 'keys').bls, digest)),
  )
  const votes = voteSetOf(
    present(mergeMultiSignatures(FAKE.bls, shares), 'the sum of the votes'),
    new Map(views.map((view, signer) => [toHex(present(digests[signer], 'a digest')), view])),
  )
  const message = { type: 'certificate', certificate: { type: 'fast', epoch: 0, batchId: batch.id, votes } } as const
  const { length } = encodeMessage(messageCodec(manifest.clusterId), message)
  assert.ok(length < LIMITS.messageBytes && length + batch.bytes.length > LIMITS.messageBytes, `${length} bytes`)
  return { cluster, journal, batch, message }
}

test('a padded certificate that fits into a message only without its batch is refused', () => {
  const { cluster, journal, batch, message } = padCertificate()
  cluster.inject(0, 1, message)
  assert.not.ok(journal.isDecided(batch.id))
  assert.ok(cluster.settle(batch.id))
})

test('it is adopted once more than f signers have executed it under an earlier release', () => {
  const { cluster, journal, batch, message } = padCertificate()
  // A HAVE message with that certificate is too large for a link.
  cluster.delay = (sent) => (sent.message.type === 'have' ? undefined : 1)
  for (const signer of [2, 3]) {
    cluster.crash(signer)
    cluster.records[signer]?.push(message)
    cluster.restart(signer)
  }
  assert.ok(cluster.runUntil(() => journal.isExecuted(batch.id), 2 * cluster.manifest.timing.recoveryTimeoutMs))
})

test('a signer that lacks the batch gets it although all holders have such a certificate', () => {
  const { cluster, batch, message } = padCertificate(5)
  // A HAVE message with that certificate is too large for a link.
  cluster.delay = ({ message: sent }) =>
    sent.type === 'have' && sent.batch.id === batch.id && sent.certificate ? undefined : 1
  for (const signer of VOTERS) {
    cluster.crash(signer)
    cluster.records[signer]?.push(message)
  }
  for (const signer of [2, 3, 4]) cluster.restart(signer)
  const isExecuted = () => cluster.signers[4]?.journal.isExecuted(batch.id) === true
  assert.ok(cluster.runUntil(isExecuted, 2 * cluster.manifest.timing.recoveryTimeoutMs))
})

test.run()
