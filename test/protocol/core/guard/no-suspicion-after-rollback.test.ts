/** A vote can name a height that its honest signer then rolls back. Nobody suspects it for that (ROOT-6). */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { bitmapOf } from '../../../../src/lib/base/bitmap.js'
import { present } from '../../../../src/lib/base/errors.js'
import type { Timing } from '../../../../src/lib/protocol/model/manifest.js'
import type { Message } from '../../../../src/lib/protocol/model/message.js'
import { voteDigest } from '../../../../src/lib/protocol/model/signed-statement-digests.js'
import { FAKE, HOP_MS, type Sent, SmallCluster } from '../small-cluster.js'

const DECISIONS: ReadonlySet<Message['type']> = new Set(['certificate', 'have', 'page', 'finals'])

function start(timing: Partial<Timing> = {}): SmallCluster {
  const cluster = new SmallCluster({ n: 5, deltaMs: 50, fanout: 4, timing: { reachBackMs: 0, ...timing } })
  cluster.run(1000 + cluster.manifest.timing.recoveryTimeoutMs)
  return cluster
}

function drop(cluster: SmallCluster, isLost: (sent: Sent) => boolean): void {
  cluster.delay = (sent) => (isLost(sent) ? undefined : HOP_MS)
}

function suspectedOfInvalidData({ done }: SmallCluster): string[] {
  return done.flatMap(({ effect }) =>
    effect.type === 'suspect' && effect.kind === 'invalid' ? [`${effect.signer}: ${effect.reason}`] : [],
  )
}

test('a root signer does not suspect itself for its vote from before the rollback', () => {
  const cluster = start()
  drop(cluster, ({ from, message }) => message.type === 'accept' || (from === 0 && DECISIONS.has(message.type)))
  const first = cluster.propose(0, ['k']).id
  assert.ok(cluster.runUntil(() => cluster.orderAt(0).includes(first)))
  cluster.run(HOP_MS)
  const second = cluster.propose(0, ['k']).id
  cluster.run(3 * HOP_MS)
  assert.is(cluster.recordsOf(0, 'vote').at(-1)?.view.heights.get('k'), 1)
  cluster.crash(0)
  assert.ok(cluster.runUntil(() => cluster.sentOf('notice', first).length > 0))
  cluster.restart(0)
  assert.ok(cluster.runUntil(() => cluster.recordsOf(0, 'forget').length > 0))
  cluster.run(3 * cluster.manifest.timing.hopTimeoutMs)
  drop(cluster, () => false)
  assert.ok(cluster.settle(first, second))
  assert.equal(suspectedOfInvalidData(cluster), [])
})

/** Gives root signer 0 a vote of signer 4 with a height that no log reaches, and returns the suspicions. */
function suspicionsAfter(accident: (cluster: SmallCluster) => void, cluster = start()): string[] {
  drop(cluster, ({ from }) => from === 4)
  const batchId = cluster.propose(0, ['k']).id
  const view = { heights: new Map([['k', 3]]), pending: [] }
  const signature = FAKE.bls.sign(present(cluster.keys[4], 'a key').bls, voteDigest(cluster.manifest, batchId, view))
  const votes = { entries: [{ view, signers: bitmapOf(5, [4]) }], signature }
  cluster.inject(4, 0, { type: 'vote', batchId, votes, postponed: bitmapOf(5, []) })
  assert.ok(cluster.runUntil(() => cluster.orderAt(0).includes(batchId)))
  accident(cluster)
  cluster.run(2 * cluster.manifest.timing.hopTimeoutMs)
  return suspectedOfInvalidData(cluster)
}

const ACCIDENTS: Record<string, (cluster: SmallCluster) => void> = {
  'is down': (cluster) => cluster.crash(4),
  'has just restarted'(cluster) {
    cluster.crash(4)
    cluster.restart(4)
  },
}

for (const [name, accident] of Object.entries(ACCIDENTS))
  test(`nobody suspects a voter that ${name}`, () => assert.equal(suspicionsAfter(accident), []))

test('nobody suspects a voter that may have executed a batch that is in recovery', () => {
  const beginRecovery = (cluster: SmallCluster) => {
    drop(cluster, ({ message }) => message.type === 'accept')
    const { id } = cluster.propose(1, ['k'])
    cluster.run(HOP_MS)
    cluster.crash(1)
    assert.ok(cluster.runUntil(() => cluster.sentOf('prepare', id).length > 0, 900))
  }
  assert.equal(suspicionsAfter(beginRecovery, start({ recoveryTimeoutMs: 400 })), [])
})

test('nobody suspects a voter that has restarted together with the root signer', () => {
  const cluster = start()
  for (const signer of [0, 4]) cluster.crash(signer)
  for (const signer of [0, 4]) cluster.restart(signer)
  cluster.run(1000)
  assert.equal(
    suspicionsAfter(() => {}, cluster),
    [],
  )
})

test('a voter is still suspected if no accident explains its height', () => {
  assert.equal(
    suspicionsAfter(() => {}),
    ['4: a vote that refers to history that its signer did not supply'],
  )
})

test.run()
