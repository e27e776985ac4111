/** What a signer with the guard reports and rolls back around the end of an epoch. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../../../src/lib/base/errors.js'
import type { GuardParts } from '../../../../src/lib/protocol/core/guard/guard-parts.js'
import { LogVerdict } from '../../../../src/lib/protocol/core/guard/log-verdict.js'
import type { SignerContext } from '../../../../src/lib/protocol/core/shared-signer-state.js'
import { valueDigest } from '../../../../src/lib/protocol/model/signed-statement-digests.js'
import { change } from '../membership/eviction.js'
import { HOP_MS, SmallCluster } from '../small-cluster.js'
import { guardOf } from './parts.js'

/** Executes a batch, and then submits a renewal. */
function renewing(entersEpochs: boolean): SmallCluster {
  const cluster = new SmallCluster({ n: 5, deltaMs: 50, entersEpochs })
  assert.ok(cluster.settle(cluster.propose(1, ['k']).id))
  cluster.submit(1, change(cluster, { type: 'renew', time: 1 }, cluster.manifest, 2).transaction)
  return cluster
}

/** Executes a batch, a fence, and a batch of the next epoch. */
function inSecondEpoch(): SmallCluster {
  const cluster = renewing(true)
  assert.ok(
    cluster.runUntil(() =>
      cluster.signers.every((signer) => signer?.journal.manifest.epoch === 1 && !signer.isVerifyingLog),
    ),
  )
  assert.ok(cluster.settle(cluster.propose(1, ['k']).id))
  return cluster
}

/** Restarts signer 0, whose log nobody confirms. */
function restartUnheard(cluster: SmallCluster): void {
  cluster.delay = () => undefined
  cluster.crash(0)
  cluster.forget()
  cluster.restart(0)
  assert.ok(cluster.signers[0]?.isVerifyingLog)
}

function reportOfFence(cluster: SmallCluster) {
  const { batch, value } = present(cluster.executed.map((log) => log[1]).find(Boolean), 'the fence')
  return {
    type: 'finals' as const,
    items: [{ batchId: batch.id, valueDigest: valueDigest(cluster.manifest.clusterId, value) }],
  }
}

const sentReport = (cluster: SmallCluster) =>
  cluster.sentOf('finals').find(({ from, to }) => from === 0 && to === 1)?.message

test('RESTART-2: a signer that verifies its log reports the fence that it has executed', () => {
  const cluster = renewing(false)
  cluster.delay = ({ message }) => (message.type === 'finals' ? undefined : HOP_MS)
  assert.ok(cluster.runUntil(() => cluster.orderAt(0).length === 2))
  restartUnheard(cluster)
  assert.equal(sentReport(cluster), reportOfFence(cluster))
})

test('a signer that verifies its log confirms the last fence to a signer that is still in that epoch', () => {
  const cluster = inSecondEpoch()
  restartUnheard(cluster)
  cluster.forget()
  cluster.inject(1, 0, reportOfFence(cluster))
  assert.equal(sentReport(cluster), reportOfFence(cluster))
})

test('a rollback keeps the unconfirmed batches of earlier epochs, which the others may prune', () => {
  const cluster = inSecondEpoch()
  const { journal, components } = present(cluster.signers[0], 'the signer')
  const log = cluster.orderAt(0)
  const parts = {
    ...guardOf(components.finality),
    conditions: { isFinal: ({ batch }, _) => batch.epoch === 0 } as GuardParts['conditions'],
  }
  const verdict = new LogVerdict({ journal, manifest: journal.manifest, now: cluster.now } as SignerContext, parts)
  const missingBySigner = [1, 2, 3].map(() => new Set(log))
  assert.equal(verdict.judge({ missingBySigner, sufficient: 3, contradicting: 0, isOverdue: true }), {
    reason: `batch ${log[2]} is not final any more`,
    validBatches: 2,
  })
})

test('RESTART-15: a signer that is between epochs and has lost records tells a verifying signer not to wait', () => {
  const cluster = renewing(false)
  cluster.delay = ({ message }) => (message.type === 'finals' ? undefined : HOP_MS)
  assert.ok(cluster.runUntil(() => cluster.orderAt(0).length === 2))
  cluster.crash(0)
  cluster.records[0]?.push({ type: 'loss' })
  cluster.restart(0)
  cluster.forget()
  cluster.inject(1, 0, { type: 'heads-request', heights: new Map([['k', 1]]) })
  assert.equal(
    cluster.sentOf('recall').map(({ to }) => to),
    [1],
  )
})

test('a signer does not report a reconfiguration as final before it has executed it', () => {
  const cluster = renewing(false)
  const { journal } = present(cluster.signers[0], 'the signer')
  assert.ok(cluster.runUntil(() => journal.fences.some((batchId) => journal.isDecided(batchId))))
  const batchId = present(journal.fences[0], 'the fence')
  const isReported = () => {
    cluster.forget()
    cluster.inject(1, 0, { type: 'inquire', items: [{ batchId, rank: 0 }] })
    return sentReport(cluster) !== undefined
  }
  cluster.delay = ({ message }) => (message.type === 'finals' ? undefined : HOP_MS)
  assert.equal([journal.isExecuted(batchId), isReported()], [false, false])
  assert.ok(cluster.settle(batchId))
  assert.ok(isReported())
})

test('a closing certificate shows that the executed batches are stable, although nobody reports them any more', () => {
  const cluster = renewing(false)
  cluster.delay = ({ to, message }) => (to === 0 && message.type !== 'propose' ? undefined : HOP_MS)
  assert.ok(cluster.runUntil(() => cluster.recordsOf(1, 'closing').length > 0))
  const { closing } = present(cluster.recordsOf(1, 'closing')[0], 'the closing certificate')
  const hasVoted = () => cluster.recordsOf(0, 'vote').some(({ batchId }) => batchId === closing.batchId)
  assert.not.ok(hasVoted())
  cluster.inject(1, 0, { type: 'closed', closing })
  assert.ok(cluster.runUntil(hasVoted, 10 * HOP_MS))
})

test('EPOCH-50: a signer rolls back a batch without keys that the epoch was closed without', () => {
  // The two clusters have the same keys and the same first batch.
  const [others, cluster] = [renewing(false), new SmallCluster({ n: 5, deltaMs: 50 })]
  others.crash(0)
  assert.ok(others.runUntil(() => others.orderAt(1).length === 2))
  assert.ok(cluster.settle(cluster.propose(1, ['k']).id))
  assert.ok(cluster.settle(cluster.propose(2, []).id))
  cluster.delay = () => undefined
  const { batch, certificate } = present(others.executed[1]?.[1], 'the fence')
  const { closing } = present(others.recordsOf(1, 'closing')[0], 'the closing certificate')
  cluster.inject(1, 0, { type: 'have', batch, certificate })
  for (const from of [1, 2, 3]) cluster.inject(from, 0, reportOfFence(others))
  cluster.inject(1, 0, { type: 'closed', closing })
  const hasRolledBack = () => cluster.done.some(({ signer, effect }) => signer === 0 && effect.type === 'start-over')
  assert.ok(cluster.runUntil(hasRolledBack, 10 * HOP_MS))
})

test.run()
