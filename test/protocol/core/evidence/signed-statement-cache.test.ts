// runs in CI
/** The statements that a signer keeps to detect contradictions stay within their memory limit. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { bitmapOf } from '../../../../src/lib/base/bitmap.js'
import { present } from '../../../../src/lib/base/errors.js'
import { memoryOf } from '../../../../src/lib/protocol/core/held-messages.js'
import { type ArrivalView, emptyView } from '../../../../src/lib/protocol/model/arrival-view.js'
import { LIMITS } from '../../../../src/lib/protocol/model/protocol-limits.js'
import { Attack } from '../attack.js'

const LIAR = 3
const BATCH_IDS = ['1', '2', '3', '4'].map((digit) => digit.repeat(64))
const PADDED = [1, 2].map((height) => ({
  heights: new Map(Array.from({ length: 60_000 }, (_, i) => [`${100_000 + i}`, height])),
  pending: [],
}))

test('a padded vote set still counts after its first vote has evicted its own batch', () => {
  const { cluster } = new Attack({ n: 4, liars: [LIAR], tolerance: '1/3' })
  const send = (batchId: string, views: readonly ArrivalView[], firstSigner: number) => {
    const entries = views.map((view, i) => ({ view, signers: bitmapOf(4, [firstSigner + i]) }))
    const votes = { entries, signature: new Uint8Array(96) }
    cluster.inject(LIAR, 0, { type: 'halves', items: [{ type: 'votes', batchId, votes }] })
  }
  for (const batchId of BATCH_IDS) send(batchId, [emptyView()], LIAR)
  for (const batchId of BATCH_IDS) send(batchId, PADDED, 0)
  const { memory } = present(cluster.signers[0], 'a signer').components.gossip.detector
  const statements = BATCH_IDS.flatMap((batchId) => [...(memory.get(batchId)?.statements.values() ?? [])])
  const parts = new Set(statements.flatMap(({ held }) => held.map(({ part }) => part)))
  assert.ok(memoryOf([...parts]) <= LIMITS.witnessedBytes)
})

test('the entries of a vote set count even if they have no signers', () => {
  const n = 16
  const { cluster } = new Attack({ n, liars: [LIAR], tolerance: '1/3' })
  const { memory } = present(cluster.signers[0], 'a signer').components.gossip.detector
  const [alone = 0, padded = 0] = [1, n].map((length) => {
    const batchId = `${length}`.padStart(64, '0')
    const entries = Array.from({ length }, (_, i) => ({
      view: emptyView(),
      signers: bitmapOf(n, i === 0 ? [LIAR] : []),
    }))
    const votes = { entries, signature: new Uint8Array(96) }
    cluster.inject(LIAR, 0, { type: 'halves', items: [{ type: 'votes', batchId, votes }] })
    return memory.get(batchId)?.bytes
  })
  assert.ok(padded - alone >= (n - 1) * memoryOf(bitmapOf(n, [])))
})

test('gossip that waits to be sent keeps only a few large votes that the cache may have evicted', () => {
  const { cluster } = new Attack({ n: 4, liars: [LIAR], tolerance: '1/3' })
  const heights = new Map(Array.from({ length: 450 }, (_, i) => [`${i}`.padStart(LIMITS.keyBytes, '0'), 1]))
  const entries = [{ heights, pending: [] }, emptyView()].map((view, i) => ({ view, signers: bitmapOf(4, [1 + i]) }))
  const votes = { entries, signature: new Uint8Array(96) }
  for (let i = 0; i < 60; i++)
    cluster.inject(LIAR, 0, { type: 'halves', items: [{ type: 'votes', batchId: `${i}`.padStart(64, '0'), votes }] })
  cluster.run(30_000)
  const gossiped = cluster.sentOf('heard').flatMap(({ message }) => message.items.map(({ batchId }) => batchId))
  const { size } = new Set(gossiped)
  assert.ok(size > 0 && size < 40, `${size} batches`)
})

test.run()
