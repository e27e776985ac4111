// runs in CI
/** SNAP-31: signer 0 needs a snapshot, signer 5 is dead, and only signer 4 is a batch ahead. */
import { mock } from 'node:test'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../../src/lib/base/errors.js'
import { SnapshotTrial } from '../../../src/lib/node/replica/snapshots/snapshot-trial.js'
import type { ReconfigurationStep } from '../../../src/lib/protocol/model/reconfiguration.js'
import { stateDigest } from '../../../src/lib/protocol/model/signed-statement-digests.js'
import { change } from '../core/membership/eviction.js'
import { FAKE, HOP_MS, SmallCluster } from '../core/small-cluster.js'
import { BeginningBeside, type BesideOptions } from './joining-peer.js'

const OTHER_ID = 'ab'.repeat(32)
const AHEAD = 4

function withOneBatch(n = 6): SmallCluster {
  const cluster = new SmallCluster({ n, deltaMs: 50 })
  cluster.submit(1, cluster.transaction(['key']))
  cluster.run(2000)
  return cluster
}

function join(
  options: BesideOptions & { n?: number; ahead?: number[]; dissenter?: number } = {},
  cluster = withOneBatch(options.n),
) {
  return new BeginningBeside(cluster, {
    ...{ isSigner: true, self: 0, first: 1, linked: [1, 2, 3, AHEAD] },
    ...options,
    bend: (from, message) => {
      if (message.type !== 'state') return message
      if (from === options.dissenter) {
        const other = { ...message, machineDigest: OTHER_ID }
        const secretKey = cluster.keys[from]?.link ?? new Uint8Array()
        const signature = FAKE.ed25519.sign(secretKey, stateDigest(cluster.manifest, other))
        return { ...other, signature }
      }
      if (!(options.ahead ?? [AHEAD]).includes(from)) return message
      return { ...message, executed: message.executed + 1, ids: [...message.ids, OTHER_ID] }
    },
  })
}

function isOverSoon(beside: BeginningBeside): boolean {
  beside.run(70_000)
  return beside.isOver
}

test('three of six signers confirm the snapshot once the further batch has failed to come', () => {
  const beside = join()
  beside.run(20_000)
  assert.not.ok(beside.isOver)
  assert.ok(isOverSoon(beside))
  const { executor } = beside.nextLife()
  assert.equal([executor.executedBatches, executor.machineDigest], [1, beside.digestsOf(1).machineDigest])
})

const TOO_LITTLE: Record<string, Parameters<typeof join>[0]> = {
  'the node is a peer': { isSigner: false },
  'the node is not among the signers': { self: -1 },
  'no other signer is absent': { linked: [1, 2, 3, AHEAD, 5], ahead: [AHEAD, 5] },
  'no signer is ahead': { linked: [1, 2, 3] },
  'only two signers confirm': { linked: [1, 2, AHEAD] },
  'fewer than half of the signers may be Byzantine': { n: 5, linked: [1, 2, AHEAD] },
}

for (const [situation, options] of Object.entries(TOO_LITTLE))
  test(`the snapshot is not trusted if ${situation}`, () => assert.not.ok(isOverSoon(join(options))))

test('five of ten signers suffice, unless another contradicts them before or after the one that is ahead', () => {
  const linked = [1, 2, 3, 4, 5, 6, 7]
  assert.ok(isOverSoon(join({ n: 10, linked, ahead: [6, 7] })))
  assert.not.ok(isOverSoon(join({ n: 10, linked, ahead: [7], dissenter: 6 })))
  assert.not.ok(isOverSoon(join({ n: 10, linked, ahead: [6], dissenter: 7 })))
})

test('the snapshot is not trusted if the absent signer had a link meanwhile', () => {
  const beside = join()
  beside.run(20_000)
  beside.setLink(5, 'connected')
  beside.setLink(5, 'disconnected')
  beside.run(25_000)
  assert.not.ok(beside.isOver)
})

