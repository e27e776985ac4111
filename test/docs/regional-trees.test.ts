/** The manual promises no more of regional trees than they keep. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { treeOf } from '../../src/lib/protocol/model/aggregation-tree.js'
import { pageText } from './shell-examples.js'

const REGIONS = ['eu', 'us', 'asia']

/** Counts the edges between regions, in the trees of twenty batches among nine signers. */
function crossings(strategy: 'random' | 'regional'): number {
  const signers = Array.from({ length: 9 }, (_, i) => ({ region: REGIONS[i % 3] ?? '' }))
  const parameters = { clusterId: '00'.repeat(32), n: 9, tree: { strategy, fanout: 2 }, signers }
  const trees = Array.from({ length: 20 }, (_, i) => treeOf(String(10 + i).repeat(32), i % 9, parameters))
  return trees.flatMap((tree) => tree.permutation.filter((one) => (tree.parentOf(one) ?? one) % 3 !== one % 3)).length
}

test('fewer edges cross regions than in a random tree, but more than if each region had a subtree', () => {
  assert.ok(crossings('regional') < crossings('random'))
  assert.ok(crossings('regional') > 20 * (REGIONS.length - 1))
  assert.match(pageText('reference/large-clusters.md'), 'a region can span several subtrees')
  for (const page of ['performance.md', 'reference/large-clusters.md'])
    assert.not.match(pageText(page), 'its own subtree')
})

test.run()
