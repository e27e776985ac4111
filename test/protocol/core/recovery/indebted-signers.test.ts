// runs in CI
/** Recovery gives little time to signers that are in debt or silent (DEBT-10, SELECT-1 and TIMEOUT-12). */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../../../src/lib/base/errors.js'
import { RootShares } from '../../../../src/lib/protocol/core/shares/root-shares.js'
import { batchIdOf } from '../../../../src/lib/protocol/model/message.js'
import { LIMITS } from '../../../../src/lib/protocol/model/protocol-limits.js'
import { coordinatorsOf } from '../../../../src/lib/protocol/model/signer-priority.js'
import { DISTANT_MS, delaysToWrite, distantCluster } from '../distant-cluster.js'

const ROOT = 0

/** Returns seven signers, of which the root signer has proposed a batch and never sends its ORDER. */
function withAbandonedBatch(length = 1) {
  const rootShares = Array.from({ length: 7 }, () => new RootShares())
  const cluster = distantCluster(7, { rootShares })
  const { manifest } = cluster
  const [, first = 0, , writer = 0, observer = 0] = coordinatorsOf(manifest, { id: '', initiator: ROOT })
  const silent = new Set<number>()
  // The silent signers still respond to probes, so nobody takes them for gone.
  cluster.delay = ({ from, message }) =>
    (from === ROOT || silent.has(from)) && message.type !== 'propose' && batchIdOf(message) ? undefined : DISTANT_MS
  cluster.submitAll(
    ROOT,
    Array.from({ length }, () => cluster.transaction(['k'])),
  )
  cluster.run(2 * DISTANT_MS)
  const putInDebt = (signer: number) => {
    for (const shares of rootShares) {
      shares.onActive(manifest, writer, cluster.now)
      shares.onHeldUp(manifest, [signer], 10_000, cluster.now)
    }
  }
  const heldUpMs = (signer: number) =>
    present(rootShares[observer], 'shares').usageOf(present(cluster.signers[observer], 'a signer').journal, signer, 0)
      .holdUpMs
  return { cluster, first, writer, silent, putInDebt, heldUpMs, write: () => delaysToWrite(cluster, writer, 'k') }
}

test('TIMEOUT-12: the full batch of a debtor is recovered without the long wait for its size', () => {
  const { putInDebt, write } = withAbandonedBatch(LIMITS.transactionsPerBatch)
  putInDebt(ROOT)
  const delays = write()
  assert.ok(delays <= 100, `${delays} delays`)
})

test('TIMEOUT-12: a debt also shortens a wait that has already begun', () => {
  const { cluster, writer, putInDebt, write } = withAbandonedBatch(LIMITS.transactionsPerBatch)
  cluster.submit(writer, cluster.transaction(['k']))
  cluster.run(10 * DISTANT_MS)
  putInDebt(ROOT)
  const delays = write()
  assert.ok(delays <= 100, `${delays} delays`)
})

test('DEBT-10, SELECT-1: a silent coordinator in debt is skipped, and ballot 2 waits briefly for it', () => {
  const { first, silent, putInDebt, write } = withAbandonedBatch()
  silent.add(first)
  putInDebt(first)
  const delays = write()
  assert.ok(delays <= 45, `${delays} delays`)
})

test('DEBT-10: a coordinator in debt does not take on the debt for ballot 2', () => {
  const { first, silent, putInDebt, heldUpMs, write } = withAbandonedBatch()
  silent.add(first)
  putInDebt(first)
  const before = heldUpMs(first)
  write()
  assert.is(heldUpMs(first), before)
})

test('DEBT-10: a coordinator that has to wait for a promise and a justification owes nothing', () => {
  const { cluster, first, heldUpMs, write } = withAbandonedBatch()
  const { delay } = cluster
  cluster.delay = (sent) => {
    if (sent.message.type === 'prepare' && sent.to === ROOT) {
      const { batchId, ballot } = sent.message
      cluster.inject(ROOT, first, { type: 'blockers', batchId, ballot, ids: ['ab'.repeat(32)] })
    }
    return delay(sent)
  }
  write()
  assert.ok(heldUpMs(first) === 0 && heldUpMs(ROOT) > 0, `the coordinator is charged for ${heldUpMs(first)} ms`)
})

test('DEBT-10: a coordinator owes nothing for a ballot whose requests have not reached a quorum', () => {
  const { cluster, first, writer, heldUpMs } = withAbandonedBatch()
  const { delay } = cluster
  const [abandoned] = present(cluster.signers[writer], 'a signer').journal.undecided
  cluster.delay = (sent) => (batchIdOf(sent.message) === abandoned ? undefined : delay(sent))
  cluster.submit(writer, cluster.transaction(['k']))
  cluster.run(5000)
  assert.ok(heldUpMs(first) === 0 && heldUpMs(ROOT) > 0, `the coordinator is charged for ${heldUpMs(first)} ms`)
})

test('TIMEOUT-11: a brief partition does not end the wait for an early recovery', () => {
  const { cluster, writer, write } = withAbandonedBatch()
  cluster.submit(writer, cluster.transaction(['k']))
  cluster.run(500)
  const links = [1, 2, 3].flatMap((a) => [4, 5, 6].map((b) => [a, b] as const))
  for (const [a, b] of links) cluster.cut(a, b)
  cluster.run(250)
  for (const [a, b] of links) cluster.join(a, b)
  const delays = write()
  assert.ok(delays <= 60, `${delays} delays`)
})

test.run()
