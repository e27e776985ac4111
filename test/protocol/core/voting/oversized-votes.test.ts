// runs in CI
/** A signer signs no vote on a version 1 reconfiguration that it could not read again (VIEW-7). */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../../../src/lib/base/errors.js'
import { decodeSnapshot, encodeSnapshot } from '../../../../src/lib/protocol/core/journal/snapshot.js'
import { heightBytesOf, ID_BYTES } from '../../../../src/lib/protocol/model/arrival-view.js'
import { LIMITS } from '../../../../src/lib/protocol/model/protocol-limits.js'
import { Attack } from '../attack.js'
import { eviction } from '../membership/eviction.js'

const { changeViewBytes } = LIMITS
test.before(() => void Object.assign(LIMITS, { changeViewBytes: 800 }))
test.after(() => void Object.assign(LIMITS, { changeViewBytes }))

const LIAR = 5
/** The heights of these keys alone exceed the lowered limit, and the ids of few batches do not. */
const LONG_KEYS = Array.from({ length: 8 }, (_, i) => `${i}`.repeat(120))

function begin() {
  const story = new Attack({ n: 6, liars: [LIAR] })
  const { cluster } = story
  const journal = () => present(cluster.signers[0], 'a running signer').journal
  const reconfiguration = (sequence: number) => story.batchWith(LIAR, sequence, eviction(cluster).transaction)
  /** Returns a function that executes a batch with the long keys at the honest signers. */
  const prepareKeys = () => {
    const batch = story.batchWith(LIAR, 0, cluster.transaction(LONG_KEYS))
    story.arrive(batch, story.honest)
    return () => story.give(story.fast(batch, story.honest), story.honest)
  }
  const assertVoteFits = (batchId: string) => {
    assert.ok(cluster.runUntil(() => journal().get(batchId)?.vote !== undefined))
    const { heights, pending } = present(journal().get(batchId)?.vote, 'a vote').view
    cluster.crash(0)
    cluster.restart(0)
    assert.ok(heightBytesOf(heights.keys()) + ID_BYTES * pending.length <= LIMITS.changeViewBytes)
    assert.ok(cluster.runUntil(() => journal().isExecuted(batchId)))
  }
  return { story, cluster, journal, reconfiguration, prepareKeys, assertVoteFits }
}

test('a reference view with low heights does not make a vote too large', () => {
  const { story, cluster, journal, reconfiguration, assertVoteFits } = begin()
  for (let i = 0; i < 30; i++) {
    const { id } = cluster.propose(0, ['k'])
    assert.ok(cluster.runUntil(() => journal().isExecuted(id)))
    cluster.run(cluster.manifest.timing.reachBackMs)
  }
  const batch = reconfiguration(0)
  const reference = { heights: new Map([['k', 1]]), pending: [] }
  for (const to of story.honest) cluster.inject(LIAR, to, { type: 'propose', batch, reference })
  assertVoteFits(batch.id)
})

for (const [when, sequence] of [
  ['while the vote is delayed', 1],
  ['during a gap in the sequence numbers', 2],
] as const)
  test(`keys that are executed ${when} do not make a vote too large`, () => {
    const { story, cluster, reconfiguration, prepareKeys, assertVoteFits } = begin()
    const executeKeys = prepareKeys()
    const batch = reconfiguration(sequence)
    // Nobody reaches this height, so the signers vote only after a restart, which loses the reference.
    const reference = { heights: new Map([['k', 2 * LIMITS.heightsBack]]), pending: [] }
    for (const to of story.honest) cluster.inject(LIAR, to, { type: 'propose', batch, reference })
    executeKeys()
    assert.ok(cluster.runUntil(() => story.honest.every((to) => cluster.signers[to]?.journal.hasArrived(batch.id))))
    cluster.restartEach()
    assertVoteFits(batch.id)
  })

test('keys that are executed while an honest root signer waits do not make its PROPOSE unreadable', () => {
  const { story, cluster, prepareKeys } = begin()
  const executeKeys = prepareKeys()
  story.arrive(story.batchWith(LIAR, 1, cluster.transaction(['undecided'])), story.honest)
  story.isHeld = ({ message }) => message.type !== 'propose'
  cluster.submit(0, eviction(cluster).transaction)
  executeKeys()
  assert.ok(cluster.runUntil(() => cluster.sentOf('propose').length > 0))
  // The receivers decode the message now.
  cluster.run(cluster.manifest.timing.hopTimeoutMs)
})

test('a checkpoint can hold a reconfiguration that arrived after more keys than a vote may state', () => {
  const { story, cluster, journal, reconfiguration } = begin()
  story.arrive(reconfiguration(0), [0])
  const snapshot = journal().snapshot()
  const heights = new Map(Array.from({ length: LIMITS.keysPerChange + 1 }, (_, i) => [`${i}`, 1]))
  const open = snapshot.open.map((known) => ({ ...known, frozen: { heights, pending: [] } }))
  const { clusterId } = cluster.manifest
  const decoded = decodeSnapshot(clusterId, encodeSnapshot(clusterId, { ...snapshot, open }))
  assert.is(decoded.open[0]?.frozen.heights.size, heights.size)
})

test.run()
