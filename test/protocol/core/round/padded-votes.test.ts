// runs in CI
/** Padded votes stay out of the records, as long as the other votes are a quorum (ROOT-8, SELECT-19). */
import { mock } from 'node:test'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { countSigners } from '../../../../src/lib/base/bitmap.js'
import { present } from '../../../../src/lib/base/errors.js'
import type { ArrivalView } from '../../../../src/lib/protocol/model/arrival-view.js'
import { LIMITS } from '../../../../src/lib/protocol/model/protocol-limits.js'
import { coordinatorOf } from '../../../../src/lib/protocol/model/signer-priority.js'
import { encodeRecord, recordCodec } from '../../../../src/lib/protocol/model/write-ahead-log-records.js'
import { HOP_MS, SmallCluster, type SmallClusterOptions } from '../small-cluster.js'

const ROOT = 0
const INVENTED = Array.from({ length: 900 }, (_, i) => `${i}`.padStart(64, 'e'))

type Padding = (view: ArrivalView, executed: readonly string[]) => ArrivalView

const listing = (view: ArrivalView, ids: readonly string[]) => ({
  ...view,
  pending: [...new Set([...view.pending, ...ids])].sort(),
})
const inventing: Padding = (view) => listing(view, INVENTED)

function pad(cluster: SmallCluster, signers: readonly number[], padding: Padding): void {
  const executed = cluster.orderAt(ROOT)
  for (const signer of signers) {
    const { voter } = present(cluster.signers[signer], 'a signer').components
    const withVerdict = voter.withVerdict.bind(voter)
    voter.withVerdict = (batch, view) => withVerdict(batch, view && padding(view, executed))
  }
}

/** Decides batches one after the other, and returns the most bytes that the root signer stored for one. */
function storedBytes(cluster: SmallCluster, batches: number): number {
  const codec = recordCodec(cluster.manifest.clusterId)
  const records = present(cluster.records[ROOT], 'the records')
  const sizes = Array.from({ length: batches }, () => {
    const before = records.length
    assert.ok(cluster.settle(cluster.propose(ROOT, ['k']).id))
    return records.slice(before).reduce((sum, record) => sum + encodeRecord(codec, record).length, 0)
  })
  return Math.max(...sizes)
}

/** The last signer is slow, so that the padded votes always belong to the first quorum. */
function clusterOf(options: SmallClusterOptions): SmallCluster {
  const delay: SmallCluster['delay'] = ({ from }) => (from === options.n - 1 ? 2 * HOP_MS : HOP_MS)
  return new SmallCluster({ tolerance: '1/3', fanout: options.n - 1, delay, ...options })
}

function assertSmall(cluster: SmallCluster, signers: readonly number[], padding: Padding, batches = 3): void {
  const healthy = storedBytes(cluster, 1)
  pad(cluster, signers, padding)
  const attacked = storedBytes(cluster, batches)
  // The lock round alone takes up to six times the bytes of the fast path.
  assert.ok(attacked < 7 * healthy, `${attacked} bytes instead of ${healthy}`)
  assert.equal(cluster.sentOf('timeout'), [])
}

test('invented batches are not stored, with any tolerance', () => {
  assertSmall(clusterOf({ n: 4 }), [1], inventing)
  assertSmall(clusterOf({ n: 7 }), [1, 2], inventing)
  assertSmall(clusterOf({ n: 5, tolerance: '1/2', deltaMs: 20 }), [1], inventing)
})

test('neither are long executed batches, whether a vote lists them or states a low height', () => {
  const paddings: Padding[] = [listing, (view) => ({ ...view, heights: new Map([['k', 1]]) })]
  for (const padding of paddings) {
    const cluster = clusterOf({ n: 4 })
    storedBytes(cluster, 60)
    assertSmall(cluster, [1], padding, 1)
  }
})

test('a vote that is too old to count does not make the root signer read the log of its key', () => {
  const limits = { ...LIMITS }
  Object.assign(LIMITS, { heightsBack: 20 })
  try {
    const cluster = clusterOf({ n: 4 })
    storedBytes(cluster, 60)
    pad(cluster, [1], (view) => ({ ...view, heights: new Map([['k', 1]]) }))
    const batchAt = mock.method(present(cluster.signers[ROOT], 'the root signer').journal.logs, 'batchAt')
    storedBytes(cluster, 1)
    assert.not.ok(batchAt.mock.calls.some(({ arguments: [, height] }) => height < 30))
  } finally {
    Object.assign(LIMITS, limits)
  }
})

test('in a deep tree, the root signer gets the honest votes that were aggregated with a padded one', () => {
  assertSmall(clusterOf({ n: 7, fanout: 2 }), [1, 2], inventing, 8)
})

