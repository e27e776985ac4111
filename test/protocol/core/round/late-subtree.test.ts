// runs in CI
/**
 * A Byzantine signer in the middle of a tree can keep a batch from its subtree without being
 * bypassed, and can delay the recovery by deciding its own earlier batches late. That must not make
 * the batch untimely (TIME-16).
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { bitmapOf } from '../../../../src/lib/base/bitmap.js'
import { fromCbor, toCbor } from '../../../../src/lib/base/codec.js'
import { present } from '../../../../src/lib/base/errors.js'
import { treeOf } from '../../../../src/lib/protocol/model/aggregation-tree.js'
import type { Message } from '../../../../src/lib/protocol/model/message.js'
import { batchCodec, decodeBatch } from '../../../../src/lib/protocol/model/transaction.js'
import { HOP_MS, SmallCluster, START_MS } from '../small-cluster.js'

const [ROOT, LIAR] = [0, 3]

/** The liar withholds the certificates of two batches, and is an inner signer of a third one. */
function setUp(attempt = 0) {
  const cluster = new SmallCluster({ n: 7, fanout: 2, timeBoundMs: 10_000, batchSize: 1 })
  const withheld = new Map<string, Message>()
  cluster.delay = ({ from, message }) => {
    if (from !== LIAR || message.type === 'promise') return HOP_MS
    if (message.type === 'certificate') withheld.set(message.certificate.batchId, message)
    return message.type === 'propose' && message.batch.initiator === LIAR ? HOP_MS : undefined
  }
  const submit = (signer: number) =>
    cluster.submit(signer, cluster.transaction(['k'], `${attempt}`), (START_MS + cluster.now) / 1000)
  for (let i = 0; i < 2; i++) {
    submit(LIAR)
    cluster.run(10 * HOP_MS)
  }
  cluster.clockErrorsMs.set(LIAR, 1_000_000)
  submit(ROOT)
  cluster.run(HOP_MS)
  const proposal = present(cluster.sentOf('propose').at(-1), 'a proposal').message
  const tree = treeOf(proposal.batch.id, ROOT, cluster.manifest)
  return { cluster, proposal, tree, certificates: [...withheld.values()] }
}

for (const lie of ['calls the votes of its subtree postponed', 'forwards a corrupt copy first'])
  test(`a batch stays timely if an inner signer ${lie}`, () => {
    let story = setUp()
    for (let attempt = 1; !story.tree.childrenOf(ROOT).includes(LIAR); attempt++) story = setUp(attempt)
    const { cluster, proposal, tree, certificates } = story
    const { id, bytes, initiator } = proposal.batch
    assert.equal([initiator, certificates.length], [ROOT, 2])
    if (lie.includes('postponed')) {
      const postponed = bitmapOf(cluster.manifest.n, tree.subtreeOf(LIAR))
      cluster.inject(LIAR, ROOT, { type: 'vote', batchId: id, votes: null, postponed })
    } else {
      const corrupt = toCbor(batchCodec, {
        ...fromCbor(batchCodec, bytes, bytes.length),
        signature: new Uint8Array(64),
      })
      const batch = decodeBatch(cluster.manifest.clusterId, corrupt)
      for (const child of tree.childrenOf(LIAR)) cluster.inject(LIAR, child, { ...proposal, batch })
    }
    for (const certificate of certificates) {
      cluster.run(0.85 * cluster.manifest.timing.recoveryTimeoutMs)
      for (const signer of cluster.signers.keys()) if (signer !== LIAR) cluster.inject(LIAR, signer, certificate)
    }
    assert.ok(cluster.runUntil(() => cluster.orderAt(ROOT).includes(id)))
    assert.not.ok(cluster.executed[ROOT]?.find(({ batch }) => batch.id === id)?.value.untimely, 'untimely')
  })

test.run()
