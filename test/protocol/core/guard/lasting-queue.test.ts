/** A queue of frames that never empties delays a signer's timers, but postpones none for ever (GUARD-45). */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../../../src/lib/base/errors.js'
import { createIdleContext } from '../../../../src/lib/protocol/core/assemble-signer.js'
import { RecoveryWindow } from '../../../../src/lib/protocol/core/recovery/recovery-window.js'
import { Signer } from '../../../../src/lib/protocol/core/signer.js'
import { THRESHOLDS } from '../../../../src/lib/protocol/model/thresholds.js'
import { Attack } from '../attack.js'
import { FAKE, HOP_MS, SmallCluster } from '../small-cluster.js'

const DELTA_MS = 100
const QUEUE_MS = 3 * HOP_MS
const BUSY = 0

/** From now on, the oldest frame in the queue of the busy signer has always waited for `QUEUE_MS`. */
function keepQueueFilled(cluster: SmallCluster): void {
  const signer = present(cluster.signers[BUSY], 'a signer')
  const step = signer.step.bind(signer)
  signer.step = (event) => step({ ...event, waitingSince: event.now - QUEUE_MS })
  const dueAt = () => present(Reflect.get(Signer.prototype, 'wakeAt', signer), 'a timer')
  Object.defineProperty(signer, 'wakeAt', { get: () => dueAt() + QUEUE_MS })
}

function sentByBusy(cluster: SmallCluster, type: 'inquire' | 'fetch' | 'notice') {
  return cluster.sentOf(type).filter(({ from }) => from === BUSY)
}

test('GUARD-18: a signer cannot extend a pause again while its end waits for the queue', () => {
  const [deltaMs, liar] = [3000, 5]
  const { cluster } = new Attack({ n: 6, liars: [liar], deltaMs })
  const { journal } = present(cluster.signers[BUSY], 'a signer')
  keepQueueFilled(cluster)
  // No other signer reports the batch as final.
  cluster.delay = ({ message }) => (['finals', 'sync', 'timeout'].includes(message.type) ? undefined : HOP_MS)
  const { id } = cluster.propose(1, ['k'])
  for (let turn = 0; turn < 5; turn++) {
    cluster.cut(liar, BUSY)
    cluster.join(liar, BUSY)
    cluster.run(2 * deltaMs + QUEUE_MS / 2)
  }
  assert.ok(journal.isDecided(id))
})

test('GUARD-20: further late certificates do not postpone an INQUIRE', () => {
  const story = new Attack({ n: 5, liars: [3, 4], deltaMs: DELTA_MS })
  const { cluster } = story
  const batches = Array.from({ length: 20 }, (_, i) => story.batchWith(3, i, cluster.transaction([`k${i}`])))
  for (const batch of batches) story.arrive(batch, story.honest)
  keepQueueFilled(cluster)
  for (const batch of batches) {
    cluster.inject(3, BUSY, { type: 'have', batch, certificate: story.fast(batch, [0, 1, 3, 4]) })
    cluster.run(HOP_MS)
  }
  assert.ok(sentByBusy(cluster, 'inquire').length > 0)
})

test('SYNC-3: a signer that keeps naming a batch does not keep the others from being asked', () => {
  const story = new Attack({ n: 5, liars: [4], deltaMs: DELTA_MS })
  const { cluster } = story
  const batch = story.batch(4)
  const { timeouts, signature } = story.prepareMessage(batch, 1, [4])
  const round = { type: 'prepare', timeouts, signature } as const
  keepQueueFilled(cluster)
  for (let passed = 0; passed < 4 * cluster.manifest.timing.hopTimeoutMs; passed += HOP_MS) {
    cluster.inject(4, BUSY, { type: 'notice', batchId: batch.id, ballot: 1, heights: new Map(), round })
    cluster.run(HOP_MS)
  }
  assert.ok(sentByBusy(cluster, 'fetch').some(({ to }) => to !== 4))
})

test('GUARD-47: further conflicts do not postpone the NOTICE messages of a complete one', () => {
  const story = new Attack({ n: 20, liars: [18, 19], deltaMs: DELTA_MS })
  const { cluster } = story
  const conflicts = Array.from({ length: 10 }, (_, i) =>
    [18, 19].map((root) => story.batchWith(root, i, cluster.transaction([`k${i}`]))),
  )
  for (const batch of conflicts.flat()) story.arrive(batch, story.honest)
  keepQueueFilled(cluster)
  for (const batch of conflicts.flat()) story.order(story.orderOfVotes(batch, story.votes(batch, story.honest)), [BUSY])
  assert.ok(sentByBusy(cluster, 'notice').length > 0)
})

test('TIMEOUT-14: further commits do not postpone the turn of a batch behind the window', () => {
  const { manifest } = new SmallCluster({ n: 5 })
  const nobody = { blsSecretKey: new Uint8Array(32), linkSecretKey: new Uint8Array(32), check: () => undefined }
  const ctx = createIdleContext({ self: BUSY, manifest, crypto: FAKE, ...nobody })
  const turns: string[] = []
  const window = new RecoveryWindow(ctx, (batchId) => turns.push(batchId))
  const ids = Array.from({ length: THRESHOLDS.recoveryWindow + 1 }, (_, i) => `${i}`.padStart(64, '0'))
  for (const batchId of ids) window.admits(batchId)
  for (const batchId of ids.slice(0, 20)) {
    ctx.now += HOP_MS
    ctx.timers.run(ctx.now - QUEUE_MS)
    window.onBatchCommitted(batchId)
  }
  assert.equal(turns, ids.slice(-1))
})

test.run()