test('a padded vote counts if the quorum needs it', () => {
  for (const isSilent of [false, true]) {
    const cluster = clusterOf({ n: 4 })
    if (isSilent) cluster.delay = ({ from }) => (from === 3 ? undefined : HOP_MS)
    else cluster.crash(3)
    pad(cluster, [1], inventing)
    const { id } = cluster.propose(ROOT, ['k'])
    assert.ok(cluster.runUntil(() => cluster.orderAt(ROOT).includes(id), isSilent ? 1000 : 6 * HOP_MS))
    assert.equal(cluster.sentOf('timeout'), [])
  }
})

test('if more votes look padded than signers may be faulty, the root signer itself is behind, and does not wait', () => {
  const cluster = clusterOf({ n: 4 })
  pad(cluster, [1, 2], (view) => listing(view, INVENTED.slice(0, 20)))
  const { id } = cluster.propose(ROOT, ['k'])
  assert.ok(cluster.runUntil(() => cluster.sentOf('fetch').length + cluster.sentOf('order', id).length > 0, 2 * HOP_MS))
})

/** Has a batch decided in ballot 1, and returns the stored bytes. `others` do not coordinate that ballot. */
function recoveredBytes(padPromises: (cluster: SmallCluster, others: readonly number[]) => void): number {
  const cluster = clusterOf({ n: 4 })
  cluster.delay = ({ message }) => (message.type === 'vote' ? undefined : HOP_MS)
  const { id } = cluster.propose(ROOT, ['k'])
  const coordinator = coordinatorOf(cluster.manifest, { id, initiator: ROOT }, 1)
  const others = [1, 2, 3].filter((signer) => signer !== coordinator)
  padPromises(cluster, others)
  assert.ok(cluster.settle(id))
  const codec = recordCodec(cluster.manifest.clusterId)
  return present(cluster.records[ROOT], 'the records').reduce((sum, one) => sum + encodeRecord(codec, one).length, 0)
}

test('SELECT-19: a coordinator leaves out the most padded promise, even if an honest one looks padded too', () => {
  const healthy = recoveredBytes(() => undefined)
  for (const looksPadded of [false, true]) {
    const attacked = recoveredBytes((cluster, others) => {
      pad(cluster, others.slice(1, 2), inventing)
      if (looksPadded) pad(cluster, others.slice(0, 1), (view) => listing(view, INVENTED.slice(0, 9)))
    })
    assert.ok(attacked < 3 * healthy, `${attacked} bytes instead of ${healthy}`)
  }
})

/** Returns the value and the promises of the batch's ORDER in ballot 1. */
function recoveryOf(cluster: SmallCluster, batchId: string) {
  const sent = cluster.sentOf('order', batchId).find(({ message }) => message.order.ballot === 1)
  const { value, proof } = present(sent, 'an ORDER of ballot 1').message.order
  const promises = present(proof.type === 'promises' ? proof.promises : undefined, 'its promises')
  return { value, count: countSigners(promises.statements), isForced: promises.endorsements !== undefined }
}

test('SELECT-19: a value that a quorum has accepted stays forced, whichever promises are left out', () => {
  for (const unlocked of [1, 2, 3]) {
    const cluster = clusterOf({ n: 4 })
    cluster.delay = ({ to, message }) => {
      const isFirstBallot = cluster.sentOf('prepare').length === 0
      const isLost = message.type === 'accept' || (to === unlocked && ['lock', 'endorse'].includes(message.type))
      return isFirstBallot && isLost ? undefined : HOP_MS
    }
    const { id } = cluster.propose(ROOT, ['k'])
    const coordinator = coordinatorOf(cluster.manifest, { id, initiator: ROOT }, 1)
    // Every promise that reports the lock, apart from the coordinator's, could be left out.
    const padded = [1, 2, 3].filter((signer) => signer !== unlocked && signer !== coordinator)
    for (const signer of padded)
      pad(cluster, [signer], (view) => listing(view, INVENTED.slice(20 * signer).slice(0, 20)))
    assert.ok(cluster.settle(id))
    const { value } = present(cluster.sentOf('order', id)[0], 'an ORDER of ballot 0').message.order
    assert.equal(recoveryOf(cluster, id), { value, count: 3, isForced: true })
  }
})

test('SELECT-19: large promises count if the quorum needs them, because f signers are silent', () => {
  const cluster = clusterOf({ n: 7 })
  const { id } = cluster.propose(ROOT, ['k'])
  const coordinator = coordinatorOf(cluster.manifest, { id, initiator: ROOT }, 1)
  const others = [1, 2, 3, 4, 5, 6].filter((signer) => signer !== coordinator)
  const silent = others.splice(0, 2)
  cluster.delay = ({ from, message }) => (silent.includes(from) || message.type === 'vote' ? undefined : HOP_MS)
  for (const signer of others) pad(cluster, [signer], (view) => listing(view, INVENTED.slice(20 * signer).slice(0, 20)))
  assert.ok(cluster.settle(id))
  assert.is(recoveryOf(cluster, id).count, 5)
})

test.run()
