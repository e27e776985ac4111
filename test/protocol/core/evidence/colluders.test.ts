// runs in CI
/**
 * Fifteen of 31 signers are Byzantine and collude (f_s = 15), and messages are timely. Without the
 * synchrony guard they make honest signers disagree within a few hops. All fifteen are then proved
 * faulty, because honest signers combine their contradictory statements. With the guard the same
 * attack fails.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { Order } from '../../../../src/lib/protocol/model/certificate.js'
import { verifyEvidence } from '../../../../src/lib/protocol/model/evidence.js'
import type { Batch } from '../../../../src/lib/protocol/model/transaction.js'
import { Attack } from '../attack.js'
import { FAKE, HOP_MS } from '../small-cluster.js'

const N = 31
const LIARS = Array.from({ length: 15 }, (_, i) => 16 + i)
const [U_ROOT, B_ROOT, COORDINATOR] = [30, 29, 28]

/**
 * Signers 0 to 8 received B before U, and signers 9 to 15 received U first. The Byzantine signers
 * vote like the first group, and show the resulting fast certificate, in which B has no
 * predecessor, to signer 0 only. Towards the other signers they start ballot 1 and promise the
 * votes of the second group, which order B after U.
 */
function attack(deltaMs: number) {
  const story = new Attack({ n: N, liars: LIARS, deltaMs })
  const [u, b] = [story.batch(U_ROOT), story.batch(B_ROOT, [COORDINATOR])]
  const [first, others] = [story.honest.filter((signer) => signer < 9), story.honest.filter((signer) => signer > 0)]
  story.arrive(b, first)
  story.arrive(u, story.honest)
  story.arrive(
    b,
    story.honest.filter((signer) => signer >= 9),
  )
  // The Byzantine signers wait until an honest signer requests ballot 1, because with the guard on
  // they are one timeout short.
  story.timeOut(b, 1, 1)
  const begun = story.cluster.now
  story.give(story.fast(b, [...first, ...LIARS]), [0])
  story.prepare(b, 1, others)
  const order = suiting(story, b, u)
  const tookMs = story.cluster.now - begun
  if (order) {
    story.order(order, others, 2 * deltaMs + 2 * HOP_MS)
    story.give(story.certified(order), others)
  }
  story.cluster.run(2 * deltaMs + HOP_MS)
  const disagree = story.disagree(b)
  return { story, b, disagree, tookMs, committed: story.committed(b).filter((value) => value !== undefined).length }
}

/**
 * Builds the Byzantine signers' order in ballot 1. Returns undefined if the honest promises allow
 * no order that helps the attack.
 */
function suiting(story: Attack, b: Batch, u: Batch): Order | undefined {
  try {
    return story.orderOfPromises(b, 1, [u])
  } catch {
    return undefined
  }
}

/** Returns the signers that the honest signers prove faulty within ten more seconds. */
function guilty({ cluster }: Attack): number[] {
  cluster.run(10_000)
  const named = cluster.done.flatMap(({ effect }) => {
    if (effect.type !== 'accuse') return []
    const judgement = verifyEvidence(FAKE, cluster.manifest, effect.evidence)
    return judgement.type === 'guilty' ? judgement.signers : []
  })
  return [...new Set(named)].sort((a, b) => a - b)
}

test('with the guard off, honest signers can disagree; then exactly the fifteen Byzantine signers are proved faulty within ten seconds', () => {
  const { story, disagree, tookMs } = attack(0)
  assert.ok(disagree)
  assert.ok(tookMs < 100, `${tookMs} ms`)
  assert.equal(guilty(story), LIARS)
})

test('with the guard on, the same attack leaves honest signers in agreement', () => {
  const { story, b, disagree, committed } = attack(50)
  assert.not.ok(disagree)
  assert.ok(committed > 0)
  assert.ok(guilty(story).every((signer) => LIARS.includes(signer)))
  assert.not.ok(story.disagree(b))
})

test.run()
