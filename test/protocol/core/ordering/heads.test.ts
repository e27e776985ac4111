/** The heads that a signer reports to signers and peers distinguish any two logs. */
import fc from 'fast-check'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { sha256 } from '../../../../src/lib/base/hash.js'
import { ChainLinks } from '../../../../src/lib/protocol/core/ordering/storage-for-dependency-key-logs.js'
import { freshSeed } from '../../../fresh-seed.js'
import { hex, u32, unhex } from '../../model/independent-decoder.js'
import { SmallCluster } from '../small-cluster.js'

/** Computes the head of a log as the specification defines it. */
function headOf(clusterId: string, key: string, batchIds: readonly string[]): string {
  return hex(
    batchIds.reduce(
      (head, batchId, i) =>
        sha256(
          Buffer.concat([
            Buffer.from('musig/v1/key\0'),
            unhex(clusterId),
            Buffer.from(key),
            u32(i + 1),
            head,
            unhex(batchId),
          ]),
        ),
      new Uint8Array(32),
    ),
  )
}

test('a signer responds with the heads at the requested heights, or at the end of shorter logs, and omits keys without a log', () => {
  const cluster = new SmallCluster({ n: 4 })
  const ids: string[] = []
  for (let i = 0; i < 5; i++) {
    const { id } = cluster.propose(i % 4, i < 4 ? ['k'] : ['other'])
    assert.ok(cluster.settle(id))
    ids.push(id)
  }
  const log = ids.slice(0, 4)
  const { clusterId } = cluster.manifest
  const asked: [number, number][] = [
    [1, 1],
    [3, 3],
    [4, 4],
    [5, 4],
    [2 ** 32 - 1, 4],
  ]
  for (const [height, answered] of asked) {
    cluster.forget()
    cluster.inject(1, 2, {
      type: 'heads-request',
      heights: new Map([
        ['k', height],
        ['never', 7],
        ['other', 1],
      ]),
    })
    const [answer] = cluster.sentOf('heads')
    assert.equal(
      [...(answer?.message.heads ?? [])],
      [
        ['k', { height: answered, head: headOf(clusterId, 'k', log.slice(0, answered)) }],
        ['other', { height: 1, head: headOf(clusterId, 'other', ids.slice(4)) }],
      ],
    )
    assert.is(answer?.to, 1)
  }
  cluster.forget()
  cluster.inject(1, 2, { type: 'heads-request', heights: new Map([['k', 0]]) })
  assert.is(cluster.sentOf('heads')[0]?.message.heads.size, 0)
  assert.is(cluster.suspicions.length, 0)
})

test('links that reuse their buffers give the heads of the specification, for any key', () => {
  const clusterId = 'ab'.repeat(32)
  const links = new ChainLinks(clusterId)
  const keys = fc.oneof(fc.string({ unit: 'binary-ascii' }), fc.string({ unit: 'binary' }), fc.constant('\x80\xff'))
  const logs = fc.array(fc.nat(2).map((i) => hex(sha256(u32(i)))))
  fc.assert(
    fc.property(keys, logs, (key, batchIds) => {
      const head = new Uint8Array(32)
      for (const [i, batchId] of batchIds.entries()) links.after(head, key, i + 1, batchId, head)
      assert.is(hex(head), headOf(clusterId, key, batchIds))
    }),
    { seed: freshSeed(), numRuns: 300 },
  )
})

test.run()
