/** The trees and timeouts of a new deployment, and the trees that follow the size of a batch. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../../src/lib/base/errors.js'
import { buildTree } from '../../../src/lib/inspect/public/derive-order-from-votes.js'
import { buildTimeline } from '../../../src/lib/inspect/timeline/build-timeline.js'
import { describeBatch } from '../../../src/lib/protocol/diagnostics/batch-description.js'
import { chosenFanout, type Fanout, readFanout, treeFields } from '../../../src/lib/protocol/model/fanout.js'
import {
  type Manifest,
  manifestToJson,
  nextEpochManifest,
  readManifest,
} from '../../../src/lib/protocol/model/manifest.js'
import { getSigners } from '../../../src/lib/simulator/signer-keys.js'
import { makeGenesisManifest } from '../../../src/lib/tools/cluster/deployment/genesis-manifest.js'
import { FAKE, SmallCluster } from '../../protocol/core/small-cluster.js'

const ID = 'ab'.repeat(32)

function deployed(n: number, tolerance: string, fanout?: Fanout): Promise<Manifest> {
  const { signers } = getSigners(FAKE, { n, tolerance, deltaMs: 0, fanout: 2, regions: [], timing: {} }).manifest
  const settings = { name: 'bank', machine: 'ledger', distanceMs: 40, deltaMs: undefined, retentionSeconds: 0 }
  return makeGenesisManifest(
    { ...settings, tolerance, fanout, tree: 'random', seed: 'same' },
    signers.map((signer) => ({ signer: { ...signer, kind: 'signer' }, address: '' })),
  )
}

test('by default, the fanout is auto with the tolerance 1/3, and otherwise 2', async () => {
  const made = [deployed(4, '1/3'), deployed(10, '1/3'), deployed(11, '1/3'), deployed(5, '1/2'), deployed(7, '1/3', 2)]
  assert.equal((await Promise.all(made)).map(chosenFanout), ['auto', 'auto', 'auto', 2, 2])
})

test('the timeouts of a deployment do not grow with its size', async () => {
  assert.equal((await deployed(31, '1/3')).timing, (await deployed(4, '1/3')).timing)
})

test('auto is part of the cluster’s id, and survives a file and an epoch change', async () => {
  const manifest = await deployed(4, '1/3', 'auto')
  assert.is.not(manifest.clusterId, (await deployed(4, '1/3', manifest.tree.fanout)).clusterId)
  assert.is(chosenFanout(readManifest(manifestToJson(nextEpochManifest(manifest, manifest.signers)))), 'auto')
  for (const treeBytes of [0, -1, 1.5, 'auto', null, 2 ** 33])
    assert.throws(() => readManifest({ ...manifestToJson(manifest), treeBytes }), /treeBytes/)
})

test('with auto, a new cluster has flat trees until it grows past ten signers, and a stored one keeps its trees', async () => {
  const [small, ten, large] = await Promise.all([deployed(7, '1/3'), deployed(10, '1/3'), deployed(11, '1/3')])
  const depthOf = (manifest: Manifest): number =>
    buildTree(readManifest(manifestToJson(manifest)), ID, 0, 500_000).depth
  const resized = ({ signers }: Manifest): Manifest => nextEpochManifest(small, signers)
  assert.equal([small, ten, resized(ten), resized(large), large].map(depthOf), [1, 1, 1, 3, 3])
  // The previous release can read only a manifest without the field.
  assert.is(large.flatTreeSigners, undefined)
  assert.is(depthOf({ ...small, flatTreeSigners: undefined }), 2)
  for (const flatTreeSigners of [0, -1, 1.5, 'ten', null, 4097])
    assert.throws(() => readManifest({ ...manifestToJson(small), flatTreeSigners }), /flatTreeSigners/)
})

test('the flag takes a number or auto', () => {
  assert.equal(['6', 'auto', 'AUTO'].map(readFanout), [6, 'auto', 'auto'])
  for (const typed of ['', '0', '-2', '2.5', '1e3', '4097', 'flat']) assert.throws(() => readFanout(typed), /or auto/)
})

test('with auto, a tree is as shallow as the batch’s size and the cap allow, and no wider than needed', () => {
  const shapeOf = (n: number, batchBytes?: number) => {
    const parameters = { clusterId: ID, n, signers: [], ...treeFields('random', 'auto', n) }
    const { nodes, depth } = buildTree(parameters, ID, 0, batchBytes)
    return `${nodes[0]?.children.length} × ${depth}`
  }
  assert.equal(
    [300, 34_952, 34_953, 256_000, 2_000_000].map((bytes) => shapeOf(31, bytes)),
    ['30 × 1', '30 × 1', '5 × 2', '3 × 3', '2 × 4'],
  )
  assert.equal(
    [1, 2, 129, 130, 1023].map((n) => shapeOf(n, 300)),
    ['0 × 0', '1 × 1', '128 × 1', '11 × 2', '32 × 2'],
  )
  for (const bytes of [undefined, 0, Number.NaN]) assert.throws(() => shapeOf(31, bytes), /pass the batchBytes/)
})

for (const [keys, depth] of [
  [1, 1],
  [60, 2],
] as const)
  test(`the views show the tree of depth ${depth} along which a batch travelled`, () => {
    const cluster = new SmallCluster({ n: 7, tolerance: '1/3', fanout: 6, treeBytes: 3000 })
    const { id } = cluster.propose(
      0,
      Array.from({ length: keys }, (_, i) => `key:${100 + i}`),
    )
    assert.ok(cluster.settle(id))
    const travelled = cluster.sentOf('propose').map(({ from, to }) => `${from} ${to}`)
    const { journal } = present(cluster.signers[3], 'a signer')
    const { manifest } = cluster
    const { tree, batchBytes } = describeBatch(manifest, journal, present(journal.get(id), 'the batch'), undefined)
    assert.is(tree.depth, depth)
    for (const nodes of [
      tree.nodes,
      buildTree(manifest, id, 0, batchBytes).nodes,
      buildTimeline(manifest, id, 0, [], batchBytes).signers,
    ])
      assert.equal(
        nodes.flatMap(({ parent, signer }) => (parent === null ? [] : `${parent} ${signer}`)).sort(),
        travelled.sort(),
      )
  })

test.run()
