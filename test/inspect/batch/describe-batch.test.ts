/** The views of a batch show the votes that decided it, and keep the mark of an invalid share. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { MusigError, present } from '../../../src/lib/base/errors.js'
import { countVotes } from '../../../src/lib/inspect/batch/build-diagram-data.js'
import { type BatchInEpoch, treeWithFaults } from '../../../src/lib/inspect/batch/fetch-diagrams.js'
import { type FaultsData, mergeFaultReports } from '../../../src/lib/inspect/faults/merge-fault-reports.js'
import { buildTimeline } from '../../../src/lib/inspect/timeline/build-timeline.js'
import { drawTreeText } from '../../../src/lib/inspect/tree/tree-text.js'
import { describeBatch } from '../../../src/lib/protocol/diagnostics/batch-description.js'
import type { ClusterConnection } from '../../../src/lib/tools/cluster/open-cluster-client.js'
import { batchSource } from '../../../src/lib/tools/explorer/batch-source.js'
import { arrivals, HOP_MS, SmallCluster } from '../../protocol/core/small-cluster.js'

const N = 7

function describeAt(cluster: SmallCluster, signer: number, id: string): BatchInEpoch {
  const { journal, components } = present(cluster.signers[signer], 'the signer')
  const known = present(journal.get(id), 'the batch')
  return { epoch: 0, ...describeBatch(cluster.manifest, journal, known, components.rounds.get(id)) }
}

/** A source whose client prefers the signer `first`, and cannot reach the signer `down`. */
function sourceOf(cluster: SmallCluster, first: number, down?: number, faults?: FaultsData) {
  const client = {
    async description(id: string, { from = first }: { from?: number }) {
      if (from === down) throw new MusigError('UNREACHABLE', 'down')
      return describeAt(cluster, from, id)
    },
  }
  const numbering = { manifestOf: () => cluster.manifest, numberOf: (_: unknown, index: number) => index }
  return batchSource({ client, numbering } as unknown as ClusterConnection, faults, undefined)
}

/** Decides a contested batch, whose ORDER never reaches one leaf. */
function decideWithoutLeaf() {
  const cluster = new SmallCluster({ n: N, deltaMs: 0 })
  const [{ id, tree }, other] = [cluster.propose(0, ['k']), cluster.propose(1, ['k'])]
  const leaf = present(
    tree.permutation.findLast((signer) => signer > 1),
    'a leaf',
  )
  const split = arrivals((to, batchId) => ((to % 2 === 0) === (batchId === id) ? 50 : 80))
  cluster.delay = (sent) => (sent.message.type === 'order' && sent.to === leaf ? undefined : split(sent))
  assert.ok(cluster.settle(id, other.id))
  return { cluster, id, leaf }
}

test('a signer that missed the ORDER describes no votes, and the views ask another one', async () => {
  const { cluster, id, leaf } = decideWithoutLeaf()
  const own = describeAt(cluster, leaf, id)
  assert.equal([own.path, own.votes], ['slow', null])
  assert.ok(own.tree.nodes.every(({ state }) => state === 'unknown'))
  for (const down of [undefined, 0]) {
    const source = sourceOf(cluster, leaf, down)
    for (const batch of [await source.describe(id), await source.rootView(id)])
      assert.ok(countVotes(batch) >= cluster.manifest.quorum)
  }
})

test('an invalid share stays marked after a valid one, and after the round is forgotten', () => {
  const cluster = new SmallCluster({ n: N })
  const { id, tree } = cluster.propose(0, ['k'])
  const culprit = present(tree.permutation[1], 'a child of the root')
  cluster.run(HOP_MS)
  cluster.signers[0]?.components.rounds.get(id)?.invalid.add(culprit)
  assert.ok(cluster.settle(id))
  const marked = ({ nodes }: { nodes: readonly { signer: number; state: string }[] }) =>
    nodes.flatMap(({ signer, state }) => (state === 'invalid' ? [signer] : []))
  const fresh = describeAt(cluster, 0, id)
  assert.ok(fresh.votes?.entries.some(({ signers }) => signers.includes(culprit)))
  assert.equal(marked(fresh.tree), [culprit])

  cluster.run(10_000)
  const later = describeAt(cluster, 0, id)
  assert.equal(marked(later.tree), [])
  const time = '2026-01-01T00:00:00.000Z'
  const suspicion = [
    {
      signer: culprit,
      code: 'invalid-vote-share' as const,
      reason: 'invalid vote share',
      count: 1,
      since: time,
      last: time,
      batchIds: [id],
    },
  ]
  const reports = [{ by: 'signer 0', suspicion, decisions: 0, missing: [] }]
  const source = sourceOf(cluster, 0, undefined, mergeFaultReports([], reports, { maxByzantine: 3, silent: [] }))
  const drawn = treeWithFaults(source, later, buildTimeline(cluster.manifest, id, 0, []))
  assert.equal(marked(drawn), [culprit])
  const [key, ...others] = drawn.badShareKeys ?? []
  assert.equal([key?.signer, key?.name, others], [culprit, cluster.manifest.signers[culprit]?.name, []])
  const renamed = { ...drawn, badShareKeys: [{ ...present(key, 'a key'), name: 'team-2' }] }
  assert.match(drawTreeText(renamed, { width: 80, color: false }), `Signer ${culprit} is team-2, key `)
})

test.run()