test('the confirmations count without a pause if they arrive after the point of the signer that is ahead', () => {
  const beside = join({ ahead: [2], lateMs: (signer) => (signer === 2 ? 0 : 100) })
  beside.run(40_000)
  assert.ok(beside.isOver)
})

test('the snapshot is trusted 30 s after a signer dies, although the one that is ahead has a pause', () => {
  const linked = [1, 2, 3, AHEAD, 5]
  const beside = join({ linked, ahead: [AHEAD, 5] })
  beside.run(70_000)
  linked.pop()
  beside.setLink(5, 'disconnected')
  beside.run(29_000)
  assert.not.ok(beside.isOver)
  beside.run(10_000)
  assert.ok(beside.isOver)
})

test('a wait in vain no longer counts once the trial has executed a batch', () => {
  const [cluster, linked] = [withOneBatch(), [1, 2, AHEAD]]
  const beside = join({ linked }, cluster)
  beside.run(35_000)
  cluster.submit(1, cluster.transaction(['key']))
  beside.run(2000)
  linked.push(3)
  beside.setLink(3, 'connected')
  beside.run(25_000)
  assert.equal([beside.beginning.progress.confirmed, beside.isOver], [3, false])
  assert.ok(isOverSoon(beside))
})

test('the snapshot is not trusted while the state machine is busy', () => {
  const beside = join()
  beside.run(20_000)
  const digests = mock.method(SnapshotTrial.prototype, 'digests', () => undefined)
  try {
    beside.run(15_000)
  } finally {
    digests.mock.restore()
  }
  assert.not.ok(beside.isOver)
  assert.ok(isOverSoon(beside))
})

test('the snapshot is not trusted between the end of an epoch and the execution of its last batch', () => {
  const [cluster, linked] = [withOneBatch(), [1, 2, 3, AHEAD, 5]]
  const reconfigure = (step: ReconfigurationStep) => {
    cluster.submit(1, change(cluster, step, present(cluster.signers[1], 'a signer').journal.manifest, 2).transaction)
    cluster.run(2000)
    cluster.restartEach()
    cluster.run(1000)
  }
  reconfigure({ type: 'retention', seconds: 3600 })
  const beside = join({ linked, ahead: [AHEAD, 5] }, cluster)
  beside.run(9000)
  linked.pop()
  beside.setLink(5, 'disconnected')
  // Both waits are over, and the node has not tested the rule again.
  beside.run(30_500)
  assert.equal([beside.beginning.progress.confirmed, beside.isOver], [3, false])
  const execute = mock.method(SnapshotTrial.prototype, 'execute')
  try {
    reconfigure({ type: 'renew', time: 1_699_999_000 })
    for (const type of ['disconnected', 'connected'] as const) for (const signer of linked) beside.setLink(signer, type)
    beside.run(3000)
    assert.equal([execute.mock.callCount() > 0, beside.isOver], [true, false])
  } finally {
    execute.mock.restore()
  }
})

test('a signer that has confirmed does not count as absent too', () => {
  const linked = [1, 2, 3, AHEAD, 5]
  const beside = join({ linked, ahead: [AHEAD, 5] })
  beside.run(100_000, () => {
    if (beside.beginning.progress.confirmed < 3 || !linked.includes(3)) return
    linked.splice(linked.indexOf(3), 1)
    beside.setLink(3, 'disconnected')
  })
  assert.equal([linked.includes(3), beside.isOver], [false, false])
})

test('a snapshot that is ahead of the other signers is given up long before verification expires', () => {
  const cluster = withOneBatch(7)
  cluster.delay = ({ to, message }) =>
    to < 7 && ['certificate', 'have', 'timeout', 'page'].includes(message.type) ? undefined : HOP_MS
  const { id } = cluster.propose(6, ['key'])
  assert.ok(cluster.runUntil(() => cluster.orderAt(6).includes(id)))
  const beside = new BeginningBeside(cluster, { isSigner: true, first: 6 })
  beside.run(10_000)
  assert.equal([beside.beginning.progress.signer, beside.isOver], [6, false])
  beside.run(20_000)
  assert.is(beside.nextLife().executor.executedBatches, 1)
})

test.run()
