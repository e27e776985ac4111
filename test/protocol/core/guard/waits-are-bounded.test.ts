// runs in CI
/** Byzantine signers can start the waits of the synchrony guard, but cannot keep them running. */

import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Attack } from '../attack.js'
import { guardOf } from './parts.js'

const LIAR = 5
const RESTARTED = 4

/** Repeats a Byzantine signer's action until the condition holds, and returns whether it does. */
function holdsDespite({ cluster }: Attack, action: () => void, everyMs: number, condition: () => boolean): boolean {
  const end = cluster.now + 40 * everyMs + 2 * cluster.manifest.timing.recoveryTimeoutMs
  while (cluster.now < end) {
    action()
    if (cluster.runUntil(condition, everyMs)) return true
  }
  return false
}

/** Only the restarted signer has executed a batch, and the others need it for their ballot. */
function restartWithContestedBatch(story: Attack): () => boolean {
  const { cluster, honest } = story
  const batch = story.batch(LIAR, [0])
  story.arrive(batch, honest)
  story.give(story.fast(batch, honest), [RESTARTED])
  assert.equal(cluster.orderAt(RESTARTED), [batch.id])
  cluster.crash(RESTARTED)
  assert.ok(cluster.runUntil(() => cluster.sentOf('notice', batch.id).length > 0))
  cluster.run(cluster.manifest.deltaMs)
  cluster.restart(RESTARTED)
  return () => honest.every((signer) => cluster.orderAt(signer).includes(batch.id))
}

function reconnect({ cluster }: Attack, signers: readonly number[]): void {
  for (const signer of signers) {
    cluster.cut(LIAR, signer)
    cluster.join(LIAR, signer)
  }
}

test('GUARD-18: connections whose waits overlap do not keep every certificate from becoming final', () => {
  const story = new Attack({ n: 6, liars: [LIAR], deltaMs: 3000 })
  const { cluster, honest } = story
  reconnect(story, honest)
  const { id } = cluster.propose(0, ['k'])
  const isExecuted = () => honest.every((signer) => cluster.orderAt(signer).includes(id))
  assert.ok(holdsDespite(story, () => reconnect(story, honest), 5000, isExecuted))
})

test('RESTART-8: a connection before each check does not keep a log from being verified', () => {
  const deltaMs = 1500
  const story = new Attack({ n: 6, liars: [LIAR], deltaMs })
  const isExecuted = restartWithContestedBatch(story)
  story.cluster.run(3.5 * deltaMs)
  assert.ok(holdsDespite(story, () => reconnect(story, [RESTARTED]), 4 * deltaMs, isExecuted))
})

test('RESTART-9: NOTICE messages for ever new batches do not postpone a rollback for ever', () => {
  const deltaMs = 100
  const story = new Attack({ n: 6, liars: [LIAR], deltaMs, rules: { gossip: false } })
  const { cluster } = story
  const isExecuted = restartWithContestedBatch(story)
  let sequence = 0
  const announceUnknownBatch = () => {
    // The certificate makes the batch needed, so the NOTICE counts although its proof is invalid.
    const batch = story.batchWith(LIAR, ++sequence, cluster.transaction([`k${sequence}`]))
    story.arrive(batch, [0, 1, 2, 3])
    story.give(story.fast(batch, [0, 1, 2, 3, LIAR]), [RESTARTED, 0, 1, 2, 3])
    const { timeouts, signature } = story.prepareMessage(batch, 1, [LIAR])
    const round = { type: 'prepare', timeouts, signature } as const
    cluster.inject(LIAR, RESTARTED, { type: 'notice', batchId: batch.id, ballot: 1, heights: new Map(), round })
  }
  assert.ok(holdsDespite(story, announceUnknownBatch, 3 * deltaMs, isExecuted))
})

test('GUARD-6: announced batches that arrive just in time do not keep fast certificates from becoming final', () => {
  const deltaMs = 50
  const story = new Attack({ n: 6, liars: [LIAR], deltaMs })
  const { cluster, honest } = story
  for (let sequence = 0; sequence < 4; sequence++) {
    const batch = story.batchWith(LIAR, sequence, cluster.transaction([`k${sequence}`]))
    const { timeouts, signature } = story.prepareMessage(batch, 1, [LIAR])
    const round = { type: 'prepare', timeouts, signature } as const
    cluster.inject(LIAR, 0, { type: 'notice', batchId: batch.id, ballot: 1, heights: new Map(), round })
    cluster.run(3 * deltaMs)
    story.arrive(batch, honest)
  }
  assert.is(guardOf(cluster.signers[0]?.components.finality).notices.awaitsAnyBatch, false)
})

test.run()
