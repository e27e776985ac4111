// runs in CI
/**
 * A snapshot restores the same journal, whenever it is taken, in runs with disagreement, locks and
 * recovery.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { MusigError } from '../../../../src/lib/base/errors.js'
import { SeededRandom } from '../../../../src/lib/base/prng.js'
import type { KnownBatch } from '../../../../src/lib/protocol/core/journal/batch-state.js'
import { Journal } from '../../../../src/lib/protocol/core/journal/journal.js'
import {
  decodeSnapshot,
  type ExecutedBatchSummary,
  encodeSnapshot,
  summarizeBatch,
} from '../../../../src/lib/protocol/core/journal/snapshot.js'
import { comparable } from '../../../comparable.js'
import { freshSeed } from '../../../fresh-seed.js'
import { isLongRun } from '../../../long-run.js'
import { SmallCluster } from '../small-cluster.js'

/** Returns the summaries of all executed batches, from a second journal of the same records. */
function pastOf(cluster: SmallCluster, signer: number): ExecutedBatchSummary[] {
  const journal = new Journal(cluster.manifest)
  const outlines = new Map<string, ExecutedBatchSummary>()
  for (const record of cluster.records[signer] ?? [])
    for (const executed of journal.apply(record)) outlines.set(executed.batch.id, summarizeBatch(executed))
  return journal.logs.executed.flatMap((batchId) => outlines.get(batchId) ?? [])
}

/** The comparison ignores how an absent field is represented. */
const plain = (value: unknown) => comparable(value, (field) => field === undefined || field === false)

/** Returns everything that a journal reports about undecided batches and the logs. */
function openState(journal: Journal): object {
  const open = [...journal.arrivals()].filter((batchId) => !journal.isExecuted(batchId))
  const keys = journal.logs.keys()
  return {
    known: open.map((batchId) => journal.get(batchId)),
    pending: open.map((batchId) => [...journal.pendingOn(journal.get(batchId)?.batch.keys ?? [])].sort()),
    undecided: [...journal.undecided].sort(),
    waiting: [...journal.waiting.keys()].sort(),
    sequences: [0, 1, 2, 3, 4].map((initiator) => journal.nextSequence(initiator)),
    hasRejoined: journal.hasRejoined,
    order: journal.logs.orderDigest,
    executed: [...journal.logs.executed],
    digest: journal.logs.executedDigest,
    heads: keys.map((key) => [key, journal.logs.heightOf(key), journal.logs.headOf(key)]),
  }
}

/** The seed of the runs that are known to cover every part of a snapshot. */
const FIXED_SEED = 7
const seen = { vote: 0, accepted: 0, promised: 0, orders: 0, provisional: 0, committed: 0, forgotten: 0, executed: 0 }

function look({ vote, accepted, promised, orders, provisional, committed, isForgotten }: KnownBatch): void {
  if (vote) seen.vote++
  if (accepted) seen.accepted++
  if (promised > 0) seen.promised++
  if (orders.size > 0) seen.orders++
  if (provisional) seen.provisional++
  if (committed) seen.committed++
  if (isForgotten) seen.forgotten++
}

/** Takes a snapshot of a signer's journal and compares the restored journal with it. */
function compare(cluster: SmallCluster, signer: number, seed: number): void {
  const counts = seed === FIXED_SEED
  const { journal } = cluster.signers[signer] ?? {}
  assert.ok(journal)
  const encoded = encodeSnapshot(cluster.manifest.clusterId, journal.snapshot())
  const restored = new Journal(cluster.manifest)
  restored.restore(pastOf(cluster, signer), decodeSnapshot(cluster.manifest.clusterId, encoded))
  assert.equal(plain(openState(restored)), plain(openState(journal)), `seed ${seed}`)
  for (const batchId of journal.arrivals()) {
    const known = journal.get(batchId)
    assert.ok(known)
    if (!journal.isExecuted(batchId)) {
      if (counts) look(known)
      continue
    }
    assert.ok(restored.hasArrived(batchId) && restored.isDecided(batchId) && !restored.get(batchId))
    assert.is(restored.prunedBatchOf(batchId)?.isFast, known.committed?.certificate.type === 'fast')
    const { id, initiator, keys } = known.batch
    assert.equal(restored.summaryOf(batchId), { id, initiator, keys })
    if (counts) seen.executed++
  }
}

for (const deltaMs of [0, 50]) {
  for (const seed of isLongRun ? [FIXED_SEED, freshSeed(1_000_000)] : [FIXED_SEED]) {
    test(`a snapshot at any moment restores the same journal, with Δ ${deltaMs}, seed ${seed}`, () => {
      const random = new SeededRandom(seed)
      // No signer delays a proposal or recovers early, so that as many batches as possible are open
      // at once.
      const cluster = new SmallCluster({
        n: 5,
        deltaMs,
        rules: { holdBack: false, shortWaits: false },
        delay: () => (random.upTo(40) === 0 ? undefined : 1 + random.upTo(60)),
      })
      for (let i = 0; i < 40; i++) {
        cluster.submit(i % 5, cluster.transaction(i % 3 === 0 ? ['a', 'b'] : [['a', 'b', 'c'][random.upTo(2)] ?? '']))
        cluster.run(random.upTo(200))
        if (i === 20) {
          cluster.records[0]?.push({ type: 'rejoin' })
          cluster.crash(0)
          cluster.restart(0)
        }
        compare(cluster, i % 2, seed)
      }
    })
  }
}

test('the runs above covered everything that a snapshot can contain', () => {
  for (const [what, count] of Object.entries(seen))
    assert.ok(count > 0, `${what} was never there: ${JSON.stringify(seen)}`)
})

test('a truncated or altered snapshot is rejected', () => {
  const cluster = new SmallCluster({ n: 5 })
  const { id } = cluster.propose(0, ['a'])
  const { journal } = cluster.signers[0] ?? {}
  assert.ok(journal)
  assert.ok(journal.get(id))
  const encoded = encodeSnapshot(cluster.manifest.clusterId, journal.snapshot())
  for (const length of [0, 1, encoded.length >> 1, encoded.length - 1])
    assert.throws(
      () => decodeSnapshot(cluster.manifest.clusterId, encoded.subarray(0, length)),
      (error: unknown) => error instanceof MusigError && error.code === 'BAD_ENCODING',
    )
  cluster.settle(id)
  const later = encodeSnapshot(cluster.manifest.clusterId, journal.snapshot())
  assert.throws(
    () => new Journal(cluster.manifest).restore([], decodeSnapshot(cluster.manifest.clusterId, later)),
    /restored history matches the snapshot/,
  )
})

test.run()
