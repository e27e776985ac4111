// runs in CI
/** Padding cannot push the response that confirms an epoch out of a send queue (LOSS-5, LINK-20). */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { bitmapOf } from '../../../../src/lib/base/bitmap.js'
import { LINK_LIMITS } from '../../../../src/lib/node/links/transport-options.js'
import { encodeMessage, messageCodec } from '../../../../src/lib/protocol/model/message.js'
import { LIMITS } from '../../../../src/lib/protocol/model/protocol-limits.js'
import { valueDigest } from '../../../../src/lib/protocol/model/signed-statement-digests.js'
import { Attack } from '../attack.js'

const [RESPONDER, LOST, LIAR] = [0, 5, 6]
const BATCHES = 28

/** The Byzantine signer pads its vote in each ORDER, and forges the lost signer's endorsement. */
function responseWith(paddingIds: number) {
  const story = new Attack({ n: 7, liars: [LIAR], tolerance: '1/3' })
  const { cluster } = story
  const { clusterId, n } = cluster.manifest
  const voters = [0, 1, 2, 3]
  cluster.crash(LOST)
  const orders = Array.from({ length: BATCHES }, (_, sequence) => {
    const batch = story.batchWith(LIAR, sequence, cluster.transaction([`k${sequence}`]))
    const invented = Array.from({ length: paddingIds }, (_, i) => ({ ...batch, id: `${i}`.padStart(64, '0') }))
    story.arrive(batch, voters)
    return story.orderOfVotes(batch, story.votes(batch, [...voters, LIAR], invented))
  })
  for (const order of orders) cluster.inject(LIAR, RESPONDER, { type: 'order', order })
  for (const { batchId, ballot, value } of orders) {
    const forged = { signers: bitmapOf(n, [LOST]), signature: new Uint8Array(96) }
    const endorsements = { valueDigest: valueDigest(clusterId, value), ...forged }
    cluster.inject(LIAR, RESPONDER, {
      type: 'halves',
      items: [{ type: 'endorsements', batchId, ballot, endorsements }],
    })
  }
  cluster.inject(LOST, RESPONDER, { type: 'recall', epoch: 0, question: 1, from: 2 ** 48, about: [] })
  const parts = cluster.sentOf('recalled').map(({ message }) => message)
  return {
    listed: parts.flatMap(({ said }) => said).length,
    bytes: parts.reduce((sum, part) => sum + encodeMessage(messageCodec(clusterId), part).length, 0),
  }
}

for (const paddingIds of [0, LIMITS.pendingPerChange])
  test(`with ${paddingIds} invented ids in each ORDER, the response fits into the queue of a link`, () => {
    const { listed, bytes } = responseWith(paddingIds)
    assert.is(listed, BATCHES)
    assert.ok(bytes <= LINK_LIMITS.linkQueueBytes, `${bytes} bytes`)
  })

test.run()
